#include "cmd/demo/story.h"

#include <signal.h>

#include <algorithm>
#include <optional>
#include <ostream>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "store/open_store.h"

namespace sotto {

namespace {

using Millis = Lab::Millis;
// How long each step may take. Together they end within the minute that the demo promises.
constexpr Millis kStartLimit{10'000};
constexpr Millis kDeathLimit{15'000};
constexpr Millis kRestartLimit{10'000};
constexpr Millis kPartitionLimit{20'000};
constexpr Millis kHealLimit{15'000};
constexpr Millis kLeaveLimit{8'000};
constexpr Millis kRefusedLimit{12'000};
// How long an outsider's absence is watched.
constexpr Millis kAbsentFor{1'500};

std::string Names(const Lab& lab, const std::vector<int>& nodes) {
  return absl::StrJoin(nodes, " ", [&](std::string* out, int node) { *out += lab.name(node); });
}

std::vector<int> Without(std::vector<int> nodes, int node) {
  std::erase(nodes, node);
  return nodes;
}

// The TLS part of the first log line about a sync that names a version.
std::string TlsLineOf(const std::string& log) {
  const size_t at = log.find("TLSv1.3");
  if (at == std::string::npos) return "";
  const size_t begin = log.rfind('\n', at) + 1;  // npos + 1 is 0
  return log.substr(begin, log.find('\n', at) - begin);
}

}  // namespace

std::string SecondsText(std::chrono::duration<double> seconds) {
  return absl::StrFormat("%.1f s", seconds.count());
}

std::string Narrator::Stamp() const { return absl::StrFormat("%6.1f s", Elapsed().count()); }

void Narrator::Step(std::string_view text) {
  out_ << "\n"
       << Stamp() << "  " << (color_ ? "\033[1m" : "") << text << (color_ ? "\033[0m" : "") << "\n";
  out_.flush();
}

void Narrator::Say(std::string_view text) {
  out_ << Stamp() << "    " << text << "\n";
  out_.flush();
}

void Narrator::Plain(std::string_view text) {
  out_ << text << "\n";
  out_.flush();
}

absl::Status Story::Missed(std::string_view what) {
  if (lab_.interrupted && lab_.interrupted()) return absl::CancelledError("stopped");
  say_.Say(absl::StrCat("FAILED. Expected: ", std::string(what)));
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kDemoStepMissed,
                    absl::StrCat("expected: ", std::string(what)));
}

std::vector<int> Story::Running() {
  std::vector<int> out;
  for (int node = 0; node < std::min(kNodes, lab_.size()); node++) {
    if (lab_.process(node) != nullptr && lab_.process(node)->Running()) out.push_back(node);
  }
  return out;
}

absl::Status Story::Begin() {
  say_.Step("Starting five daemons, n1 to n5.");
  say_.Say("`sotto init` creates the cluster on n1. The others join with `sotto join TOKEN`.");
  say_.Say("Each node stores the cluster key in its own SQLite file.");
  say_.Say(absl::StrCat("All files are in ", lab_.folder(), ". All traffic stays on loopback."));
  const auto begin = Lab::Clock::now();
  bool can_join = true;
  for (int node = 0; node < kNodes && can_join; node++) {
    LabNodeSpec spec;
    spec.tags = {{"role", "gateway"}, {"zone", node < 2 ? "a" : "b"}};
    if (node == 0) {
      spec.more_config = absl::StrCat("\n[dns]\nbind = \"", lab_.IpOf(0), ":", kDnsPort, "\"\n");
    }
    SOTTO_RETURN_IF_ERROR(lab_.AddMember(spec).status());
    SOTTO_RETURN_IF_ERROR(lab_.Start(node));
    if (node > 0) continue;
    lab_.WaitUntil(kStartLimit, [&] {
      can_join = lab_.Client(0).Call(api::kGetVersion).ok();  // the others ask n1
      return can_join || Running().empty();
    });
  }
  const std::vector<int> all = {0, 1, 2, 3, 4};
  // A daemon that has ended will not come: nobody waits for it.
  bool agreed = false;
  lab_.WaitUntil(kStartLimit, [&] {
    agreed = Running().size() == static_cast<size_t>(kNodes) && lab_.AllAgree(all, all);
    return agreed || Running().size() != static_cast<size_t>(kNodes);
  });
  if (!agreed) {
    for (int node = 0; node < lab_.size(); node++) {
      if (lab_.interrupted && lab_.interrupted()) break;
      const std::optional<int> exit = lab_.process(node)->Wait(Lab::Millis(0));
      if (!exit.has_value()) continue;
      const std::string ended =
          absl::StrCat("the daemon exited with code ", *exit, " (", lab_.name(node), ")");
      say_.Say(absl::StrCat(ended, ". Its log:"));
      say_.Plain(lab_.LogOf(node));
      return WithAdvice(CodedError(absl::StatusCode::kInternal, codes::kDemoStepMissed, ended),
                        {.why = "the daemon's log is printed above"});
    }
    return Missed("all five nodes see five members");
  }
  say_.Say(absl::StrCat("All five nodes see each other after ",
                        SecondsText(Lab::Clock::now() - begin), "."));
  ShowMembers(0);
  return absl::OkStatus();
}

void Story::ShowMembers(int observer) {
  const auto answer = lab_.Client(observer).Call(api::kGetMembers, {.all = true});
  if (!answer.ok()) {
    say_.Say(absl::StrCat(lab_.name(observer), " is not responding."));
    return;
  }
  say_.Plain("");
  say_.Plain(absl::StrFormat("            %-5s %-22s %-8s %-7s %s", "NODE", "ADDRESS", "STATE",
                             "RTT", "TAGS"));
  for (const api::Member& member : answer->data) {
    say_.Plain(absl::StrFormat(
        "            %-5s %-22s %-8s %-7s %s", member.name + (member.self ? "*" : ""),
        member.addresses.empty() ? "-" : member.addresses.front(), member.state,
        member.rtt_s ? absl::StrFormat("%.1fms", *member.rtt_s * 1000) : "-",
        absl::StrJoin(member.tags, ",", absl::PairFormatter("="))));
  }
  say_.Plain(absl::StrCat("            as seen by ", lab_.name(observer), " (marked *)"));
}

absl::Status Story::ShowCipher() {
  say_.Step("Checking the encryption.");
  std::string algorithm, tls;
  lab_.WaitUntil(Millis(3000), [&] {
    const auto status = lab_.Client(0).Call(api::kGetStatus);
    if (status.ok()) algorithm = status->data.key.algorithm;
    for (const int node : Running()) {
      if (tls.empty()) tls = TlsLineOf(lab_.LogOf(node));
    }
    return algorithm.starts_with("AES-") && !tls.empty();
  });
  const auto status = lab_.Client(0).Call(api::kGetStatus);
  if (!status.ok() || !algorithm.starts_with("AES-")) return Missed("n1 reports its cipher");
  if (tls.empty()) return Missed("a node logs a TLS 1.3 session");
  say_.Say(absl::StrCat("Every packet is encrypted with ", algorithm, " using cluster key ",
                        status->data.key.id, " (its fingerprint)."));
  say_.Say(absl::StrCat(
      "n1 has encrypted ", status->data.key.frames_sealed,
      " packets so far. Nodes sync their state over mutual TLS, as this log line shows:"));
  say_.Plain("            " + tls);
  return absl::OkStatus();
}

absl::Status Story::WaitState(const std::vector<int>& observers, int member, std::string_view state,
                              Millis limit, Lab::Clock::time_point begin) {
  std::set<int> waiting(observers.begin(), observers.end());
  const bool all = lab_.WaitUntil(limit, [&] {
    for (auto it = waiting.begin(); it != waiting.end();) {
      const auto states = lab_.StatesAt(*it);
      const auto found = states.find(lab_.name(member));
      if (found == states.end() || found->second != state) {
        ++it;
        continue;
      }
      say_.Say(absl::StrCat(lab_.name(*it), " sees ", lab_.name(member), " as ", std::string(state),
                            " after ", SecondsText(Lab::Clock::now() - begin)));
      it = waiting.erase(it);
    }
    return waiting.empty();
  });
  if (all) return absl::OkStatus();
  return Missed(absl::StrCat(Names(lab_, {waiting.begin(), waiting.end()}), " see ",
                             lab_.name(member), " as ", std::string(state)));
}

absl::Status Story::KillOne(int victim) {
  say_.Step(absl::StrCat("Killing ", lab_.name(victim), " with SIGKILL to simulate a crash."));
  const auto begin = Lab::Clock::now();
  lab_.Kill(victim);
  return WaitState(Running(), victim, "dead", kDeathLimit, begin);
}

absl::Status Story::Restart(int node) {
  say_.Step(
      absl::StrCat("Restarting ", lab_.name(node), " with the same name and state directory."));
  const auto begin = Lab::Clock::now();
  SOTTO_RETURN_IF_ERROR(lab_.Start(node));
  std::vector<int> all = Running();
  if (!lab_.WaitAgree(all, all, kRestartLimit)) {
    return Missed(absl::StrCat("all nodes see ", lab_.name(node), " alive again"));
  }
  say_.Say(absl::StrCat("All nodes see ", lab_.name(node), " as alive after ",
                        SecondsText(Lab::Clock::now() - begin), ". Its new boot number, ",
                        lab_.StatusAt(node).incarnation.boot_number,
                        ", overrides the reports of its failure."));
  return absl::OkStatus();
}

void Story::Partition() {
  say_.Step("Partitioning the network into {n1 n2} and {n3 n4 n5}.");
  lab_.relay()->Partition({{0, 1}, {2, 3, 4}});
}

absl::Status Story::Heal() {
  say_.Step("Healing the network.");
  lab_.relay()->Heal();
  const auto begin = Lab::Clock::now();
  const std::vector<int> all = Running();
  if (!lab_.WaitAgree(all, all, kHealLimit)) return Missed("all nodes agree on the member list");
  say_.Say(absl::StrCat("All ", all.size(), " nodes agree on the member list again after ",
                        SecondsText(Lab::Clock::now() - begin),
                        ". No running node is marked dead."));
  return absl::OkStatus();
}

absl::Status Story::CutAndHeal() {
  Partition();
  const auto begin = Lab::Clock::now();
  bool few = false, many = false;
  const bool apart = lab_.WaitUntil(kPartitionLimit, [&] {
    const auto elapsed = Lab::Clock::now() - begin;
    if (!few && lab_.AllAgree({0, 1}, {0, 1})) {
      few = true;
      say_.Say(absl::StrCat("n1 and n2 see only each other after ", SecondsText(elapsed)));
    }
    if (!many && lab_.AllAgree({2, 3, 4}, {2, 3, 4})) {
      many = true;
      say_.Say(absl::StrCat("n3, n4 and n5 see only each other after ", SecondsText(elapsed)));
    }
    return few && many;
  });
  if (!apart) return Missed("the cluster splits into groups of 2 and 3 members");
  for (const int node : {0, 2}) {
    if (lab_.StatusAt(node).standing.minority) {
      say_.Say(absl::StrCat(lab_.name(node), " reports that it is in the minority partition."));
    }
  }
  return Heal();
}

absl::Status Story::LeaveOne(int node) {
  say_.Step(absl::StrCat(lab_.name(node), " is leaving the cluster gracefully."));
  const auto begin = Lab::Clock::now();
  SOTTO_RETURN_IF_ERROR(lab_.CommandClient(node).Call(api::kPostLeave, {.timeout_s = 5}).status());
  SOTTO_RETURN_IF_ERROR(WaitState(Without(Running(), node), node, "left", kLeaveLimit, begin));
  const auto code = lab_.process(node)->Wait(kLeaveLimit);
  if (code != 0) return Missed(absl::StrCat(lab_.name(node), " exits with code 0"));
  say_.Say(absl::StrCat(lab_.name(node), " exited with code 0."));
  return absl::OkStatus();
}

absl::StatusOr<int> Story::AddForeigner(bool foreign_certificate) {
  LabNodeSpec spec;
  spec.name = foreign_certificate ? "mallory" : "trudy";
  if (foreign_certificate) {
    // Another CA of the same name, and a certificate that claims to be of this cluster.
    const int64_t from_s = UnixSeconds() - 300;
    SOTTO_ASSIGN_OR_RETURN(const PemPair ca,
                           CreateAuthority(lab_.options().cluster, SigningKeyKind::kP256, from_s));
    IssueRequest request;
    request.identity = {lab_.options().cluster, CertificateRole::kNode, spec.name};
    request.not_before_unix_s = from_s;
    request.not_after_unix_s = request.not_before_unix_s + 86'400;
    SOTTO_ASSIGN_OR_RETURN(spec.certificate, IssueCertificate(ca, request));
    // It trusts its own CA and the cluster's, so that the refusal is the cluster's.
    spec.ca_pem = ca.certificate_pem + lab_.authority().certificate_pem;
  }
  std::string key;
  const absl::Cleanup wipe = [&] { WipeText(&key); };
  if (foreign_certificate) {
    SOTTO_ASSIGN_OR_RETURN(const auto members,
                           OpenSystemsTable("sqlite:" + lab_.OwnStorePath(0), {}));
    SOTTO_ASSIGN_OR_RETURN(key, members->Get(kClusterKeyRow));
  } else {
    SOTTO_ASSIGN_OR_RETURN(key, GenerateKeyText());
  }
  spec.store_url = absl::StrCat("sqlite:", lab_.folder(), "/", spec.name, ".db");
  SOTTO_ASSIGN_OR_RETURN(const auto table, OpenSystemsTable(spec.store_url, {.create = true}));
  SOTTO_RETURN_IF_ERROR(table->InsertIfAbsent(kClusterKeyRow, key).status());
  return lab_.AddNode(spec);
}

std::map<std::string, int64_t> Story::Refusals() {
  std::map<std::string, int64_t> out;
  for (const int node : Running()) {
    const api::Status status = lab_.StatusAt(node);
    for (const auto* counts : {&status.sync.refused, &status.frames.dropped}) {
      for (const auto& [code, count] : *counts) {
        if (count > 0) out[code] += static_cast<int64_t>(count);
      }
    }
  }
  return out;
}

absl::Status Story::Foreigners() {
  const struct {
    bool certificate;
    const char* text;
    std::vector<std::string> codes;  // one of them must be counted
  } kCases[] = {
      {true,
       "mallory tries to join with the correct cluster key but a certificate from another CA.",
       {codes::kCertUntrusted, "unknown_certificate"}},
      {false,
       "trudy tries to join with a valid certificate but the wrong cluster key.",
       {codes::kKeyMismatch, codes::kKeyBehind, "unknown_key"}},
  };
  for (const auto& it : kCases) {
    say_.Step(it.text);
    const auto before = Refusals();
    SOTTO_ASSIGN_OR_RETURN(const int outsider, AddForeigner(it.certificate));
    SOTTO_RETURN_IF_ERROR(lab_.Start(outsider));
    std::string seen;
    const bool refused = lab_.WaitUntil(kRefusedLimit, [&] {
      for (const auto& [code, count] : Refusals()) {
        const auto old = before.find(code);
        if (std::find(it.codes.begin(), it.codes.end(), code) != it.codes.end() &&
            count > (old == before.end() ? 0 : old->second)) {
          seen = code;
          return true;
        }
      }
      return false;
    });
    if (!refused) return Missed(absl::StrCat(lab_.name(outsider), " is rejected by a member"));
    // It goes on dialling; it must go on being nobody.
    std::string listed_by;
    if (lab_.WaitUntil(kAbsentFor, [&] {
          for (const int node : Running()) {
            if (lab_.StatesAt(node).contains(lab_.name(outsider))) listed_by = lab_.name(node);
          }
          return !listed_by.empty();
        })) {
      return Missed(
          absl::StrCat(lab_.name(outsider), " is in no member list, but ", listed_by, " lists it"));
    }
    say_.Say(absl::StrCat("Rejected with ", seen, ". No member lists ", lab_.name(outsider),
                          ". For details, run `sotto explain ", seen, "`."));
    lab_.Kill(outsider);
  }
  return absl::OkStatus();
}

absl::Status Story::Tell() {
  SOTTO_RETURN_IF_ERROR(KillOne(2));
  SOTTO_RETURN_IF_ERROR(Restart(2));
  SOTTO_RETURN_IF_ERROR(CutAndHeal());
  SOTTO_RETURN_IF_ERROR(BalanceLoad());
  SOTTO_RETURN_IF_ERROR(RotateWithoutOne(4));
  SOTTO_RETURN_IF_ERROR(RawUpdate());
  SOTTO_RETURN_IF_ERROR(LeaveOne(4));
  SOTTO_RETURN_IF_ERROR(Foreigners());
  ShowMembers(0);
  return absl::OkStatus();
}

}  // namespace sotto
