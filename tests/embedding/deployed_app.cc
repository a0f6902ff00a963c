// The application of deploy_test.py. It publishes rising numbers, and holds a lock when it can.
// It prints a line for each topic item, and for each new token of the lock.
#include <sotto/server.h>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>

namespace {

using namespace std::chrono_literals;

void Print(const std::string& line) { dprintf(1, "%s\n", line.c_str()); }

void PrintItem(const sotto::TopicItem& item) {
  const std::string from(item.from.empty() ? "*" : item.from);
  if (item.kind == item.kMessage) Print("message " + from + " " + std::string(item.payload));
  if (item.kind == item.kGap) Print("gap " + from + " " + std::string(ToString(item.reason)));
  if (item.kind == item.kReady) Print("ready");
}

absl::Status Work(sotto::Server& server) {
  sotto::Cluster& cluster = server.agent().cluster();
  const auto lease = cluster.leases().Request("job", {.ttl = 10s});
  if (!lease.ok()) return lease.status();
  uint64_t held = 0;
  int number = 0;
  while (!server.WaitForStop(20ms)) {
    absl::Status status = cluster.topics().Publish("numbers", std::to_string(++number), 5s);
    if (!status.ok()) return status;
    const std::optional<uint64_t> token = (*lease)->Token();
    if (token && *token != held) Print("token " + std::to_string(held = *token));
  }
  Print("last " + std::to_string(number));
  return absl::OkStatus();
}

absl::Status Run() {
  const auto server =
      sotto::Server::Start({.config_file = "", .log = sotto::StderrLog(), .handle_signals = true});
  if (!server.ok()) return server.status();
  sotto::Topics& topics = (*server)->agent().cluster().topics();
  const auto subscription = topics.Subscribe("numbers", PrintItem);
  if (!subscription.ok()) return subscription.status();
  if (absl::Status status = Work(**server); !status.ok()) return status;
  topics.Finish();
  return (*server)->Leave(5s);
}

}  // namespace

int main() {
  const absl::Status status = Run();
  if (!status.ok()) std::fprintf(stderr, "%s\n", status.ToString().c_str());
  return status.ok() ? 0 : 1;
}
