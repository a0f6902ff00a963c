#include "gossip/agent/certs/admitted_hosts.h"

#include <algorithm>
#include <optional>
#include <set>

#include "crypto/pki/authority.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/succession.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/hosts/host_status.pb.h"
#include "gossip/node/member_limits.h"
#include "sotto/event.h"
#include "sotto/eviction.h"

namespace sotto {
namespace {

// With one more host, the list still fits into a datagram.
constexpr size_t kAdmittedListBytes = 500;
constexpr int kDownPagesMax = 32;
constexpr int kDownAttemptsMax = 3;

// Shortens `newcomers` to those that fit.
std::string EncodeNewcomers(std::vector<Roster::Newcomer>* newcomers) {
  hosts::AdmittedList list;
  for (const Roster::Newcomer& host : *newcomers) {
    if (list.ByteSizeLong() >= kAdmittedListBytes) break;
    hosts::AdmittedList::Host& out = *list.add_hosts();
    out.set_name(host.name);
    out.set_admitted_unix_ms(host.admitted_ms);
    out.set_ca(host.ca);
  }
  newcomers->resize(static_cast<size_t>(list.hosts_size()));
  return list.SerializeAsString();
}

std::string EncodeDownHosts(AgentEnv& env, const Roster& roster, const std::string& after) {
  const std::vector<std::string> down = roster.Down();
  if (down.empty()) return {};
  const TrustStoreRef trust = env.Trust();
  const std::vector<CertificateRef> newest = {NewestCa(*trust)};
  const std::map<std::string, CertificateRef> certificates = env.MemberCertificates();
  hosts::AdmittedList list;
  for (const std::string& name : down) {
    if (name <= after || IsLockedOut(*trust, name)) continue;
    const auto used = certificates.find(name);
    if (used != certificates.end() && SignerOf(*used->second, newest) != nullptr) continue;
    list.set_has_more_down(list.ByteSizeLong() >= kAdmittedListBytes);
    if (list.has_more_down()) break;
    list.add_down(name);
  }
  return list.SerializeAsString();
}

// Repeats the query a few times while the answer of a live member is missing.
AgentEnv::Answers AskForDownPage(AgentEnv& env, const std::string& after) {
  hosts::AdmittedList query;
  query.set_wants_down(true);
  query.set_down_after(after);
  AgentEnv::Answers answers;
  const auto is_silent = [&](const MemberInfo& member) {
    return IsLiving(member.state) && !answers.contains(member.name);
  };
  for (int attempt = 0; attempt < kDownAttemptsMax; ++attempt) {
    answers.merge(env.AskAgents(AdmittedHosts::kTopic, query.SerializeAsString())
                      .value_or(AgentEnv::Answers()));
    if (std::ranges::none_of(env.View()->members, is_silent)) break;
  }
  return answers;
}

// Returns the hosts that the members report as down. Adds the `issuers` that did not answer to
// `silent`. Other members may stay silent, because a large cluster loses an answer to every query.
std::set<std::string> AskForDownHosts(AgentEnv& env, const std::vector<std::string>& issuers,
                                      std::vector<std::string>* silent) {
  std::set<std::string> names;
  std::string after;
  for (int page = 0; page < kDownPagesMax && silent->empty(); ++page) {
    const AgentEnv::Answers answers = AskForDownPage(env, after);
    for (const std::string& issuer : issuers) {
      if (!answers.contains(issuer)) silent->push_back(issuer);
    }
    const std::shared_ptr<const NodeView> view = env.View();
    std::set<std::string> page_ends;
    for (const auto& [member, answer] : answers) {
      hosts::AdmittedList list;
      if (!list.ParseFromString(answer) || list.down().empty() || MayBeLimited(*view, member))
        continue;
      names.insert(list.down().begin(), list.down().end());
      if (list.has_more_down()) page_ends.insert(*list.down().rbegin());
    }
    const auto next = page_ends.upper_bound(after);
    if (next == page_ends.end()) break;
    after = *next;
  }
  return names;
}

}  // namespace

void AdmittedHosts::Add(const std::string& name, const Certificate& certificate) {
  if (GroupMarkOf(certificate).ephemeral_s > 0) return;
  const CertificateRef ca = SignerOf(certificate, env_.Trust()->authorities());
  if (ca == nullptr) return;  // an intermediate CA, which sotto does not replace
  roster_.AddNewcomer({name, AdmittedMs(certificate), CaFingerprint(*ca)});
  roster_.Save().IgnoreError();  // the key step retries and reports it
  context_.wake(this);
}

std::vector<Roster::Newcomer> AdmittedHosts::List() const {
  const TrustStoreRef trust = env_.Trust();
  std::vector<Roster::Newcomer> newcomers = roster_.Newcomers();
  std::erase_if(newcomers, [&](const auto& host) { return FindCa(*trust, host.ca) == nullptr; });
  return newcomers;
}

std::vector<std::string> AdmittedHosts::OtherLiveIssuers() const {
  const std::vector<IssuerEntry> issuers = PossibleIssuers(env_.Trust()->record());
  return NamesOfLive(*env_.View(), [&](const MemberInfo& member) {
    return !member.is_self && std::ranges::count(issuers, member.name, &IssuerEntry::name) > 0;
  });
}

bool AdmittedHosts::Step() {
  const std::vector<std::string> issuers = OtherLiveIssuers();
  std::map<std::string, int64_t> told = std::exchange(told_admissions_, {});
  if (std::exchange(told_issuers_, issuers) != issuers) told.clear();
  std::vector<Roster::Newcomer> untold;
  for (const Roster::Newcomer& host : List()) {
    if (told[host.name] == host.admitted_ms) {
      told_admissions_[host.name] = host.admitted_ms;
    } else {
      untold.push_back(host);
    }
  }
  if (untold.empty() || issuers.empty()) return false;
  const std::string body = EncodeNewcomers(&untold);
  // One query for each issuer, because the names of all might not fit beside the list.
  bool is_confirmed = true;
  for (const std::string& issuer : issuers) {
    const auto answers = env_.AskAgents(kTopic, body, {issuer});
    is_confirmed = is_confirmed && answers.ok() && answers->contains(issuer);
  }
  if (!is_confirmed) return false;  // the next tick tries again
  for (const Roster::Newcomer& host : untold) told_admissions_[host.name] = host.admitted_ms;
  return true;
}

std::vector<std::string> AdmittedHosts::Collect() {
  std::vector<std::string> silent;
  const std::vector<std::string> issuers = OtherLiveIssuers();
  for (const std::string& issuer : issuers) {
    const auto answers = env_.AskAgents(kTopic, "", {issuer});
    if (answers.ok() && answers->contains(issuer)) {
      Merge(answers->at(issuer));
    } else {
      silent.push_back(issuer);
    }
  }

  // A host may have joined and stopped while this issuer was down. Its CA and its admission time
  // are unknown, so it counts as admitted now under an old CA.
  const TrustStoreRef trust = env_.Trust();
  const int64_t now_ms = env_.UnixMs();
  const auto& cas = trust->authorities();
  const std::string old_ca =
      CaFingerprint(*(cas.front() == NewestCa(*trust) ? cas.back() : cas.front()));
  std::set<std::string> down = AskForDownHosts(env_, issuers, &silent);
  down.erase(context_.name);
  for (const Roster::Newcomer& host : List()) down.erase(host.name);
  for (const std::string& name : down) {
    const std::optional<HostStatus> status = roster_.StatusOf(name);
    if (status && status->kind == HostStatus::kForgotten) continue;
    roster_.AddNewcomer({name, std::max(now_ms, trust->evictions().UntilMs(name) + 1), old_ca});
  }
  if (!down.empty()) roster_.Save().IgnoreError();  // the key step retries and reports it
  return silent;
}

std::string AdmittedHosts::Answer(const std::string& sender, const std::string& body) {
  if (hosts::AdmittedList query; query.ParseFromString(body) && query.wants_down()) {
    return EncodeDownHosts(env_, roster_, query.down_after());
  }
  const TrustStoreRef trust = env_.Trust();
  if (!body.empty()) {
    const std::vector<IssuerEntry> issuers = PossibleIssuers(trust->record());
    if (std::ranges::count(issuers, sender, &IssuerEntry::name) > 0) Merge(body);
    return {};
  }
  // The answer may be too short for all, so it has only the hosts that block the retirement.
  const std::string newest = CaFingerprint(*NewestCa(*trust));
  std::vector<Roster::Newcomer> newcomers = List();
  std::erase_if(newcomers, [&](const Roster::Newcomer& host) {
    return host.ca == newest || IsLockedOut(*trust, host.name);
  });
  return EncodeNewcomers(&newcomers);
}

void AdmittedHosts::Merge(const std::string& bytes) {
  hosts::AdmittedList list;
  if (bytes.empty() || !list.ParseFromString(bytes)) return;
  for (const hosts::AdmittedList::Host& host : list.hosts()) {
    if (host.name() == context_.name) continue;
    roster_.AddNewcomer({host.name(), host.admitted_unix_ms(), host.ca()});
  }
  roster_.Save().IgnoreError();  // the key step retries and reports it
}

}  // namespace sotto
