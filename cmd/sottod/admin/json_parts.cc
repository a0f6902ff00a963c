#include "cmd/sottod/admin/json_parts.h"

#include "cmd/sottod/text.h"

namespace sotto {

double Seconds(Duration duration) { return static_cast<double>(duration.nanos() / 100'000) / 1e4; }

api::Envelope EnvelopeOf(const Observer& observer, bool complete) {
  return {.observer = observer.node, .as_of = UtcMillis(observer.unix_ms), .complete = complete};
}

}  // namespace sotto
