#include "gossip/agent/certs/issuer_rounds.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/str_join.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/renewal_rules.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/node/ask_and_wait.h"
#include "sotto/coded_error.h"
#include "sotto/eviction.h"

namespace sotto {
namespace {

constexpr Duration kFirstRoundPause = Duration::Seconds(3);
constexpr Duration kRoundPauseMax = Duration::Seconds(300);
constexpr Duration kFailedRoundPause = Duration::Seconds(10);
// The agent may send 16 queries at once and then 4 a second. Renewals leave some for other work.
constexpr int64_t kRenewalBurst = 8;
constexpr Duration kRenewalInterval = Duration::Millis(280);
// A round ends after this time, because its requests and its member list become stale.
constexpr Duration kRoundMax = Duration::Seconds(300);
// A query holds a kilobyte, and a line has at most 180 bytes.
constexpr size_t kEvictionBytesMax = 700;

QueryParams RoundQuery(std::string_view name, std::string payload) {
  QueryParams query;
  query.name = name;
  query.payload = std::move(payload);
  query.timeout = std::chrono::seconds(5);
  query.acks = false;
  return query;
}

}  // namespace

// Each issuer starts after its own name, so several issuers share the work.
IssuerRounds::IssuerRounds(CertContext context, std::function<void(const Report&)> on_report)
    : context_(std::move(context)),
      env_(*context_.env),
      on_report_(std::move(on_report)),
      pause_(kFirstRoundPause),
      next_(env_.Now() + pause_),
      last_renewed_(context_.name) {}

void IssuerRounds::Wake() {
  is_woken_ = true;
  context_.wake(this);
}

bool IssuerRounds::Step() {
  if (is_woken_.exchange(false)) pause_ = kFirstRoundPause;
  const bool continues = !context_.is_evicted() && RunRound();
  on_report_(report_);
  const bool is_done = report_.blocked_by.empty() && report_.failure.ok();
  pause_ = std::min(pause_ * 2, is_done ? kRoundPauseMax : kFailedRoundPause);
  next_ = env_.Now() + pause_;
  return continues;
}

bool IssuerRounds::RunRound() {
  const absl::StatusOr<Issuer> issuer = context_.OpenIssuer();
  const std::string code = ErrorCode(issuer.status());
  if (code != std::exchange(open_code_, code) && !issuer.ok() && code != codes::kFileMissing) {
    env_.Log(StatusRecord(LogLevel::kWarn, "issuer_unusable", issuer.status()));
  }
  if (!issuer.ok()) {
    report_ = {};
    return false;
  }
  const Certificate& ca = *issuer->credentials()->certificate();
  const Hash256 newest = NewestCa(*env_.Trust())->sha256();
  if (std::exchange(ca_, AuthorityName(ca)) != AuthorityName(ca)) ready_.clear();
  SignEvictionsAgain(*issuer);
  const auto requests = env_.Ask(RoundQuery(kCertificateDueQueryName, ca_));
  if (!requests.ok()) {
    pause_ = kFirstRoundPause;
    return false;
  }

  const std::vector<Renewal> renewals = Plan(ca, *requests);
  report_.failure = absl::OkStatus();
  on_report_(report_);
  const Instant start = env_.Now();
  Instant send_at = start - kRenewalInterval * kRenewalBurst;
  for (const Renewal& renewal : renewals) {
    send_at = std::max(send_at + kRenewalInterval, env_.Now() - kRenewalInterval * kRenewalBurst);
    const Duration wait = std::max(send_at - env_.Now(), Duration());
    if (!env_.Sleep(std::chrono::milliseconds(wait.millis())) || context_.is_evicted())
      return false;
    if (env_.Now() - start > kRoundMax || NewestCa(*env_.Trust())->sha256() != newest) return true;
    const absl::Status status = Renew(*issuer, renewal);
    last_renewed_ = renewal.member;
    if (status.ok()) continue;
    report_.failure = WithContext(status, last_renewed_);
    on_report_(report_);
    env_.Log(StatusRecord(LogLevel::kWarn, "certificate_not_issued", status,
                          {{"member", last_renewed_}}));
  }
  return false;
}

std::vector<IssuerRounds::Renewal> IssuerRounds::Plan(const Certificate& ca,
                                                      const AgentEnv::Answers& requests) {
  const TrustStoreRef trust = env_.Trust();
  std::map<std::string, CertificateRef> certificates = env_.MemberCertificates();
  const std::shared_ptr<const NodeView> view = env_.View();
  const std::set<std::string> was_ready = std::exchange(ready_, {});
  std::vector<std::string> unready;
  std::vector<Renewal> due;
  for (const MemberInfo& member : view->members) {
    const CertificateRef& used = certificates[member.name];
    if (!IsLiving(member.state) || used == nullptr || IsVouched(*used)) continue;
    const auto answer = requests.find(member.name);
    const bool is_silent = answer == requests.end();
    const bool asks = !is_silent && !answer->second.empty();
    const bool moves =
        trust->authorities().size() > 1 && IsSuccessor(ca_, *used, trust->authorities());
    // In a large cluster, some answer is lost in every round. An earlier answer then counts.
    if (moves && (asks || (is_silent && was_ready.contains(member.name)))) {
      ready_.insert(member.name);
    } else if (moves) {
      unready.push_back(member.name);
    }
    if (asks &&
        (moves || LacksRuleMark(trust->record(), *used) || ShouldRenew(ca, *used, env_.UnixS()))) {
      due.push_back({member.name, answer->second, used});
    }
  }
  const std::string names = absl::StrJoin(unready, ",");
  if (std::exchange(report_.blocked_by, names) != names && !names.empty()) {
    env_.Log({LogLevel::kWarn, "authority_waits", {{"members", names}}});
  }
  // A member that does not trust this CA yet would reject those that have moved to it.
  if (!unready.empty()) {
    std::erase_if(due, [this](const Renewal& one) { return ready_.contains(one.member); });
  }
  const auto first = std::ranges::upper_bound(due, last_renewed_, {}, &Renewal::member);
  std::rotate(due.begin(), first, due.end());
  return due;
}

void IssuerRounds::SignEvictionsAgain(const Issuer& issuer) {
  const CertificateRef& ca = issuer.credentials()->certificate();
  const TrustStoreRef trust = env_.Trust();
  if (trust->authorities().size() == 1 || !IsYoungest(*ca, trust->authorities())) return;
  Evictions own;
  own.Add(trust->record().Text(), context_.cluster, std::vector{ca});
  std::string lines;
  for (const std::string& name : trust->evictions().Names()) {
    const int64_t until_ms = trust->evictions().UntilMs(name);
    if (own.UntilMs(name) == until_ms || lines.size() > kEvictionBytesMax) continue;
    // One millisecond later, so that it replaces the other CA's line on every member.
    lines += SignEviction(*issuer.credentials(), context_.cluster, name, until_ms + 1).value_or("");
  }
  if (lines.empty()) return;
  QueryParams query = RoundQuery(kEvictedQueryName, std::move(lines));
  query.timeout = ExtendedTimeout(*env_.View(), query);
  env_.Tell(query).IgnoreError();  // the next round repeats it
}

absl::Status IssuerRounds::Renew(const Issuer& issuer, const Renewal& renewal) {
  const std::string& member = renewal.member;
  // The member may have been evicted or revoked since the round began.
  const auto verdict = env_.Trust()->Verify(*renewal.present, {}, CertificateRole::kNode, kAnyTime);
  if (ErrorCode(verdict.status()) == codes::kCertRevoked) return absl::OkStatus();
  if (issuer.IsRevoked(*renewal.present, context_.cluster)) {
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kCertRevoked,
                      "the certificate of " + member + " was revoked, and is not renewed");
  }
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                         issuer.Renew({context_.cluster, CertificateRole::kNode, member},
                                      *renewal.present, renewal.request, env_.UnixS()));
  // A repeated request gets the same certificate.
  const std::string serial = certificate->SerialHex();
  if (std::exchange(logged_[member], serial) != serial) {
    env_.Log({LogLevel::kInfo, "certificate_issued", {{"member", member}, {"serial", serial}}});
  }
  QueryParams query = RoundQuery(kCertificateQueryName, certificate->der());
  query.filter.names = {member};
  return env_.Tell(query);
}

}  // namespace sotto
