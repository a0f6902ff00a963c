// sotto doctor: checks the cluster's prerequisites from this host, and suggests a fix for each
// problem. It changes nothing.
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/timex.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cerrno>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <ostream>
#include <random>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/strings/match.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/diagnose/finding_lines.h"
#include "cmd/sotto/commands/diagnose/segment_probe.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/members/ping_timeout.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/local_setup.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/settings.h"
#include "gossip/base/socket_address.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/cluster_key.h"
#include "store/ignored_tables.h"
#include "store/open_store.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

// The default maximum datagram size, plus the UDP and IPv6 headers.
constexpr int kWholeFrameBytes = 1'232 + 8 + 40;
constexpr std::string_view kNames =
    "config, sottod, ports, mtu, key, certificates, database, clock";
// The name of the sottod check for a node in another program.
constexpr char kEmbeddedCheck[] = "embedded";
// How many members the ports check pings, and how many it may ask to ping this node.
constexpr size_t kTcpPingsMax = 16;
constexpr size_t kReversePingsMax = 3;
// Each blocked path costs a ping timeout, so the ports check stops after this many.
constexpr size_t kBlockedPathsMax = 4;
// Long enough for three retransmissions, so that ordinary packet loss is not a black hole.
constexpr double kSegmentTimeoutS = 2;

enum class TcpPing { kAnswered, kBlocked, kUnknown };

enum class Level { kOk, kWarning, kFailure, kSkipped };

struct Finding {
  Level level = Level::kOk;
  std::string text, fix;
  std::string error_code;  // of the error that the check met, if any
  // Further problems. The table gives each its own line, and JSON appends them to `text`.
  std::vector<api::Finding> more{};
  std::string remark{};  // only for the table
};

struct TcpPath {
  const api::Member* from;
  const api::Member* to;
};

struct Check {
  const char* name;
  std::function<Finding()> look;
};

const char* WordOf(Level level) {
  switch (level) {
    case Level::kOk:
      return "ok";
    case Level::kWarning:
      return "WARN";
    case Level::kFailure:
      return "FAIL";
    case Level::kSkipped:
      return "skip";
  }
  return "";
}

Finding FailureOf(const Context& context, const absl::Status& status) {
  const Complaint complaint = WithSetupAdvice(context, ComplaintOf(status));
  Finding finding{Level::kFailure, complaint.code + ": " + complaint.message, {}, complaint.code};
  for (const auto& [label, text] : complaint.lines) {
    if (label == "do") finding.fix = text;
  }
  return finding;
}

class Doctor {
 public:
  Doctor(const Context& context, ApiClient client)
      : context_(context), client_(std::move(client)) {}

  std::vector<Check> Checks() {
    return {{"config", [this] { return LookAtConfig(); }},
            {"sottod", [this] { return LookAtDaemon(); }},
            {"ports", [this] { return LookAtPorts(); }},
            {"mtu", [this] { return LookAtMtu(); }},
            {"key", [this] { return LookAtKey(); }},
            {"certificates", [this] { return LookAtCertificates(); }},
            {"database", [this] { return LookAtDatabase(); }},
            {"clock", [this] { return LookAtClock(); }}};
  }

  // The name of a check in the table. JSON and TSV always have `name`.
  std::string LabelOf(const std::string& name) const {
    const bool is_embedded = status_ && status_->ok() ? (*status_)->data.embedded
                                                      : EmbeddedConfigPath(context_).has_value();
    return name == "sottod" && is_embedded ? kEmbeddedCheck : name;
  }

  // Whether the sottod check has shown a finding with this code.
  bool HasShown(const std::string& code) const {
    return std::ranges::count(shown_, code, &api::Finding::code) > 0;
  }

 private:
  const absl::StatusOr<api::Response<api::Status>>& DaemonStatus() {
    if (status_) return *status_;
    status_ = client_.Call(api::kGetStatus);
    if (!status_->ok()) return *status_;
    if (absl::Status old = api::CheckHasVerdicts((*status_)->data); !old.ok()) status_ = old;
    return *status_;
  }

  const api::Finding* FindInStatus(std::string_view code) {
    if (!DaemonStatus().ok()) return nullptr;
    for (const api::Finding& one : *DaemonStatus()->data.findings) {
      if (one.code == code) return &one;
    }
    return nullptr;
  }

  Finding LookAtConfig() {
    const bool has_file = !context_.HasReplicaVariables();
    const std::string path = has_file ? context_.ConfigPath() : "the replica's configuration";
    if (has_file && access(path.c_str(), R_OK) != 0) {
      if (errno == EACCES) {
        return {Level::kSkipped, "permission denied for " + path, "Run the command with sudo."};
      }
      return {Level::kSkipped, path + " does not exist",
              "Set up this host with `sotto init` or `sotto join`, or pass --config FILE."};
    }
    const std::vector<ConfigFinding> worst = FindingsOf(context_, /*shallow=*/false);
    if (worst.empty() || worst[0].level == FindingLevel::kNote)
      return {Level::kOk, path + " is valid", {}};
    return {worst[0].level == FindingLevel::kError ? Level::kFailure : Level::kWarning,
            worst[0].where + ": " + worst[0].message,
            worst[0].fix.empty() ? "sotto config check" : worst[0].fix, worst[0].code};
  }

  // Only this node's own health can fail the check.
  Finding LookAtDaemon() {
    if (!DaemonStatus().ok()) return FailureOf(context_, DaemonStatus().status());
    const api::Status& data = DaemonStatus()->data;
    shown_ = OwnProblemsFirst(*data.findings);
    std::erase_if(
        shown_, [](const api::Finding& one) { return one.level == "note" && one.command.empty(); });
    if (shown_.empty()) {
      return {Level::kOk, data.health + ", " + Plural(data.members.alive, "member") + " alive", {}};
    }
    return {.level = data.health == "critical" ? Level::kFailure : Level::kWarning,
            .text = FindingLine(shown_.front()),
            .fix = RemedyLine(shown_.front()),
            .more = {shown_.begin() + 1, shown_.end()}};
  }

  // Checks UDP and TCP reachability between members, in both directions.
  Finding LookAtPorts() {
    const auto reach = client_.Call(api::kGetReach, {.timeout_s = 3});
    if (!reach.ok()) return FailureOf(context_, reach.status());
    const auto& data = reach->data;
    const auto& findings = data.findings;
    if (findings.empty() && !data.silent.empty()) {
      return {Level::kWarning, JoinWords(data.silent) + " did not send a reachability report",
              "sotto ping " + ShellQuote(data.silent.front())};
    }
    if (findings.empty()) {
      const size_t count = data.members.size();
      if (count <= 1) return {Level::kOk, "this node is the only live member", {}};
      return LookAtTcp("all " + std::to_string(count) + " members can reach each other");
    }
    const std::string more =
        findings.size() > 1 ? " (and " + std::to_string(findings.size() - 1) + " more)" : "";
    return {Level::kFailure, findings[0].text + more, findings[0].fix};
  }

  // Probes use TCP only when UDP fails, so /v1/reach does not show a blocked TCP port.
  Finding LookAtTcp(const std::string& reach_text) {
    const auto members = client_.Call(api::kGetMembers);
    if (!members.ok()) return FailureOf(context_, members.status());
    api::Member self;
    std::vector<api::Member> others;
    for (const api::Member& member : members->data) {
      if (member.self) {
        self = member;
      } else if (member.state == "alive") {
        others.push_back(member);
      }
    }
    std::shuffle(others.begin(), others.end(), std::mt19937(std::random_device()()));
    others.resize(std::min(others.size(), kTcpPingsMax));
    std::vector<TcpPath> blocked;
    bool is_inbound_tested = false;
    for (size_t i = 0; i < std::min(others.size(), kReversePingsMax) && !is_inbound_tested; ++i) {
      const TcpPing inbound = PingTcp(others[i], /*reverse=*/true);
      if (inbound == TcpPing::kBlocked) blocked.push_back({&others[i], &self});
      is_inbound_tested = inbound != TcpPing::kUnknown;
    }
    for (const api::Member& other : others) {
      if (blocked.size() == kBlockedPathsMax) return ExplainTcp(blocked, /*stopped_early=*/true);
      const TcpPing outbound = PingTcp(other, /*reverse=*/false);
      if (outbound == TcpPing::kBlocked) blocked.push_back({&self, &other});
    }
    if (!blocked.empty()) return ExplainTcp(blocked, /*stopped_early=*/false);
    if (is_inbound_tested) return {Level::kOk, reach_text, {}};
    return {Level::kOk, reach_text + "; inbound TCP to this node was not tested",
            "On another member, run: sotto ping " + ShellQuote(self.name)};
  }

  TcpPing PingTcp(const api::Member& member, bool reverse) {
    // A reverse ping also needs a query before it and after it.
    const double timeout_s = PingTimeoutS(3, member.rtt_s, kNewStreamTrips + (reverse ? 2 : 0));
    const ApiClient patient(client_.socket_path(), context_.TimeoutOr(timeout_s + 2));
    const auto ping = patient.Call(
        api::kGetPing, {.name = member.name, .timeout_s = timeout_s, .reverse = reverse});
    if (!ping.ok()) return TcpPing::kUnknown;
    const auto& data = ping->data;
    if (data.tcp_s) return TcpPing::kAnswered;
    // The member may be farther than this node knew.
    const bool had_time = PingTimeoutS(0, data.udp_s, kNewStreamTrips - 1) <= timeout_s;
    return data.udp_s && had_time ? TcpPing::kBlocked : TcpPing::kUnknown;
  }

  // A TCP ping needs a TLS handshake, so an expired certificate at either end also fails it.
  Finding ExplainTcp(std::vector<TcpPath> paths, bool stopped_early) {
    std::vector<std::string> expired;
    if (const auto certificates = client_.Call(api::kGetMemberCerts); certificates.ok()) {
      for (const api::MemberCertificate& one : certificates->data) {
        const auto has_member = [&one](const TcpPath& path) {
          return path.from->name == one.member || path.to->name == one.member;
        };
        if (one.valid_s <= 0 && std::ranges::any_of(paths, has_member))
          expired.push_back(one.member);
      }
    }
    std::erase_if(paths, [&expired](const TcpPath& path) {
      return std::ranges::count(expired, path.from->name) +
                 std::ranges::count(expired, path.to->name) >
             0;
    });
    if (!paths.empty()) return TcpBlocked(paths, stopped_early);
    return {Level::kFailure,
            "TLS connections fail, because the " +
                (expired.size() == 1 ? "certificate of " + expired[0] + " has"
                                     : "certificates of " + JoinWords(expired) + " have") +
                " expired",
            "sotto explain CERT_EXPIRED"};
  }

  static Finding TcpBlocked(const std::vector<TcpPath>& paths, bool stopped_early) {
    const auto address_of = [](const api::Member& member) {
      return member.addresses.empty() ? member.name : member.addresses[0];
    };
    std::vector<std::string> names, rules;
    for (const auto& [from, to] : paths) {
      names.push_back(from->name + " -> " + to->name);
      rules.push_back("to " + address_of(*to) + " in the firewall of " + to->name);
    }
    Finding finding{Level::kFailure,
                    names[0] + ": UDP reaches " + address_of(*paths[0].to) +
                        ", but TCP gets no reply. Joins, syncs and key transfers need TCP",
                    "Allow new inbound TCP connections " + JoinWords(rules)};
    names.erase(names.begin());
    if (!names.empty()) finding.text += ". Also blocked: " + JoinWords(names);
    if (stopped_early) finding.text += ". The remaining members were not tested";
    return finding;
  }

  // Dead members are tested too, because a black hole can prevent a join.
  Finding LookAtMtu() {
    auto members = client_.Call(api::kGetMembers);
    if (!members.ok()) return FailureOf(context_, members.status());
    std::vector<api::Member>& all = members->data;
    std::shuffle(all.begin(), all.end(), std::mt19937(std::random_device()()));
    std::stable_partition(all.begin(), all.end(),
                          [](const api::Member& one) { return one.state != "dead"; });
    std::vector<std::pair<const api::Member*, std::future<FullSegments>>> probes;
    for (const api::Member& member : all) {
      if (member.self || member.state == "left" || member.addresses.empty()) continue;
      const absl::StatusOr<Endpoint> address = ParseEndpoint(member.addresses[0]);
      if (!address.ok() || probes.size() == kTcpPingsMax) continue;
      const std::chrono::duration<double> timeout(PingTimeoutS(kSegmentTimeoutS, member.rtt_s));
      probes.emplace_back(&member,
                          std::async(ProbeFullSegments, *address,
                                     std::chrono::ceil<std::chrono::milliseconds>(timeout)));
    }
    size_t reached = 0;
    std::vector<std::string> lost, unconfirmed, untested;
    for (auto& [member, probe] : probes) {
      const FullSegments result = probe.get();
      reached += result == FullSegments::kArrive;
      if (result == FullSegments::kLost) lost.push_back(member->name);
      if (result == FullSegments::kUnconfirmed) unconfirmed.push_back(member->name);
      // Dead members usually refuse connections, so they are not listed.
      if (result == FullSegments::kUntested && member->state != "dead") {
        untested.push_back(member->name);
      }
    }
    Finding finding = LookAtKernelMtu(all);
    if (!lost.empty() || !unconfirmed.empty()) {
      finding = FullSegmentsLost(std::move(lost), std::move(unconfirmed));
    } else if (finding.level == Level::kOk && reached == 0) {
      finding = {Level::kSkipped, "no member accepted a TCP connection", {}};
    } else if (finding.level == Level::kOk) {
      finding.text +=
          "; full-size TCP packets reached " + Plural(reached, "member") + " (outbound only)";
    }
    std::ranges::sort(untested);
    if (!untested.empty()) finding.text += "; could not test " + JoinWords(untested);
    if (reached > 0 && finding.level != Level::kSkipped) {
      finding.remark =
          "Each tested member logs this test once, as stream_refused with TLS_PEER_CLOSED. That "
          "line is harmless.";
    }
    return finding;
  }

  static Finding FullSegmentsLost(std::vector<std::string> lost,
                                  std::vector<std::string> unconfirmed) {
    std::ranges::sort(lost);
    std::ranges::sort(unconfirmed);
    if (lost.empty()) {
      return {Level::kWarning,
              "full-size packets to " + JoinWords(unconfirmed) +
                  " were lost, and a second connection failed. The cause can be packet loss or an "
                  "MTU black hole",
              "Run `sotto doctor --only mtu` again. If the warning repeats, check the path for "
              "packet loss and a small MTU"};
    }
    return {Level::kFailure,
            "small TCP packets reach " + JoinWords(lost) +
                ", but full-size packets are lost (an MTU black hole). sotto then uses small "
                "packets, but older members and other programs can hang",
            "Lower the MTU of this host's interface to that of the path, or allow the ICMP "
            "messages \"fragmentation needed\" and \"packet too big\""};
  }

  static Finding LookAtKernelMtu(const std::vector<api::Member>& members) {
    int least = 65'536;
    std::string where;
    for (const api::Member& member : members) {
      if (member.self || member.state == "dead" || member.state == "left") continue;
      for (const std::string& address : member.addresses) {
        const int mtu = MtuTo(address);
        if (mtu == 0 || mtu >= least) continue;
        least = mtu;
        where = member.name;
      }
    }
    if (where.empty())
      return {Level::kSkipped, "there is no other live member that this host has a route to", {}};
    const std::string text =
        "the smallest path MTU, to " + where + ", is " + std::to_string(least) + " bytes";
    if (least >= kWholeFrameBytes) return {Level::kOk, text, {}};
    return {Level::kWarning, text + "; larger UDP packets are fragmented and get lost more often",
            "Raise the MTU of that interface or tunnel to at least " +
                std::to_string(kWholeFrameBytes)};
  }

  static int MtuTo(const std::string& address) {
    const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(address);
    if (!endpoint.ok()) return 0;
    const sockaddr_in6 to = ToSockaddrV6(*endpoint);
    const Descriptor fd(socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    if (connect(fd.get(), reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0) return 0;
    int mtu = 0;
    socklen_t size = sizeof mtu;
    const auto [level, option] = IsV4(*endpoint) ? std::pair<int, int>(IPPROTO_IP, IP_MTU)
                                                 : std::pair<int, int>(IPPROTO_IPV6, IPV6_MTU);
    return getsockopt(fd.get(), level, option, &mtu, &size) == 0 ? mtu : 0;
  }

  Finding LookAtKey() {
    const ApiClient patient(client_.socket_path(), context_.TimeoutOr(kQueryTimeoutS));
    const auto keys = patient.Call(api::kGetKeyStatus, {.ask = true});
    if (!keys.ok()) return FailureOf(context_, keys.status());
    const auto& data = keys->data;
    std::vector<std::string> behind;
    for (const api::KeyHolder& member : data.members) {
      const bool is_behind = member.living && member.sealing_id != data.active.id;
      if (is_behind) behind.push_back(member.name);
    }
    if (behind.empty()) {
      // The members on the other side of a split do not count as live.
      if (const api::Finding* split = FindInStatus(codes::kKeySplit)) {
        return {Level::kWarning, FindingLine(*split), RemedyLine(*split), split->code};
      }
      return {Level::kOk, "all live members encrypt with key " + data.active.id, {}};
    }
    return {Level::kWarning,
            JoinWords(behind) + ": not using the active cluster key, or did not report a key",
            "sotto keys status"};
  }

  Finding LookAtCertificates() {
    auto certificates = client_.Call(api::kGetMemberCerts);
    if (!certificates.ok()) return FailureOf(context_, certificates.status());
    // Nobody renews the certificate of a member that has left.
    std::erase_if(certificates->data,
                  [](const auto& one) { return one.state == "left" && !one.self; });
    const auto level_of = [](const api::Certificate& one) {
      if (one.expiry == "expired" || one.valid_s <= 0) return Level::kFailure;
      return one.expiry == "ok" ? Level::kOk : Level::kWarning;
    };
    // A fresh short-lived certificate must not hide one that is overdue but expires later.
    const auto worst = std::ranges::max_element(certificates->data, {}, [&](const auto& one) {
      return std::tuple(level_of(one), -one.valid_s);
    });
    if (worst == certificates->data.end()) {
      return {Level::kSkipped, "no member certificate is known", {}};
    }
    const Level level = level_of(*worst);
    const std::string left = HumanDuration(static_cast<double>(worst->valid_s));
    if (level == Level::kOk) {
      return {
          level, "the next certificate to expire is that of " + worst->member + ", in " + left, {}};
    }
    const std::string state = level == Level::kWarning ? " expires in " + left : " has expired";
    return {level, "the certificate of " + worst->member + state, "sotto certs"};
  }

  Finding LookAtDatabase() {
    const auto& status = DaemonStatus();
    if (!status.ok()) return FailureOf(context_, status.status());
    const api::StoreStatus& store = status->data.store;
    const std::string& url = store.url;
    for (const api::Note& note : status->data.notes) {
      const bool is_unwritable = note.code == codes::kDbFull || note.code == codes::kDbReadOnly ||
                                 (note.code == codes::kDiskFull && url.starts_with("sqlite"));
      if (store.ok && is_unwritable) {
        return {Level::kWarning, note.code + ": " + note.text, "sotto explain " + note.code,
                note.code};
      }
    }
    if (store.ok) {
      return LookAtTables(url,
                          url + ", read in " + HumanDuration(store.read_ms.value_or(0) / 1'000));
    }
    const std::string& code = store.code;
    return {Level::kFailure, code + ": " + store.message, "sotto explain " + code, code};
  }

  // It uses its own connection. The config check reports why a connection fails.
  Finding LookAtTables(const std::string& url, const std::string& text) {
    if (url.starts_with("sqlite")) return {Level::kOk, text, {}};
    const Finding unchecked{Level::kOk, text + "; could not check for hidden tables", {}};
    const ConfigResult loaded = LoadConfigured(context_);
    if (!loaded.ok()) return unchecked;
    const Config& config = loaded.config;
    const auto database =
        OpenDatabase(config.store.url, StoreOptionsOf(config, ServiceOwner(config)));
    if (!database.ok() || (*database)->display_url() != url) return unchecked;
    // With a KEK, the nodes would reject the application's unencrypted key.
    const auto hidden = FindHiddenTables(
        **database, config.encryption.kek.empty() ? "" : ClusterKeyRowOf(config.node.cluster));
    if (!hidden.ok()) return unchecked;
    if (hidden->has_value()) return {Level::kWarning, (*hidden)->problem, (*hidden)->fix};
    if (const auto abandoned = FindAbandonedKey(**database, config.node.cluster))
      return {Level::kWarning, abandoned->problem, abandoned->fix};
    const std::optional<TableAdvice> other = FindOtherSystemsTables(**database);
    return {Level::kOk, other ? text + "; " + other->problem : text, {}};
  }

  Finding LookAtClock() {
    const auto& status = DaemonStatus();
    for (const api::Finding& one :
         status.ok() ? *status->data.findings : std::vector<api::Finding>()) {
      if (one.local && one.layer == "clock")
        return {Level::kWarning, FindingLine(one), RemedyLine(one), one.code};
    }
    timex time{};
    const int state = adjtimex(&time);
    if (state != TIME_ERROR && (time.status & STA_UNSYNC) == 0) {
      return {Level::kOk, "this host's clock is synchronized", {}};
    }
    return {Level::kWarning,
            "this host's clock is not synchronized (NTP is off); a drift of 35 s can run a "
            "scheduled job twice",
            "Enable time synchronization, for example with: timedatectl set-ntp true"};
  }

  const Context& context_;
  const ApiClient client_;
  std::optional<absl::StatusOr<api::Response<api::Status>>> status_;
  std::vector<api::Finding> shown_;
};

// A daemon that cannot be asked is one failure. The remaining checks that need it are skipped.
Finding RunDoctorCheck(const Check& check, bool* is_daemon_lost) {
  const bool needs_daemon = check.name != std::string_view("clock");
  if (*is_daemon_lost && needs_daemon)
    return {Level::kSkipped, "needs an answer from the node", {}};
  Finding finding = check.look();
  const std::string& code = finding.error_code;
  if (code == codes::kNotPermitted) {
    return {Level::kSkipped, "needs access to the admin socket", "Run the command with sudo."};
  }
  // The status needs no other member and no database, so its timeout means that sottod hangs.
  const bool hangs = check.name == std::string_view("sottod") && code == codes::kDaemonTimeout;
  if (hangs || code == codes::kDaemonForbidden || code == codes::kDaemonUnreachable) {
    *is_daemon_lost = true;
  }
  return finding;
}

// The table shows each problem once, although several checks can meet it.
ListView DoctorView(const Doctor& doctor, const json::array& rows, std::vector<Finding> results) {
  for (Finding& result : results) {
    if (!doctor.HasShown(result.error_code)) continue;
    result = {result.level,
              "see " + result.error_code + " in the " + doctor.LabelOf("sottod") + " check",
              {}};
  }
  ListView view;
  const auto level = [results](size_t row) -> std::string {
    return results[row].level == Level::kWarning ? "WARNING" : WordOf(results[row].level);
  };
  const auto label = [&doctor, name = JsonCells(rows, "check")](size_t row) {
    return doctor.LabelOf(name(row));
  };
  view.fields = {{"LEVEL", level, JsonCells(rows, "level")},
                 {"CHECK", label, JsonCells(rows, "check")}};
  view.fields.push_back({.name = "TEXT",
                         .text = [results](size_t row) { return results[row].text; },
                         .raw = JsonCells(rows, "text")});
  view.notes = [results](size_t row) {
    std::vector<std::string> lines;
    if (!results[row].remark.empty()) lines.push_back(results[row].remark);
    if (!results[row].fix.empty()) lines.push_back("do  " + results[row].fix);
    for (const api::Finding& one : results[row].more) {
      lines.push_back("and " + FindingLine(one));
      if (!one.command.empty()) lines.push_back("do  " + RemedyLine(one));
    }
    return lines;
  };
  return view;
}

// `only` is the value of --only.
bool IsChosen(const std::string& name, const std::string& only) {
  const auto has = [&](const std::string& word) {
    return absl::StrContains("," + only + ",", "," + word + ",");
  };
  return only.empty() || has(name) || (name == "sottod" && has(kEmbeddedCheck));
}

int Examine(Context& context, const std::string& only) {
  const std::optional<std::string> embedded_config = EmbeddedConfigPath(context);
  if (embedded_config && context.flags().config.empty()) context.flags().config = *embedded_config;
  const auto client = context.Client();
  // Without a readable configuration, the daemon's socket is unknown.
  Doctor doctor(context, client.ok() ? *client : ApiClient("", 1));
  std::vector<Check> checks = doctor.Checks();
  if (!client.ok()) {
    checks = {{"config", [&] {
                 Finding finding = FailureOf(context, client.status());
                 if (absl::IsPermissionDenied(client.status()) || context.HasReplicaVariables())
                   return finding;
                 finding.fix =
                     "sotto --config " + ShellQuote(context.ConfigPath()) + " config check";
                 return finding;
               }}};
  }
  json::array rows;
  std::vector<Finding> results;
  size_t failures = 0;
  size_t warnings = 0;
  bool is_daemon_lost = false;
  const auto begin = std::chrono::steady_clock::now();
  for (const Check& check : checks) {
    if (client.ok() && !IsChosen(check.name, only)) continue;
    Finding& finding = results.emplace_back(RunDoctorCheck(check, &is_daemon_lost));
    std::string text = finding.text;
    for (const api::Finding& one : finding.more) text += "; " + FindingLine(one);
    failures += finding.level == Level::kFailure;
    warnings += finding.level == Level::kWarning;
    rows.push_back(
        {{"level", WordOf(finding.level)},
         {"check", check.name},
         {"text", text},
         {"fix", finding.fix.empty() ? json::value(nullptr) : json::value(finding.fix)}});
  }
  if (rows.empty()) {
    return context.Fail(
        UsageStatus("unknown check \"" + only + "\"; the checks are " + std::string(kNames)));
  }
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
  ListView view = DoctorView(doctor, rows, std::move(results));
  view.footer = {Plural(rows.size(), "check") + ": " + Plural(failures, "failure") + ", " +
                 Plural(warnings, "warning") + ", " + HumanDuration(took.count())};
  const int printed = PrintList(context, LocalEnvelope("sotto.doctor/1", rows), view);
  return printed == kExitOk && failures > 0 ? kExitFailed : printed;
}

}  // namespace

void AddDoctor(Verb& root) {
  const auto only = std::make_shared<std::string>();
  Verb verb =
      root.Sub("doctor", "Diagnose common problems and suggest fixes")
          .Details(
              "The exit status is 1 if a check fails. Warnings do not change the exit status.");
  verb.Text("--only", only.get(), "NAMES",
            "Run only these checks, separated by commas: " + std::string(kNames))
      .Example("sotto doctor", "Run all checks")
      .Example("sotto doctor --only ports,clock", "Check only network reachability and the clock")
      .RunWith(Examine, only);
}

}  // namespace sotto::cli
