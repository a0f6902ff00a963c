// The simulated members of tools/bench/scale, and the one member table that they share.
//
// Each member has its own certificate, process identity, key ring and loopback address.
// Threads: one. Another thread may read a member's `signer`, and Members::trust().
#ifndef SOTTO_TOOLS_BENCH_CROWD_MEMBERS_H_
#define SOTTO_TOOLS_BENCH_CROWD_MEMBERS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/frame/frame_codec.h"
#include "crypto/pki/authority.h"
#include "gossip/base/clock.h"
#include "gossip/protocol/events/query_tables.h"
#include "gossip/protocol/options.h"
#include "gossip/protocol/rng.h"
#include "gossip/protocol/set_hash.h"
#include "gossip/wire/statement_codec.h"

namespace sotto::crowd {

inline Instant Now() { return Instant::FromNanos(SteadyNanos()); }

struct Member {
  StatementContext signer;
  StatementRef alive;
  Keyring ring;
  std::unique_ptr<FrameCodec> codec;  // made at its first use
  AnswerOutbox answers;
  bool is_fetching = false;
};

// The program prints these, so that the script can check its results.
struct Counters {
  uint64_t bytes_from_node = 0;  // datagrams with IP and UDP headers, and the plaintext of streams
  uint64_t bytes_to_node = 0;
  uint64_t probes = 0;
  uint64_t probes_late = 0;  // no ack within the probe timeout
  uint64_t suspicions = 0;   // the node's statements about members
  uint64_t deaths = 0;
  uint64_t queries = 0;
  uint64_t answers = 0;
  uint64_t answers_resent = 0;
  uint64_t key_fetches = 0;  // connections to the node
  uint64_t key_fetches_failed = 0;
  int64_t joined_ns = 0;  // on the steady clock, when an ack first showed the whole table
};

class Members {
 public:
  // Member i listens on the address 127.1.0.1 + i.
  static constexpr size_t kMax = 60'000;

  // Issues `count` certificates, on all cores. `key` names the cluster.
  static absl::StatusOr<std::unique_ptr<Members>> Create(size_t count, const PemPair& authority,
                                                         const ClusterKeyRef& key, uint16_t port);

  std::vector<Member>& all() { return all_; }
  Member& Random() { return all_[rng.Below(all_.size())]; }
  // These return null if there is no such member.
  Member* Find(std::string_view name);
  Member* At(const Endpoint& address);
  CertificateRef FindCertificate(const Hash256& hash) const;

  // Signs an Alive with the next incarnation.
  void Announce(Member& member);
  // Reads a statement from the node, without checking its signature. Null if it is malformed.
  StatementRef Read(std::string_view bytes);

  // The real node's Alive; null until the node has announced itself.
  const StatementRef& node() const { return node_; }
  // Every Alive, including the node's.
  std::vector<StatementRef> Table() const;
  SetHash hash() const { return hasher_.value(); }
  const TrustStoreRef& trust() const { return trust_; }

  const ProtocolOptions options = ProtocolOptions::Lan();
  Counters counters;
  Rng rng{1};

 private:
  explicit Members(std::string_view cluster) : hasher_(cluster) {}
  void Replace(StatementRef* alive, StatementRef newer);

  std::vector<Member> all_;
  std::map<std::string, Member*, std::less<>> by_name_;
  std::map<Hash256, CertificateRef> certificates_;
  TrustStoreRef trust_;
  StatementRef node_;
  SetHasher hasher_;
};

// Ends the program if a codec refuses the simulation's own input.
StatementRef Sign(const Member& member, const StatementDraft& draft);

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_MEMBERS_H_
