// sotto ping: round trips to one member, measured now; sotto rtt: estimates without a probe.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <chrono>
#include <memory>
#include <numeric>
#include <ostream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/commands/members/ping_timeout.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct PingFlags {
  std::string name;
  int64_t count = 1;
  double interval_s = 1;
};

struct RttFlags {
  std::string a, b;
};

// The answers over one transport.
struct Trips {
  std::vector<double> seconds;
  void Add(std::optional<double> number) {
    if (number) seconds.push_back(*number);
  }
  double Min() const { return *std::min_element(seconds.begin(), seconds.end()); }
  double Max() const { return *std::max_element(seconds.begin(), seconds.end()); }
  double Mean() const {
    const double sum = std::accumulate(seconds.begin(), seconds.end(), 0.0);
    // What rounding adds must not lead out of the range.
    return std::clamp(sum / static_cast<double>(seconds.size()), Min(), Max());
  }
  std::string Text(int64_t asked) const {
    if (seconds.empty()) return "no answer";
    return std::to_string(seconds.size()) + " of " + std::to_string(asked) + ", " +
           HumanDuration(Min()) + " to " + HumanDuration(Max()) + ", mean " + HumanDuration(Mean());
  }
  json::object Json() const {
    const bool none = seconds.empty();
    return {{"answered", seconds.size()},
            {"min_s", none ? json::value(nullptr) : json::value(Min())},
            {"mean_s", none ? json::value(nullptr) : json::value(Mean())},
            {"max_s", none ? json::value(nullptr) : json::value(Max())}};
  }
};

// What -o json says of more than one: a single document, complete if each answer was.
class Series {
 public:
  void Add(const api::Response<api::Ping>& envelope) {
    const auto& data = envelope.data;
    json::object ping{{"udp_s", api::ToJson(data.udp_s)}, {"tcp_s", api::ToJson(data.tcp_s)}};
    if (!data.tls_group.empty()) ping["tls_group"] = data.tls_group;
    pings_.push_back(std::move(ping));
    complete_ = complete_ && envelope.complete;
    observer_ = envelope.observer;
    as_of_ = envelope.as_of;
  }
  bool empty() const { return pings_.empty(); }
  json::value Envelope(const std::string& name, const Trips& udp, const Trips& tcp,
                       int64_t asked) const {
    json::object envelope = LocalEnvelope("sotto.ping_series/1", {{"name", name},
                                                                  {"sent", pings_.size()},
                                                                  {"udp", udp.Json()},
                                                                  {"tcp", tcp.Json()},
                                                                  {"pings", pings_}});
    envelope["observer"] = observer_;
    envelope["as_of"] = as_of_;
    envelope["complete"] = complete_ && pings_.size() == static_cast<size_t>(asked);
    return envelope;
  }

 private:
  json::array pings_;
  std::string observer_, as_of_;
  bool complete_ = true;
};

std::string TripText(std::optional<double> seconds) {
  return seconds ? HumanDuration(*seconds) : "no answer";
}

int JudgePing(Context& context, const PingFlags& flags, const Trips& udp, const Trips& tcp) {
  const auto all = static_cast<size_t>(flags.count);
  if (udp.seconds.size() == all && tcp.seconds.size() == all) return kExitOk;
  if (!udp.seconds.empty() || !tcp.seconds.empty()) {
    context.Note(udp.seconds.empty()
                     ? "note: only TCP pings were answered. Check whether a firewall blocks UDP."
                 : tcp.seconds.empty()
                     ? "note: only UDP pings were answered. Check whether a firewall blocks TCP, "
                       "or a certificate has expired."
                     : "note: some pings were not answered");
    return kExitPartial;
  }
  Complaint complaint{
      kExitDeadline, codes::kPingUnanswered, flags.name + " did not answer over UDP or TCP", {}};
  return context.Fail(
      complaint.Add("do", "Run `sotto members show " + flags.name +
                              "` to see its state, and `sotto reach` to find blocked links."));
}

void PrintPing(Context& context, const PingFlags& flags, const api::Response<api::Ping>& envelope) {
  const auto& data = envelope.data;
  switch (context.format()) {
    case Format::kJson:
      context.out() << JsonPretty(envelope.json) << '\n';
      break;
    case Format::kJsonl:
      context.out() << JsonLine(api::DataOf(envelope.json)) << '\n';
      break;
    case Format::kTsv:
      context.out() << EscapeTsv(flags.name) << '\t' << PlainOf(data.udp_s) << '\t'
                    << PlainOf(data.tcp_s) << '\n';
      break;
    case Format::kTable:
    case Format::kWide:
      context.out() << Escape(flags.name) << "  udp " << TripText(data.udp_s) << "  tcp "
                    << TripText(data.tcp_s);
      if (!data.tls_group.empty()) context.out() << "  tls " << Escape(data.tls_group);
      context.out() << '\n';
      break;
  }
  context.out().flush();
}

absl::StatusOr<int> RunPing(Context& context, const PingFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckMemberWord(flags.name));
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  double timeout_s = std::min(context.TimeoutOr(2), 60.0);
  const auto ping = [&] {
    client.set_timeout_s(timeout_s + 3);
    return client.Call(api::kGetPing, {.name = flags.name, .timeout_s = timeout_s});
  };
  const bool one_document = context.format() == Format::kJson && flags.count > 1;
  Trips udp, tcp;
  Series series;
  absl::Status failed;
  for (int64_t i = 0; i < flags.count && failed.ok(); ++i) {
    if (i > 0) std::this_thread::sleep_for(std::chrono::duration<double>(flags.interval_s));
    auto envelope = ping();
    // The UDP reply shows whether the default limit was too short for a TLS handshake.
    if (envelope.ok() && !envelope->data.tcp_s && context.flags().timeout_s == 0) {
      const double needed_s = PingTimeoutS(timeout_s, envelope->data.udp_s);
      if (std::exchange(timeout_s, needed_s) < needed_s) envelope = ping();
    }
    failed = envelope.status();
    if (!failed.ok()) continue;
    udp.Add(envelope->data.udp_s);
    tcp.Add(envelope->data.tcp_s);
    if (one_document) {
      series.Add(*envelope);
      continue;
    }
    PrintPing(context, flags, *envelope);
    if (!context.out()) return kExitFailed;
  }
  // What was answered before a failure is told all the same.
  if (one_document && !series.empty()) {
    context.out() << JsonPretty(series.Envelope(flags.name, udp, tcp, flags.count)) << '\n';
    context.out().flush();
    if (!context.out()) return kExitFailed;
  }
  if (!failed.ok()) return context.Fail(failed);
  if (flags.count > 1 && context.prints_table()) {
    context.out() << "udp " << udp.Text(flags.count) << "; tcp " << tcp.Text(flags.count) << '\n';
  }
  return JudgePing(context, flags, udp, tcp);
}

absl::StatusOr<int> RunRtt(Context& context, const RttFlags& flags) {
  for (const std::string& name : {flags.a, flags.b}) {
    SOTTO_RETURN_IF_ERROR(name.empty() ? absl::OkStatus() : CheckMemberWord(name));
  }
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetRtt, {flags.a, flags.b}));
  const auto& data = envelope.data;
  return PrintOne(context, envelope, [&](std::ostream& out) {
    out << Escape(data.a) << " to " << Escape(data.b) << ": about " << TripText(data.rtt_s)
        << " round trip, estimated by " << Escape(envelope.observer) << '\n';
  });
}

}  // namespace

void AddPing(Verb& root) {
  const auto flags = std::make_shared<PingFlags>();
  Verb verb =
      root.Sub("ping", "Measure the round-trip time to a member over UDP and TCP")
          .Details(
              "The output includes the TLS key exchange group. X25519MLKEM768 is post-quantum. "
              "The exit status is 0 if every ping was answered, 3 if only some were, and 6 "
              "if none was.");
  verb.Word("MEMBER", &flags->name, true, "Name of the member")
      .Number("-c,--count", &flags->count, 1, 1'000'000, "N",
              "Number of pings to send (default: 1)")
      .Seconds("--interval", &flags->interval_s, "Time between pings (default: 1s)")
      .Example("sotto ping gw-2", "Ping gw-2 once over each protocol")
      .Example("sotto ping gw-2 -c 5", "Send five pings and show the minimum, maximum and mean")
      .RunWith(RunPing, flags);
}

void AddRtt(Verb& root) {
  const auto flags = std::make_shared<RttFlags>();
  Verb verb =
      root.Sub("rtt", "Estimate the round-trip time between two members")
          .Details("The estimate comes from earlier measurements. This command sends no ping.");
  verb.Word("MEMBER", &flags->a, true, "Name of the first member")
      .Word("OTHER", &flags->b, false, "Name of the second member (default: this node)")
      .Example("sotto rtt gw-2", "Estimate the round-trip time between gw-2 and this node")
      .Example("sotto rtt gw-2 gw-3", "Estimate the round-trip time between gw-2 and gw-3")
      .RunWith(RunRtt, flags);
}

}  // namespace sotto::cli
