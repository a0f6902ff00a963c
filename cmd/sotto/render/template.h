// A Mustache template that turns service instances into the text of a file. docs/render.md lists
// its variables. Values are inserted as they are, and are never expanded again.
//
// Threads: one at a time.
// Errors:
//   TEMPLATE_INVALID  INVALID_ARGUMENT     bad syntax, an unknown variable, or an exceeded limit
//   RENDER_BELOW_MIN  FAILED_PRECONDITION  a service has too few instances
#ifndef SOTTO_CMD_SOTTO_RENDER_TEMPLATE_H_
#define SOTTO_CMD_SOTTO_RENDER_TEMPLATE_H_

#include <cstddef>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "cmd/api/services/messages.h"

namespace sotto::cli {

class ServiceTemplate {
 public:
  static constexpr size_t kBytesMax = size_t{256} * 1024;
  static constexpr size_t kSectionsMax = 256;

  static absl::StatusOr<ServiceTemplate> Parse(const std::string& text);

  // The services that the template names. There is at least one.
  const std::set<std::string>& services() const { return services_; }

  // Each of services() needs `min` served instances. An instance whose fields could change the
  // syntax of a configuration file is left out; a working sottod never reports one.
  absl::StatusOr<std::string> Render(std::span<const api::Instance> instances, size_t min) const;

 private:
  ServiceTemplate(std::string text, std::set<std::string> services)
      : text_(std::move(text)), services_(std::move(services)) {}

  std::string text_;
  std::set<std::string> services_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_TEMPLATE_H_
