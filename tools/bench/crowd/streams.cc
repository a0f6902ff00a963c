#include "tools/bench/crowd/streams.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "crypto/kek/envelope.h"
#include "gossip/agent/keys/exchange/passed_key.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/stream_channel.h"
#include "gossip/network/udp_transport.h"
#include "gossip/protocol/state/state_common.h"
#include "gossip/protocol/statement_ids.h"
#include "gossip/wire/wire.h"

namespace sotto::crowd {
namespace {

namespace asio = boost::asio;
using asio::awaitable;
using asio::ip::tcp;

// One member's end of a connection. It holds copies, because a fetch runs on another thread.
struct Session {
  StatementContext signer;
  TrustStoreRef trust;
  Keyring ring;
  uint32_t sequence = 0;
  std::shared_ptr<StreamChannel> channel = nullptr;
  std::string record_lines{};  // from the node
};
using SessionRef = std::shared_ptr<Session>;

absl::Status TakeOffer(const std::string& offer, Keyring* ring) {
  const ClusterKeyRef known = ring->sealing();
  KeyLineage lineage;
  SOTTO_RETURN_IF_ERROR(lineage.Add(*known, known->generation()));
  SOTTO_ASSIGN_OR_RETURN(const KekRingRef keks, KekRing::Create(lineage.SecretOf(known->id()), {}));
  SOTTO_ASSIGN_OR_RETURN(const PassedKey passed, DecodePassedKey(offer));
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key,
                         UnwrapKey(passed.wrapped, known->cluster(), keks.get()));
  return ring->Install(std::move(key));
}

enum class Wants : uint8_t { kNothing, kKeys, kRecord };

// The members sign no record entries, so they have no lines to send.
std::string PreambleOf(const Session& session, Wants wants) {
  Preamble preamble;
  preamble.cluster = session.signer.cluster;
  preamble.name = session.signer.name;
  preamble.boot_nonce = session.signer.identity->nonce();
  for (const ClusterKeyRef& key : session.ring.keys()) preamble.keys.push_back(key->id());
  preamble.known_keys = preamble.keys;
  preamble.sealing_key = session.ring.sealing()->id();
  preamble.wants_keys = wants == Wants::kKeys;
  preamble.tells_evicted = wants == Wants::kRecord;
  preamble.evicted_digest = session.trust->evictions().Digest();
  preamble.record_digest = session.trust->record().Digest();
  return EncodePreamble(preamble);
}

// Takes the keys in the node's last preamble, and starts the encrypted frames.
absl::Status BeginFrames(Session& session, const Preamble& theirs) {
  SOTTO_ASSIGN_OR_RETURN(const BootId node, CheckPreamble(theirs, session.signer.cluster,
                                                          session.channel->peer().identity.name));
  for (const std::string& offer : theirs.offers) {
    SOTTO_RETURN_IF_ERROR(TakeOffer(offer, &session.ring));
  }
  const BootId& self = session.signer.identity->boot_id();
  SOTTO_ASSIGN_OR_RETURN(
      std::unique_ptr<StreamSealer> sealer,
      StreamSealer::Create(session.ring.sealing(), self, node, session.sequence));
  session.channel->BeginSealed(std::move(sealer),
                               std::make_unique<StreamOpener>(&session.ring, self, node));
  return absl::OkStatus();
}

awaitable<absl::Status> ReadPreamble(SessionRef session, Preamble* theirs) {
  const absl::StatusOr<std::string> bytes = co_await session->channel->ReadPreamble();
  if (!bytes.ok()) co_return bytes.status();
  absl::StatusOr<Preamble> preamble = DecodePreamble(*bytes);
  if (!preamble.ok()) co_return preamble.status();
  *theirs = *std::move(preamble);
  session->record_lines += theirs->evicted;
  co_return absl::OkStatus();
}

awaitable<absl::Status> ExchangePreambles(SessionRef session, Wants wants, Preamble* theirs) {
  const absl::Status status = co_await session->channel->WritePreamble(PreambleOf(*session, wants));
  if (!status.ok()) co_return status;
  co_return co_await ReadPreamble(session, theirs);
}

// The server sends the first preamble. It sends a second one to a client that wants keys.
awaitable<absl::Status> OpenSession(SessionRef session, tcp::socket socket, bool is_server) {
  const absl::StatusOr<TlsContextRef> tls =
      TlsContext::Create(session->signer.credentials, session->trust, kAlpnSync, UnixSeconds());
  if (!tls.ok()) co_return tls.status();
  session->channel = StreamChannel::Create(std::move(socket), *tls, is_server, std::string());
  StreamChannel& channel = *session->channel;
  absl::Status status = co_await channel.Handshake();
  if (!status.ok()) co_return status;
  Preamble theirs;
  if (is_server) {
    status = co_await ExchangePreambles(session, Wants::kNothing, &theirs);
    while (status.ok() && theirs.tells_evicted) {
      status = co_await ExchangePreambles(session, Wants::kRecord, &theirs);
    }
  } else {
    status = co_await ReadPreamble(session, &theirs);
    bool lacks_lines = theirs.record_digest != session->trust->record().Digest();
    for (; status.ok() && lacks_lines; lacks_lines = theirs.more_evicted) {
      status = co_await ExchangePreambles(session, Wants::kRecord, &theirs);
    }
    if (status.ok()) status = co_await ExchangePreambles(session, Wants::kKeys, &theirs);
  }
  if (!status.ok()) co_return status;
  co_return BeginFrames(*session, theirs);
}

StateRows AnswerState(const StateRows& request, Members& members) {
  for (const std::string& head : request.heads) members.Read(head);
  StateRows answer;
  if (request.control.wants_summary) {
    for (const auto& [boot_id, document] : members.documents()) {
      answer.control.summary.push_back(SummaryEntryOf(*document.head));
    }
  }
  for (const BootId& boot_id : request.control.wanted) {
    ++answer.control.answered;
    const auto found = members.documents().find(boot_id);
    if (found == members.documents().end()) continue;
    answer.heads.push_back(found->second.head->bytes);
    answer.documents.push_back(found->second.entries);
  }
  return answer;
}

std::vector<StreamMessage> TableMessages(const std::vector<StatementRef>& statements) {
  SyncRows rows;
  for (const StatementRef& statement : statements) rows.statements.push_back(statement->bytes);
  std::vector<SyncRows> parts = SplitSyncRows(std::move(rows));
  return {std::make_move_iterator(parts.begin()), std::make_move_iterator(parts.end())};
}

// The server's side of docs/internals/protocol.md, for a table without accusations or tombstones.
std::vector<StreamMessage> RepliesTo(const StreamMessage& message, Members& members) {
  if (const auto* request = std::get_if<SyncRequest>(&message)) {
    if (request->set_hash == members.hash()) return {SyncEqual()};
    if (request->by_ids) return {SyncRows{.ids = IdsOf(members.Table())}};
    return TableMessages(members.Table());
  }
  if (const auto* rows = std::get_if<SyncRows>(&message)) {
    for (const std::string& bytes : rows->statements) members.Read(bytes);
    if (!rows->ids.empty()) return TableMessages(Pick(members.Table(), rows->ids));
  }
  if (const auto* want = std::get_if<WantCertificates>(&message)) {
    CertificateBundle bundle;
    for (const Hash256& hash : want->hashes) {
      if (const CertificateRef one = members.FindCertificate(hash)) {
        bundle.ders.push_back(one->der());
      }
    }
    return {std::move(bundle)};
  }
  if (const auto* ping = std::get_if<StreamPing>(&message)) {
    return {StreamAck{ping->nonce, members.AckOf(ping->nonce)}};
  }
  if (const auto* state = std::get_if<StateRows>(&message)) return {AnswerState(*state, members)};
  if (std::holds_alternative<SyncTombstones>(message)) return {SyncTombstones()};
  return {};
}

awaitable<absl::Status> WriteMessage(SessionRef session, StreamMessage message) {
  absl::StatusOr<std::string> bytes = EncodeStreamMessage(message);
  if (!bytes.ok()) co_return bytes.status();
  co_return co_await session->channel->Write(*std::move(bytes));
}

// The node logs a failure, so this side does not report it.
awaitable<void> Serve(SessionRef session, tcp::socket socket, Members* members) {
  absl::Status status = co_await OpenSession(session, std::move(socket), /*is_server=*/true);
  while (status.ok()) {
    const absl::StatusOr<std::string> bytes = co_await session->channel->Read();
    if (!bytes.ok()) break;
    const absl::StatusOr<StreamMessage> message = DecodeStreamMessage(*bytes);
    if (!message.ok() || std::holds_alternative<SyncDone>(*message)) break;
    std::vector<StreamMessage> replies = RepliesTo(*message, *members);
    for (size_t i = 0; i < replies.size() && status.ok(); ++i) {
      status = co_await WriteMessage(session, std::move(replies[i]));
    }
  }
  if (session->channel) co_await session->channel->Shutdown();
}

// A real member also gets the key in the preamble of a routine sync.
awaitable<void> SyncWithNode(SessionRef session, Endpoint node, SetHash hash) {
  tcp::socket socket(co_await asio::this_coro::executor, tcp::v4());
  socket.bind({ToTcp(session->signer.addresses[0]).address(), 0});
  const tcp::endpoint address = ToTcp(node);
  co_await socket.async_connect(address, asio::use_awaitable);
  absl::Status status = co_await OpenSession(session, std::move(socket), /*is_server=*/false);
  StreamMessage request = SyncRequest{hash, SyncReason::kRoutine, /*by_ids=*/true};
  if (status.ok()) status = co_await WriteMessage(session, std::move(request));
  if (!status.ok()) co_return;
  const absl::StatusOr<std::string> reply = co_await session->channel->Read();
  if (reply.ok()) co_await session->channel->Shutdown();
}

void EndSession(const Session& session, Member& member, Members& members) {
  members.MergeRecord(member, session.record_lines);
  for (const ClusterKeyRef& key : session.ring.keys()) member.ring.Install(key).IgnoreError();
  if (!session.channel) return;
  members.counters.bytes_to_node += session.channel->payload_sent();
  members.counters.bytes_from_node += session.channel->payload_received();
}

}  // namespace

void Streams::Start() {
  asio::co_spawn(sockets_.io, Accept(), [](const std::exception_ptr& error) {
    if (error) std::rethrow_exception(error);
  });
}

awaitable<void> Streams::Accept() {
  while (true) {
    tcp::socket socket = co_await sockets_.tcp.async_accept(asio::use_awaitable);
    Member* member = members_.At(FromAsio(socket.local_endpoint().address(), 0));
    if (member == nullptr || !member->is_running()) continue;
    const auto session = std::make_shared<Session>(
        Session{member->signer, member->trust, member->ring, sequences_.Next()});
    asio::co_spawn(sockets_.io, Serve(session, std::move(socket), &members_),
                   [this, session, member](const std::exception_ptr&) {
                     EndSession(*session, *member, members_);
                   });
  }
}

void Streams::Fetch(Member& member) {
  if (std::exchange(member.is_fetching, true)) return;
  ++members_.counters.fetches;
  const auto session = std::make_shared<Session>(
      Session{member.signer, member.trust, member.ring, sequences_.Next()});
  const auto end = [this, session, &member] {
    member.is_fetching = false;
    EndSession(*session, member, members_);
  };
  asio::co_spawn(fetcher_,
                 SyncWithNode(session, members_.node()->alive->addresses[0], members_.hash()),
                 [this, end](const std::exception_ptr&) { asio::post(sockets_.io, end); });
}

}  // namespace sotto::crowd
