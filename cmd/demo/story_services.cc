// The demo's load balancing scene: three web servers behind one DNS name, and one of them is killed.
#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/demo/story.h"
#include "cmd/demo/web_server.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

constexpr int kWebServers = 3;
constexpr char kWebName[] = "web.sotto.internal";
constexpr Lab::Millis kServiceLimit{15'000};

// Behaves like curl or a browser: it resolves the name, and tries each address in turn.
class WebClient {
 public:
  WebClient(const Lab& lab, uint16_t port) : dns_ip_(lab.IpOf(0)), port_(port) {}

  std::vector<std::string> Resolve() const {
    return LookUpAddresses(kWebName, dns_ip_, Story::kDnsPort);
  }

  // Returns the number of addresses that the name had.
  size_t Request() {
    const std::vector<std::string> addresses = Resolve();
    ++requests_;
    for (const std::string& ip : addresses) {
      if (const std::optional<std::string> server = FetchPage(ip, port_)) {
        ++served_by_[*server];
        second_tries_ += ip == addresses.front() ? 0 : 1;
        return addresses.size();
      }
    }
    ++failed_;
    return addresses.size();
  }

  // Describes the requests since the last call.
  std::string TakeSummary() {
    std::string text =
        absl::StrCat(requests_, " requests, ", failed_, " failed. Served by ",
                     absl::StrJoin(served_by_, ", ", absl::PairFormatter(": ")), ".");
    if (second_tries_ > 0) absl::StrAppend(&text, " ", second_tries_, " needed a second address.");
    requests_ = second_tries_ = 0;
    served_by_.clear();
    return text;
  }

  std::string RequestAndSummarize() {
    for (int i = 0; i < 30; ++i) Request();
    return TakeSummary();
  }

  int failed() const { return failed_; }

 private:
  const std::string dns_ip_;
  const uint16_t port_;
  int requests_ = 0, second_tries_ = 0, failed_ = 0;
  std::map<std::string, int> served_by_;
};

}  // namespace

absl::Status Story::BalanceLoad() {
  say_.Step("Starting web servers on n1, n2 and n3 as the service `web`, with health checks.");
  std::array<std::unique_ptr<DemoWebServer>, kWebServers> servers;
  const absl::Cleanup withdraw = [this] {
    for (int node = 0; node < kWebServers; ++node) {
      lab_.Client(node).Call(api::kPostServiceRemove, {.id = "web"}).IgnoreError();
    }
  };
  uint16_t port = 0;
  for (int node = 0; node < kWebServers; ++node) {
    auto& server = servers[static_cast<size_t>(node)];
    SOTTO_ASSIGN_OR_RETURN(server, DemoWebServer::Start(lab_.IpOf(node), port, lab_.name(node)));
    port = server->port();
    const api::AddServiceRequest service{
        .name = "web",
        .address = lab_.IpOf(node),
        .port = port,
        .check = api::CheckRequest{.http = "/", .interval_s = 0.5, .rise = 1, .fall = 2}};
    SOTTO_RETURN_IF_ERROR(lab_.Client(node).Call(api::kPostService, service).status());
  }
  WebClient client(lab_, port);
  if (!lab_.WaitUntil(kServiceLimit, [&] { return client.Resolve().size() == kWebServers; })) {
    return Missed(absl::StrCat(kWebName, " has three addresses"));
  }
  say_.Say(absl::StrCat("n1's DNS server resolves ", kWebName, " to ",
                        absl::StrJoin(client.Resolve(), ", "), "."));
  say_.Say(client.RequestAndSummarize());

  say_.Step("Killing the web server on n3 with SIGKILL, while requests continue.");
  const auto begin = Lab::Clock::now();
  servers.back().reset();
  if (!lab_.WaitUntil(kServiceLimit, [&] { return client.Request() == kWebServers - 1; })) {
    return Missed("the killed web server disappears from DNS");
  }
  say_.Say(absl::StrCat("Its check failed twice, and it left DNS after ",
                        SecondsText(Lab::Clock::now() - begin), "."));
  say_.Say("Until then: " + client.TakeSummary());
  say_.Say("Since then: " + client.RequestAndSummarize());
  return client.failed() == 0 ? absl::OkStatus() : Missed("every request succeeds");
}

}  // namespace sotto
