// A member's side of certificate renewal. It gives an issuer a request when the certificate is due,
// then verifies and stores the result.
//
// The private key is created here, and is written only to the state directory. It moves from
// `requested_` to `in_use_`. If the disk refuses it, it waits in `unwritten_`.
//
// Threads: safe. The node's thread calls only Request, which takes only `mutex_`, and so never
// waits for the disk. Take, Repair and ApplyBy hold `file_mutex_`, and can wait for the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CERTIFICATE_KEEPER_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CERTIFICATE_KEEPER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/base/clock.h"
#include "gossip/base/mutex.h"
#include "sotto/certificate.h"
#include "sotto/certificate_courier.h"
#include "sotto/log.h"

namespace sotto {

class CertificateKeeper final : public CertificateCourier {
 public:
  // `log` null: silent.
  CertificateKeeper(std::string cluster, std::string name, std::string state_dir, LogSink log,
                    std::function<int64_t()> unix_s = UnixSeconds);

  // Pass the result of UseRenewedPair.
  void SetConfigured(std::string fingerprint);
  // The pair that the node uses now. The next four need it. A reload must pass `configured` here.
  // If Repair ran between two calls, it would take the new pair for a renewal and store it.
  void SetInUse(const std::string& certificate_pem, const std::string& key_pem,
                const std::optional<std::string>& configured = std::nullopt);
  CredentialsRef InUse() const;
  bool UsesRenewed() const;
  // Rewrites a damaged, missing or unwritten renewed.pem, and makes the node use the pair that a
  // restart would use. Blocks on the disk.
  void Repair();
  // What Repair or Take could not do, with advice. Call Repair again until it is OK.
  absl::Status Problem() const;
  // `apply` makes the node use the stored pair. Null: Take returns the pair to the node instead.
  // Waits for a running call.
  void ApplyBy(std::function<absl::Status()> apply);

  std::string Request(const Certificate& used, bool succeeds) override;
  std::optional<TlsMaterial> Take(const std::string& certificate, const TlsMaterial& used) override;
  absl::Status StoreRecord(const std::string& record) override;

 private:
  struct OpenRequest {
    WipedText key_pem;
    std::string der;  // empty: no request is open
  };
  struct PairInUse {
    PemPair pem;
    CredentialsRef credentials;  // `pem`, parsed
    std::string fingerprint;
  };

  // The renewed pair, checked as others will check it.
  absl::StatusOr<PemPair> Verify(const std::string& der, const TlsMaterial& used,
                                 const std::string& key_pem) const;
  // If the write fails, `renewed` becomes `unwritten_`.
  absl::Status StoreRenewal(const std::string& configured, const PemPair& renewed)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(file_mutex_);
  // Returns whether the node must load the file.
  absl::StatusOr<bool> RepairFile() ABSL_EXCLUSIVE_LOCKS_REQUIRED(file_mutex_);
  // Call it once the renewal is on the disk. It drops `requested_` and `unwritten_`.
  void CloseRequest() ABSL_EXCLUSIVE_LOCKS_REQUIRED(file_mutex_);
  void LogRefusal(const absl::Status& status) const;

  const std::string cluster_, name_, state_dir_;
  const LogSink log_;
  const std::function<int64_t()> unix_s_;

  Mutex file_mutex_;  // held while renewed.pem is read, written or applied
  std::function<absl::Status()> apply_ ABSL_GUARDED_BY(file_mutex_);

  // Never held during I/O. A disk thread copies a key under it, and then works on the copy.
  mutable Mutex mutex_ ABSL_ACQUIRED_AFTER(file_mutex_);
  // Request creates it, also on the node's thread. Only disk threads read its key or drop it.
  OpenRequest requested_ ABSL_GUARDED_BY(mutex_);
  // A verified renewal that could not be stored. Take sets it, Repair writes it, and a new pair in
  // use drops it. The node's thread never touches it.
  std::optional<PemPair> unwritten_ ABSL_GUARDED_BY(mutex_);
  // Only SetInUse changes it, on the thread that has reloaded the node. The node has its own copy.
  PairInUse in_use_ ABSL_GUARDED_BY(mutex_);

  absl::Status problem_ ABSL_GUARDED_BY(mutex_);
  std::string configured_ ABSL_GUARDED_BY(mutex_);      // the fingerprint of sync.tls.cert
  int64_t refused_unix_s_ ABSL_GUARDED_BY(mutex_) = 0;  // when an offer was no better
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CERTIFICATE_KEEPER_H_
