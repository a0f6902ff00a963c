// Tests sync sessions between real nodes that do not know each other's certificates in advance.
#include "gossip/node/stream/sync_session.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "gossip/network/udp_transport.h"
#include "gossip/node/node_core.h"
#include "tests/gossip/node_fixture.h"

namespace sotto {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;

class SyncSession : public NodeTest {
 protected:
  void TearDown() override {
    for (const auto& host : hosts_) {
      asio::post(host->parts().context.executor(), [host] { host->Stop(); });
    }
    io_.poll();
  }

  std::shared_ptr<NodeCore> AddHost(const std::string& name) { return AddHost(Options(name)); }
  std::shared_ptr<NodeCore> AddHost(const NodeOptions& options) {
    const auto host = hosts_.emplace_back(
        NodeCore::Create({options}, io_, std::make_shared<CallbackRunner>(io_)).value());
    asio::post(host->parts().context.executor(), [host] { host->Begin(); });
    return host;
  }

  std::pair<tcp::acceptor, asio::ip::udp::socket> OpenPort() {
    const auto loopback = asio::ip::address_v4::loopback();
    asio::ip::udp::socket udp(io_, asio::ip::udp::v4());
    tcp::acceptor acceptor(io_);
    for (boost::system::error_code in_use = asio::error::address_in_use; in_use;) {
      acceptor = tcp::acceptor(io_, tcp::endpoint(loopback, 0));
      udp.bind({loopback, acceptor.local_endpoint().port()}, in_use);
    }
    return {std::move(acceptor), std::move(udp)};
  }

  // The host advertises a port that serves streams and discards datagrams. It rarely probes.
  std::shared_ptr<NodeCore> AddTcpOnlyHost(const std::string& name) {
    auto [acceptor, sink] = OpenPort();
    NodeOptions options = Options(name);
    options.advertise = {AddressText(acceptor.local_endpoint())};
    options.protocol.probe_interval = Duration::Minutes(10);
    const auto host = AddHost(options);
    asio::co_spawn(host->parts().context.executor(),
                   ServeAll(host, std::move(acceptor), std::move(sink)), asio::detached);
    return host;
  }

  asio::awaitable<void> ServeAll(std::shared_ptr<NodeCore> host, tcp::acceptor acceptor,
                                 asio::ip::udp::socket /*sink*/) {
    while (true) {
      tcp::socket socket = co_await acceptor.async_accept(asio::use_awaitable);
      co_await ServeStream(host->parts().sessions.Hold(), &host->parts().bus,
                           &host->parts().query_streams, std::move(socket),
                           std::make_shared<StreamAdmission>(),
                           std::make_shared<StreamAdmission::Place>());
    }
  }

  bool Sync(const std::shared_ptr<NodeCore>& client, const std::shared_ptr<NodeCore>& server,
            SyncReason reason) {
    const tcp::endpoint loopback(asio::ip::address_v4::loopback(), 0);
    tcp::acceptor door(server->parts().context.executor(), loopback);
    door.async_accept([server](const boost::system::error_code& error, tcp::socket socket) {
      if (error) return;
      asio::co_spawn(server->parts().context.executor(),
                     ServeStream(server->parts().sessions.Hold(), &server->parts().bus,
                                 &server->parts().query_streams, std::move(socket),
                                 std::make_shared<StreamAdmission>(),
                                 std::make_shared<StreamAdmission::Place>()),
                     asio::detached);
    });
    const StreamTarget target{.routes = {{door.local_endpoint(), loopback}}};
    const auto succeeded = std::make_shared<bool>(false);
    asio::co_spawn(client->parts().context.executor(),
                   RunSync(client->parts().sessions.Hold(), target, reason, /*by_ids=*/false),
                   [succeeded](const std::exception_ptr&, const SyncResult& result) {
                     *succeeded = result.answered && result.status.ok();
                   });
    return RunUntil([&] { return *succeeded; });
  }

  // Syncs through the server's advertised address, as the sync driver does. No other handler runs
  // between `before` and the sync, so the client cannot notice what `before` did to a kept stream.
  using Step = std::function<asio::awaitable<void>()>;
  SyncResult SyncAfter(const Step& before, NodeCore& client, NodeCore& server, SyncReason reason) {
    const StatementRef& alive = server.parts().context.protocol().own_alive();
    if (!RunUntil([&] { return alive != nullptr; })) return {};
    const auto result = std::make_shared<std::optional<SyncResult>>();
    asio::co_spawn(client.parts().context.executor(), StepAndSync(before, &client, alive, reason),
                   [result](const std::exception_ptr&, const SyncResult& got) { *result = got; });
    EXPECT_TRUE(RunUntil([&] { return result->has_value(); }));
    return result->value_or(SyncResult());
  }
  bool SyncAndKeep(NodeCore& client, NodeCore& server, SyncReason reason) {
    return Succeeded(SyncAfter(nullptr, client, server, reason).outcome);
  }

  asio::awaitable<SyncResult> StepAndSync(Step before, NodeCore* client, StatementRef alive,
                                          SyncReason reason) {
    if (before) co_await before();
    StreamTarget target = client->parts().dialer.TargetOf(*alive);
    co_return co_await RunSync(client->parts().sessions.Hold(), std::move(target), reason,
                               /*by_ids=*/false, &kept_);
  }

  // Makes `host` encrypt with a new key. It keeps the first key only if `keeps_old` is set.
  void UseNewKey(NodeCore& host, bool keeps_old) {
    const ClusterKeyRef key = ClusterKey::Create(KeyBytes(2, 32), kCluster, 2).value();
    std::vector<ClusterKeyRef> keys = {key};
    if (keeps_old) keys.push_back(Options("any").keys.front());
    ASSERT_TRUE(host.parts().keys.SetKeys(keys, key->id()).ok());
  }

  void Poll() { io_.poll(); }
  KeptStreams& kept() { return kept_; }

  bool ComesToKnow(NodeCore& host, size_t members) {
    return RunUntil([&] { return host.parts().views.View()->members.size() == members; });
  }

  bool RunUntil(const std::function<bool()>& condition) {
    return Eventually([&] {
      io_.poll();
      return condition();
    });
  }

 private:
  KeptStreams kept_;
  asio::io_context io_;
  std::vector<std::shared_ptr<NodeCore>> hosts_;
};

TEST_F(SyncSession, OnlyAJoinSyncAllowsOneHello) {
  const auto contact = AddHost("contact");
  ASSERT_TRUE(Sync(AddHost("member"), contact, SyncReason::kRoutine));
  EXPECT_EQ(contact->parts().cipher.hellos_expected(), 0u);
  ASSERT_TRUE(Sync(AddHost("joiner"), contact, SyncReason::kJoin));
  EXPECT_EQ(contact->parts().cipher.hellos_expected(), 1u);
}

uint64_t Dials(NodeCore& host) { return host.parts().Stats().tls_dialed; }
BootId BootOf(NodeCore& host) { return host.parts().cipher.identity()->boot_id(); }

TEST_F(SyncSession, AJoinerNeedsOneHandshakeForAllSyncsWithItsContact) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
  EXPECT_GT(joiner->parts().Stats().sync_bytes_received, 0u);
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoinAgain));  // the hashes are equal
  ASSERT_TRUE(Sync(AddHost("later"), contact, SyncReason::kJoin));
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoinAgain));
  EXPECT_TRUE(ComesToKnow(*joiner, 3));
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kState));
  EXPECT_EQ(Dials(*joiner), 1u);
}

// A routine sync may need a key, which is exchanged only when a stream opens.
TEST_F(SyncSession, AKeptStreamNeitherServesNorBlocksOtherSyncs) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kRoutine));
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoinAgain));
  EXPECT_EQ(Dials(*joiner), 2u);
  ASSERT_TRUE(SyncAndKeep(*joiner, *AddHost("other"), SyncReason::kJoinAgain));
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoinAgain));
  EXPECT_EQ(Dials(*joiner), 3u);
}

TEST_F(SyncSession, AJoinerDialsAgainIfItsContactHasClosedTheStream) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
  const Step close = [&]() -> asio::awaitable<void> {
    contact->parts().trust.CloseStreams();
    co_return;
  };
  EXPECT_TRUE(Succeeded(SyncAfter(close, *joiner, *contact, SyncReason::kJoinAgain).outcome));
  EXPECT_EQ(Dials(*joiner), 2u);
  EXPECT_EQ(joiner->parts().Stats().syncs_failed, 0u);
}

TEST_F(SyncSession, AnInvalidReplyOnAKeptStreamIsReportedWithoutARedial) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
  const auto talk = kept().Take(BootOf(*contact));
  ASSERT_NE(talk, nullptr);
  // The sync reads the ack of this ping as its reply.
  const Step ping = [&]() -> asio::awaitable<void> {
    StreamMessage message = StreamPing{1};
    const absl::Status sent = co_await talk->Send(std::move(message));
    if (sent.ok()) kept().Keep(talk);
  };
  const SyncResult result = SyncAfter(ping, *joiner, *contact, SyncReason::kJoinAgain);
  EXPECT_EQ(ErrorCode(result.status), "STREAM_MALFORMED");
  EXPECT_EQ(Dials(*joiner), 1u);
}

TEST_F(SyncSession, RepeatedJoinsKeepOneStream) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  for (size_t i = 0; i < 2 * StreamAdmission::kKnownPerNameMax; ++i) {
    ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin)) << i;
  }
  EXPECT_NE(kept().Take(BootOf(*contact)), nullptr);
  EXPECT_EQ(kept().Take(BootOf(*contact)), nullptr);
}

TEST_F(SyncSession, NeitherEndReusesAStreamWhoseKeyItHasRemoved) {
  for (const bool joiner_removes : {true, false}) {
    const auto contact = AddHost("contact");
    const auto joiner = AddHost("joiner");
    ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
    UseNewKey(*joiner, /*keeps_old=*/!joiner_removes);
    UseNewKey(*contact, /*keeps_old=*/joiner_removes);
    ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoinAgain));
    EXPECT_EQ(Dials(*joiner), 2u) << joiner_removes;
  }
}

TEST_F(SyncSession, AStreamIsNotTrustedAfterThePeersCertificateExpires) {
  const auto contact = AddHost("contact");
  ASSERT_TRUE(SyncAndKeep(*AddHost("joiner"), *contact, SyncReason::kJoin));
  const auto talk = kept().Take(BootOf(*contact));
  ASSERT_NE(talk, nullptr);
  EXPECT_TRUE(talk->IsStillTrusted(now_ + 86'000));
  EXPECT_FALSE(talk->IsStillTrusted(now_ + 172'800));
}

TEST_F(SyncSession, ASuspectThatOnlyTcpReachesRefutesOverTheStream) {
  const auto prober = AddTcpOnlyHost("prober");
  const auto suspect = AddTcpOnlyHost("suspect");
  NodeContext& context = prober->parts().context;
  Protocol& protocol = context.protocol();
  ASSERT_TRUE(RunUntil([&] { return protocol.own_alive() != nullptr; }));
  ASSERT_TRUE(SyncAndKeep(*prober, *suspect, SyncReason::kRoutine));
  ASSERT_TRUE(ComesToKnow(*suspect, 2));
  const MemberInfo before = protocol.Find("suspect").value();

  StatementDraft draft;
  draft.kind = StatementKind::kSuspect;
  draft.subject = "suspect";
  draft.incarnation = before.incarnation;
  protocol.HandleStatement(SteadyNow(), prober->parts().signer.Sign(draft).value());
  context.RunActions();
  ASSERT_EQ(protocol.Find("suspect")->state, MemberState::kSuspect);

  prober->parts().dialer.Perform(SendStreamPing{before.owner, 1});
  ASSERT_TRUE(RunUntil([&] { return protocol.Find("suspect")->state == MemberState::kAlive; }));
  EXPECT_GT(protocol.Find("suspect")->incarnation, before.incarnation);
  EXPECT_EQ(prober->parts().Stats().udp_bytes_received, 0u);
}

TEST_F(SyncSession, AMemberThatOnlyTcpReachesConfirmsAnEndedProcess) {
  const auto witness = AddTcpOnlyHost("witness");
  const auto member = AddTcpOnlyHost("member");
  NodeContext& context = witness->parts().context;
  Protocol& protocol = context.protocol();
  ASSERT_TRUE(RunUntil([&] { return protocol.own_alive() != nullptr; }));
  ASSERT_TRUE(SyncAndKeep(*witness, *member, SyncReason::kRoutine));
  ASSERT_TRUE(ComesToKnow(*member, 2));
  const StatementRef alive = protocol.Find("member").value().owner;
  const Source peer{"member", alive->alive->boot_id};
  protocol.HandleEndedProcesses(SteadyNow(), peer, {.entries = {{BootId{{7}}, Duration()}}});
  context.RunActions();
  const auto is_confirmed = [&] { return !protocol.TakeEndedProcesses(SteadyNow(), peer); };
  ASSERT_FALSE(is_confirmed());

  witness->parts().dialer.Perform(SendStreamPing{alive, 1});
  EXPECT_TRUE(RunUntil(is_confirmed));
  EXPECT_EQ(witness->parts().Stats().udp_bytes_received, 0u);
}

tcp::endpoint BoundTo(NodeCore& host) { return ToTcp(host.parts().transport->bound().front()); }

// The test's port stays open during the restart, so no probe is refused.
TEST_F(SyncSession, AProbeFindsARestartedMemberThatDialsNobody) {
  auto [acceptor, sink] = OpenPort();
  NodeOptions options = Options("member");
  options.advertise = {AddressText(acceptor.local_endpoint())};
  const auto former = AddHost(options);
  const auto prober = AddHost("prober");
  ASSERT_TRUE(RunUntil([&] { return former->parts().context.protocol().own_alive() != nullptr; }));
  ASSERT_TRUE(SyncAndKeep(*former, *prober, SyncReason::kRoutine));
  ASSERT_TRUE(ComesToKnow(*prober, 2));
  asio::post(former->parts().context.executor(), [former] { former->Stop(); });

  const auto restarted = AddHost(options);
  asio::co_spawn(restarted->parts().context.executor(),
                 ServeAll(restarted, std::move(acceptor), std::move(sink)), asio::detached);
  EXPECT_TRUE(ComesToKnow(*restarted, 2));
  const Protocol& protocol = prober->parts().context.protocol();
  EXPECT_TRUE(RunUntil([&] { return protocol.FindBoot(BootOf(*restarted)) != nullptr; }));
}

// The member advertises the test's port, which drops datagrams until a probe has connected. If a
// busy machine makes the ack late, the test closes that stream and waits for the next probe.
TEST_F(SyncSession, AProbeHangsUpBeforeTlsOnceUdpAnswers) {
  auto port = OpenPort();
  tcp::acceptor& acceptor = port.first;
  asio::ip::udp::socket& udp = port.second;
  acceptor.non_blocking(true);
  NodeOptions options = Options("prober");
  options.protocol = ProtocolOptions::Lan();
  options.protocol.outage_tolerance = Duration::Seconds(30);
  const auto prober = AddHost(options);
  options = Options("member");
  options.advertise = {AddressText(acceptor.local_endpoint())};
  options.join = {AddressText(BoundTo(*prober))};
  const tcp::endpoint member = BoundTo(*AddHost(options));
  ASSERT_TRUE(ComesToKnow(*prober, 2));

  const Protocol& protocol = prober->parts().context.protocol();
  tcp::socket stream(acceptor.get_executor());
  std::string bytes(2'048, '\0');
  EXPECT_TRUE(RunUntil([&] {
    boost::system::error_code error;
    if (!stream.is_open()) acceptor.accept(stream, error);
    const bool forwards = stream.is_open() || protocol.Find("member")->state != MemberState::kAlive;
    while (udp.available() > 0) {
      const size_t size = udp.receive(asio::buffer(bytes));
      if (forwards) udp.send_to(asio::buffer(bytes, size), {member.address(), member.port()});
    }
    Poll();
    if (!stream.is_open()) return false;
    stream.non_blocking(true);
    if (stream.read_some(asio::buffer(bytes), error) > 0) stream.close();
    return error == asio::error::eof;
  }));
  EXPECT_GT(protocol.counters().probes_answered, 0u);
}

TEST_F(SyncSession, AHangUpBeforeTlsIsNoRefusal) {
  const auto refused = std::make_shared<std::vector<std::string>>();
  NodeOptions options = Options("listener");
  options.log = [refused](const LogRecord& record) {
    if (record.event == "stream_refused") refused->push_back(record.fields.front().second);
  };
  const auto host = AddHost(options);
  uint64_t accepted = 0;
  // Returns the caller's address once the node has closed the connection.
  const auto send_and_hang_up = [&](std::string_view text) {
    tcp::socket caller(host->parts().context.executor());
    caller.connect(BoundTo(*host));
    ++accepted;
    EXPECT_TRUE(RunUntil([&] { return host->parts().Stats().tls_accepted == accepted; }));
    caller.send(asio::buffer(text));
    caller.shutdown(tcp::socket::shutdown_send);
    caller.non_blocking(true);
    EXPECT_TRUE(RunUntil([&] {
      char byte = 0;
      boost::system::error_code error;
      caller.read_some(asio::buffer(&byte, 1), error);
      return error && error != asio::error::would_block;
    }));
    return AddressText(caller.local_endpoint());
  };
  send_and_hang_up("");
  const std::string stranger = send_and_hang_up("this is not TLS");
  ASSERT_TRUE(RunUntil([&] { return !refused->empty(); }));
  EXPECT_EQ(*refused, std::vector{stranger});
}

TEST_F(SyncSession, AnAgentQueryIsAnsweredWithoutUdp) {
  const auto sender = AddTcpOnlyHost("sender");
  const auto member = AddTcpOnlyHost("member");
  ASSERT_TRUE(RunUntil([&] { return sender->parts().context.protocol().own_alive() != nullptr; }));
  ASSERT_TRUE(Sync(sender, member, SyncReason::kRoutine));
  ASSERT_TRUE(ComesToKnow(*member, 2));
  QueryParams params;
  params.name = kAgentQueryName;
  params.timeout = seconds(30);
  const auto answered = std::make_shared<size_t>(0);
  const auto on_end = [answered](const QuerySummary& summary) { *answered += summary.answered; };
  // These need more streams than one peer gets at a time.
  for (int i = 0; i < 5; ++i) {
    ASSERT_TRUE(sender->parts().events.Query(params, nullptr, on_end).ok());
  }
  EXPECT_TRUE(RunUntil([&] { return *answered == 10; }));
  EXPECT_EQ(sender->parts().Stats().udp_bytes_received, 0u);
}

TEST_F(SyncSession, RepeatedJoinsOnOneStreamAllowOnlyOneHello) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
  const auto talk = kept().Take(BootOf(*contact));
  ASSERT_NE(talk, nullptr);
  SyncRequest request;
  request.reason = SyncReason::kJoin;
  const auto executor = joiner->parts().context.executor();
  bool is_answered = false;
  asio::co_spawn(executor, talk->Send(request), asio::detached);
  asio::co_spawn(executor, talk->Next(),
                 [&](const std::exception_ptr&, const absl::StatusOr<StreamMessage>& answer) {
                   is_answered = answer.ok();
                 });
  ASSERT_TRUE(RunUntil([&] { return is_answered; }));
  EXPECT_EQ(contact->parts().cipher.hellos_expected(), 1u);
}

TEST_F(SyncSession, RowsThatAwaitCertificatesAreMergedWithTheTableNotAsGossip) {
  const auto contact = AddHost("contact");
  for (const char* name : {"a", "b", "c"}) {
    ASSERT_TRUE(Sync(AddHost(name), contact, SyncReason::kJoin));
  }
  ASSERT_TRUE(ComesToKnow(*contact, 4));
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(Sync(joiner, contact, SyncReason::kJoin));
  EXPECT_TRUE(ComesToKnow(*joiner, 5));
  EXPECT_EQ(joiner->parts().context.statements_released(), 0u);
}

}  // namespace
}  // namespace sotto
