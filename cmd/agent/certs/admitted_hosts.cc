#include "cmd/agent/certs/admitted_hosts.h"

#include <algorithm>

#include "cmd/agent/certs/issuer_list.h"
#include "cmd/agent/hosts/host_verdicts.pb.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/eviction.h"
#include "crypto/pki/succession.h"
#include "gossip/protocol/event.h"

namespace sotto {
namespace {

// With one more host, the list still fits into a datagram.
constexpr size_t kAdmittedListBytes = 500;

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
  const std::shared_ptr<const NodeView> view = env_.View();
  std::vector<std::string> names;
  for (const MemberInfo& member : view->members) {
    const bool is_issuer = std::ranges::count(issuers, member.name, &IssuerEntry::name) > 0;
    if (is_issuer && !member.is_self && IsLiving(member.state)) names.push_back(member.name);
  }
  return names;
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
  for (const std::string& issuer : OtherLiveIssuers()) {
    const auto answers = env_.AskAgents(kTopic, "", {issuer});
    if (answers.ok() && answers->contains(issuer)) {
      Merge(answers->at(issuer));
    } else {
      silent.push_back(issuer);
    }
  }
  return silent;
}

std::string AdmittedHosts::Answer(const std::string& sender, const std::string& body) {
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
