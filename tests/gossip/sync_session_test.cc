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

  bool ComesToKnow(NodeCore& host, size_t members) {
    return RunUntil([&] { return host.parts().views.View()->members.size() == members; });
  }

 private:
  bool RunUntil(const std::function<bool()>& condition) {
    return Eventually([&] {
      io_.poll();
      return condition();
    });
  }

  MessageInbox inbox_{nullptr, nullptr};  // these tests send no messages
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
