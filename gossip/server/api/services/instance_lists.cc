#include "gossip/server/api/services/instance_lists.h"

#include <cstdint>

#include "gossip/agent/catalog/instance_lists.pb.h"
#include "gossip/agent/catalog/last_served_file.h"
#include "store/files/checked_file.h"

namespace sotto::api {
namespace {

void EncodeInstance(const Instance& instance, lists::Instance* out) {
  out->set_service(instance.service);
  out->set_id(instance.id);
  out->set_member(instance.member);
  out->set_address(instance.address);
  out->set_port(static_cast<uint32_t>(instance.port));
  out->set_weight(static_cast<uint32_t>(instance.weight));
  for (const auto& [key, value] : instance.labels) {
    lists::Label* label = out->add_labels();
    label->set_key(key);
    label->set_value(value);
  }
  for (const std::string& tag : instance.tags) out->add_tags(tag);
}

Instance DecodeInstance(const lists::Instance& stored) {
  Instance instance{.service = stored.service(),
                    .id = stored.id(),
                    .member = stored.member(),
                    .address = stored.address(),
                    .port = stored.port(),
                    .weight = stored.weight(),
                    .status = "passing",
                    .served = true,
                    .tags = {stored.tags().begin(), stored.tags().end()}};
  for (const lists::Label& label : stored.labels()) {
    instance.labels.emplace_back(label.key(), label.value());
  }
  return instance;
}

}  // namespace

std::string EncodeInstanceLists(const InstanceLists& served) {
  lists::Lists message;
  for (const auto& [name, instances] : served) {
    lists::List* list = message.add_lists();
    list->set_name(name);
    for (const Instance& instance : instances) EncodeInstance(instance, list->add_instances());
  }
  return WithChecksum(kInstanceListsHeader, message.SerializeAsString());
}

InstanceLists DecodeInstanceLists(std::string_view bytes) {
  lists::Lists message;
  if (!message.ParseFromString(CheckedBody(kInstanceListsHeader, bytes).value_or(""))) return {};
  InstanceLists served;
  for (const lists::List& list : message.lists()) {
    std::vector<Instance>& instances = served[list.name()];
    for (const lists::Instance& stored : list.instances())
      instances.push_back(DecodeInstance(stored));
  }
  return served;
}

}  // namespace sotto::api
