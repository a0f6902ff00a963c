// The simulated members of tools/bench/scale, and the one member table that they share.
//
// Each member has its own certificate, process identity, key ring, service and loopback address.
// Threads: one.
#ifndef SOTTO_TOOLS_BENCH_CROWD_MEMBERS_H_
#define SOTTO_TOOLS_BENCH_CROWD_MEMBERS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/frame/frame_codec.h"
#include "crypto/pki/authority.h"
#include "gossip/base/clock.h"
#include "gossip/protocol/events/query_tables.h"
#include "gossip/protocol/messages.h"
#include "gossip/protocol/rng.h"
#include "gossip/protocol/state/state_values.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/options.h"
#include "sotto/set_hash.h"

namespace sotto::crowd {

inline Instant Now() { return Instant::FromNanos(SteadyNanos()); }

struct Member {
  StatementContext signer;
  MemberState state = MemberState::kAlive;  // kDead from the moment of a crash
  uint32_t boot = 1;
  bool is_listed = false;  // the table has its Alive and its document
  StatementRef alive;
  uint16_t service_port = 1'024;
  EncodedDocument document;
  TrustStoreRef trust;
  CertificateRef ca;  // signed its certificate
  Keyring ring;
  std::unique_ptr<FrameCodec> codec;  // made at its first use
  AnswerOutbox answers;
  bool is_fetching = false;
  uint64_t ended_to_confirm = 0;  // see EndedProcesses::confirmed

  bool is_running() const { return state == MemberState::kAlive; }
};

// The program prints these, so that the script can check its results.
struct Counters {
  uint64_t bytes_from_node = 0;  // datagrams with IP and UDP headers, and the plaintext of streams
  uint64_t bytes_to_node = 0;
  uint64_t probes = 0;
  uint64_t probes_late = 0;  // no ack within the probe timeout
  uint64_t suspicions = 0;   // the node's statements about running members
  uint64_t deaths = 0;
  uint64_t queries = 0;
  uint64_t answers = 0;
  uint64_t answers_resent = 0;
  uint64_t fetches = 0;   // connections to the node
  uint64_t lost = 0;      // datagrams
  int64_t joined_ns = 0;  // on the steady clock, when an ack first showed all members and services
};

class Members {
 public:
  // Member i listens on the address 127.1.0.1 + i.
  static constexpr size_t kMax = 60'000;

  // Issues `count` certificates, on all cores. `key` names the cluster.
  static absl::StatusOr<std::unique_ptr<Members>> Create(size_t count, const PemPair& authority,
                                                         const ClusterKeyRef& key, uint16_t port);

  // Adds a member with the first CA and the first cluster key. Announce it next.
  absl::StatusOr<Member*> Add();

  std::deque<Member>& all() { return all_; }
  // A running member. There must be one.
  Member& Random();
  // These return null if there is no such member.
  Member* Find(std::string_view name);
  Member* At(const Endpoint& address);
  CertificateRef FindCertificate(const Hash256& hash) const;

  // Signs an Alive with the next incarnation, and the next version of the document.
  void Announce(Member& member);
  // Signs only the document.
  void Publish(Member& member);
  // Removes the member from the table until its next Announce.
  void Unlist(Member& member);
  // Adds lines to the member's cluster record.
  void MergeRecord(Member& member, const std::string& lines);
  // Reads a statement from the node, without checking its signature. Null if it is malformed.
  StatementRef Read(std::string_view bytes);

  // The real node's Alive; null until the node has announced itself.
  const StatementRef& node() const { return node_; }
  // Every Alive, including the node's.
  std::vector<StatementRef> Table() const;
  SetHash hash() const { return hasher_.value(); }
  // The documents of the listed members and of the node.
  const std::map<BootId, EncodedDocument>& documents() const { return documents_; }
  Ack AckOf(uint64_t nonce) const { return {nonce, hash().low, 0, state_digest_}; }

  const ProtocolOptions options = ProtocolOptions::Lan();
  Counters counters;
  Rng rng{1};

 private:
  Members(PemPair authority, ClusterKeyRef key, uint16_t port)
      : authority_(std::move(authority)),
        key_(std::move(key)),
        port_(port),
        hasher_(key_->cluster()) {}
  absl::Status Enroll(size_t index, Member* member) const;
  void PutDocument(const EncodedDocument& document);

  const PemPair authority_;
  const ClusterKeyRef key_;
  const uint16_t port_;
  std::deque<Member> all_;
  std::map<std::string, Member*, std::less<>> by_name_;
  std::map<Hash256, CertificateRef> certificates_;
  TrustStoreRef first_trust_;
  std::map<std::pair<uint64_t, std::string>, TrustStoreRef> merged_;  // by record digest and lines
  std::map<BootId, EncodedDocument> documents_;
  uint64_t state_digest_ = 0;
  StatementRef node_;
  SetHasher hasher_;
};

// Ends the program if a codec refuses the simulation's own input.
StatementRef Sign(const Member& member, const StatementDraft& draft);

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_MEMBERS_H_
