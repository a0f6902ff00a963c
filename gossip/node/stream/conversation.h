// One authenticated, sealed conversation of two nodes over a stream, either side of it: handshake,
// preambles, messages, certificates on the way. What is said in it is sync_session.h's business.
//
// Threads: all on the node's strand. Included by the node's shell only.
#ifndef SOTTO_GOSSIP_NODE_STREAM_CONVERSATION_H_
#define SOTTO_GOSSIP_NODE_STREAM_CONVERSATION_H_

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/tls_context.h"
#include "gossip/network/stream_channel.h"
#include "gossip/node/stream/record_exchange.h"
#include "gossip/node/stream/session_parts.h"
#include "gossip/protocol/protocol.h"
#include "gossip/protocol/protocol_values.h"
#include "gossip/wire/statement_cache.h"
#include "gossip/wire/wire.h"
#include "sotto/keyring.h"
#include "sotto/log.h"
#include "sotto/node.h"

namespace sotto {

// Where to dial, and whom to expect there.
struct StreamTarget {
  struct Route {
    boost::asio::ip::tcp::endpoint to;
    boost::asio::ip::tcp::endpoint from;  // bound before the dial
  };
  std::vector<Route> routes;  // tried in order
  std::string expected_name;  // empty: any node but ourselves
  std::string text;           // for the log: "gw-2", or a contact as it is written
  // Told what the host's kernel says: it takes the stream, or refuses it at every address.
  std::function<void(bool takes)> on_host{};
  std::chrono::seconds handshake_timeout = StreamChannel::kHandshakeTimeout;
  BootId process{};  // of the member; zero for a contact
  // Told early when the stream is stuck although the peer is running.
  std::function<void()> on_path_trouble{};
  // The nonce of a SendStreamPing. The protocol may delay or cancel its handshake.
  std::optional<uint64_t> ping_nonce{};
  bool is_second_try = false;  // set by Dial
};

// One authenticated conversation, either side.
class Conversation {
 public:
  // So many are read from the other end, far more than a sync needs; then the stream ends. Who has
  // more to say opens another one in time.
  static constexpr int kMessagesMax = 1'024;

  Conversation(SessionPartsRef parts, std::shared_ptr<StreamChannel> channel, bool is_server)
      : parts_(std::move(parts)),
        identity_(parts_->cipher.identity()),
        channel_(std::move(channel)),
        is_server_(is_server) {}

  // Handshake, preambles, keys. Afterwards peer() is who the certificate says it is.
  boost::asio::awaitable<absl::Status> Open(
      std::chrono::seconds handshake_timeout = StreamChannel::kHandshakeTimeout);

  boost::asio::awaitable<absl::Status> Send(StreamMessage message);
  // The next message; requests for certificates are answered on the way.
  boost::asio::awaitable<absl::StatusOr<StreamMessage>> Next();
  // Next(), which must be a `Kind`. Any other message gives Malformed(complaint).
  template <typename Kind>
  boost::asio::awaitable<absl::StatusOr<Kind>> Expect(const char* complaint) {
    absl::StatusOr<StreamMessage> message = co_await Next();
    if (!message.ok()) co_return message.status();
    auto* expected = std::get_if<Kind>(&*message);
    if (expected == nullptr) co_return Malformed(complaint);
    co_return std::move(*expected);
  }
  // INVALID_ARGUMENT STREAM_MALFORMED. `complaint` follows the peer's name.
  absl::Status Malformed(const char* complaint) const;
  // UNAVAILABLE SYNC_BUSY.
  absl::Status BusyError(const StreamBusy& reply) const;
  // The answer to a request for certificates. What comes before it was sent before the other end
  // had read the request: it is kept, in order, for Next().
  boost::asio::awaitable<absl::StatusOr<CertificateBundle>> NextBundle();

  // `ids`: see SyncRows.
  boost::asio::awaitable<absl::Status> SendTable(SyncTable table, std::vector<uint64_t> ids);
  // A table, with what its last part says: ids, and the other end's user events.
  struct Table {
    SyncTable rows;
    std::vector<uint64_t> ids;
    SyncEqual events;
  };
  // The rest of a table whose first part is `first`, verified.
  boost::asio::awaitable<absl::StatusOr<Table>> ReceiveTable(SyncRows first,
                                                             size_t rows_max = kSyncStatementsMax +
                                                                               kSyncDeadNamesMax);
  // Verifies raw statements, fetching certificates from the other end as needed.
  boost::asio::awaitable<absl::StatusOr<std::vector<StatementRef>>> Resolve(
      std::vector<std::string> raw);
  boost::asio::awaitable<absl::Status> FetchCertificates(std::vector<Hash256> hashes);

  // Adds the bytes that passed since the last call to the node's statistics.
  void CountTraffic();
  // Whether this node still holds the stream's keys, and the peer's certificate is still valid.
  bool IsStillTrusted(int64_t now_unix_s) const;
  // Whether this node still holds the stream's keys, and has not changed its active key since.
  bool HasCurrentKeys() const;

  const Source& peer() const { return peer_; }
  // Whether an end closed the stream in place of offering keys, so a new stream may bring them.
  bool was_closed_at_offers() const { return was_closed_at_offers_; }
  bool is_self() const { return peer_.boot_id == identity_->boot_id(); }
  // Whether the current sync is one that this node dialed before it announced itself.
  bool is_first_round() const { return is_first_round_; }
  void set_first_round(bool is_first_round) { is_first_round_ = is_first_round; }
  Joiner& joiner() { return parts_->joiner; }
  NodeContext& context() { return parts_->context; }
  NodeCipher& cipher() { return parts_->cipher; }
  StreamChannel& channel() { return *channel_; }

 private:
  boost::asio::awaitable<absl::StatusOr<StreamMessage>> ReadMessage();
  // `theirs`: what the other end has said before; empty: nothing.
  Preamble MakePreamble(const Preamble& theirs);
  // Adds the keys that the peer lacks, unless it has missed an eviction during the preambles.
  // STREAM_CLOSED: it has missed one, and the stream cannot work without an offer.
  absl::Status AddOffers(const Preamble& theirs, Preamble* own) const;
  const ClusterRecord& record() const { return parts_->context.cache().trust()->record(); }
  ClusterKeyRef StreamKey(const Preamble& theirs) const;
  absl::Status AcceptPreamble(const Preamble& preamble);
  // The next of the other end's, accepted.
  boost::asio::awaitable<absl::Status> HearPreamble(Preamble* theirs);
  // Our next part of the evictions, and theirs.
  boost::asio::awaitable<absl::Status> TellEvicted(Preamble* theirs);
  boost::asio::awaitable<absl::Status> OpenAsServer(Preamble* theirs);
  boost::asio::awaitable<absl::Status> OpenAsClient(Preamble* theirs);
  // Whether another preamble of the other end may help: it can offer a key that we lack.
  bool LacksKeyOf(const Preamble& theirs) const;
  boost::asio::awaitable<absl::Status> SendKeyHistory(uint64_t their_digest);
  absl::Status BeginSealed(const Preamble& preamble);
  CertificateBundle Bundle(const WantCertificates& want);

  const SessionPartsRef parts_;        // first, because the channel refers to the keyring
  const ProcessIdentityRef identity_;  // one life from end to end, should the node take a new one
  std::shared_ptr<StreamChannel> channel_;
  const bool is_server_;
  Source peer_;
  bool was_closed_at_offers_ = false;
  bool is_first_round_ = false;
  // The key that the other end names as its own, where that is newer than ours: nothing else opens
  // its frames here, so that the first one proves that it has it.
  Keyring unproven_;
  RecordExchange record_exchange_;
  int messages_ = 0;
  uint64_t counted_sent_ = 0;
  uint64_t counted_received_ = 0;
  std::deque<StreamMessage> aside_;
  std::vector<KeyId> key_ids_;  // the keys of both directions
  KeyId active_key_;            // of this node, when the stream opened
};

// Connects, and opens a conversation; null with `*status` set if that failed.
boost::asio::awaitable<std::shared_ptr<Conversation>> Dial(SessionPartsRef parts,
                                                           StreamTarget target,
                                                           absl::Status* status);
// Connects, and closes the stream after the peer's verdict on this node's certificate. It reports
// only a revocation. It sends no key or member list.
boost::asio::awaitable<void> PresentCertificate(SessionPartsRef parts, StreamTarget target);
// Gives the kernel's measurement to the protocol. Dial() does this as soon as TCP has connected.
void ReportRoundTrip(NodeContext& context, const std::string& member,
                     std::optional<Duration> measured);
// Counts what passed, and says goodbye.
boost::asio::awaitable<void> Finish(std::shared_ptr<Conversation> talk);

// Whether a failed conversation was a "no" that this node should be told of, and not just a bad
// line.
bool IsRefusal(const absl::Status& status);
// Their bytes, as they were signed.
std::vector<std::string> RawOf(const std::vector<StatementRef>& statements);
std::string AddressText(const boost::asio::ip::tcp::endpoint& endpoint);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_CONVERSATION_H_
