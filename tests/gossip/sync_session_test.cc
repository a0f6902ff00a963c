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

// Passes every call on to a node, and counts two of them.
struct CountingHost : SyncHost {
  void ExpectHello() override {
    ++hellos_expected;
    core->ExpectHello();
  }
  void Release(const std::vector<StatementRef>& statements) override {
    released += statements.size();
    core->Release(statements);
  }

  Instant Now() const override { return core->Now(); }
  int64_t UnixSeconds() const override { return core->UnixSeconds(); }
  Protocol& protocol() override { return core->protocol(); }
  StatementCache& cache() override { return core->cache(); }
  const Keyring& keyring() const override { return core->keyring(); }
  std::string OfferKey(KeyId id, const Preamble& to) override { return core->OfferKey(id, to); }
  bool MayPassKey(KeyId id) override { return core->MayPassKey(id); }
  void DescribeKeys(Preamble* own) override { core->DescribeKeys(own); }
  void NoteKeyNumber(const Preamble& theirs) override { core->NoteKeyNumber(theirs); }
  void TakeKey(const std::string& of, const std::string& key) override { core->TakeKey(of, key); }
  void NoteUnknownKey(KeyId id) override { core->NoteUnknownKey(id); }
  void LearnEvicted(std::string_view lines) override { core->LearnEvicted(lines); }
  void ConsiderSealing(KeyId id) override { core->ConsiderSealing(id); }
  const ProcessIdentityRef& identity() const override { return core->identity(); }
  TlsContextRef tls() const override { return core->tls(); }
  uint32_t NextStreamSequence() override { return core->NextStreamSequence(); }
  NodeStats& stats() override { return core->stats(); }
  void Track(std::weak_ptr<StreamChannel> channel) override { core->Track(channel); }
  void Pump() override { core->Pump(); }
  void Log(LogLevel level, std::string event,
           std::vector<std::pair<std::string, std::string>> fields) override {
    core->Log(level, event, fields);
  }
  MessageInbox& inbox() override { return core->inbox(); }
  void Refuse(const absl::Status& status, std::string peer) override { core->Refuse(status, peer); }

  std::shared_ptr<NodeCore> core;
  size_t hellos_expected = 0;
  size_t released = 0;
};

class SyncSession : public NodeTest {
 protected:
  void TearDown() override {
    for (const auto& host : hosts_) {
      asio::post(host->core->executor(), [host] { host->core->Stop(); });
    }
    io_.poll();
  }

  std::shared_ptr<CountingHost> AddHost(const std::string& name) {
    const auto host = hosts_.emplace_back(std::make_shared<CountingHost>());
    host->core =
        NodeCore::Create(Options(name), io_, std::make_shared<CallbackRunner>(io_)).value();
    asio::post(host->core->executor(), [host] { host->core->Begin(); });
    return host;
  }

  bool Sync(const std::shared_ptr<CountingHost>& client,
            const std::shared_ptr<CountingHost>& server, SyncReason reason) {
    const tcp::endpoint loopback(asio::ip::address_v4::loopback(), 0);
    tcp::acceptor door(server->core->executor(), loopback);
    door.async_accept([server](const boost::system::error_code& error, tcp::socket socket) {
      if (error) return;
      asio::co_spawn(server->core->executor(),
                     ServeStream(server, std::move(socket), std::make_shared<StreamAdmission>(),
                                 std::make_shared<StreamAdmission::Place>()),
                     asio::detached);
    });
    const StreamTarget target{.routes = {{door.local_endpoint(), loopback}}};
    const auto succeeded = std::make_shared<bool>(false);
    asio::co_spawn(client->core->executor(),
                   RunSync(client, client->core->executor(), target, reason, /*by_ids=*/false),
                   [succeeded](const std::exception_ptr&, const SyncResult& result) {
                     *succeeded = result.answered && result.status.ok();
                   });
    return RunUntil([&] { return *succeeded; });
  }

  bool ComesToKnow(CountingHost& host, size_t members) {
    return RunUntil([&] { return host.core->View()->members.size() == members; });
  }

 private:
  bool RunUntil(const std::function<bool()>& condition) {
    return Eventually([&] {
      io_.poll();
      return condition();
    });
  }

  asio::io_context io_;
  std::vector<std::shared_ptr<CountingHost>> hosts_;
};

TEST_F(SyncSession, AJoinEarnsOneHelloAndNoOtherSyncDoes) {
  const auto contact = AddHost("contact");
  ASSERT_TRUE(Sync(AddHost("member"), contact, SyncReason::kRoutine));
  EXPECT_EQ(contact->hellos_expected, 0u);
  ASSERT_TRUE(Sync(AddHost("joiner"), contact, SyncReason::kJoin));
  EXPECT_EQ(contact->hellos_expected, 1u);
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
  EXPECT_EQ(joiner->released, 0u);
}

}  // namespace
}  // namespace sotto
