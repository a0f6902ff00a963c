// One metric with its samples, in version 0.0.4 of the Prometheus text format.
// A plain value without threads or errors. Names and help texts must be constants of the program:
// only label values are escaped.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_METRIC_FAMILY_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_METRIC_FAMILY_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace sotto {

struct MetricFamily {
  using Labels = std::vector<std::pair<std::string, std::string>>;

  // A family without samples. `type` is "counter", "gauge" or "histogram".
  static MetricFamily Declare(std::string_view name, std::string_view help, std::string_view type);

  // `suffix` follows the name. It is empty, or "_count", "_sum" or "_bucket" in a histogram.
  void AddSample(std::string_view suffix, const Labels& labels, double value);

  std::string name;
  std::string text;  // the HELP and TYPE lines, then one line for each sample
};

// A number with up to 16 significant digits, or "+Inf", "-Inf" or "NaN". The locale has no effect.
std::string MetricNumber(double value);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_METRIC_FAMILY_H_
