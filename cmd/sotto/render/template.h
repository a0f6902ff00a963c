// A Mustache template that turns service instances into the text of a file. docs/render.md lists
// its variables. Values are inserted as they are, and are never expanded again.
//
// Threads: one at a time.
// Errors: INVALID_ARGUMENT TEMPLATE_INVALID for bad syntax, an unknown variable or a limit.
#ifndef SOTTO_CMD_SOTTO_RENDER_TEMPLATE_H_
#define SOTTO_CMD_SOTTO_RENDER_TEMPLATE_H_

#include <cstddef>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/server/api/responses.h"
#include "gossip/server/api/services/instance_lists.h"
#include "gossip/server/api/services/messages.h"

namespace sotto::cli {

using api::InstanceLists;

// The data that a template uses.
struct TemplateNeeds {
  std::set<std::string> lists;  // keys of InstanceLists
  bool all_services = false;
  bool members = false;
  bool tags = false;
  std::set<std::string> empty_branches{};  // the names of the {{^NAME}} sections
};

// The inverted section that the template needs before this list may be empty. "" if it lacks none.
std::string MissingEmptyBranch(const TemplateNeeds& needs, const std::string& list);

class ServiceTemplate {
 public:
  static constexpr size_t kBytesMax = size_t{256} * 1024;
  static constexpr size_t kSectionsMax = 256;

  static absl::StatusOr<ServiceTemplate> Parse(const std::string& bytes);

  const TemplateNeeds& needs() const { return needs_; }

  // An instance or a member whose fields could change the syntax of a configuration file is left
  // out; a working sottod never reports one.
  absl::StatusOr<std::string> Render(const InstanceLists& lists,
                                     std::span<const api::Member> members) const;

 private:
  ServiceTemplate(std::string text, TemplateNeeds needs)
      : text_(std::move(text)), needs_(std::move(needs)) {}

  std::string text_;
  TemplateNeeds needs_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_TEMPLATE_H_
