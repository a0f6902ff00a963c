// URL helpers: percent-decoding and detection of loopback hosts.
#ifndef SOTTO_GOSSIP_BASE_URL_TEXT_H_
#define SOTTO_GOSSIP_BASE_URL_TEXT_H_

#include <optional>
#include <string>
#include <string_view>

namespace sotto {

// Decodes "a%20b" to "a b". Returns nullopt for an invalid escape. The result may contain any byte.
std::optional<std::string> PercentDecode(std::string_view text);

// Matches 127.0.0.0/8, ::1, localhost and its subdomains, ignoring case. `host` has no brackets.
bool IsLoopbackHost(std::string_view host);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_URL_TEXT_H_
