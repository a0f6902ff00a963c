// Library nodes inside the benchmark's process, each with its own threads.
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <ctime>
#include <thread>

#include "crypto/pki/authority.h"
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
    options.on_message = [&sinks](const ReceivedMessage& m) { sinks.front().Take(m.payload); };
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
  }

  void Publish(std::string_view topic, std::string_view payload) override {
    Check(nodes_.front()->topics().Publish(topic, payload, 20s));
  }
  void Request(std::string_view payload) override {
    Check(nodes_.front()->Send("n1", payload, 20s));
  }
  void Freeze() override { last_io_.stop(); }
  uint64_t QueuedBytes() override { return nodes_.front()->topics().Stats().queued_bytes; }

 private:
  static void Check(const absl::Status& status) {
    if (!status.ok()) Require(false, Describe(status));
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
};

}  // namespace

std::unique_ptr<Transport> MakeLibrary(Sinks& sinks) { return std::make_unique<Library>(sinks); }

}  // namespace sotto::bench
