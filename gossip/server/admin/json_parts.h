// Helpers that the functions which build API responses share.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_JSON_PARTS_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_JSON_PARTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "gossip/server/api/codec.h"
#include "gossip/server/api/routes.h"
#include "sotto/health_note.h"
#include "sotto/time.h"

namespace sotto {

// Who answers, and when.
struct Observer {
  std::string node;
  int64_t unix_ms = 0;
};

// Rounds down to tenths of a millisecond, which is enough for a round trip on one machine.
double Seconds(Duration duration);

api::Envelope EnvelopeOf(const Observer& observer, bool complete);

api::Warnings ToApiWarnings(const std::vector<HealthNote>& warnings);

// One server-sent event without an id.
inline std::string ServerEvent(const std::string& name, const std::string& json) {
  return "event: " + name + "\ndata: " + json + "\n\n";
}

// The JSON text of a response.
template <typename R>
std::string Respond(const R& route, const Observer& observer, const typename R::Data& data,
                    bool complete = true) {
  return api::WriteResponse(route, EnvelopeOf(observer, complete), &data);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_JSON_PARTS_H_
