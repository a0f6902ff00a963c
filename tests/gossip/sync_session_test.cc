// What a sync asks of its node, between real nodes that share no certificates beforehand.
#include "gossip/node/stream/sync_session.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>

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

  std::shared_ptr<NodeCore> AddHost(const std::string& name) {
    const auto host = hosts_.emplace_back(
        NodeCore::Create(Options(name), io_, std::make_shared<CallbackRunner>(io_)).value());
    asio::post(host->parts().context.executor(), [host] { host->Begin(); });
    return host;
  }

  bool Sync(const std::shared_ptr<NodeCore>& client, const std::shared_ptr<NodeCore>& server,
            SyncReason reason) {
    const tcp::endpoint loopback(asio::ip::address_v4::loopback(), 0);
    tcp::acceptor door(server->parts().context.executor(), loopback);
    door.async_accept([this, server](const boost::system::error_code& error, tcp::socket socket) {
      if (error) return;
      asio::co_spawn(server->parts().context.executor(),
                     ServeStream(server->parts().sessions.Hold(), &inbox_, std::move(socket),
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

  // Syncs through the server's own listener, as the sync driver does.
  bool SyncAndKeep(NodeCore& client, NodeCore& server, SyncReason reason) {
    const StatementRef& alive = server.parts().context.protocol().own_alive();
    if (!RunUntil([&] { return alive != nullptr; })) return false;
    const auto succeeded = std::make_shared<bool>(false);
    asio::co_spawn(client.parts().context.executor(),
                   RunSync(client.parts().sessions.Hold(), client.parts().dialer.TargetOf(*alive),
                           reason, /*by_ids=*/false, &kept_),
                   [succeeded](const std::exception_ptr&, const SyncResult& result) {
                     *succeeded = Succeeded(result.outcome);
                   });
    return RunUntil([&] { return *succeeded; });
  }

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
  MessageInbox inbox_{nullptr, nullptr};  // these tests send no messages
  KeptStreams kept_;
  asio::io_context io_;
  std::vector<std::shared_ptr<NodeCore>> hosts_;
};

TEST_F(SyncSession, AJoinEarnsOneHelloAndNoOtherSyncDoes) {
  const auto contact = AddHost("contact");
  ASSERT_TRUE(Sync(AddHost("member"), contact, SyncReason::kRoutine));
  EXPECT_EQ(contact->parts().cipher.hellos_expected(), 0u);
  ASSERT_TRUE(Sync(AddHost("joiner"), contact, SyncReason::kJoin));
  EXPECT_EQ(contact->parts().cipher.hellos_expected(), 1u);
}

uint64_t Dials(NodeCore& host) { return host.parts().Stats().tls_dialed; }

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

// A routine sync may be after a key, which passes only when a stream opens.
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
  contact->parts().trust.CloseStreams();
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoinAgain));
  EXPECT_EQ(Dials(*joiner), 2u);
  EXPECT_EQ(joiner->parts().Stats().syncs_failed, 0u);
}

TEST_F(SyncSession, AStreamEarnsOneHelloHoweverOftenItJoins) {
  const auto contact = AddHost("contact");
  const auto joiner = AddHost("joiner");
  ASSERT_TRUE(SyncAndKeep(*joiner, *contact, SyncReason::kJoin));
  const auto talk = kept().Take(contact->parts().cipher.identity()->boot_id());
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

TEST_F(SyncSession, RowsThatWaitForTheirCertificatesComeWithTheTableAndNotAsNews) {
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
