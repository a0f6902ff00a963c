#include "cmd/sotto/render/template.h"

#include <algorithm>
#include <array>
#include <kainjow/mustache.hpp>
#include <map>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/toml_text.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/member.h"
#include "sotto/service.h"

namespace sotto::cli {
namespace {

namespace mustache = kainjow::mustache;
using Component = mustache::component<std::string>;
using mustache::tag_type;

constexpr std::string_view kServicePrefix = "services.";
constexpr std::string_view kLabelPrefix = "labels.";
constexpr std::string_view kTagPrefix = "tags.";
constexpr std::array<std::string_view, 9> kInstanceVariables = {
    "address", "endpoint", "id", "last", "member", "name", "port", "service", "weight"};
constexpr std::array<std::string_view, 4> kMemberVariables = {"address", "alive", "last", "member"};

// The innermost loop around a tag.
enum class LoopKind : uint8_t { kNone, kServices, kInstances, kMembers };

absl::Status InvalidTemplate(std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kTemplateInvalid, message);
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

// The loop that a section of this name starts.
LoopKind LoopOf(const std::string& name) {
  if (name == "services") return LoopKind::kServices;
  if (name == "members") return LoopKind::kMembers;
  return name == "instances" || name.starts_with(kServicePrefix) ? LoopKind::kInstances
                                                                 : LoopKind::kNone;
}

std::string ErrorOfList(const std::string& name, bool is_section, LoopKind loop) {
  if (name.starts_with(kServicePrefix)) {
    const std::string list = name.substr(kServicePrefix.size());
    const size_t dot = list.find('.');
    if (!ValidateServiceName(list.substr(0, dot)).ok() ||
        (dot != list.npos && !ValidateServiceTag(list.substr(dot + 1)).ok())) {
      return absl::StrCat("\"", name, "\" does not name a valid service");
    }
  }
  if (!is_section) return absl::StrCat(name, " is a list; write {{#", name, "}}");
  if (name == "instances") {
    return loop == LoopKind::kServices
               ? ""
               : "\"instances\" is only valid directly inside {{#services}}";
  }
  return loop == LoopKind::kNone ? "" : "a loop cannot contain another service or the members";
}

// Returns what is wrong with a tag, or "". Mustache itself renders a typo as an empty string.
std::string ErrorOfTag(const mustache::mstch_tag<std::string>& tag, LoopKind loop) {
  const std::string& name = tag.name;
  if (tag.type == tag_type::text || tag.type == tag_type::comment) return "";
  if (tag.type == tag_type::partial) return "a template cannot include another template";
  if (LoopOf(name) != LoopKind::kNone) return ErrorOfList(name, tag.is_section_begin(), loop);
  const bool is_tag = name.starts_with(kTagPrefix) && name.size() > kTagPrefix.size();
  if (is_tag && !tag.is_section_begin() && loop != LoopKind::kMembers) {
    return absl::StrCat("a tag is never inserted; test it with {{#", name, "}}");
  }
  const bool is_label = name.starts_with(kLabelPrefix) &&
                        ValidateServiceLabel(name.substr(kLabelPrefix.size()), "").ok();
  const bool of_instance = is_tag || is_label || std::ranges::count(kInstanceVariables, name) > 0;
  const bool of_member = std::ranges::count(kMemberVariables, name) > 0;
  const bool of_service = is_tag || name == "service" || name == "last";
  if (name.starts_with("range ")) return "this is consul-template's syntax; see docs/consul.md";
  if (!of_instance && !of_member) return absl::StrCat("unknown variable \"", name, "\"");
  if ((loop == LoopKind::kInstances && of_instance) || (loop == LoopKind::kMembers && of_member) ||
      (loop == LoopKind::kServices && of_service)) {
    return "";
  }
  return absl::StrCat("\"", name, "\" is only valid inside ",
                      of_instance ? "{{#services.NAME}} or {{#instances}}" : "{{#members}}");
}

absl::Status CheckTags(std::string_view text, const Component& parent, LoopKind loop,
                       TemplateNeeds* needs) {
  for (const Component& child : parent.children) {
    const std::string error = ErrorOfTag(child.tag, loop);
    if (!error.empty()) return InvalidAt(text, child.position, error);
    if (!child.tag.is_section_begin()) continue;
    const std::string& name = child.tag.name;
    if (name.starts_with(kServicePrefix)) needs->lists.insert(name.substr(kServicePrefix.size()));
    needs->all_services |= name == "services";
    needs->members |= name == "members";
    needs->tags |=
        name.starts_with(kTagPrefix) ||
        (name.starts_with(kServicePrefix) && name.find('.', kServicePrefix.size()) != name.npos);
    if (child.tag.type == tag_type::section_begin_inverted) needs->empty_branches.insert(name);
    const bool loops = LoopOf(name) != LoopKind::kNone && child.tag.type == tag_type::section_begin;
    SOTTO_RETURN_IF_ERROR(CheckTags(text, child, loops ? LoopOf(name) : loop, needs));
  }
  return absl::OkStatus();
}

bool IsPlainAddress(const std::string& address) {
  return address.find_first_not_of("0123456789abcdefABCDEF.:") == std::string::npos &&
         ParseIp(address).has_value();
}

bool IsPlainText(const api::Instance& instance) {
  const bool labels_valid = std::ranges::all_of(instance.labels, [](const auto& label) {
    return ValidateServiceLabel(label.first, label.second).ok();
  });
  return labels_valid && IsValidMemberName(instance.member) &&
         ValidateServiceName(instance.service).ok() && ValidateServiceId(instance.id).ok() &&
         IsPlainAddress(instance.address);
}

// The data of the whole template, or of one round of a loop.
struct TemplateScope {
  std::map<std::string, std::string> variables{};  // a section is entered if its name is here
  std::map<std::string, std::vector<TemplateScope>> lists{};
};
using TemplateLoop = std::vector<TemplateScope>;

TemplateLoop MarkLast(TemplateLoop loop) {
  if (!loop.empty()) loop.back().variables["last"] = "";
  return loop;
}

// The text of a tag is only a key, never a value.
void AddTagSections(const api::Instance& instance, TemplateScope* scope) {
  for (const std::string& tag : instance.tags) scope->variables[std::string(kTagPrefix) + tag];
}

TemplateScope ScopeOfInstance(const api::Instance& instance) {
  const Endpoint endpoint{ParseIp(instance.address).value_or(Endpoint()).ip,
                          static_cast<uint16_t>(instance.port)};
  TemplateScope scope;
  scope.variables = {
      {"address", instance.address},
      {"endpoint", ToString(endpoint)},
      {"id", instance.id},
      {"member", instance.member},
      // A member's name has no colon, so no member can copy the name of another's instance.
      {"name", absl::StrCat(instance.member, ":", instance.id)},
      {"port", absl::StrCat(instance.port)},
      {"service", instance.service},
      {"weight", absl::StrCat(instance.weight)}};
  for (const auto& [name, value] : instance.labels) {
    if (!value.empty()) scope.variables[std::string(kLabelPrefix) + name] = value;
  }
  AddTagSections(instance, &scope);
  return scope;
}

TemplateLoop LoopOfInstances(const std::vector<api::Instance>& instances) {
  std::vector<const api::Instance*> plain;
  for (const api::Instance& instance : instances) {
    if (IsPlainText(instance)) plain.push_back(&instance);
  }
  std::ranges::sort(plain, {}, [](const api::Instance* instance) {
    return std::tie(instance->member, instance->id);
  });
  TemplateLoop loop;
  for (const api::Instance* instance : plain) loop.push_back(ScopeOfInstance(*instance));
  return MarkLast(std::move(loop));
}

// Names that differ only in case are one service, as in DNS. nginx would refuse both as upstreams.
TemplateLoop LoopOfServices(const InstanceLists& lists) {
  std::map<std::string, std::pair<std::string, std::vector<api::Instance>>> by_lower_case;
  for (const auto& [name, instances] : lists) {
    if (!ValidateServiceName(name).ok()) continue;  // also skips the selections by tag
    auto& [spelling, all] = by_lower_case[absl::AsciiStrToLower(name)];
    spelling = name;  // lower case comes last
    all.insert(all.end(), instances.begin(), instances.end());
  }
  TemplateLoop loop;
  for (const auto& [key, service] : by_lower_case) {
    TemplateScope& scope = loop.emplace_back();
    scope.variables["service"] = service.first;
    scope.lists["instances"] = LoopOfInstances(service.second);
    for (const api::Instance& instance : service.second) AddTagSections(instance, &scope);
  }
  return MarkLast(std::move(loop));
}

// Dead members stay in the list, so that a node that is cut off does not drop them.
TemplateLoop LoopOfMembers(std::span<const api::Member> members) {
  std::map<std::string, TemplateScope> by_name;
  for (const api::Member& member : members) {
    const bool is_alive = member.state == "alive" || member.state == "suspect";
    if ((!is_alive && member.state != "dead") || member.addresses.empty()) continue;
    const std::string address = SplitHostPort(member.addresses.front()).value_or(HostPort()).host;
    if (!IsValidMemberName(member.name) || !IsPlainAddress(address)) continue;
    TemplateScope& scope = by_name[member.name];
    scope.variables = {{"address", address}, {"member", member.name}};
    if (is_alive) scope.variables["alive"] = "";
  }
  TemplateLoop loop;
  for (auto& [name, scope] : by_name) loop.push_back(std::move(scope));
  return MarkLast(std::move(loop));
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
void Expand(const Component& parent, const TemplateScope& scope, std::string* out) {
  for (const Component& child : parent.children) {
    const bool inverted = child.tag.type == tag_type::section_begin_inverted;
    const auto list = scope.lists.find(child.tag.name);
    const auto variable = scope.variables.find(child.tag.name);
    const bool is_set = variable != scope.variables.end();
    if (child.tag.type == tag_type::text) {
      out->append(child.text);
    } else if (!child.tag.is_section_begin()) {
      if (is_set && child.tag.type != tag_type::comment) out->append(variable->second);
    } else if (list == scope.lists.end()) {
      if (is_set != inverted) Expand(child, scope, out);
    } else if (!inverted) {
      for (const TemplateScope& round : list->second) Expand(child, round, out);
    } else if (list->second.empty()) {
      Expand(child, scope, out);
    }
  }
}

}  // namespace

std::string MissingEmptyBranch(const TemplateNeeds& needs, const std::string& list) {
  const std::string named = std::string(kServicePrefix) + list;
  if (needs.lists.contains(list) && !needs.empty_branches.contains(named)) {
    return "{{^" + named + "}}";
  }
  const bool is_in_loop = needs.all_services && list.find('.') == std::string::npos;
  return is_in_loop && !needs.empty_branches.contains("instances") ? "{{^instances}}" : "";
}

absl::StatusOr<ServiceTemplate> ServiceTemplate::Parse(const std::string& bytes) {
  const absl::StatusOr<std::string> decoded = DecodeTextLines(bytes);
  if (!decoded.ok()) return InvalidTemplate(std::string(decoded.status().message()));
  const std::string& text = *decoded;
  SOTTO_RETURN_IF_ERROR(CheckLimits(text));
  Component root;
  SOTTO_RETURN_IF_ERROR(ParseTags(text, &root));
  TemplateNeeds needs;
  SOTTO_RETURN_IF_ERROR(CheckTags(text, root, LoopKind::kNone, &needs));
  if (needs.lists.empty() && !needs.all_services && !needs.members) {
    return InvalidTemplate(
        "the template names no service; add {{#services.NAME}}, {{#services}} or {{#members}}");
  }
  return ServiceTemplate(TrimStandaloneTags(text), std::move(needs));
}

absl::StatusOr<std::string> ServiceTemplate::Render(const InstanceLists& lists,
                                                    std::span<const api::Member> members) const {
  TemplateScope scope;
  for (const auto& [name, instances] : lists) {
    if (!needs_.lists.contains(name)) continue;
    scope.lists[std::string(kServicePrefix) + name] = LoopOfInstances(instances);
  }
  if (needs_.all_services) scope.lists["services"] = LoopOfServices(lists);
  scope.lists["members"] = LoopOfMembers(members);
  Component root;
  SOTTO_RETURN_IF_ERROR(ParseTags(text_, &root));
  std::string out;
  Expand(root, scope, &out);
  return out;
}

}  // namespace sotto::cli
