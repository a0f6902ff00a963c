#include "store/certificates/issuer_rounds.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/eviction.h"
#include "crypto/pki/succession.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/protocol/event.h"
#include "gossip/protocol/said.h"
#include "store/certificates/renewal_rules.h"

namespace sotto {
namespace {

// A node that has just started finds others soon; later there is time.
constexpr std::chrono::seconds kFirstPause{3};
constexpr std::chrono::seconds kLongestPause{300};
constexpr std::chrono::seconds kRetryPause{10};
constexpr std::chrono::seconds kAskTimeout{5};
// A query holds a kilobyte, and a line is at most 180 bytes.
constexpr size_t kLinesBytesMax = 700;

absl::Status Revoked(const std::string& name) {
  return CodedError(absl::StatusCode::kPermissionDenied, "CERT_REVOKED",
                    "the certificate of " + name + " was revoked, and is not renewed");
}

LogRecord NotIssued(const std::string& name, const absl::Status& status) {
  return {
      LogLevel::kWarn,
      "certificate_not_issued",
      {{"member", name}, {"code", ErrorCode(status)}, {"message", std::string(status.message())}}};
}

}  // namespace

IssuerRounds::IssuerRounds(std::string cluster, std::string state_dir, Node* node, LogSink log)
    : cluster_(std::move(cluster)),
      state_dir_(std::move(state_dir)),
      node_(node),
      log_(std::move(log)),
      pause_(kFirstPause),
      next_(Clock::now() + kFirstPause) {}

IssuerRounds::~IssuerRounds() { stop_.request_stop(); }

void IssuerRounds::Tick() {
  const std::lock_guard lock(mutex_);
  if (is_under_way_ || Clock::now() < next_) return;
  is_under_way_ = worker_.Post([this] {
    Report report;
    if (!stop_.stop_requested()) GoRound(stop_.get_token(), &report);
    const std::lock_guard done(mutex_);
    const bool is_done = report.blocked_by.empty() && report.failure.ok();
    report_ = std::move(report);
    pause_ = std::min(pause_ * 2, is_done ? kLongestPause : kRetryPause);
    next_ = Clock::now() + pause_;
    is_under_way_ = false;
  });
}

void IssuerRounds::Wake() {
  const std::lock_guard lock(mutex_);
  pause_ = kFirstPause;
  next_ = Clock::now();
}

IssuerRounds::Report IssuerRounds::LastRound() const {
  const std::lock_guard lock(mutex_);
  return report_;
}

void IssuerRounds::GoRound(const std::stop_token& stop, Report* report) {
  const absl::StatusOr<Issuer> issuer = Issuer::OpenTrusted(state_dir_, node_->Tls().ca_pem);
  is_issuer_ = issuer.ok();
  const std::string code = ErrorCode(issuer.status());
  const bool is_news = code != std::exchange(open_code_, code);
  if (is_news && !issuer.ok() && code != "FILE_MISSING") {
    log_({LogLevel::kWarn,
          "issuer_unusable",
          {{"code", code}, {"message", std::string(issuer.status().message())}}});
  }
  if (!issuer.ok()) return;

  const absl::StatusOr<std::vector<CertificateRef>> trusted =
      Certificate::AllFromPem(node_->Tls().ca_pem);
  const absl::StatusOr<CertificateRef> authority =
      Certificate::FromPem(issuer->authority().certificate_pem);
  if (!trusted.ok() || !authority.ok()) return;  // OpenTrusted has just read both
  if (IsYoungest(**authority, *trusted)) KeepEvicted(*issuer, *trusted);
  const std::string name_of_authority = AuthorityName(**authority);
  std::map<std::string, std::string> requests;
  QueryParams ask;
  ask.name = std::string(kCertificateDueQueryName);
  ask.payload = name_of_authority;
  ask.timeout = kAskTimeout;
  const absl::Status asked = AskAndWait(
      *node_, std::move(ask),
      [&](const QueryReply& reply) {
        if (!reply.payload.empty()) requests[reply.from] = reply.payload;
      },
      stop);
  if (!asked.ok()) return;  // not announced yet, say; there is a next round
  const std::map<std::string, CertificateRef> present = node_->MemberCertificates();
  const auto succeeds = [&](const Certificate& used) {
    return IsSuccessor(name_of_authority, used, *trusted);
  };
  // One that does not trust this authority yet would refuse all who have changed to it.
  std::string unready;
  const std::shared_ptr<const NodeView> view = node_->View();
  for (const MemberInfo& member : view->members) {
    const auto used = present.find(member.name);
    if (!IsLiving(member.state) || used == present.end()) continue;
    if (requests.contains(member.name) || !succeeds(*used->second)) continue;
    absl::StrAppend(&unready, unready.empty() ? "" : ",", member.name);
  }
  report->blocked_by = unready;
  const bool is_told = unready == std::exchange(unready_, unready);
  if (!unready.empty() && !is_told) {
    log_({LogLevel::kWarn, "authority_waits", {{"members", unready}}});
  }
  for (const auto& [name, request] : requests) {
    const auto used = present.find(name);
    if (used == present.end()) continue;
    const bool is_due = succeeds(*used->second)
                            ? unready.empty()
                            : ShouldRenew(**authority, *used->second, UnixSeconds());
    if (!is_due) continue;
    const absl::Status status = issuer->IsRevoked(*used->second, cluster_)
                                    ? Revoked(name)
                                    : Bring(*issuer, name, *used->second, request);
    // The rest hears of it in a later round.
    if (ErrorCode(status) == "EVENT_RATE_LIMITED" || ErrorCode(status) == "QUERY_LIMIT") return;
    if (status.ok()) continue;
    report->failure = WithContext(status, name);
    log_(NotIssued(name, status));
  }
}

void IssuerRounds::KeepEvicted(const Issuer& issuer, std::span<const CertificateRef> trusted) {
  const std::vector<CertificateRef> own = {
      *Certificate::FromPem(issuer.authority().certificate_pem)};
  const std::string text = node_->Tls().evicted;
  Evictions all, by_us;
  all.Add(text, cluster_, trusted);
  by_us.Add(text, cluster_, own);
  std::string lines;
  for (const std::string& name : all.Names()) {
    const int64_t until_ms = all.UntilMs(name);
    if (by_us.UntilMs(name) == until_ms || lines.size() > kLinesBytesMax) continue;
    // A moment later, so that it takes the place of the other's line everywhere.
    const absl::StatusOr<std::string> line =
        issuer.EvictUntil({cluster_, CertificateRole::kNode, name}, until_ms + 1);
    if (line.ok()) lines += *line;
  }
  if (lines.empty()) return;
  QueryParams tell;
  tell.name = std::string(kEvictedQueryName);
  tell.payload = std::move(lines);
  tell.timeout = kAskTimeout;
  tell.timeout = ExtendedTimeout(*node_->View(), tell);
  // Who misses it hears of it from any member; and there is a next round.
  node_->Query(std::move(tell), nullptr, nullptr).status().IgnoreError();
}

absl::Status IssuerRounds::Bring(const Issuer& issuer, const std::string& member,
                                 const Certificate& present, const std::string& request) {
  SOTTO_ASSIGN_OR_RETURN(
      const CertificateRef certificate,
      issuer.Renew({cluster_, CertificateRole::kNode, member}, present, request));
  // The same one again, where it has not come or was not taken.
  const std::string serial = certificate->SerialHex();
  if (std::exchange(issued_[member], serial) != serial) {
    log_({LogLevel::kInfo, "certificate_issued", {{"member", member}, {"serial", serial}}});
  }
  QueryParams bring;
  bring.name = std::string(kCertificateQueryName);
  bring.payload = certificate->der();
  bring.filter.names = {member};
  bring.timeout = kAskTimeout;
  bring.acks = false;
  return node_->Query(std::move(bring), nullptr, nullptr).status();
}

}  // namespace sotto
