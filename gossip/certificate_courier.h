// What a node asks of whoever renews its certificate: an issuer goes round, asks each member whose
// is due for its request, and brings what it has signed (docs/internals/decisions/0020-renewal.md).
#ifndef SOTTO_GOSSIP_CERTIFICATE_COURIER_H_
#define SOTTO_GOSSIP_CERTIFICATE_COURIER_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "crypto/pki/certificate.h"

namespace sotto {

// Certificates as PEM texts, so that the caller decides where they lie and checks their files.
struct TlsMaterial {
  std::string ca_pem;
  std::string cert_pem;
  std::string key_pem;
  std::string crl_pem;  // empty: no revocation list
  // Where each comes from, for messages about it; empty: unknown.
  std::string ca_file{}, cert_file{}, key_file{}, crl_file{};
  // The cluster record, with the evictions: lines of crypto/pki/cluster_record.h. A reload adds to
  // it.
  std::string evicted{};
};

class CertificateCourier {
 public:
  virtual ~CertificateCourier() = default;

  // The PKCS#10 request for what is to follow the certificate that the node uses, as DER of at most
  // 1000 bytes; empty: it is not due. `succeeds`: an issuer asks whose authority takes the place of
  // the one that has signed `used` (crypto/pki/succession.h): so it is due. Called on the node's
  // strand: returns at once, and calls nothing of the node.
  virtual std::string Request(const Certificate& used, bool succeeds) = 0;
  // A certificate as DER, from whoever says it is an issuer: the courier judges it, and keeps it
  // durably. `used` has no private key. What the node is to use from now on; nothing: what it has,
  // or the courier has seen to it. Called as other callbacks are, so it may block.
  virtual std::optional<TlsMaterial> Take(const std::string& certificate,
                                          const TlsMaterial& used) = 0;
  // All that the node knows of TlsMaterial::evicted, each time that this has grown: to be there at
  // its next start. Called as other callbacks are.
  virtual void KeepEvicted(const std::string& /*evicted*/) {}
  // The same with a result. The node confirms the record to members only after OK, and calls this
  // again every second after a failure.
  virtual absl::Status StoreRecord(const std::string& record) {
    KeepEvicted(record);
    return absl::OkStatus();
  }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_CERTIFICATE_COURIER_H_
