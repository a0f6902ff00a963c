// What a node asks of whoever renews its certificate: an issuer goes round, asks each member whose
// is due for its request, and brings what it has signed (docs/internals/decisions/0029-issuers.md).
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_CERTIFICATE_COURIER_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_CERTIFICATE_COURIER_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "sotto/certificate.h"

namespace sotto {

// Certificates as PEM text. The caller decides where they are stored and checks the files.
struct TlsMaterial {
  std::string ca_pem{};
  std::string cert_pem{};
  std::string key_pem{};
  std::string crl_pem{};  // empty: no revocation list
  // The source files, for error messages. Empty if unknown.
  std::string ca_file{}, cert_file{}, key_file{}, crl_file{};
  // The cluster record, with the evictions: lines of sotto/cluster_record.h. A reload adds to
  // it.
  std::string evicted{};
  // Which certificates without a sotto URI are members, as the setting sync.tls.members.
  std::string members{};
};

class CertificateCourier {
 public:
  virtual ~CertificateCourier() = default;

  // Returns the PKCS#10 request for the node's next certificate, as DER of at most 1000 bytes, or
  // empty if renewal is not due. `succeeds` means that the issuer's CA replaces the signer of
  // `used`, which makes renewal due.
  // Runs on the node's strand, so it must not block or call the node.
  virtual std::string Request(const Certificate& used, bool succeeds) = 0;
  // Validates a DER certificate from an unverified issuer, and stores it durably. `used` has no
  // private key. Returns the node's new TLS material, or nullopt if nothing changes or the courier
  // has applied it itself. Runs like the other callbacks, so it may block.
  virtual std::optional<TlsMaterial> Take(const std::string& certificate,
                                          const TlsMaterial& used) = 0;
  // Receives the complete TlsMaterial::evicted whenever it grows, to store it for the next start.
  // Runs like the other callbacks.
  virtual void KeepEvicted(const std::string& /*evicted*/) {}
  // The same with a result. The node confirms the record to members only after OK, and calls this
  // again every second after a failure.
  virtual absl::Status StoreRecord(const std::string& record) {
    KeepEvicted(record);
    return absl::OkStatus();
  }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_CERTIFICATE_COURIER_H_
