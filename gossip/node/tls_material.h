// Adds the affected TlsMaterial field and file name to a certificate error.
#ifndef SOTTO_GOSSIP_NODE_TLS_MATERIAL_H_
#define SOTTO_GOSSIP_NODE_TLS_MATERIAL_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"
#include "sotto/node.h"

namespace sotto {

// "tls.key_pem: /etc/app/node.key: the private key is not the certificate's".
inline absl::Status InTlsMaterial(const absl::Status& status, const TlsMaterial& tls) {
  const std::string code = ErrorCode(status);
  const char* field = "tls.cert_pem";
  const std::string* file = &tls.cert_file;
  if (code == codes::kCaUnreadable) {
    field = "tls.ca_pem", file = &tls.ca_file;
  } else if (code == codes::kCrlUnreadable) {
    field = "tls.crl_pem", file = &tls.crl_file;
  } else if (code == codes::kKeyFileUnreadable || code == codes::kCertKeyMismatch) {
    field = "tls.key_pem", file = &tls.key_file;
  } else if (!code.starts_with("CERT_")) {
    return status;
  }
  return WithContext(WithDetail(status, ErrorDetail::kTlsSetting, field),
                     file->empty() ? field : absl::StrCat(field, ": ", *file));
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_TLS_MATERIAL_H_
