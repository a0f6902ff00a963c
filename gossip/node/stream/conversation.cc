#include "gossip/node/stream/conversation.h"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <numeric>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/segment_watch.h"
#include "gossip/network/udp_transport.h"
#include "gossip/network/uninherited.h"
#include "gossip/protocol/reply_wait.h"
#include "sotto/coded_error.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using asio::redirect_error;
using asio::use_awaitable;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

constexpr std::chrono::seconds kConnectTimeout{3};
// A handshake that is silent for longer makes the dialer check the path.
constexpr Duration kHandshakePatience = Duration::Seconds(1);
// Statements checked before other work of the strand has its turn.
constexpr size_t kStatementsPerTurn = 32;
constexpr Duration kTurn = Duration::Millis(1);  // … and after so long
// How long fetched certificates are checked before other work runs. Nodes can share a thread, and
// each reply takes several turns, so long turns would stall a contact among its own joiners.
constexpr Duration kCertificateTurn = Duration::Micros(100);
// The same for a node that has not announced itself yet. The other joiners are waiting for it.
constexpr Duration kFirstSyncCertificateTurn = Duration::Millis(4);
// The parts of a table, and the tombstones behind it, that may come while certificates are awaited.
constexpr size_t kAsideMax = 8;

// The limit for connecting, or for the handshake. It allows for two retransmissions.
std::chrono::seconds DialWait(const SessionParts& parts, const StreamTarget& target,
                              std::chrono::seconds floor) {
  const Duration round_trip = parts.context.protocol().RoundTripTo(target.expected_name);
  return std::chrono::seconds(ReplyWait(floor, round_trip, kNewStreamTrips).seconds());
}

// Connects to the first endpoint that answers.
awaitable<absl::StatusOr<tcp::socket>> Connect(SessionPartsRef parts, StreamTarget target) {
  absl::Status last = CodedError(absl::StatusCode::kUnavailable, codes::kDialNoAddress,
                                 absl::StrCat(target.text, " has no usable address"));
  bool unsent = true;
  bool refused = !target.routes.empty();
  for (const StreamTarget::Route& route : target.routes) {
    // Shared with the timer's handler, which may still be queued when this coroutine has gone on.
    struct Attempt {
      Attempt(asio::any_io_executor e, std::chrono::seconds timeout)
          : socket(e), timer(e, timeout) {}
      tcp::socket socket;
      asio::steady_timer timer;
      bool late = false;
    };
    const auto attempt = std::make_shared<Attempt>(parts->context.executor(),
                                                   DialWait(*parts, target, kConnectTimeout));
    error_code ec;
    OpenUninherited(attempt->socket, route.to.protocol(), ec);
    if (!ec) attempt->socket.bind(route.from, ec);
    if (!ec) {
      if (parts->small_paths.Contains(SteadyNow(), route.to.address())) {
        UseSmallSegments(attempt->socket.native_handle());
      }
      attempt->timer.async_wait([attempt](const error_code& cancelled) {
        if (cancelled) return;
        attempt->late = true;
        error_code ignored;
        attempt->socket.close(ignored);
      });
      co_await attempt->socket.async_connect(route.to, redirect_error(use_awaitable, ec));
      attempt->timer.cancel();
      if (!ec && !attempt->late && attempt->socket.is_open()) {
        if (target.on_host) target.on_host(true);
        ReportRoundTrip(parts->context, target.expected_name,
                        TcpRoundTrip(attempt->socket.native_handle()));
        co_return std::move(attempt->socket);
      }
      if (attempt->late) ec = asio::error::timed_out;
    }
    unsent = unsent && IsOwnRefusal(ec);
    refused = refused && ec == asio::error::connection_refused;
    last = CodedError(
        absl::StatusCode::kUnavailable,
        unsent ? codes::kDialUnsent
               : (ec == asio::error::timed_out ? codes::kDialTimeout : codes::kDialFailed),
        absl::StrCat("cannot connect to ", AddressText(route.to), ": ", ec.message()));
    last = WithDetail(last, ErrorDetail::kSystemError, ec.message());
  }
  if (refused && target.on_host) target.on_host(false);
  co_return last;
}

// Waits until the protocol has decided whether a connected ping needs its handshake.
awaitable<bool> NeedsHandshake(SessionPartsRef parts, uint64_t nonce) {
  NodeContext& context = parts->context;
  asio::steady_timer pause(context.executor());
  while (!context.stopped()) {
    const StreamPingStep step = context.protocol().PollStreamPing(SteadyNow(), nonce);
    context.RunActions();
    if (step.wait == Duration()) co_return !step.hangs_up;
    pause.expires_after(std::chrono::nanoseconds(step.wait.nanos()));
    co_await pause.async_wait(use_awaitable);
  }
  co_return false;
}

std::shared_ptr<StreamChannel> DialedChannel(const SessionParts& parts, tcp::socket socket,
                                             const StreamTarget& target) {
  ++parts.context.stats().tls_dialed;
  auto channel =
      StreamChannel::Create(std::move(socket), parts.trust.tls(), false, target.expected_name);
  parts.trust.TrackStream(channel);
  const auto on_stalled = [&parts, remote = channel->remote()] {
    if (parts.small_paths.Contains(SteadyNow(), remote.address())) return;
    parts.small_paths.Add(SteadyNow(), remote.address());
    parts.context.reporter().Log(LogLevel::kInfo, "small_segments",
                                 {{"address", AddressText(remote)}});
  };
  channel->WatchSegments(target.on_path_trouble ? SegmentWatch::kPatienceMin : kHandshakePatience,
                         {parts.context.IfRunning(on_stalled), target.on_path_trouble});
  return channel;
}

bool Lists(const Preamble& preamble, KeyId id) { return absl::c_linear_search(preamble.keys, id); }

}  // namespace

std::string AddressText(const tcp::endpoint& endpoint) {
  return ToString(FromAsio(endpoint.address(), endpoint.port()));
}

Preamble Conversation::MakePreamble(const Preamble& theirs) {
  Preamble preamble;
  preamble.cluster = identity_->cluster();
  preamble.name = identity_->name();
  preamble.boot_nonce = identity_->nonce();
  if (const ClusterKeyRef key = StreamKey(theirs)) preamble.sealing_key = key->id();
  parts_->keys.DescribeKeys(&preamble);
  record_exchange_.AddDigests(record(), &preamble);
  return preamble;
}

absl::Status Conversation::AddOffers(const Preamble& theirs, Preamble* own) const {
  if (record_exchange_.MayOfferKeys(record(), theirs)) {
    own->offers = parts_->keys.OffersTo(theirs);
    return absl::OkStatus();
  }
  const std::optional<KeyId> key = own->sealing_key;
  if (!key || Lists(theirs, *key) || parts_->keys.OfferKey(*key, theirs).empty()) {
    return absl::OkStatus();
  }
  // If the stream went on, the peer would report KEY_MISMATCH, which calls for an operator.
  return AdvisedError(absl::StatusCode::kUnavailable, codes::kStreamClosed,
                      absl::StrCat("a host was evicted while ", peer_.name,
                                   " and this node were connecting. The next connection carries "
                                   "the eviction and the cluster key. No action is needed"));
}

absl::Status Conversation::AcceptPreamble(const Preamble& preamble) {
  const absl::StatusOr<BootId> boot_id =
      CheckPreamble(preamble, identity_->cluster(), channel_->peer().identity.name);
  if (!boot_id.ok()) return boot_id.status();
  peer_ = Source{preamble.name, *boot_id};
  parts_->keys.NoteKeyNumber(preamble);
  parts_->keys.NoteLabels(preamble);
  return absl::OkStatus();
}

// Who lacks ours may seal with a newer one that we hold: this stream is sealed with that. What this
// node itself seals with is not changed by a mere preamble.
ClusterKeyRef Conversation::StreamKey(const Preamble& theirs) const {
  ClusterKeyRef own = parts_->cipher.keyring().sealing();
  if (!own || !theirs.sealing_key || Lists(theirs, own->id())) return own;
  ClusterKeyRef named = parts_->cipher.keyring().Find(*theirs.sealing_key);
  return named && named->generation() > own->generation() ? named : own;
}

bool Conversation::HasCurrentKeys() const {
  const Keyring& ring = parts_->cipher.keyring();
  return ring.sealing()->id() == active_key_ &&
         absl::c_all_of(key_ids_, [&ring](KeyId id) { return ring.Find(id) != nullptr; });
}

bool Conversation::LacksKeyOf(const Preamble& theirs) const {
  // Who seals with one that we lack may hold ours, and names it once it has read our preamble.
  if (theirs.sealing_key && !parts_->cipher.keyring().Find(*theirs.sealing_key)) return true;
  return std::any_of(theirs.can_offer.begin(), theirs.can_offer.end(),
                     [this](KeyId id) { return parts_->cipher.keyring().Find(id) == nullptr; });
}

absl::Status Conversation::BeginSealed(const Preamble& preamble) {
  if (is_self()) return absl::OkStatus();
  const Keyring& ring = parts_->cipher.keyring();
  const ClusterKeyRef key = StreamKey(preamble);
  const ClusterKeyRef named = preamble.sealing_key ? ring.Find(*preamble.sealing_key) : nullptr;
  const bool we_hold = named != nullptr;
  const bool they_hold = key && Lists(preamble, key->id());
  if (!we_hold && preamble.sealing_key) parts_->keys.NoteUnknownKey(*preamble.sealing_key);
  // Who was offered our key seals with it by now, if it could take it; else the first frame tells.
  const bool offered = key && !they_hold && !parts_->keys.OfferKey(key->id(), preamble).empty();
  if (!offered && (!we_hold || !they_hold)) {
    const std::string peer_key = preamble.sealing_key ? ToString(*preamble.sealing_key) : "none";
    const absl::Status mismatch =
        CodedError(absl::StatusCode::kUnauthenticated, codes::kKeyMismatch,
                   absl::StrCat(peer_.name, " encrypts with cluster key ", peer_key,
                                " and this node with ", key ? ToString(key->id()) : "none", "; ",
                                we_hold ? "the peer does not have this node's key"
                                        : "this node does not have the peer's key"));
    return WithDetail(mismatch, ErrorDetail::kPeerKey, peer_key);
  }
  absl::StatusOr<std::unique_ptr<StreamSealer>> sealer = StreamSealer::Create(
      key, identity_->boot_id(), peer_.boot_id, parts_->cipher.NextStreamSequence());
  if (!sealer.ok()) return sealer.status();
  key_ids_ = {key->id(), we_hold ? named->id() : key->id()};
  active_key_ = ring.sealing()->id();
  const bool is_newer = we_hold && named->generation() > ring.sealing()->generation();
  if (is_newer) SOTTO_RETURN_IF_ERROR(unproven_.Install(named));
  channel_->BeginSealed(*std::move(sealer),
                        std::make_unique<StreamOpener>(is_newer ? &unproven_ : &ring,
                                                       identity_->boot_id(), peer_.boot_id));
  return absl::OkStatus();
}

awaitable<absl::Status> Conversation::HearPreamble(Preamble* theirs) {
  const absl::StatusOr<std::string> bytes = co_await channel_->ReadPreamble();
  if (!bytes.ok()) co_return bytes.status();
  absl::StatusOr<Preamble> preamble = DecodePreamble(*bytes);
  if (!preamble.ok()) co_return preamble.status();
  *theirs = *std::move(preamble);
  co_return AcceptPreamble(*theirs);
}

awaitable<absl::Status> Conversation::TellEvicted(Preamble* theirs) {
  Preamble own = MakePreamble(*theirs);
  if (!record_exchange_.AddPart(record(), &own)) {
    co_return CodedError(
        absl::StatusCode::kResourceExhausted, codes::kStreamMalformed,
        absl::StrCat(peer_.name, " sent too many messages about evicted hosts on one connection"));
  }
  co_return co_await channel_->WritePreamble(EncodePreamble(own));
}

// The server speaks first. A client that lacks a key says so, and only then speaks it again.
awaitable<absl::Status> Conversation::OpenAsServer(Preamble* theirs) {
  Preamble own = MakePreamble({});
  absl::Status status = co_await channel_->WritePreamble(EncodePreamble(own));
  if (!status.ok()) co_return status;
  status = co_await HearPreamble(theirs);
  // No key passes before both know who is out: it may be the other end.
  while (status.ok() && theirs->tells_evicted) {
    parts_->trust.MergeRecord(theirs->evicted);
    status = co_await TellEvicted(theirs);
    if (status.ok()) status = co_await HearPreamble(theirs);
  }
  if (!status.ok() || is_self()) co_return status;
  parts_->keys.TakeOffers(peer_.name, *theirs);
  if (!theirs->wants_keys) co_return absl::OkStatus();
  own = MakePreamble(*theirs);
  status = AddOffers(*theirs, &own);
  if (!status.ok()) co_return status;
  co_return co_await channel_->WritePreamble(EncodePreamble(own));
}

awaitable<absl::Status> Conversation::OpenAsClient(Preamble* theirs) {
  absl::Status status = co_await HearPreamble(theirs);
  while (status.ok() && !is_self() && record_exchange_.NeedsPart(record(), *theirs)) {
    status = co_await TellEvicted(theirs);
    if (status.ok()) status = co_await HearPreamble(theirs);
    if (status.ok()) parts_->trust.MergeRecord(theirs->evicted);
  }
  if (!status.ok()) co_return status;
  Preamble own = MakePreamble(*theirs);
  if (!is_self()) {
    status = AddOffers(*theirs, &own);
    was_closed_at_offers_ = !status.ok();
    if (!status.ok()) co_return status;
    own.wants_keys = LacksKeyOf(*theirs);
  }
  status = co_await channel_->WritePreamble(EncodePreamble(own));
  if (!status.ok() || !own.wants_keys) co_return status;
  status = co_await HearPreamble(theirs);
  was_closed_at_offers_ = ErrorCode(status) == codes::kStreamClosed;
  if (status.ok()) parts_->keys.TakeOffers(peer_.name, *theirs);
  co_return status;
}

awaitable<absl::Status> Conversation::Open(std::chrono::seconds handshake_timeout) {
  absl::Status status = co_await channel_->Handshake(handshake_timeout);
  if (!status.ok()) co_return status;
  // What the handshake has proven is worth keeping: statements of this node will name it.
  const auto released =
      parts_->context.cache().AddCertificate(channel_->peer().certificate, UnixSeconds());
  Preamble theirs;
  if (is_server_) {
    status = co_await OpenAsServer(&theirs);
  } else {
    status = co_await OpenAsClient(&theirs);
  }
  if (!status.ok()) co_return status;
  status = BeginSealed(theirs);
  if (status.ok()) parts_->context.reporter().NoteConnected(peer_.name);
  if (status.ok() && !is_server_) {
    const tcp::endpoint remote = channel_->remote();
    parts_->context.reached().NoteReached(peer_.name, FromAsio(remote.address(), remote.port()));
  }
  if (status.ok() && released.ok()) parts_->context.Release(*released);
  if (status.ok() && !is_self()) status = co_await SendKeyHistory(theirs.history_digest);
  co_return status;
}

awaitable<absl::Status> Conversation::SendKeyHistory(uint64_t their_digest) {
  std::string history = their_digest == 0 ? std::string() : parts_->keys.HistoryFor(their_digest);
  if (history.empty()) co_return absl::OkStatus();
  StreamMessage message = KeyHistoryMessage{std::move(history)};
  co_return co_await Send(std::move(message));
}

awaitable<absl::Status> Conversation::Send(StreamMessage message) {
  absl::StatusOr<std::string> bytes = EncodeStreamMessage(message);
  message = StreamMessage();  // frees a table or a bundle before the write waits
  if (!bytes.ok()) co_return bytes.status();
  co_return co_await channel_->Write(*std::move(bytes));
}

CertificateBundle Conversation::Bundle(const WantCertificates& want) {
  // The intermediates first: without them who asks can't judge what stands under them.
  std::vector<std::string> issuers;
  std::vector<std::string> leaves;
  for (const Hash256& hash : want.hashes) {
    const CertificateRef certificate = parts_->context.cache().FindCertificate(hash);
    if (!certificate) continue;
    leaves.push_back(certificate->CopyDer());
    for (const CertificateRef& issuer : parts_->context.cache().trust()->IssuersOf(*certificate)) {
      if (std::find(issuers.begin(), issuers.end(), issuer->der()) == issuers.end()) {
        issuers.push_back(issuer->der());
      }
    }
  }
  CertificateBundle bundle{std::move(issuers)};
  for (std::string& leaf : leaves) bundle.ders.push_back(std::move(leaf));
  if (bundle.ders.size() > kStreamCertificatesMax) bundle.ders.resize(kStreamCertificatesMax);
  return bundle;
}

awaitable<absl::StatusOr<StreamMessage>> Conversation::ReadMessage() {
  while (true) {
    if (++messages_ > kMessagesMax) {
      co_return CodedError(absl::StatusCode::kResourceExhausted, codes::kStreamMalformed,
                           absl::StrCat(peer_.name, " sent too many messages on one connection"));
    }
    const absl::StatusOr<std::string> bytes = co_await channel_->Read();
    if (!bytes.ok()) co_return bytes.status();
    if (messages_ == 1 && unproven_.sealing()) {
      parts_->keys.ConsiderSealing(unproven_.sealing()->id());
    }
    absl::StatusOr<StreamMessage> message = DecodeStreamMessage(*bytes);
    if (!message.ok()) {
      if (message.status().code() == absl::StatusCode::kUnimplemented) continue;
      co_return message.status();
    }
    if (const auto* history = std::get_if<KeyHistoryMessage>(&*message)) {
      if (messages_ == 1)
        parts_->keys.MergeHistory(history->history, *channel_->peer().certificate);
      continue;
    }
    const auto* want = std::get_if<WantCertificates>(&*message);
    if (want == nullptr) co_return message;
    StreamMessage bundle = Bundle(*want);
    const absl::Status sent = co_await Send(std::move(bundle));
    if (!sent.ok()) co_return sent;
  }
}

awaitable<absl::StatusOr<StreamMessage>> Conversation::Next() {
  if (!aside_.empty()) {
    StreamMessage message = std::move(aside_.front());
    aside_.pop_front();
    co_return message;
  }
  co_return co_await ReadMessage();
}

absl::Status Conversation::Malformed(const char* complaint) const {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kStreamMalformed,
                    absl::StrCat(peer_.name, " ", complaint));
}

absl::Status Conversation::BusyError(const StreamBusy& reply) const {
  return CodedError(
      absl::StatusCode::kUnavailable, codes::kSyncBusy,
      absl::StrCat(peer_.name, " is busy; try again in ", reply.retry_after_ms, " ms"));
}

awaitable<absl::StatusOr<CertificateBundle>> Conversation::NextBundle() {
  while (true) {
    absl::StatusOr<StreamMessage> message = co_await ReadMessage();
    if (!message.ok()) co_return message.status();
    if (auto* bundle = std::get_if<CertificateBundle>(&*message)) co_return std::move(*bundle);
    if (aside_.size() >= kAsideMax) {
      co_return Malformed("did not answer a request for certificates");
    }
    aside_.push_back(*std::move(message));
  }
}

awaitable<absl::Status> Conversation::SendTable(SyncTable table, std::vector<uint64_t> ids) {
  SyncRows rows;
  rows.statements = RawOf(table.statements);
  rows.dead_names = std::move(table.dead_names);
  rows.ids = std::move(ids);
  rows.events = parts_->context.protocol().event_digest();
  rows.clock = parts_->context.protocol().event_clock();
  std::vector<SyncRows> parts = SplitSyncRows(std::move(rows));
  for (SyncRows& part : parts) {
    StreamMessage message = std::move(part);
    const absl::Status status = co_await Send(std::move(message));
    if (!status.ok()) co_return status;
  }
  co_return absl::OkStatus();
}

namespace {

// Gives the statements that have waited for these certificates, verified.
awaitable<absl::StatusOr<std::vector<StatementRef>>> FetchIntoCache(Conversation* talk,
                                                                    std::vector<Hash256> hashes) {
  std::vector<StatementRef> released;
  for (size_t at = 0; at < hashes.size(); at += kStreamCertificatesMax) {
    const size_t end = std::min(hashes.size(), at + kStreamCertificatesMax);
    StreamMessage want =
        WantCertificates{std::vector<Hash256>(hashes.begin() + static_cast<std::ptrdiff_t>(at),
                                              hashes.begin() + static_cast<std::ptrdiff_t>(end))};
    const absl::Status sent = co_await talk->Send(std::move(want));
    if (!sent.ok()) co_return sent;
    absl::StatusOr<CertificateBundle> bundle = co_await talk->NextBundle();
    if (!bundle.ok()) co_return bundle.status();
    const Duration turn =
        talk->context().protocol().own_alive() ? kCertificateTurn : kFirstSyncCertificateTurn;
    Instant turn_began = SteadyNow();
    for (std::string& der : bundle->ders) {
      const auto more = talk->context().cache().AddCertificate(der, UnixSeconds());
      std::string().swap(der);  // the next certificate can reuse this memory
      if (more.ok()) released.insert(released.end(), more->begin(), more->end());
      if (SteadyNow() - turn_began >= turn) {
        co_await asio::post(co_await asio::this_coro::executor, use_awaitable);
        turn_began = SteadyNow();
      }
    }
  }
  co_return released;
}

}  // namespace

awaitable<absl::Status> Conversation::FetchCertificates(std::vector<Hash256> hashes) {
  const auto released = co_await FetchIntoCache(this, std::move(hashes));
  if (released.ok()) parts_->context.Release(*released);
  co_return released.status();
}

awaitable<absl::StatusOr<std::vector<StatementRef>>> Conversation::Resolve(
    std::vector<std::string> raw) {
  std::vector<StatementRef> verified(raw.size());
  std::vector<size_t> waiting(raw.size());
  std::iota(waiting.begin(), waiting.end(), 0);
  std::vector<StatementRef> released;
  for (const bool again : {false, true}) {
    const std::vector<size_t> open = std::exchange(waiting, {});
    std::set<Hash256> wanted;
    size_t turn = 0;
    Instant turn_began = SteadyNow();
    for (const size_t at : open) {
      StatementCache& cache = parts_->context.cache();
      const StatementResult result =
          again ? cache.Resolve(raw[at], UnixSeconds()) : cache.TryResolve(raw[at], UnixSeconds());
      if (const auto* ok = std::get_if<StatementVerified>(&result)) {
        verified[at] = ok->statement;
        std::string().swap(raw[at]);  // the next statement can reuse this memory
      } else if (const auto* needs = std::get_if<StatementNeedsCertificate>(&result)) {
        wanted.insert(needs->certificate);
        waiting.push_back(at);
      } else {
        const auto& dropped = std::get<StatementDropped>(result);
        ++parts_->context.stats().drops[static_cast<size_t>(dropped.reason)];
        if (!dropped.why.ok()) parts_->context.reporter().Refuse(dropped.why, peer_.name);
        // Nobody honest passes on what it has not verified.
        if (dropped.reason == DropReason::kBadSignature) {
          co_return CodedError(
              absl::StatusCode::kUnauthenticated, codes::kStatementForged,
              absl::StrCat(peer_.name, " sent a membership update with an invalid signature"));
        }
      }
      if (++turn % kStatementsPerTurn == 0 && SteadyNow() - turn_began >= kTurn) {
        co_await asio::post(co_await asio::this_coro::executor, use_awaitable);
        turn_began = SteadyNow();
      }
    }
    if (wanted.empty()) break;
    if (again) {
      parts_->context.stats().drops[static_cast<size_t>(DropReason::kUnknownCertificate)] +=
          waiting.size();
      break;
    }
    std::vector<Hash256> hashes(wanted.begin(), wanted.end());
    auto fetched = co_await FetchIntoCache(this, std::move(hashes));
    if (!fetched.ok()) co_return fetched.status();
    released = *std::move(fetched);
  }
  std::erase(verified, nullptr);
  if (!released.empty()) {
    // What came by gossip is news. Rows of a table would be told to all as if they were.
    std::set<Hash256> ours;
    for (const StatementRef& one : verified) ours.insert(one->hash);
    std::erase_if(released, [&ours](const StatementRef& one) { return ours.contains(one->hash); });
    parts_->context.Release(released);
  }
  co_return verified;
}

awaitable<absl::StatusOr<Conversation::Table>> Conversation::ReceiveTable(SyncRows first,
                                                                          size_t rows_max) {
  Table whole;
  SyncTable& table = whole.rows;
  SyncRows part = std::move(first);
  size_t rows = 0;
  while (true) {
    rows += part.statements.size() + part.dead_names.size();
    if (rows > rows_max) {
      co_return CodedError(
          absl::StatusCode::kResourceExhausted, codes::kStreamMalformed,
          absl::StrCat(peer_.name, " sent a member list with more than ", rows_max, " entries"));
    }
    table.dead_names.insert(table.dead_names.end(), part.dead_names.begin(), part.dead_names.end());
    absl::StatusOr<std::vector<StatementRef>> verified =
        co_await Resolve(std::move(part.statements));
    if (!verified.ok()) co_return verified.status();
    table.statements.insert(table.statements.end(), verified->begin(), verified->end());
    if (part.last) {
      whole.ids = std::move(part.ids);
      whole.events = SyncEqual{part.events, part.clock};
      co_return whole;
    }
    absl::StatusOr<SyncRows> more = co_await Expect<SyncRows>("sent an incomplete member list");
    if (!more.ok()) co_return more.status();
    part = std::move(*more);
  }
}

void Conversation::CountTraffic() {
  NodeStats& stats = parts_->context.stats();
  stats.sync_bytes_sent += channel_->payload_sent() - counted_sent_;
  stats.sync_bytes_received += channel_->payload_received() - counted_received_;
  counted_sent_ = channel_->payload_sent();
  counted_received_ = channel_->payload_received();
}

bool Conversation::IsStillTrusted(int64_t now_unix_s) const {
  const auto is_held = [this](KeyId id) { return parts_->cipher.keyring().Find(id) != nullptr; };
  const Certificate& certificate = *channel_->peer().certificate;
  return absl::c_all_of(key_ids_, is_held) &&
         parts_->trust.store()->Verify(certificate, {}, CertificateRole::kNode, now_unix_s).ok();
}

std::vector<std::string> RawOf(const std::vector<StatementRef>& statements) {
  std::vector<std::string> raw;
  raw.reserve(statements.size());
  for (const StatementRef& statement : statements) raw.push_back(statement->bytes);
  return raw;
}

bool IsRefusal(const absl::Status& status) {
  return status.code() == absl::StatusCode::kUnauthenticated ||
         status.code() == absl::StatusCode::kPermissionDenied ||
         status.code() == absl::StatusCode::kFailedPrecondition;
}

awaitable<std::shared_ptr<Conversation>> Dial(SessionPartsRef parts, StreamTarget target,
                                              absl::Status* status) {
  absl::StatusOr<tcp::socket> socket = co_await Connect(parts, target);
  if (!socket.ok()) {
    *status = socket.status();
    co_return nullptr;
  }
  if (target.ping_nonce) {
    const bool is_needed = co_await NeedsHandshake(parts, *target.ping_nonce);
    if (!is_needed) {
      *status = absl::CancelledError("the ping no longer needs a stream");
      co_return nullptr;
    }
  }
  const TlsContextRef presented = parts->trust.tls();
  const auto channel = DialedChannel(*parts, *std::move(socket), target);
  auto talk = std::make_shared<Conversation>(parts, channel, false);
  *status = co_await talk->Open(DialWait(*parts, target, target.handshake_timeout));
  if (status->ok()) co_return talk;
  channel->Close();
  // The next connection to this address has small segments, so it cannot end here again.
  if (channel->HaveSegmentsStalled() && !parts->context.stopped()) {
    co_return co_await Dial(parts, target, status);
  }
  if (talk->was_closed_at_offers() && !target.is_second_try && !parts->context.stopped()) {
    target.is_second_try = true;
    co_return co_await Dial(parts, target, status);
  }
  // The node may have replaced the rejected certificate during the handshake.
  if (ErrorCode(*status) == codes::kTlsRefusedRevoked && presented != parts->trust.tls() &&
      !parts->context.stopped()) {
    co_return co_await Dial(parts, target, status);
  }
  // A stranger can send an alert during the handshake. Only a proven member is named.
  const bool is_proven = !channel->tls_description().empty();
  if (ErrorCode(*status) == codes::kTlsRefusedRevoked) {
    parts->context.reporter().Refuse(
        *status, is_proven ? channel->peer().identity.name : AddressText(channel->remote()));
  } else if (IsRefusal(*status)) {
    const std::string code = ErrorCode(*status);
    const bool is_member =
        is_proven && (code == codes::kKeyMismatch || code.starts_with(codes::kTlsRefused));
    parts->context.reporter().Refuse(*status, target.text,
                                     is_member ? channel->peer().identity.name : "");
  }
  co_return nullptr;
}

awaitable<void> PresentCertificate(SessionPartsRef parts, StreamTarget target) {
  absl::StatusOr<tcp::socket> socket = co_await Connect(parts, target);
  if (!socket.ok()) co_return;
  const TlsContextRef presented = parts->trust.tls();
  const auto channel = DialedChannel(*parts, *std::move(socket), target);
  const absl::Status handshake =
      co_await channel->Handshake(DialWait(*parts, target, target.handshake_timeout));
  if (handshake.ok()) {
    // In TLS 1.3, the server's verdict arrives after the client has finished its handshake.
    const absl::StatusOr<std::string> preamble = co_await channel->ReadPreamble();
    if (ErrorCode(preamble.status()) == codes::kTlsRefusedRevoked &&
        presented == parts->trust.tls()) {
      parts->context.reporter().Refuse(preamble.status(), channel->peer().identity.name);
    }
  }
  channel->Close();
}

void ReportRoundTrip(NodeContext& context, const std::string& member,
                     std::optional<Duration> measured) {
  if (!measured || context.stopped()) return;
  context.protocol().HandleRoundTrip(SteadyNow(), member, *measured);
  context.RunActions();
}

awaitable<void> Finish(std::shared_ptr<Conversation> talk) {
  NodeStats& stats = talk->context().stats();
  talk->CountTraffic();
  const DropReason drop = talk->channel().last_drop();
  if (drop != DropReason::kNone) ++stats.drops[static_cast<size_t>(drop)];
  co_await talk->channel().Shutdown();
}

}  // namespace sotto
