// The note about the expiry of http.tls.cert, for `sotto config check` and for a node's health.
// Threads: a pure function.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_HTTPS_EXPIRY_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_HTTPS_EXPIRY_H_

#include <cstdint>
#include <optional>
#include <string>

#include "gossip/server/http/web_tls.h"
#include "sotto/health_note.h"

namespace sotto {

// Returns nothing until the warning period of a certificate from an outside CA begins.
std::optional<HealthNote> HttpsExpiryNote(const std::string& path, const WebTlsDates& dates,
                                          int64_t now_unix_s);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_HTTPS_EXPIRY_H_
