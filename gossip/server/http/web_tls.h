// Builds the TLS context of sotto-web and of http.bind from a certificate and key.
#ifndef SOTTO_GOSSIP_SERVER_HTTP_WEB_TLS_H_
#define SOTTO_GOSSIP_SERVER_HTTP_WEB_TLS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace boost::asio::ssl {
class context;
}

namespace sotto {

// Allows TLS 1.3, and TLS 1.2 with forward secrecy and AEAD. Each source is a path, or starts with
// "file:", "env:" or "credential:" (store/files/secret_source.h).
// Errors: WEB_TLS_INVALID, and those of ReadSecretSource.
absl::StatusOr<std::shared_ptr<boost::asio::ssl::context>> MakeWebTls(
    const std::string& certificate, const std::string& key);

struct WebTlsDates {
  int64_t not_before_unix_s = 0;
  int64_t not_after_unix_s = 0;
};
// The validity of the certificate that a context from MakeWebTls serves. An unreadable date is 0.
WebTlsDates ServedDates(boost::asio::ssl::context& context);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HTTP_WEB_TLS_H_
