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

#include "cmd/agent/keys/key_lineage.h"
#include "cmd/agent/keys/passed_key.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/stream_channel.h"
#include "gossip/network/udp_transport.h"
#include "gossip/protocol/statement_ids.h"
#include "gossip/wire/wire.h"

namespace sotto::crowd {
namespace {

namespace asio = boost::asio;
using asio::awaitable;
using asio::ip::tcp;

// One member's end of a connection. It has a copy of the ring, because a fetch runs on another
// thread.
struct Session {
  const StatementContext* signer = nullptr;
  TrustStoreRef trust;
  Keyring ring;
  uint32_t sequence = 0;
  std::shared_ptr<StreamChannel> channel = nullptr;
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

std::string PreambleOf(const Session& session, bool wants_keys) {
  Preamble preamble;
  preamble.cluster = session.signer->cluster;
  preamble.name = session.signer->name;
  preamble.boot_nonce = session.signer->identity->nonce();
  for (const ClusterKeyRef& key : session.ring.keys()) preamble.keys.push_back(key->id());
  preamble.known_keys = preamble.keys;
  preamble.sealing_key = session.ring.sealing()->id();
  preamble.wants_keys = wants_keys;
  return EncodePreamble(preamble);
}

// Takes the keys in the node's last preamble, and starts the encrypted frames.
absl::Status BeginFrames(Session& session, const absl::StatusOr<std::string>& bytes) {
  SOTTO_RETURN_IF_ERROR(bytes.status());
  SOTTO_ASSIGN_OR_RETURN(const Preamble theirs, DecodePreamble(*bytes));
  SOTTO_ASSIGN_OR_RETURN(const BootId node, CheckPreamble(theirs, session.signer->cluster,
                                                          session.channel->peer().identity.name));
  for (const std::string& offer : theirs.offers) {
    SOTTO_RETURN_IF_ERROR(TakeOffer(offer, &session.ring));
  }
  const BootId& self = session.signer->identity->boot_id();
  SOTTO_ASSIGN_OR_RETURN(
      std::unique_ptr<StreamSealer> sealer,
      StreamSealer::Create(session.ring.sealing(), self, node, session.sequence));
  session.channel->BeginSealed(std::move(sealer),
                               std::make_unique<StreamOpener>(&session.ring, self, node));
  return absl::OkStatus();
}

// The server sends the first preamble. It sends a second one to a client that wants keys.
awaitable<absl::Status> OpenSession(SessionRef session, tcp::socket socket, bool is_server) {
  const absl::StatusOr<TlsContextRef> tls =
      TlsContext::Create(session->signer->credentials, session->trust, kAlpnSync, UnixSeconds());
  if (!tls.ok()) co_return tls.status();
  session->channel = StreamChannel::Create(std::move(socket), *tls, is_server, std::string());
  StreamChannel& channel = *session->channel;
  absl::Status status = co_await channel.Handshake();
  if (!status.ok()) co_return status;
  if (!is_server) {
    const absl::StatusOr<std::string> first = co_await channel.ReadPreamble();
    if (!first.ok()) co_return first.status();
  }
  status = co_await channel.WritePreamble(PreambleOf(*session, /*wants_keys=*/!is_server));
  if (!status.ok()) co_return status;
  const absl::StatusOr<std::string> theirs = co_await channel.ReadPreamble();
  co_return BeginFrames(*session, theirs);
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
    return {StreamAck{ping->nonce, members.hash().low}};
  }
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
awaitable<void> Fetch(SessionRef session, Endpoint node, SetHash hash) {
  tcp::socket socket(co_await asio::this_coro::executor, tcp::v4());
  socket.bind({ToTcp(session->signer->addresses[0]).address(), 0});
  const tcp::endpoint address = ToTcp(node);
  co_await socket.async_connect(address, asio::use_awaitable);
  absl::Status status = co_await OpenSession(session, std::move(socket), /*is_server=*/false);
  StreamMessage request = SyncRequest{hash, SyncReason::kRoutine, /*by_ids=*/true};
  if (status.ok()) status = co_await WriteMessage(session, std::move(request));
  if (!status.ok()) co_return;
  const absl::StatusOr<std::string> reply = co_await session->channel->Read();
  if (reply.ok()) co_await session->channel->Shutdown();
}

void EndSession(const Session& session, Member& member, Counters& counters) {
  for (const ClusterKeyRef& key : session.ring.keys()) member.ring.Install(key).IgnoreError();
  if (!session.channel) return;
  counters.bytes_to_node += session.channel->payload_sent();
  counters.bytes_from_node += session.channel->payload_received();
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
    if (member == nullptr) continue;
    const auto session = std::make_shared<Session>(
        Session{&member->signer, members_.trust(), member->ring, sequences_.Next()});
    asio::co_spawn(sockets_.io, Serve(session, std::move(socket), &members_),
                   [this, session, member](const std::exception_ptr&) {
                     EndSession(*session, *member, members_.counters);
                   });
  }
}

void Streams::FetchKeys(Member& member) {
  if (std::exchange(member.is_fetching, true)) return;
  ++members_.counters.key_fetches;
  const auto session = std::make_shared<Session>(
      Session{&member.signer, members_.trust(), member.ring, sequences_.Next()});
  const auto end = [this, session, &member, keys = member.ring.keys().size()] {
    members_.counters.key_fetches_failed += session->ring.keys().size() == keys ? 1 : 0;
    member.is_fetching = false;
    EndSession(*session, member, members_.counters);
  };
  asio::co_spawn(fetcher_, Fetch(session, members_.node()->alive->addresses[0], members_.hash()),
                 [this, end](const std::exception_ptr&) { asio::post(sockets_.io, end); });
}

}  // namespace sotto::crowd
