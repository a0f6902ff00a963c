#include "cmd/sottod/consul/replies.h"

#include <algorithm>
#include <boost/json.hpp>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "crypto/sha256.h"
#include "gossip/base/escape.h"
#include "gossip/state/lookup_rule.h"
#include "sotto/error_codes.h"

namespace sotto::consul {
namespace {

namespace json = boost::json;

// Traefik tells instances apart by this UUID, so it must differ between members.
std::string NodeId(const std::string& name) {
  const Hash256 hash = Sha256(name);
  std::string id;
  for (size_t i = 0; i < 16; ++i) {
    absl::StrAppendFormat(&id, "%s%02x", i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "",
                          hash.bytes[i]);
  }
  return id;
}

template <typename Pairs>
json::object MetaJson(const Pairs& pairs) {
  json::object meta;
  for (const auto& [key, value] : pairs) meta[ValidUtf8(key)] = ValidUtf8(value);
  return meta;
}

template <typename Tags>
json::array TagsJson(const Tags& tags) {
  json::array list;
  for (const std::string& tag : tags) list.emplace_back(ValidUtf8(tag));
  return list;
}

json::object WithIndexes(json::object object, uint64_t modified) {
  object["CreateIndex"] = 1;
  object["ModifyIndex"] = modified;
  return object;
}

json::object CheckJson(const CatalogNode& node, const std::string& id, const std::string& name,
                       bool passing, const std::string& output) {
  return {{"Node", node.name}, {"CheckID", id},
          {"Name", name},      {"Status", passing ? "passing" : "critical"},
          {"Notes", ""},       {"Output", output},
          {"ServiceID", ""},   {"ServiceName", ""},
          {"Type", ""},        {"Definition", json::object()}};
}

json::object NodeCheck(const CatalogNode& node) {
  json::object check = CheckJson(node, "serfHealth", "Serf Health Status", node.passing,
                                 node.passing ? "the member is reachable" : "the member is dead");
  check["ServiceTags"] = json::array();
  return WithIndexes(std::move(check), 1);
}

std::string CheckOutput(const CatalogInstance& instance) {
  const Service& service = instance.service;
  if (instance.stale) return "stale: gossip has lost the member, but the port accepts connections";
  if (service.status == ServiceStatus::kFailing) {
    return absl::StrCat("failing: ", std::string(ToString(service.reason)));
  }
  if (service.status == ServiceStatus::kPassing && !instance.served) return "unreachable";
  return std::string(ToString(service.status));
}

// The replies to one selection.
class Writer {
 public:
  Writer(const Selection& selection, const Catalog& catalog, const Identity& identity)
      : selection_(selection), catalog_(catalog), identity_(identity) {}

  json::value Body() const {
    switch (selection_.route) {
      case Route::kAgentSelf:
        return AgentSelf();
      case Route::kDatacenters:
        return json::array(1, json::string(identity_.datacenter));
      case Route::kServices:
        return Services();
      case Route::kService:
        return ListInstances(&Writer::CatalogEntry);
      case Route::kHealthService:
        return ListInstances(&Writer::HealthEntry);
      case Route::kHealthChecks:
        return ListInstances(&Writer::ServiceCheck);
      case Route::kNodes:
        return Nodes();
      case Route::kNode:
        return NodeWithServices();
      case Route::kHealthNode:
      case Route::kHealthState:
        return Checks();
      case Route::kFabioKey:
        break;
    }
    return nullptr;
  }

 private:
  bool Selects(const CatalogNode& node) const {
    const bool names_node =
        selection_.route == Route::kNode || selection_.route == Route::kHealthNode;
    if (names_node && node.name != selection_.name) return false;
    return std::ranges::all_of(selection_.node_meta, [&node](const Tag& wanted) {
      return std::ranges::count(node.meta, wanted) > 0;
    });
  }

  bool Selects(const CatalogInstance& instance) const {
    const auto has_tag = [&instance](const std::string& wanted) {
      return std::ranges::any_of(instance.service.tags, [&wanted](const std::string& tag) {
        return absl::EqualsIgnoreCase(tag, wanted);
      });
    };
    return Selects(instance.node) && std::ranges::all_of(selection_.tags, has_tag);
  }

  std::vector<CatalogInstance> InstancesOf(const CatalogService& service) const {
    std::vector<CatalogInstance> selected;
    for (const CatalogInstance& instance : service.instances) {
      if (Selects(instance)) selected.push_back(instance);
    }
    if (!selection_.tags.empty()) ApplyLookupRule(selected.begin(), selected.end());
    for (CatalogInstance& one : selected) one.node.passing |= one.served;
    if (selection_.passing) std::erase_if(selected, [](const auto& one) { return !one.served; });
    return selected;
  }

  std::vector<CatalogInstance> Instances() const {
    const auto& services = catalog_.services();
    const auto [first, last] = NamesService(selection_.route)
                                   ? services.equal_range(selection_.name)
                                   : std::pair(services.begin(), services.end());
    std::vector<CatalogInstance> selected;
    for (auto service = first; service != last; ++service) {
      std::ranges::move(InstancesOf(service->second), std::back_inserter(selected));
    }
    return selected;
  }

  // A watching Traefik reloads only if a check differs, so a check has its service's index.
  json::object WithIndexesOf(const Service& service, json::object object) const {
    return WithIndexes(std::move(object), catalog_.IndexOf(absl::AsciiStrToLower(service.name)));
  }

  json::object NodeJson(const CatalogNode& node, const char* meta_key = "Meta") const {
    json::object object{{"ID", NodeId(node.name)},
                        {"Node", node.name},
                        {"Address", node.address},
                        {"Datacenter", identity_.datacenter}};
    object["TaggedAddresses"] = json::object{{"lan", node.address}, {"wan", node.address}};
    object[meta_key] = MetaJson(node.meta);
    return WithIndexes(std::move(object), 1);
  }

  json::object ServiceJson(const Service& service) const {
    json::object object{{"ID", service.id},
                        {"Service", service.name},
                        {"Address", service.address},
                        {"Port", service.port},
                        {"EnableTagOverride", false}};
    object["Tags"] = TagsJson(service.tags);
    object["Meta"] = MetaJson(service.labels);
    object["Weights"] = json::object{{"Passing", service.weight}, {"Warning", 1}};
    object["Proxy"] = json::object();
    object["Connect"] = json::object();
    return WithIndexesOf(service, std::move(object));
  }

  // Clients recognize a drain by the id of Consul's maintenance check.
  json::object ServiceCheck(const CatalogInstance& instance) const {
    const Service& service = instance.service;
    const bool drains = service.status == ServiceStatus::kDraining;
    json::object check =
        CheckJson(instance.node, (drains ? "_service_maintenance:" : "service:") + service.id,
                  drains ? "Service Maintenance Mode" : "Service '" + service.name + "' check",
                  instance.served, CheckOutput(instance));
    check["ServiceID"] = service.id;
    check["ServiceName"] = service.name;
    check["ServiceTags"] = TagsJson(service.tags);
    return WithIndexesOf(service, std::move(check));
  }

  json::object CatalogEntry(const CatalogInstance& instance) const {
    json::object entry = NodeJson(instance.node, "NodeMeta");
    entry["ServiceKind"] = "";
    for (const auto& field : ServiceJson(instance.service)) {
      const std::string key(field.key());
      const std::string name = key == "Service" ? "Name" : key;
      entry[key.ends_with("Index") ? key : "Service" + name] = field.value();
    }
    return entry;
  }

  json::object HealthEntry(const CatalogInstance& instance) const {
    json::object entry;
    entry["Node"] = NodeJson(instance.node);
    entry["Service"] = ServiceJson(instance.service);
    json::array& checks = entry["Checks"].emplace_array();
    checks.push_back(NodeCheck(instance.node));
    checks.push_back(ServiceCheck(instance));
    return entry;
  }

  json::array ListInstances(json::object (Writer::*entry)(const CatalogInstance&) const) const {
    json::array list;
    for (const CatalogInstance& instance : Instances()) list.push_back((this->*entry)(instance));
    return list;
  }

  json::object AgentSelf() const {
    json::object self;
    self["Config"] = json::object{{"Datacenter", identity_.datacenter},
                                  {"NodeName", identity_.node},
                                  {"NodeID", NodeId(identity_.node)},
                                  {"Server", false}};
    return self;
  }

  json::object Services() const {
    const bool selects_all =
        selection_.tags.empty() && selection_.node_meta.empty() && !selection_.passing;
    json::object services;
    for (const auto& [key, service] : catalog_.services()) {
      const ServiceSummary summary =
          selects_all ? service.summary : Summarize(InstancesOf(service));
      if (!summary.name.empty()) services[summary.name] = TagsJson(summary.tags);
    }
    return services;
  }

  json::array Nodes() const {
    json::array list;
    for (const auto& [name, node] : catalog_.nodes()) {
      if (Selects(node)) list.push_back(NodeJson(node));
    }
    return list;
  }

  json::value NodeWithServices() const {
    json::array nodes = Nodes();
    if (nodes.empty()) return nullptr;
    json::object reply;
    reply["Node"] = std::move(nodes.front());
    json::object& services = reply["Services"].emplace_object();
    for (const CatalogInstance& instance : Instances()) {
      services[instance.service.id] = ServiceJson(instance.service);
    }
    return reply;
  }

  json::array Checks() const {
    const auto has_state = [this](bool passing) {
      return selection_.route != Route::kHealthState || selection_.name == "any" ||
             selection_.name == (passing ? "passing" : "critical");
    };
    json::array list;
    for (const auto& [name, node] : catalog_.nodes()) {
      if (Selects(node) && has_state(node.passing)) list.push_back(NodeCheck(node));
    }
    for (const CatalogInstance& instance : Instances()) {
      if (has_state(instance.served)) list.push_back(ServiceCheck(instance));
    }
    return list;
  }

  const Selection& selection_;
  const Catalog& catalog_;
  const Identity& identity_;
};

}  // namespace

uint64_t IndexOf(const Selection& selection, const Catalog& catalog) {
  if (NamesService(selection.route)) return catalog.IndexOf(selection.name);
  return selection.route == Route::kFabioKey ? catalog.first_index() : catalog.index();
}

HttpResponse Reply(const Selection& selection, const Catalog& catalog, const Identity& identity) {
  HttpResponse reply;
  if (selection.route == Route::kFabioKey) {
    reply.http_status = 404;
  } else {
    reply.body = json::serialize(Writer(selection, catalog, identity).Body());
  }
  const bool lists_services = NamesService(selection.route) || selection.route == Route::kServices;
  if (catalog.IsPartial(selection.name) && lists_services &&
      (reply.body == "[]" || reply.body == "{}")) {
    return ErrorReply(
        503, codes::kIsolated,
        "this node has lost contact with members and can confirm no matching instance; "
        "run `sotto status` on it");
  }
  reply.headers = {{"X-Consul-Index", absl::StrCat(IndexOf(selection, catalog))},
                   {"X-Consul-KnownLeader", "true"},
                   {"X-Consul-LastContact", "0"}};
  return reply;
}

HttpResponse ErrorReply(int http_status, std::string_view code, std::string_view message) {
  return {.http_status = http_status,
          .content_type = "text/plain; charset=utf-8",
          .body = absl::StrCat(std::string(code), ": ", Escape(message), "\n"),
          .headers = {{"X-Content-Type-Options", "nosniff"}}};
}

}  // namespace sotto::consul
