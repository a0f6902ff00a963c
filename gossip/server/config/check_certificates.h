// What is wrong with the certificates, the key and the revocation lists of [sync.tls], or will be.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_CHECK_CERTIFICATES_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_CHECK_CERTIFICATES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {

// The texts of the files; nothing where a file is not set or could not be read.
struct TlsTexts {
  std::optional<std::string> ca, cert, key, crl;
};

// Of each finding `where` holds the setting, as "sync.tls.cert". An error is what ends a start.
std::vector<ConfigFinding> CheckCertificates(const Config& config, const TlsTexts& texts,
                                             int64_t now_unix_s);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_CHECK_CERTIFICATES_H_
