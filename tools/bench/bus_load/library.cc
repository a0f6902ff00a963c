// Library nodes inside the benchmark's process, each with its own threads.
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <ctime>
#include <latch>
#include <thread>

#include "crypto/pki/authority.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/node/node_internals.h"
#include "sotto/coded_error.h"
#include "sotto/node.h"
#include "tools/bench/bus_load/transport.h"

namespace sotto::bench {
namespace {

using namespace std::chrono_literals;

class Library final : public Transport {
 public:
  explicit Library(Sinks& sinks) {
    const int64_t now = std::time(nullptr);
    const PemPair ca = CreateAuthority("bench", SigningKeyKind::kP256, now - 3'600).value();
    SecretBytes key(32);
    for (size_t i = 0; i < key.size(); ++i)
      key.mutable_view()[i] = static_cast<uint8_t>(i * 41 + 3);
    NodeOptions options = NodeOptions::Lan();
    options.cluster = "bench";
    options.bind = {"127.0.0.1:0"};
    options.keys = {ClusterKey::Create(std::move(key), "bench", 1).value()};
    options.on_message = [](const ReceivedMessage&) {};
    for (size_t i = 0; i <= sinks.size(); ++i) {
      options.name = "n" + std::to_string(i);
      IssueRequest request;
      request.identity = {"bench", CertificateRole::kNode, options.name};
      request.not_before_unix_s = now - 300;
      request.not_after_unix_s = now + 86'400;
      const PemPair pair = IssueCertificate(ca, request).value();
      options.tls = {ca.certificate_pem, pair.certificate_pem, pair.key_pem, ""};
      if (i == sinks.size()) options.io = &last_io_, options.callbacks_io = &last_callbacks_;
      nodes_.push_back(Node::Start(options).value());
      options.join = {ToString(nodes_.front()->View()->bound.front())};
    }
    for (boost::asio::io_context* io : {&last_io_, &last_callbacks_}) {
      std::thread([io] {
        const auto guard = boost::asio::make_work_guard(*io);
        io->run();
      }).detach();
    }
    for (const auto& node : nodes_) {
      for (int i = 0; node->View()->members.size() < nodes_.size(); ++i) {
        Require(i < 2'000, "the nodes did not join within 20 s");
        std::this_thread::sleep_for(10ms);
      }
    }
    for (size_t i = 0; i < sinks.size(); ++i) Subscribe(*nodes_[i + 1], sinks[i]);
    for (const auto& node : nodes_) Serve(NodeInternals(*node).bus());
  }

  void Publish(std::string_view topic, std::string_view payload) override {
    Check(nodes_.front()->topics().Publish(topic, payload, 20s));
  }
  uint64_t Repeat(const Exchange& exchange, int64_t end_nanos) override {
    Flight flight{exchange, end_nanos, std::latch(exchange.in_flight)};
    if (exchange.in_flight == 1) {
      for (; NowNanos() < end_nanos; ++flight.count) ExchangeAndWait(exchange);
    } else {
      for (int i = 0; i < exchange.in_flight; ++i) Begin(flight);
      flight.ended.wait();
    }
    return flight.count;
  }
  void Freeze() override { last_io_.stop(); }
  uint64_t QueuedBytes() override { return nodes_.front()->topics().Stats().queued_bytes; }

 private:
  static void Check(const absl::Status& status) {
    if (!status.ok()) Require(false, Describe(status));
  }

  struct Flight {
    const Exchange& exchange;
    int64_t end_nanos;
    std::latch ended;
    std::atomic<uint64_t> count = 0;
  };

  // Cluster::Call on an agent is one virtual call above this.
  BusDriver& Caller() { return NodeInternals(*nodes_.front()).bus(); }
  static const char* NameOf(const Exchange& exchange) {
    return exchange.kind == Exchange::kLarge ? "large" : "echo";
  }

  void Serve(BusDriver& bus) {
    const auto echo = [](const Call& call) { call.Reply(call.payload()); };
    const auto large = [](const Call& call) { call.Reply(std::string(size_t{1} << 20, 'x')); };
    serving_.push_back(bus.Serve("echo", echo, {}).value());
    serving_.push_back(bus.Serve("large", large, {}).value());
  }

  void ExchangeAndWait(const Exchange& exchange) {
    if (exchange.kind == Exchange::kSend) {
      return Check(nodes_.front()->Send("n1", exchange.payload, 20s));
    }
    const auto member = exchange.kind == Exchange::kAll ? std::nullopt : std::optional("n1");
    for (const MemberReply& reply :
         Caller().CallAndWait(member, NameOf(exchange), exchange.payload, 20s)) {
      Check(reply.payload.status());
    }
  }

  void Begin(Flight& flight) {
    const auto next = [this, &flight](const absl::Status& status) {
      Check(status);
      ++flight.count;
      NowNanos() < flight.end_nanos ? Begin(flight) : flight.ended.count_down();
    };
    const Exchange& exchange = flight.exchange;
    if (exchange.kind == Exchange::kSend) {
      return Check(nodes_.front()->SendAsync("n1", exchange.payload, 20s, next));
    }
    const Cluster::ReplyCallback done = [next](const MemberReply& reply) {
      next(reply.payload.status());
    };
    Caller().Call("n1", NameOf(exchange), exchange.payload, 20s, done, {});
  }

  void Subscribe(Node& node, Sink& sink) {
    const auto callback = [&sink](const TopicItem& item) {
      if (item.kind == TopicItem::kMessage) sink.Take(item.payload);
      if (item.kind == TopicItem::kReady) sink.is_ready = true;
      if (item.kind == TopicItem::kGap && item.from <= "n0") ++sink.gaps;
    };
    const char* name = sink.uses_prefix ? kRoomPrefix : "t";
    subscriptions_.push_back(
        node.topics().Subscribe(name, callback, {.prefix = sink.uses_prefix}).value());
  }

  boost::asio::io_context last_io_{1};
  boost::asio::io_context last_callbacks_{1};
  std::vector<std::unique_ptr<Node>> nodes_;
  std::vector<std::unique_ptr<TopicSubscription>> subscriptions_;
  std::vector<std::unique_ptr<Cluster::Subscription>> serving_;
};

}  // namespace

std::unique_ptr<Transport> MakeLibrary(Sinks& sinks) { return std::make_unique<Library>(sinks); }

}  // namespace sotto::bench
