// What a browser's connection is secured with: the certificate and key of sotto-web.
#ifndef SOTTO_CMD_WEB_WEB_TLS_H_
#define SOTTO_CMD_WEB_WEB_TLS_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace boost::asio::ssl {
class context;
}

namespace sotto {

// TLS 1.2 with forward secrecy and AEAD alone, or 1.3. Each source is a path, or "file:", "env:" or
// "credential:" (store/files/secret_source.h). WEB_TLS_INVALID, and the codes of ReadSecretSource.
absl::StatusOr<std::shared_ptr<boost::asio::ssl::context>> MakeWebTls(
    const std::string& certificate, const std::string& key);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_TLS_H_
