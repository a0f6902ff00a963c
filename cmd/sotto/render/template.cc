#include "cmd/sotto/render/template.h"

#include <algorithm>
#include <array>
#include <kainjow/mustache.hpp>
#include <map>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/escape.h"
#include "gossip/base/member.h"
#include "gossip/base/status_macros.h"
#include "gossip/state/service.h"

namespace sotto::cli {
namespace {

namespace mustache = kainjow::mustache;
using Component = mustache::component<std::string>;
using mustache::tag_type;

constexpr std::string_view kServicePrefix = "services.";
constexpr std::string_view kLabelPrefix = "labels.";
constexpr std::array<std::string_view, 8> kInstanceVariables = {
    "address", "endpoint", "id", "last", "member", "name", "port", "weight"};

absl::Status InvalidTemplate(std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, "TEMPLATE_INVALID", message);
}

absl::Status InvalidAt(std::string_view text, size_t position, const std::string& message) {
  const std::string_view before = text.substr(0, position);
  const auto line = std::count(before.begin(), before.end(), '\n') + 1;
  return InvalidTemplate(absl::StrCat("line ", line, ": ", Escape(message)));
}

// The parser recurses into sections and copies their text, so these limits come first.
absl::Status CheckLimits(std::string_view text) {
  if (text.size() > ServiceTemplate::kBytesMax) {
    return InvalidTemplate(
        absl::StrCat("the template is larger than ", ServiceTemplate::kBytesMax, " bytes"));
  }
  size_t sections = 0;
  for (size_t at = text.find("{{"); at != text.npos; at = text.find("{{", at + 1)) {
    const size_t first = text.find_first_not_of(" \t\n\v\f\r", at + 2);
    if (first == text.npos) break;
    const bool triple = first == at + 2 && text[first] == '{';
    if (text[first] == '=' || triple) {
      return InvalidAt(text, at,
                       triple ? "write {{NAME}}; values are never escaped"
                              : "a template cannot change its delimiters");
    }
    if ((text[first] == '#' || text[first] == '^') && ++sections > ServiceTemplate::kSectionsMax) {
      return InvalidAt(
          text, at,
          absl::StrCat("a template has at most ", ServiceTemplate::kSectionsMax, " sections"));
    }
  }
  return absl::OkStatus();
}

// Returns what is wrong with a tag, or "". Mustache itself renders a typo as an empty string.
std::string FaultOfTag(const mustache::mstch_tag<std::string>& tag, bool in_service) {
  const std::string& name = tag.name;
  if (tag.type == tag_type::text || tag.type == tag_type::comment) return "";
  if (tag.type == tag_type::partial) return "a template cannot include another template";
  if (name.starts_with(kServicePrefix)) {
    if (!ValidateServiceName(name.substr(kServicePrefix.size())).ok()) {
      return absl::StrCat("\"", name, "\" does not name a valid service");
    }
    if (!tag.is_section_begin()) return absl::StrCat(name, " is a list; write {{#", name, "}}");
    return in_service ? "the section of a service cannot contain another service" : "";
  }
  const bool is_label = name.starts_with(kLabelPrefix) &&
                        ValidateServiceLabel(name.substr(kLabelPrefix.size()), "").ok();
  if (!is_label && std::ranges::find(kInstanceVariables, name) == kInstanceVariables.end()) {
    return absl::StrCat("unknown variable \"", name, "\"");
  }
  return in_service ? "" : absl::StrCat("\"", name, "\" is only valid inside {{#services.NAME}}");
}

absl::Status CheckTags(std::string_view text, const Component& parent, bool in_service,
                       std::set<std::string>* services) {
  for (const Component& child : parent.children) {
    const std::string fault = FaultOfTag(child.tag, in_service);
    if (!fault.empty()) return InvalidAt(text, child.position, fault);
    if (!child.tag.is_section_begin()) continue;
    const bool is_service = child.tag.name.starts_with(kServicePrefix);
    if (is_service) services->insert(child.tag.name.substr(kServicePrefix.size()));
    const bool loops = is_service && child.tag.type == tag_type::section_begin;
    SOTTO_RETURN_IF_ERROR(CheckTags(text, child, in_service || loops, services));
  }
  return absl::OkStatus();
}

bool IsPlainText(const api::Instance& instance) {
  const bool labels_valid = std::ranges::all_of(instance.labels, [](const auto& label) {
    return ValidateServiceLabel(label.first, label.second).ok();
  });
  return labels_valid && IsValidMemberName(instance.member) &&
         ValidateServiceId(instance.id).ok() &&
         instance.address.find_first_not_of("0123456789abcdefABCDEF.:") == std::string::npos &&
         ParseIp(instance.address).has_value();
}

mustache::data VariablesOf(const api::Instance& instance, bool last) {
  const bool v6 = instance.address.find(':') != std::string::npos;
  mustache::data variables;
  variables.set("address", instance.address);
  variables.set("endpoint",
                absl::StrCat(v6 ? "[" : "", instance.address, v6 ? "]:" : ":", instance.port));
  variables.set("id", instance.id);
  variables.set("last", last);
  variables.set("member", instance.member);
  // Neither part can contain a colon, so no member can copy the name of another's instance.
  variables.set("name", absl::StrCat(instance.member, ":", instance.id));
  variables.set("port", absl::StrCat(instance.port));
  variables.set("weight", absl::StrCat(instance.weight));
  mustache::data labels;
  for (const auto& [name, value] : instance.labels) {
    if (!value.empty()) labels.set(name, value);
  }
  variables.set("labels", labels);
  return variables;
}

}  // namespace

absl::StatusOr<ServiceTemplate> ServiceTemplate::Parse(std::string text) {
  SOTTO_RETURN_IF_ERROR(CheckLimits(text));
  mustache::context<std::string> no_data;
  mustache::context_internal<std::string> state(no_data);
  Component root;
  std::string error;
  const mustache::parser<std::string> parser(text, state, root, error);
  if (!error.empty()) return InvalidTemplate(Escape(error) + " (a byte offset)");
  std::set<std::string> services;
  SOTTO_RETURN_IF_ERROR(CheckTags(text, root, /*in_service=*/false, &services));
  if (services.empty()) {
    return InvalidTemplate("the template names no service; add {{#services.NAME}}");
  }
  return ServiceTemplate(std::move(text), std::move(services));
}

absl::StatusOr<std::string> ServiceTemplate::Render(std::span<const api::Instance> instances,
                                                    size_t min) const {
  std::map<std::string, std::vector<const api::Instance*>> by_service;
  for (const api::Instance& instance : instances) {
    if (instance.served && IsPlainText(instance)) by_service[instance.service].push_back(&instance);
  }
  mustache::data lists;
  for (const std::string& service : services_) {
    std::vector<const api::Instance*>& served = by_service[service];
    if (served.size() < min) {
      return CodedError(absl::StatusCode::kFailedPrecondition, "RENDER_BELOW_MIN",
                        absl::StrCat("the service ", service, " has ", served.size(), " of the ",
                                     min, " passing instances that --min requires"));
    }
    std::ranges::sort(served, {}, [](const api::Instance* instance) {
      return std::tie(instance->member, instance->id);
    });
    mustache::list list;
    for (const api::Instance* instance : served) {
      list.push_back(VariablesOf(*instance, instance == served.back()));
    }
    lists.set(service, list);
  }
  mustache::mustache engine(text_);
  engine.set_custom_escape([](const std::string& value) { return value; });
  return engine.render(mustache::data("services", lists));
}

}  // namespace sotto::cli
