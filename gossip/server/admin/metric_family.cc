#include "gossip/server/admin/metric_family.h"

#include <cmath>

#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"

namespace sotto {

MetricFamily MetricFamily::Declare(std::string_view name, std::string_view help,
                                   std::string_view type) {
  MetricFamily family{.name = std::string(name)};
  family.text.append("# HELP ").append(name).append(" ").append(help).append("\n");
  family.text.append("# TYPE ").append(name).append(" ").append(type).append("\n");
  return family;
}

void MetricFamily::AddSample(std::string_view suffix, const Labels& labels, double value) {
  text.append(name).append(suffix);
  const char* separator = "{";
  for (const auto& [label, content] : labels) {
    text.append(separator).append(label).append("=\"");
    text.append(absl::StrReplaceAll(content, {{"\\", "\\\\"}, {"\"", "\\\""}, {"\n", "\\n"}}));
    text.append("\"");
    separator = ",";
  }
  text.append(labels.empty() ? " " : "} ").append(MetricNumber(value)).append("\n");
}

std::string MetricNumber(double value) {
  if (std::isnan(value)) return "NaN";
  if (std::isinf(value)) return value < 0 ? "-Inf" : "+Inf";
  return absl::StrFormat("%.16g", value);
}

}  // namespace sotto
