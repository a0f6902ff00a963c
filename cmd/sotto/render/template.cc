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
std::string ErrorOfTag(const mustache::mstch_tag<std::string>& tag, bool in_service) {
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
    const std::string error = ErrorOfTag(child.tag, in_service);
    if (!error.empty()) return InvalidAt(text, child.position, error);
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

// A section is entered if its name is in this map.
using Variables = std::map<std::string, std::string>;
using InstancesByTag = std::map<std::string, std::vector<Variables>>;

Variables VariablesOf(const api::Instance& instance, bool last) {
  const Endpoint endpoint{ParseIp(instance.address)->ip, static_cast<uint16_t>(instance.port)};
  Variables variables = {
      {"address", instance.address},
      {"endpoint", ToString(endpoint)},
      {"id", instance.id},
      {"member", instance.member},
      // Neither part can contain a colon, so no member can copy the name of another's instance.
      {"name", absl::StrCat(instance.member, ":", instance.id)},
      {"port", absl::StrCat(instance.port)},
      {"weight", absl::StrCat(instance.weight)}};
  if (last) variables["last"] = "";
  for (const auto& [name, value] : instance.labels) {
    if (!value.empty()) variables[std::string(kLabelPrefix) + name] = value;
  }
  return variables;
}

// Removes the indentation and the line ending around each section tag or comment that is alone on
// its line, as the Mustache specification requires.
std::string TrimStandaloneTags(std::string_view text) {
  std::string out;
  size_t copied = 0;
  for (size_t begin = 0, end = 0; (begin = text.find("{{", end)) != text.npos;) {
    end = text.find("}}", begin + 2);
    if (end == text.npos) break;
    end += 2;
    const char kind = text[text.find_first_not_of(" \t\n\v\f\r", begin + 2)];
    if (kind != '#' && kind != '^' && kind != '/' && kind != '!') continue;
    const size_t line = text.substr(0, begin).find_last_not_of(" \t") + 1;  // npos + 1 is 0
    if (line > 0 && text[line - 1] != '\n') continue;
    size_t next = std::min(text.find_first_not_of(" \t", end), text.size());
    if (text.substr(next).starts_with("\r\n")) ++next;
    if (next < text.size() && text[next] != '\n') continue;
    out.append(text.substr(copied, line - copied)).append(text.substr(begin, end - begin));
    copied = std::min(next + 1, text.size());
  }
  return out.append(text.substr(copied));
}

absl::Status ParseTags(const std::string& text, Component* root) {
  mustache::context<std::string> no_data;
  mustache::context_internal<std::string> state(no_data);
  std::string error;
  const mustache::parser<std::string> parser(text, state, *root, error);
  return error.empty() ? absl::OkStatus() : InvalidTemplate(Escape(error) + " (a byte offset)");
}

// The library's renderer is not used, because it drops other lines than the specification does.
void Expand(const Component& parent, const InstancesByTag& services, const Variables& variables,
            std::string* out) {
  for (const Component& child : parent.children) {
    const bool inverted = child.tag.type == tag_type::section_begin_inverted;
    const auto service = services.find(child.tag.name);
    const auto variable = variables.find(child.tag.name);
    const bool is_set = variable != variables.end();
    if (child.tag.type == tag_type::text) {
      out->append(child.text);
    } else if (!child.tag.is_section_begin()) {
      if (is_set && child.tag.type != tag_type::comment) out->append(variable->second);
    } else if (service == services.end()) {
      if (is_set != inverted) Expand(child, services, variables, out);
    } else if (!inverted) {
      for (const Variables& instance : service->second) Expand(child, services, instance, out);
    } else if (service->second.empty()) {
      Expand(child, services, variables, out);
    }
  }
}

}  // namespace

absl::StatusOr<ServiceTemplate> ServiceTemplate::Parse(const std::string& text) {
  SOTTO_RETURN_IF_ERROR(CheckLimits(text));
  Component root;
  SOTTO_RETURN_IF_ERROR(ParseTags(text, &root));
  std::set<std::string> services;
  SOTTO_RETURN_IF_ERROR(CheckTags(text, root, /*in_service=*/false, &services));
  if (services.empty()) {
    return InvalidTemplate("the template names no service; add {{#services.NAME}}");
  }
  return ServiceTemplate(TrimStandaloneTags(text), std::move(services));
}

absl::StatusOr<std::string> ServiceTemplate::Render(std::span<const api::Instance> instances,
                                                    size_t min) const {
  std::map<std::string, std::vector<const api::Instance*>> by_service;
  for (const api::Instance& instance : instances) {
    if (instance.served && IsPlainText(instance)) by_service[instance.service].push_back(&instance);
  }
  InstancesByTag lists;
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
    std::vector<Variables>& list = lists[std::string(kServicePrefix) + service];
    for (const api::Instance* instance : served) {
      list.push_back(VariablesOf(*instance, instance == served.back()));
    }
  }
  Component root;
  SOTTO_RETURN_IF_ERROR(ParseTags(text_, &root));
  std::string out;
  Expand(root, lists, {}, &out);
  return out;
}

}  // namespace sotto::cli
