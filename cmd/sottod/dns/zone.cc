#include "cmd/sottod/dns/zone.h"

#include <cstddef>
#include <functional>
#include <utility>

#include "absl/strings/escaping.h"
#include "gossip/base/endpoint_text.h"

namespace sotto::dns {
namespace {

// Removes duplicates, and sorts by a salted hash of the endpoint.
void Arrange(std::vector<Target>* targets, std::string_view salt) {
  std::map<std::pair<size_t, Endpoint>, uint16_t> weights;
  for (const Target& target : *targets) {
    const size_t rank = std::hash<std::string>()(std::string(salt) + ToString(target.endpoint));
    weights.emplace(std::pair(rank, target.endpoint), target.weight);
  }
  targets->clear();
  for (const auto& [key, weight] : weights) targets->push_back({key.second, weight});
}

void AddAddress(ZoneName& name, const Endpoint& endpoint) {
  (IsV4(endpoint) ? name.v4 : name.v6).push_back({Endpoint{endpoint.ip, 0}, 0});
}

}  // namespace

std::string_view AddressBytes(const Endpoint& endpoint) {
  const std::string_view all(reinterpret_cast<const char*>(endpoint.ip.data()), endpoint.ip.size());
  return IsV4(endpoint) ? all.substr(12) : all;
}

Labels TargetName(const Endpoint& endpoint) {
  return {absl::BytesToHexString(std::string(AddressBytes(endpoint))), "addr"};
}

Zone::Zone(std::span<const ZoneInstance> instances, std::string_view salt, bool is_partial)
    : is_partial_(is_partial) {
  Create({});
  for (const ZoneInstance& instance : instances) Add(instance);
  for (auto& [labels, name] : names_) {
    for (std::vector<Target>* targets : {&name.v4, &name.v6, &name.srv}) Arrange(targets, salt);
  }
}

void Zone::Add(const ZoneInstance& instance) {
  const auto offer = [&](const Labels& host, const Labels& srv, bool included) {
    ZoneName& addresses = Create(host);
    ZoneName& records = Create(srv);
    addresses.is_service = records.is_service = true;
    if (!included) return;
    AddAddress(addresses, instance.endpoint);
    records.srv.push_back({instance.endpoint, instance.weight});
    addresses.srv.push_back(records.srv.back());
  };
  const std::string& service = instance.service;
  offer({service}, {"_" + service, "_tcp"}, instance.live && instance.passing);
  offer({service, "all"}, {"_" + service, "_tcp", "all"}, instance.live);
  AddAddress(Create(TargetName(instance.endpoint)), instance.endpoint);
}

ZoneName& Zone::Create(const Labels& name) {
  for (auto first = name.begin(); first != name.end(); ++first) names_[Labels(first, name.end())];
  return names_[name];
}

const ZoneName* Zone::Find(const Labels& name) const {
  const auto found = names_.find(name);
  return found == names_.end() ? nullptr : &found->second;
}

}  // namespace sotto::dns
