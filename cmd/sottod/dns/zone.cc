#include "cmd/sottod/dns/zone.h"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "gossip/state/lookup_rule.h"
#include "sotto/endpoint_text.h"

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

// A tag of such a service could add addresses to the name of another service or of a member.
bool IsReservedLabel(const std::string& label) {
  return label == "all" || label == "addr" || label == "node" || label == "service";
}

}  // namespace

Labels HostLabels(const std::string& text) {
  constexpr size_t kTextBytesMax = 128, kLabelBytesMax = 63, kLabelsMax = 8;
  if (text.size() > kTextBytesMax) return {};
  Labels labels = absl::StrSplit(absl::AsciiStrToLower(text), '.');
  const bool is_valid = std::ranges::all_of(labels, [](const std::string& label) {
    return !label.empty() && label.size() <= kLabelBytesMax &&
           label.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-") == std::string::npos;
  });
  return is_valid && labels.size() <= kLabelsMax ? labels : Labels();
}

std::string_view AddressBytes(const Endpoint& endpoint) {
  const std::string_view all(reinterpret_cast<const char*>(endpoint.ip.data()), endpoint.ip.size());
  return IsV4(endpoint) ? all.substr(12) : all;
}

std::string_view ServiceOf(std::span<const std::string> name) {
  if (name.size() > 1 && name.back() == "all") name = name.first(name.size() - 1);
  if (name.empty()) return {};
  if (!name.back().starts_with('_')) return name.back();
  if (name.size() != 2 || !name.front().starts_with('_')) return {};
  return std::string_view(name.front()).substr(1);
}

bool IsSharedName(std::span<const std::string> name) {
  if (name.empty() || name.size() > 2) return false;
  if (name.back() == "addr") return true;
  if (name.back() == "all") return name.size() == 1 || name.front() == "_tcp";
  return name.size() == 1 && name.front().starts_with('_');
}

std::span<const std::string> WithoutServiceSuffix(const Labels& name) {
  const bool has_suffix = name.size() > 1 && name.back() == "service";
  return std::span(name).first(name.size() - (has_suffix ? 1 : 0));
}

Labels TargetName(const Endpoint& endpoint) {
  return {absl::BytesToHexString(std::string(AddressBytes(endpoint))), "addr"};
}

Zone::Zone(std::span<const ZoneInstance> instances, std::string_view salt, bool is_partial,
           std::span<const ZoneMember> members)
    : is_partial_(is_partial) {
  Create({});
  Create({"service"});
  for (const ZoneMember& member : members) Add(member);
  for (const ZoneInstance& instance : instances) Add(instance);
  AddTags(instances);
  for (auto& [labels, name] : names_) {
    for (std::vector<Target>* targets : {&name.v4, &name.v6, &name.srv}) Arrange(targets, salt);
  }
}

void Zone::Offer(const ZoneInstance& instance, const Labels& host, const Labels& srv,
                 bool included) {
  ZoneName& addresses = Create(host);
  ZoneName& records = Create(srv);
  addresses.is_host = records.is_host = true;
  addresses.is_partial = records.is_partial = instance.is_partial;
  // The names below "all" are for finding every peer.
  addresses.is_limited = host.size() == 1 || host.back() != "all";
  if (!included) return;
  AddAddress(addresses, instance.endpoint);
  records.srv.push_back({instance.endpoint, instance.weight});
  addresses.srv.push_back(records.srv.back());
}

void Zone::Add(const ZoneInstance& instance) {
  const std::string service = absl::AsciiStrToLower(instance.service);
  Offer(instance, {service}, {"_" + service, "_tcp"}, instance.live && instance.passing);
  Offer(instance, {service, "all"}, {"_" + service, "_tcp", "all"}, instance.live);
  AddAddress(Create(TargetName(instance.endpoint)), instance.endpoint);
}

void Zone::AddTags(std::span<const ZoneInstance> instances) {
  const auto match_of = [](const ZoneInstance& one) {
    return LookupMatch{one.member_state == MemberState::kAlive, one.live && one.passing, one.stale,
                       one.fallback, one.unchecked};
  };
  // An instance counts once, even if two of its tags have the same name here.
  std::map<Labels, std::set<const ZoneInstance*>> lookups;
  for (const ZoneInstance& instance : instances) {
    const std::string service = absl::AsciiStrToLower(instance.service);
    if (IsReservedLabel(service)) continue;
    for (const std::string& tag : instance.tags) {
      Labels host = HostLabels(tag);
      if (host.empty()) continue;
      host.push_back(service);
      lookups[host].insert(&instance);
    }
  }
  for (const auto& [host, matches] : lookups) {
    LookupRule rule;
    for (const ZoneInstance* one : matches) rule.Add(match_of(*one));
    // _SERVICE._tcp is the lookup without a tag.
    const bool has_srv_name = host.size() == 2 && host.front() != "tcp";
    const Labels srv = has_srv_name ? Labels{"_" + host.back(), "_" + host.front()} : host;
    for (const ZoneInstance* one : matches) {
      Offer(*one, host, srv, rule.Decide(match_of(*one)).served);
    }
  }
}

void Zone::Add(const ZoneMember& member) {
  Labels host = HostLabels(member.name);
  if (host.empty()) return;
  host.emplace_back("node");
  ZoneName& name = Create(host);
  name.is_host = true;
  for (const Endpoint& address : member.addresses) AddAddress(name, address);
}

ZoneName& Zone::Create(const Labels& name) {
  for (auto first = name.begin(); first != name.end(); ++first) names_[Labels(first, name.end())];
  return names_[name];
}

const ZoneName* Zone::Find(const Labels& name) const {
  const std::span<const std::string> plain = WithoutServiceSuffix(name);
  const auto found = plain.size() == name.size() ? names_.find(name)
                                                 : names_.find(Labels(plain.begin(), plain.end()));
  return found == names_.end() ? nullptr : &found->second;
}

std::vector<Labels> Zone::SharedNames() const {
  std::vector<Labels> shared;
  for (const auto& [labels, name] : names_) {
    if (IsSharedName(labels)) shared.push_back(labels);
  }
  return shared;
}

}  // namespace sotto::dns
