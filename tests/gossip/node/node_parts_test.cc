// The parts of a node, each without NodeCore and without sockets; and the lifetime of the parts.
#include <gtest/gtest.h>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/node/certificate_fetcher.h"
#include "gossip/node/contacts.h"
#include "gossip/node/decryption_history.h"
#include "gossip/node/joiner.h"
#include "gossip/node/key_exchange.h"
#include "gossip/node/node_cipher.h"
#include "gossip/node/node_context.h"
#include "gossip/node/node_core.h"
#include "gossip/node/node_reporter.h"
#include "gossip/node/record_writer.h"
#include "gossip/node/roster_minority.h"
#include "gossip/node/rtt_estimator.h"
#include "gossip/node/trust_manager.h"
#include "gossip/node/view_publisher.h"
#include "gossip/wire/wire.h"
#include "tests/gossip/node_fixture.h"

namespace sotto {
namespace {

// ---- CertificateFetcher and NodeReporter --------------------------------------------------------

std::vector<Hash256> CertificateHashes(size_t first, size_t count) {
  std::vector<Hash256> hashes(count);
  for (size_t i = 0; i < count; ++i) hashes[i].bytes[0] = static_cast<uint8_t>(first + i);
  return hashes;
}

Instant FetchRound(int round) { return Instant() + CertificateFetcher::kRetryAfter * round; }

TEST(CertificateFetcherTest, RequestsTwiceByDatagramAndThenOverAStream) {
  CertificateFetcher fetcher;
  const std::vector<Hash256> missing = CertificateHashes(0, 1);
  EXPECT_EQ(fetcher.Request(FetchRound(0), "a", missing).by_datagram, missing);
  EXPECT_TRUE(fetcher.Request(FetchRound(0), "b", missing).by_datagram.empty());
  EXPECT_EQ(fetcher.Request(FetchRound(1), "a", missing).by_datagram, missing);
  const CertificateFetcher::Requests third = fetcher.Request(FetchRound(2), "a", missing);
  EXPECT_TRUE(third.by_datagram.empty());
  EXPECT_EQ(third.by_stream, missing);
}

TEST(CertificateFetcherTest, ALargeCertificateGetsAStreamAtOnce) {
  const CertificateFetcher::Requests first = CertificateFetcher().Request(
      FetchRound(0), "a", CertificateHashes(0, 1), {}, /*likely_large=*/true);
  EXPECT_EQ(first.by_stream.size(), 1U);
  EXPECT_EQ(first.by_datagram.size(), 1U);
}

TEST(CertificateFetcherTest, WaitsAsLongAsAProbe) {
  CertificateFetcher fetcher(CertificateFetcher::kRetryAfter * 6);
  const std::vector<Hash256> missing = CertificateHashes(0, 1);
  fetcher.Request(FetchRound(0), "a", missing);
  EXPECT_TRUE(fetcher.Request(FetchRound(5), "a", missing).by_datagram.empty());
  EXPECT_FALSE(fetcher.IsOverdue(FetchRound(5), missing[0]));
  EXPECT_EQ(fetcher.Request(FetchRound(6), "a", missing).by_datagram, missing);
  EXPECT_TRUE(fetcher.IsOverdue(FetchRound(6), missing[0]));
}

TEST(CertificateFetcherTest, LimitsStreamsForEachMemberAndInTotal) {
  CertificateFetcher fetcher;
  const std::vector<Hash256> missing = CertificateHashes(0, 1);
  int round = 0;
  const auto opens_stream = [&](const std::string& member) {
    return !fetcher.Request(FetchRound(round++), member, missing).by_stream.empty();
  };
  while (round < CertificateFetcher::kDatagramTriesMax) ASSERT_FALSE(opens_stream("m0"));
  EXPECT_TRUE(opens_stream("m0"));
  EXPECT_FALSE(opens_stream("m0"));
  for (size_t i = 1; i < CertificateFetcher::kStreamsMax; ++i) {
    EXPECT_TRUE(opens_stream(absl::StrCat("m", i)));
  }
  EXPECT_FALSE(opens_stream("late"));
  fetcher.EndStream("m0");
  EXPECT_TRUE(opens_stream("late"));
}

TEST(CertificateFetcherTest, OneMemberCannotUseUpTheLimitOfAnother) {
  CertificateFetcher fetcher;
  fetcher.Request(FetchRound(0), "a",
                  CertificateHashes(0, CertificateFetcher::kWantedPerMemberMax));
  const std::vector<Hash256> more = CertificateHashes(100, 1);
  EXPECT_TRUE(fetcher.Request(FetchRound(0), "a", more).by_datagram.empty());
  EXPECT_EQ(fetcher.Request(FetchRound(0), "b", more).by_datagram, more);
}

TEST(CertificateFetcherTest, ARequestIsOverdueUntilItsCertificateArrivesOrItExpires) {
  CertificateFetcher fetcher;
  const std::vector<Hash256> missing = CertificateHashes(0, 2);
  fetcher.Request(FetchRound(0), "a", missing);
  EXPECT_FALSE(fetcher.IsOverdue(FetchRound(0), missing[0]));
  fetcher.Expire(FetchRound(1), [&](const Hash256& hash) { return hash == missing[0]; });
  EXPECT_FALSE(fetcher.IsOverdue(FetchRound(1), missing[0]));
  EXPECT_TRUE(fetcher.IsOverdue(FetchRound(1), missing[1]));
  const Instant later = FetchRound(1) + CertificateFetcher::kForgetAfter;
  fetcher.Expire(later, [](const Hash256&) { return false; });
  EXPECT_FALSE(fetcher.IsOverdue(later, missing[1]));
}

TEST(NodeReporterTest, AFloodOfOneCodeDoesNotHideAnother) {
  NodeReporter reporter(nullptr);
  const auto refuse = [&](const char* code, const std::string& peer) {
    reporter.Refuse(CodedError(absl::StatusCode::kUnauthenticated, code, "refused"), peer);
  };
  refuse("KEY_MISMATCH", "a");
  refuse("KEY_MISMATCH", "b");
  for (int i = 1; i <= 200; ++i) refuse("CERT_UNTRUSTED", std::to_string(i));
  const std::vector<Refusal> kept = reporter.Refusals();
  ASSERT_EQ(kept.size(), NodeReporter::kRefusalsMax);
  EXPECT_EQ(kept.front().peer, "b");
  EXPECT_EQ(kept.back().peer, "200");
}

TEST(NodeReporterTest, KeepsTheNewestRefusalsAndALimitedNumberOfCodes) {
  NodeReporter reporter(nullptr);
  const auto refuse = [&](size_t code) {
    reporter.Refuse(CodedError(absl::StatusCode::kUnknown, absl::StrCat("C", code), "no"), "peer");
  };
  for (size_t code = 0; code <= NodeReporter::kRefusalCodesMax; ++code) refuse(code);
  refuse(0);
  const NodeStats stats = reporter.Snapshot();
  ASSERT_EQ(stats.refusals.size(), NodeReporter::kRefusalCodesMax);
  EXPECT_EQ(stats.refusals.front().second, 2u);
  ASSERT_EQ(reporter.Refusals().size(), NodeReporter::kRefusalsMax);
  EXPECT_EQ(reporter.Refusals().back().code, "C0");
}

// ---- parts that need a context ------------------------------------------------------------------

// A context whose protocol is not started, and an event loop that the test runs itself.
class NodePartTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    options_ = {Options("self")};
    options_.seed = 1;
    identity_ = ProcessIdentity::Create(kCluster, "self").value();
    context_.emplace(
        options_, io_.get_executor(), std::make_shared<std::recursive_mutex>(),
        std::make_shared<CallbackRunner>(io_), LoadInitialTls(options_)->trust,
        SelfIdentity{.cluster = kCluster, .name = "self", .boot_id = identity_->boot_id()});
    context_->SetOwner(owner_);
    views_.emplace(*context_, [](NodeView*) {});
    views_->Publish();
  }

  void RunLoop() {
    io_.restart();
    io_.run();
  }

  boost::asio::io_context io_;
  std::shared_ptr<void> owner_ = std::make_shared<int>();
  InternalNodeOptions options_;
  ProcessIdentityRef identity_;
  std::optional<NodeContext> context_;
  std::optional<ViewPublisher> views_;
};

TEST_F(NodePartTest, WrappedHandlersAreSkippedAfterStopOrDestruction) {
  int alive = 0;
  int running = 0;
  const auto if_alive = context_->IfAlive([&] { ++alive; });
  const auto if_running = context_->IfRunning([&] { ++running; });
  const auto call_both = [&] {
    if_alive();
    if_running();
  };
  call_both();
  context_->MarkStopped();
  call_both();
  owner_.reset();
  call_both();
  EXPECT_EQ(alive, 2);
  EXPECT_EQ(running, 1);
}

TEST_F(NodePartTest, TheResultOfACallbackIsDroppedIfTheNodeStopsMeanwhile) {
  int results = 0;
  context_->RunAsCallback([&] { return [&] { ++results; }; });
  RunLoop();
  EXPECT_EQ(results, 1);
  context_->RunAsCallback([&] {
    context_->MarkStopped();
    return [&] { ++results; };
  });
  RunLoop();
  EXPECT_EQ(results, 1);
}

TEST_F(NodePartTest, ViewReturnsThePreviousViewWhileTheNodeIsLocked) {
  const auto first = views_->View();
  views_->MarkOutdated();
  {
    const std::lock_guard lock(context_->lock());
    EXPECT_EQ(std::async(std::launch::async, [&] { return views_->View(); }).get(), first);
  }
  EXPECT_EQ(views_->View()->sequence, first->sequence + 1);
}

TEST_F(NodePartTest, ASubscriptionGetsASnapshotAndThenOnlyLaterItems) {
  std::vector<WatchItem> items;
  views_->Enqueue(Event{});
  const auto queue = views_->Watch([&](const WatchItem& item) { items.push_back(item); }, {});
  views_->Enqueue(UserEvent{});
  EXPECT_EQ(views_->View()->last_item, 2u);  // this flushes the second item
  RunLoop();
  ASSERT_EQ(items.size(), 2u);
  EXPECT_TRUE(std::holds_alternative<WatchSnapshot>(items[0].body));
  EXPECT_EQ(items[0].sequence, 1u);
  EXPECT_TRUE(std::holds_alternative<UserEvent>(items[1].body));
  EXPECT_EQ(items[1].sequence, 2u);
}

// Appends a word for each item, and checks that the numbers have no gap.
WatchCallback DescribeItemsTo(std::vector<std::string>* words) {
  return [words, last = uint64_t{0}](const WatchItem& item) mutable {
    if (const auto* snapshot = std::get_if<WatchSnapshot>(&item.body)) {
      words->push_back(absl::StrCat("snapshot ", snapshot->missed));
    } else {
      EXPECT_EQ(item.sequence, last + 1);
      const auto* event = std::get_if<Event>(&item.body);
      words->emplace_back(event ? ToString(event->kind) : std::get<UserEvent>(item.body).name);
    }
    EXPECT_LE(item.sequence, item.view->last_item);
    last = item.sequence;
  };
}

UserEvent UserEventNamed(std::string name) {
  UserEvent event;
  event.name = std::move(name);
  return event;
}

TEST_F(NodePartTest, OnlyTheFirstSubscriptionGetsEarlierUserEvents) {
  std::vector<std::string> own, first, second;
  views_->Enqueue(UserEventNamed("one"));
  views_->Enqueue(Event{});
  const auto own_queue = views_->Watch(DescribeItemsTo(&own), {.takes_earlier_events = false});
  views_->Enqueue(UserEventNamed("two"));
  const auto first_queue = views_->Watch(DescribeItemsTo(&first), {.queue_max = 1});
  const auto second_queue = views_->Watch(DescribeItemsTo(&second), {});
  views_->Enqueue(UserEventNamed("three"));
  views_->Flush();
  RunLoop();
  EXPECT_EQ(own, (std::vector<std::string>{"snapshot 0", "two", "three"}));
  EXPECT_EQ(first, (std::vector<std::string>{"snapshot 0", "one", "two", "three"}));
  EXPECT_EQ(second, (std::vector<std::string>{"snapshot 0", "three"}));
}

TEST_F(NodePartTest, TheFirstSubscriptionGetsANoticeBeyondTheLimitOfEarlierEvents) {
  std::vector<std::string> words;
  for (int i = 0; i <= 1'024; ++i) views_->Enqueue(UserEventNamed(absl::StrCat(i)));
  const auto queue = views_->Watch(DescribeItemsTo(&words), {});
  RunLoop();
  ASSERT_EQ(words.size(), 1'026u);
  EXPECT_EQ(words[1], "events_missed");
  EXPECT_EQ(words[2], "1");
  EXPECT_EQ(words.back(), "1024");
}

TEST_F(NodePartTest, TheFirstSubscriptionLearnsOfEventsThatTheNodeMissedEarlier) {
  std::vector<std::string> words;
  Event missed;
  missed.kind = EventKind::kEventsMissed;
  views_->Enqueue(missed);
  const auto queue = views_->Watch(DescribeItemsTo(&words), {});
  RunLoop();
  EXPECT_EQ(words, (std::vector<std::string>{"snapshot 0", "events_missed"}));
}

TEST_F(NodePartTest, AnOverflowCountsTheEarlierEventsAsMissed) {
  std::vector<std::string> words;
  views_->Enqueue(UserEventNamed("earlier"));
  const auto queue = views_->Watch(DescribeItemsTo(&words), {.queue_max = 1});
  for (int i = 0; i < 2; ++i) views_->Enqueue(Event{});
  views_->Flush();
  RunLoop();
  EXPECT_EQ(words, std::vector<std::string>{"snapshot 3"});
}

TEST_F(NodePartTest, TheRostersMinorityChangesTheViewButNotTheProtocol) {
  std::vector<std::string> words;
  const auto queue = views_->Watch(DescribeItemsTo(&words), {});
  for (int i = 0; i < 2; ++i) views_->SetRosterMinority(true);
  EXPECT_TRUE(views_->View()->standing.minority);
  EXPECT_FALSE(IsProtocolMinority(*views_->View()));
  EXPECT_FALSE(context_->protocol().standing().minority);
  views_->SetRosterMinority(false);
  EXPECT_FALSE(views_->View()->standing.minority);
  RunLoop();
  EXPECT_EQ(words, (std::vector<std::string>{"snapshot 0", "minority", "reconnected"}));
}

TEST_F(NodePartTest, TheProtocolsEventsDoNotContradictTheRostersMinority) {
  std::vector<std::string> words;
  const auto queue = views_->Watch(DescribeItemsTo(&words), {});
  views_->SetRosterMinority(true);
  for (const EventKind kind : {EventKind::kMinority, EventKind::kReconnected}) {
    views_->EnqueueProtocolEvent(EventAboutSelf(kind, *views_->View(), ""));
  }
  views_->SetRosterMinority(false);
  RunLoop();
  EXPECT_EQ(words, (std::vector<std::string>{"snapshot 0", "minority", "reconnected"}));
}

TEST(RosterMinorityTest, LeavingDoesNotEndIt) {
  RosterMinority minority;
  NodeView view = {};
  view.standing.isolated = true;
  minority.Set(true, view);
  view.standing = {};
  view.standing.left = view.standing.minority = view.is_minority_from_roster = true;
  EXPECT_FALSE(minority.Set(false, view).has_value());
  EXPECT_TRUE(minority.is_set());
}

TEST_F(NodePartTest, TheCoordinateIsSentOnlyOnAnAckWithRoomAndOncePerInterval) {
  RttEstimator rtt(*context_, 1);
  Packet ack;
  ack.messages.emplace_back(Ack{});
  const Instant start;
  EXPECT_EQ(rtt.TakeCoordinate(start, Packet{}, 0), "");
  EXPECT_EQ(rtt.TakeCoordinate(start, ack, options_.protocol.packet_bytes_max), "");
  EXPECT_EQ(rtt.TakeCoordinate(start, ack, 0).size(), kCoordinateWireBytes);
  EXPECT_EQ(rtt.TakeCoordinate(start + Duration::Seconds(1), ack, 0), "");
  EXPECT_NE(rtt.TakeCoordinate(start + RttEstimator::kSendEvery, ack, 0), "");
}

// ---- Joiner -------------------------------------------------------------------------------------

class NodeJoinerTest : public NodePartTest {
 protected:
  void SetUp() override {
    NodePartTest::SetUp();
    joiner_.emplace(*context_, *views_, options_);
  }

  void Join(const std::vector<std::string>& addresses, milliseconds timeout = seconds(60)) {
    joiner_->Join(addresses, timeout,
                  [this](const absl::StatusOr<int>& result) { results_.push_back(result); });
  }

  std::optional<::sotto::Joiner> joiner_;
  std::vector<absl::StatusOr<int>> results_;
};

TEST_F(NodeJoinerTest, WaitsForEveryContactAndCountsThoseThatAnswered) {
  Join({"127.0.0.1:1", "127.0.0.1:2"});
  joiner_->OnSyncFinished({1}, {.outcome = SyncOutcome::kMerged});
  EXPECT_TRUE(results_.empty());
  joiner_->OnSyncFinished({0}, {.status = absl::UnavailableError("down")});
  ASSERT_EQ(results_.size(), 1u);
  EXPECT_EQ(results_[0].value_or(0), 1);
  EXPECT_EQ(joiner_->contacts()[0].failure.message(), "down");
  EXPECT_TRUE(joiner_->contacts()[1].answered);
}

TEST_F(NodeJoinerTest, FailsWithTheReasonOfEachContact) {
  Join({"127.0.0.1:1"});
  joiner_->OnSyncFinished({0}, {.outcome = SyncOutcome::kSelf});
  ASSERT_EQ(results_.size(), 1u);
  EXPECT_EQ(ErrorCode(results_[0].status()), "JOIN_FAILED");
  EXPECT_NE(Describe(results_[0].status()).find("CONTACT_IS_SELF"), std::string::npos);
  EXPECT_TRUE(joiner_->contacts()[0].is_self);
}

TEST_F(NodeJoinerTest, EndsEachCallOnceAtItsTimeoutOrAtStop) {
  Join({"127.0.0.1:1"}, milliseconds(0));
  RunLoop();
  Join({"127.0.0.1:1"});
  joiner_->Stop(absl::CancelledError());
  joiner_->OnSyncFinished({0}, {.outcome = SyncOutcome::kMerged});
  RunLoop();
  ASSERT_EQ(results_.size(), 2u);
  EXPECT_EQ(ErrorCode(results_[0].status()), "JOIN_FAILED");
  EXPECT_TRUE(absl::IsCancelled(results_[1].status()));
  EXPECT_EQ(joiner_->contacts().size(), 1u);
}

TEST_F(NodeJoinerTest, RejectsMoreContactsThanTheLimit) {
  std::vector<std::string> addresses;
  for (size_t i = 0; i <= kContactsMax; ++i) addresses.push_back(absl::StrCat("127.0.0.1:", i + 1));
  Join(addresses);
  ASSERT_EQ(results_.size(), 1u);
  EXPECT_EQ(ErrorCode(results_[0].status()), "CONTACTS_EXHAUSTED");
  EXPECT_EQ(joiner_->contacts().size(), kContactsMax);
}

// ---- KeyExchange --------------------------------------------------------------------------------

// Starts with generation 2. An offer is a generation as one digit.
struct DigitCourier : KeyCourier {
  static ClusterKeyRef Key(uint8_t generation) {
    return ClusterKey::Create(KeyBytes(generation, 32), kCluster, generation).value();
  }

  KeySet Keys() override { return set; }
  bool MayPass(KeyId id) override { return !OfferTo(id, {}).empty(); }
  std::string OfferTo(KeyId id, const KeyPeer&) override { return ToString(id); }
  absl::Status TakeLabelled(std::string_view wrapped, std::string_view) override {
    if (wrapped.size() != 1) return absl::InvalidArgumentError("not a digit");
    set.keys.push_back(Key(static_cast<uint8_t>(wrapped[0] - '0')));
    return absl::OkStatus();
  }
  bool UseNewer(KeyId id) override {
    set.sealing = id;
    return true;
  }
  bool OnUnknownKey(KeyId) override { return false; }
  bool OnKeysAsked(uint64_t) override { return false; }
  void OnExposed(KeyId id) override { exposed.push_back(id); }
  std::string Claim(KeyId sealing, uint64_t) override { return ToString(sealing); }

  KeySet set{{Key(2)}, Key(2)->id()};
  std::vector<KeyId> exposed;
};

class KeyExchangeTest : public NodePartTest {
 protected:
  void SetUp() override {
    NodePartTest::SetUp();
    cipher_.emplace(*context_, Keyring(), identity_);
    keys_.emplace(*context_, *cipher_, *views_, courier_);
    ASSERT_TRUE(keys_->RefreshKeys().ok());
  }

  static KeyId Id(uint8_t generation) { return DigitCourier::Key(generation)->id(); }

  const std::shared_ptr<DigitCourier> courier_ = std::make_shared<DigitCourier>();
  std::optional<NodeCipher> cipher_;
  std::optional<KeyExchange> keys_;
};

TEST_F(KeyExchangeTest, TakesValidOffersAndMarksOnlyTheKeysThatWereHandedOver) {
  Preamble theirs;
  theirs.offers = {"invalid", "3"};
  theirs.exposed_keys = {Id(2), Id(3), Id(4)};
  keys_->TakeOffers("peer", theirs);
  EXPECT_NE(cipher_->keyring().Find(Id(3)), nullptr);
  EXPECT_EQ(courier_->exposed, std::vector<KeyId>{Id(3)});
  ASSERT_EQ(context_->reporter().Refusals().size(), 1u);
  EXPECT_EQ(context_->reporter().Refusals()[0].peer, "peer");
}

TEST_F(KeyExchangeTest, SwitchesOnlyToANewerKeyThatItHas) {
  Preamble theirs;
  theirs.offers = {"1", "3"};
  keys_->TakeOffers("peer", theirs);
  keys_->ConsiderSealing(Id(1));
  keys_->ConsiderSealing(Id(4));
  EXPECT_EQ(cipher_->keyring().sealing()->id(), Id(2));
  keys_->ConsiderSealing(Id(3));
  EXPECT_EQ(cipher_->keyring().sealing()->id(), Id(3));
}

TEST_F(KeyExchangeTest, AMismatchStaysResolvedOnceTheNodeHasReachedThePeersKey) {
  NodeReporter& reporter = context_->reporter();
  const absl::Status mismatch = CodedError(absl::StatusCode::kUnauthenticated, "KEY_MISMATCH", "");
  for (const char* const peer : {"1", "3", "4", "6"}) {
    const KeyId key = Id(static_cast<uint8_t>(peer[0] - '0'));
    reporter.Refuse(WithDetail(mismatch, ErrorDetail::kPeerKey, ToString(key)), peer, peer);
  }
  const auto resolved = [&reporter] {
    std::string peers;
    for (const Refusal& refusal : reporter.Refusals())
      peers += refusal.is_resolved ? refusal.peer : "";
    return peers;
  };
  Preamble theirs;
  theirs.offers = {"1", "3", "4", "5"};
  keys_->TakeOffers("peer", theirs);
  EXPECT_EQ(resolved(), "");
  keys_->ConsiderSealing(Id(4));
  EXPECT_EQ(resolved(), "34");
  keys_->ConsiderSealing(Id(5));
  EXPECT_EQ(resolved(), "34") << "peer 1 is still behind, and the node still lacks key 6";
  reporter.NoteConnected("6");
  EXPECT_EQ(resolved(), "34");
}

TEST_F(KeyExchangeTest, AMismatchStaysResolvedOnceItsMemberHasBeenHeardAgain) {
  NodeReporter& reporter = context_->reporter();
  const absl::Status mismatch = CodedError(absl::StatusCode::kUnauthenticated, "KEY_MISMATCH", "");
  const auto resolves = [&](EventKind kind, int64_t after_ms, const char* member = "p3") {
    reporter.Refuse(mismatch, "10.0.0.3:7950", "p3");
    reporter.NoteMemberEvent({.kind = kind, .member = member},
                             reporter.Refusals().back().unix_ms + after_ms);
    return reporter.Refusals().back().is_resolved;
  };
  EXPECT_TRUE(resolves(EventKind::kReturned, 1'000));
  EXPECT_TRUE(resolves(EventKind::kJoined, 1'000));
  EXPECT_TRUE(resolves(EventKind::kLeft, 1'000));
  EXPECT_TRUE(resolves(EventKind::kDied, 120'000));
  EXPECT_FALSE(resolves(EventKind::kDied, 10'000)) << "the mismatch has caused this death";
  EXPECT_FALSE(resolves(EventKind::kReaped, 120'000));
  EXPECT_FALSE(resolves(EventKind::kReturned, 1'000, "p2"));
}

TEST_F(KeyExchangeTest, OffersOnlyMissingKeysAndNoneWithoutACourier) {
  Preamble has_key;
  has_key.keys = {Id(2)};
  EXPECT_TRUE(keys_->OffersTo(has_key).empty());
  EXPECT_EQ(keys_->OffersTo({}), std::vector<std::string>{ToString(Id(2))});
  keys_->DropCourier();
  EXPECT_TRUE(keys_->OffersTo({}).empty());
}

// ---- lifetime -----------------------------------------------------------------------------------

TEST_F(NodePartTest, CoroutinesKeepThePartsAliveAfterNodeCoreAndThenReleaseThem) {
  const auto other = Start(Options("other"));
  NodeOptions options = Options("short-lived");
  options.join = {Address(*other)};
  auto core = NodeCore::Create({options}, io_, std::make_shared<CallbackRunner>(io_)).value();
  const std::weak_ptr<const SessionParts> parts = core->parts().sessions.Hold();
  const std::weak_ptr<NodeCore> weak_core = core;
  core->Begin();  // spawns the accept loop and a sync, which have not run yet
  core->Stop();
  core.reset();
  EXPECT_TRUE(weak_core.expired());
  EXPECT_FALSE(parts.expired());
  RunLoop();
  EXPECT_TRUE(parts.expired());
}

TEST(DecryptionHistory, OnlyAnUnbrokenSeriesOfFailuresCounts) {
  const auto at = [](int seconds) { return Instant() + Duration::Seconds(seconds); };
  const Duration period = Duration::Seconds(2);
  DecryptionHistory peer;
  peer.OnFailure(period, at(100));
  EXPECT_FALSE(peer.HasFailedFor(period, at(101))) << "the first frame after a restart";
  peer.OnFailure(period, at(102));
  EXPECT_TRUE(peer.HasFailedFor(period, at(102)));
  EXPECT_FALSE(peer.HasFailedFor(period, at(104))) << "the peer is silent";
  peer.OnFailure(period, at(200));
  EXPECT_FALSE(peer.HasFailedFor(period, at(201))) << "the first frame after a partition";
  peer.OnSuccess();
  peer.OnFailure(period, at(202));
  EXPECT_FALSE(peer.HasFailedFor(period, at(202))) << "valid frames also arrive";
}

TEST(RecordWriter, AHungWriteCountsAsFailedUntilItEnds) {
  const Instant start;
  RecordWriter writer;
  writer.OnChanged();
  ASSERT_TRUE(writer.BeginWrite(start));
  EXPECT_FALSE(writer.CheckTimeout(start + Duration::Seconds(9)));
  EXPECT_TRUE(writer.CheckTimeout(start + Duration::Seconds(10)));
  EXPECT_EQ(ErrorCode(writer.status()), "STATE_UNWRITABLE");
  EXPECT_FALSE(writer.CheckTimeout(start + Duration::Seconds(11)));
  EXPECT_TRUE(writer.IsOverdue(start + Duration::Seconds(11)));
  writer.EndWrite(absl::OkStatus());
  EXPECT_FALSE(writer.IsOverdue(start + Duration::Seconds(12)));
  EXPECT_FALSE(writer.CheckTimeout(start + Duration::Seconds(12)));
  EXPECT_TRUE(writer.status().ok() && writer.is_durable());
}

}  // namespace
}  // namespace sotto
