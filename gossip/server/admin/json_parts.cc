#include "gossip/server/admin/json_parts.h"

#include "gossip/server/api/client/duration_text.h"

namespace sotto {

double Seconds(Duration duration) {
  const int64_t tenths_of_ms = duration.nanos() / 100'000;
  return static_cast<double>(tenths_of_ms) / 1e4;
}

api::Envelope EnvelopeOf(const Observer& observer, bool complete) {
  return {
      .observer = observer.node, .as_of = api::FormatUtc(observer.unix_ms), .complete = complete};
}

api::Warnings ToApiWarnings(const std::vector<HealthNote>& warnings) {
  api::Warnings out;
  for (const HealthNote& one : warnings) {
    out.push_back(
        {one.code, one.level == NoteLevel::kRed ? "red" : "yellow", one.text, one.members});
  }
  return out;
}

}  // namespace sotto
