// Renews a node's certificate while it runs: from a third of its life on it has a request for
// whoever asks, and takes what an issuer signs for it.
//
// The private key is made here, and leaves this process for the state folder alone. Threads: safe.
#ifndef SOTTO_STORE_CERTIFICATES_CERTIFICATE_KEEPER_H_
#define SOTTO_STORE_CERTIFICATES_CERTIFICATE_KEEPER_H_

#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/certificate.h"
#include "gossip/base/log.h"
#include "gossip/certificate_courier.h"

namespace sotto {

class CertificateKeeper final : public CertificateCourier {
 public:
  // `log` null: silent.
  CertificateKeeper(std::string cluster, std::string name, std::string state_dir, LogSink log);
  ~CertificateKeeper() override;

  // What UseRenewedPair has said of the configured pair: at the start, and after each reload.
  void SetConfigured(std::string fingerprint);
  // The pair that the node uses now; call it after SetConfigured. The next four need it.
  void SetInUse(const std::string& certificate_pem, const std::string& key_pem);
  CredentialsRef InUse() const;
  bool UsesRenewed() const;
  // Rewrites a damaged, missing or unwritten renewed.pem, and makes the node use the pair that a
  // restart would use. Blocks on the disk.
  void Repair();
  // What Repair or Take could not do, with advice. Call Repair again until it is OK.
  absl::Status Problem() const;
  // How the node is made to use what is kept. Null: the node sees to it itself. Waits for a call
  // that is under way.
  void ApplyBy(std::function<absl::Status()> apply);

  std::string Request(const Certificate& used, bool succeeds) override;
  std::optional<TlsMaterial> Take(const std::string& certificate, const TlsMaterial& used) override;
  absl::Status StoreRecord(const std::string& record) override;

 private:
  // What belongs to a request that is open.
  struct Asked {
    std::string key_pem, configured;
    ~Asked();
  };
  // The renewed pair, checked as others will check it.
  absl::StatusOr<PemPair> Judge(const std::string& der, const TlsMaterial& used,
                                const std::string& key_pem) const;
  absl::Status RepairFile(bool* must_apply);
  void Close(const absl::Status& kept);
  void LogRefusal(const absl::Status& status) const;

  const std::string cluster_, name_, state_dir_;
  const LogSink log_;
  std::mutex apply_mutex_;  // guards apply_, and is held while it runs
  std::function<absl::Status()> apply_;
  std::mutex file_mutex_;     // held while renewed.pem is read or written
  mutable std::mutex mutex_;  // guards what follows
  PemPair in_use_;
  CredentialsRef credentials_;  // of in_use_
  std::string in_use_fingerprint_;
  PemPair unwritten_;  // a renewal that could not be stored
  absl::Status problem_;
  std::string configured_;
  std::string key_pem_;  // of the request, until it is answered
  std::string request_;
  int64_t rests_until_ns_ = 0;  // by SteadyNanos()
};

}  // namespace sotto

#endif  // SOTTO_STORE_CERTIFICATES_CERTIFICATE_KEEPER_H_
