// An issuer's rounds: asks every few minutes whose certificate is due, and brings each a new one.
//
// The issuer goes to the members, and not they to it: a cluster without an issuer then says nothing
// about it, and an issuer that is up for ten minutes a year finds everybody.
// Threads: Tick and is_issuer from any; a round has a thread of its own. Ownership: the node
// is borrowed, and outlives it.
#ifndef SOTTO_STORE_CERTIFICATES_ISSUER_ROUNDS_H_
#define SOTTO_STORE_CERTIFICATES_ISSUER_ROUNDS_H_

#include <atomic>
#include <chrono>
#include <map>
#include <mutex>
#include <span>
#include <stop_token>
#include <string>

#include "absl/status/status.h"
#include "crypto/pki/certificate.h"
#include "gossip/base/log.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node.h"
#include "store/certificates/issuer.h"

namespace sotto {

class IssuerRounds {
 public:
  IssuerRounds(std::string cluster, std::string state_dir, Node* node, LogSink log);
  ~IssuerRounds();
  IssuerRounds(const IssuerRounds&) = delete;
  IssuerRounds& operator=(const IssuerRounds&) = delete;

  // Begins a round if one is due. Call it every few seconds.
  void Tick();

  // Makes a round due, because there may be new work.
  void Wake();

  // What the last round left undone. Rounds repeat every few seconds while there is something.
  struct Report {
    std::string blocked_by;  // the members that do not trust this issuer's new CA yet
    absl::Status failure;    // of a certificate that could not be signed or stored
  };
  Report LastRound() const;

  // Whether this node has an authority's key, as of the last look.
  bool is_issuer() const { return is_issuer_; }

 private:
  void GoRound(const std::stop_token& stop, Report* report);
  // Who was thrown out by another authority's word stays out when that authority is gone.
  void KeepEvicted(const Issuer& issuer, std::span<const CertificateRef> trusted);
  // Signs the request, and sends the certificate on its way.
  absl::Status Bring(const Issuer& issuer, const std::string& member, const Certificate& present,
                     const std::string& request);

  const std::string cluster_;
  const std::string state_dir_;
  Node* const node_;
  const LogSink log_;
  using Clock = std::chrono::steady_clock;
  mutable std::mutex mutex_;  // guards the next four
  Report report_;
  std::chrono::seconds pause_;
  Clock::time_point next_;
  bool is_under_way_ = false;

  // The round's.
  std::map<std::string, std::string> issued_;  // by member: the serial that the log was told of
  std::string open_code_;                      // of the last look at the authority
  std::string unready_;                        // who kept the others from changing to it
  std::atomic<bool> is_issuer_{false};
  std::stop_source stop_;
  WorkerPool worker_{"sotto-issuer", 1};  // last: it uses what stands above, and is ended first
};

}  // namespace sotto

#endif  // SOTTO_STORE_CERTIFICATES_ISSUER_ROUNDS_H_
