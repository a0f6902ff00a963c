#include "cmd/web/feed/chart_history.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace sotto {
namespace {

constexpr float kUnknownValue = std::numeric_limits<float>::quiet_NaN();

void AppendChartValue(std::string* out, float value) {
  if (std::isfinite(value)) return absl::StrAppend(out, value);
  out->append("null");
}

}  // namespace

void ChartHistory::Add(int64_t unix_ms, const api::Status& status,
                       const std::vector<api::Member>& members) {
  const std::lock_guard lock(mutex_);
  if (!samples_.empty() && unix_ms < samples_.back().unix_ms) samples_.clear();  // a clock step
  if (!samples_.empty() && unix_ms - samples_.back().unix_ms < kIntervalMinMs) return;
  while (!samples_.empty() && unix_ms - samples_.front().unix_ms > kSpanMs) samples_.pop_front();
  Sample& sample = samples_.emplace_back(Sample{.unix_ms = unix_ms});
  AddRates(status, &sample);
  AddMembers(members, &sample);
}

void ChartHistory::AddRates(const api::Status& status, Sample* sample) {
  Counters now{status.boot_id, status.up_s, status.frames.received, status.frames.sent, 0};
  for (const auto& [reason, count] : status.frames.dropped) now.dropped += count;
  // The counters start at 0 when the daemon restarts.
  const bool is_same_run = counters_ && counters_->boot_id == now.boot_id;
  const Counters before = is_same_run ? *counters_ : Counters();
  const auto rate = [&](uint64_t Counters::* counter) {
    if (!is_same_run || now.up_s <= before.up_s || now.*counter < before.*counter) {
      return kUnknownValue;
    }
    return static_cast<float>(static_cast<double>(now.*counter - before.*counter) /
                              (now.up_s - before.up_s));
  };
  sample->received = rate(&Counters::received);
  sample->sent = rate(&Counters::sent);
  sample->dropped = rate(&Counters::dropped);
  counters_ = std::move(now);
}

void ChartHistory::AddMembers(const std::vector<api::Member>& members, Sample* sample) {
  std::map<std::string, std::deque<float>> kept;
  std::vector<float> known;
  for (const api::Member& member : members) {
    if (member.state == "alive") ++sample->alive;
    if (member.state == "suspect") ++sample->suspect;
    if (member.state == "dead") ++sample->dead;
    // The daemon keeps reporting the last measurement of a member that no longer answers.
    const bool has_rtt = member.state == "alive" && member.rtt_s;
    const float rtt = has_rtt ? static_cast<float>(*member.rtt_s * 1000) : kUnknownValue;
    if (has_rtt) known.push_back(rtt);
    std::deque<float>& series = kept[member.name] = std::move(rtt_ms_[member.name]);
    series.push_back(rtt);
    while (series.size() > samples_.size()) series.pop_front();
  }
  rtt_ms_ = std::move(kept);
  std::sort(known.begin(), known.end());
  sample->rtt_median_ms = known.empty() ? kUnknownValue : known[known.size() / 2];
  sample->rtt_max_ms = known.empty() ? kUnknownValue : known.back();
}

std::string ChartHistory::Json(const std::string& member) const {
  const std::lock_guard lock(mutex_);
  const auto time = [](std::string* to, const Sample& one) { absl::StrAppend(to, one.unix_ms); };
  std::string out = absl::StrCat(R"({"t":[)", absl::StrJoin(samples_, ",", time), "]");
  if (!member.empty()) {
    const auto found = rtt_ms_.find(member);
    std::deque<float> series = found == rtt_ms_.end() ? std::deque<float>() : found->second;
    series.insert(series.begin(), samples_.size() - series.size(), kUnknownValue);
    return absl::StrCat(out, R"(,"rtt_ms":[)", absl::StrJoin(series, ",", AppendChartValue),
                        "]}\n");
  }
  const auto add = [&](const char* name, float Sample::* field) {
    const auto value = [&](std::string* to, const Sample& one) {
      AppendChartValue(to, one.*field);
    };
    absl::StrAppend(&out, ",\"", name, "\":[", absl::StrJoin(samples_, ",", value), "]");
  };
  add("received", &Sample::received);
  add("sent", &Sample::sent);
  add("dropped", &Sample::dropped);
  add("rtt_median_ms", &Sample::rtt_median_ms);
  add("rtt_max_ms", &Sample::rtt_max_ms);
  add("alive", &Sample::alive);
  add("suspect", &Sample::suspect);
  add("dead", &Sample::dead);
  return out + "}\n";
}

}  // namespace sotto
