#include "gossip/agent/eviction/eviction_guard.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/host.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/base/status_record.h"
#include "gossip/protocol/reply_wait.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"
#include "store/files/state_directory.h"
#include "store/sql/database.h"

namespace sotto {
namespace {

constexpr Duration kFirstContactWithin = Duration::Seconds(3);  // the contact may be far
constexpr int kPingsMax = 3;
constexpr Duration kPingWithin = Duration::Millis(250);
constexpr size_t kNamesShownMax = 5;

// A renewal keeps the admission time. Certificates without one differ by their serial numbers.
std::string AdmissionOf(const std::string& certificate_pem) {
  const CertificateRef certificate = Certificate::FromPem(certificate_pem).value_or(nullptr);
  if (certificate == nullptr) return "unknown";
  const int64_t admitted_ms = AdmittedMs(*certificate);
  return admitted_ms != 0 ? absl::StrCat(admitted_ms) : certificate->SerialHex();
}

// A node that has just started learns of the evictions that it missed from its first contact.
void AwaitFirstContact(AgentEnv& env) {
  const auto end = env.Now() + kFirstContactWithin;
  while (env.Now() < end) {
    const std::shared_ptr<const NodeView> view = env.View();
    const bool is_dialing =
        std::any_of(view->contacts.begin(), view->contacts.end(), [](const ContactInfo& contact) {
          return !contact.is_self && !contact.answered && contact.failure.ok();
        });
    if (!is_dialing || view->members.size() > 1) return;
    if (!env.Sleep(std::chrono::milliseconds(10))) return;
  }
}

// Returns at the first member that answers. A member that rejects this node leaves a refusal.
bool IsAnsweredByAMember(AgentEnv& env) {
  const std::shared_ptr<const NodeView> view = env.View();
  int pings = 0;
  for (const MemberInfo& member : view->members) {
    if (member.is_self || !IsLiving(member.state)) continue;
    if (++pings > kPingsMax) break;
    const std::chrono::milliseconds timeout(ReplyWait(kPingWithin, member.round_trip).millis());
    const absl::StatusOr<PingResult> result = env.Ping(member.name, timeout);
    if (!result.ok() || result->udp || result->tcp) return true;
  }
  return false;
}

}  // namespace

EvictionGuard::EvictionGuard(AgentEnv* env, TokenDesk* tokens, std::string name,
                             std::string state_dir, const std::string& certificate_pem,
                             std::function<void()> wake)
    : env_(*env),
      tokens_(*tokens),
      name_(std::move(name)),
      state_dir_(std::move(state_dir)),
      wake_(std::move(wake)),
      self_(state_dir_, AdmissionOf(certificate_pem)),
      stored_text_(self_.stored_text()) {}

absl::Status EvictionGuard::DatabaseRefusal() const {
  if (!self_.is_evicted() || self_.RejectedBy().empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kEvicted,
                    absl::StrCat(name_, " has been evicted, so it no longer uses the database"));
}

absl::Status EvictionGuard::CheckMayUseDatabase() const {
  const MutexLock lock(mutex_);
  return DatabaseRefusal();
}

void EvictionGuard::GuardDatabase(Database* database, KeyScheduler* key_scheduler) {
  const MutexLock lock(mutex_);
  database_ = database;
  key_scheduler_ = key_scheduler;
  if (!DatabaseRefusal().ok()) ApplyToDatabase();
}

void EvictionGuard::SetListener(std::function<void(bool)> listener) {
  const MutexLock lock(mutex_);
  listener_ = std::move(listener);
  listener_(self_.is_evicted());
}

void EvictionGuard::ApplyToDatabase() {
  if (absl::Status refusal = DatabaseRefusal(); refusal.ok()) {
    database_->Resume();
  } else {
    database_->Suspend(std::move(refusal));
  }
  key_scheduler_->Wake(KeyWake::kNow);  // its thread owns the LISTEN connection
}

void EvictionGuard::Update() {
  const std::vector<Refusal> refusals = env_.Refusals();
  const TrustStoreRef trust = env_.Trust();
  const bool has_reloaded = trust_generation_.exchange(trust->generation()) != trust->generation();
  const std::string admission = has_reloaded ? AdmissionOf(env_.Tls().cert_pem) : "";
  const MutexLock lock(mutex_);
  const bool was_evicted = self_.is_evicted();
  const bool had_database = DatabaseRefusal().ok();
  const bool is_readmitted = has_reloaded && admission != self_.admission();
  if (is_readmitted) self_.SetAdmission(admission, env_.UnixMs());
  self_.Update(*env_.View(), refusals, trust->evictions(), env_.UnixMs());
  if (is_readmitted || DatabaseRefusal().ok() != had_database) ApplyToDatabase();
  if (self_.is_evicted() == was_evicted) return;
  if (listener_) listener_(self_.is_evicted());
  if (was_evicted) {
    env_.Log({LogLevel::kInfo, "node_accepted_again", {}});
    return;
  }
  env_.Log({LogLevel::kError,
            "node_evicted",
            {{"code", codes::kEvicted}, {"message", EvictedNote().text}}});
  wake_();
}

// Only a step may look at the token files, because a hung disk would block the timer thread.
bool EvictionGuard::IsDue() { return env_.IsResponsive(); }

bool EvictionGuard::HaveTokenInputsChanged() const {
  const std::string inputs = tokens_.ReconcileInputs();
  const MutexLock lock(mutex_);
  return inputs != reconciled_inputs_;
}

bool EvictionGuard::Step() {
  Store();
  if (HaveTokenInputsChanged()) ReconcileTokens();
  return false;
}

std::string EvictionGuard::TextToStore() const {
  const MutexLock lock(mutex_);
  return self_.Text();
}

void EvictionGuard::Store() {
  const std::string text = TextToStore();
  const absl::Status status =
      text == stored_text_ ? absl::OkStatus() : SelfEviction::Store(state_dir_, text);
  if (status.ok()) stored_text_ = text;
  const MutexLock lock(mutex_);
  store_status_ = status;
}

void EvictionGuard::ReconcileTokens() {
  const std::string inputs = tokens_.ReconcileInputs();
  const absl::Status status = tokens_.Reconcile();
  const MutexLock lock(mutex_);
  if (!status.ok() && token_status_.ok()) {
    env_.Log(StatusRecord(LogLevel::kWarn, "tokens_not_reconciled", status));
  }
  token_status_ = status;
  reconciled_inputs_ = status.ok() ? inputs : "";
}

bool EvictionGuard::is_evicted() const {
  const MutexLock lock(mutex_);
  return self_.is_evicted();
}

absl::Status EvictionGuard::CheckMayAdmit() {
  AwaitFirstContact(env_);
  const bool is_answered = IsAnsweredByAMember(env_);
  Update();
  const MutexLock lock(mutex_);
  if (!self_.is_evicted() && (is_answered || self_.RejectedBy().empty())) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kIssuerEvicted,
      absl::StrCat(name_, " has been evicted, so it issues no tokens and admits no hosts"));
}

bool EvictionGuard::MayRunHandlers(const Event& event) {
  // These two make a node give up what it holds, which is right for an evicted node.
  if (event.kind == EventKind::kIsolated || event.kind == EventKind::kMinority) return true;
  const bool is_loss = event.kind == EventKind::kSuspected || event.kind == EventKind::kDied;
  if (is_loss || is_evicted()) Update();
  const MutexLock lock(mutex_);
  return !self_.is_evicted() && !(is_loss && self_.IsRejectedBy(event.member));
}

HealthNote EvictionGuard::EvictedNote() const {
  std::vector<std::string> members = self_.RejectedBy();
  if (members.size() > kNamesShownMax) members.resize(kNamesShownMax);
  const std::string reason =
      members.empty() ? absl::StrCat("according to the damaged file ",
                                     StateDirectory(state_dir_).PathOf(StateFile::kRevoked))
                      : absl::StrCat("its certificate is rejected as revoked by ",
                                     absl::StrJoin(members, ", "));
  return findings::kEvicted.Note(reason);
}

void EvictionGuard::AddNotes(std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  if (self_.is_evicted()) notes->push_back(EvictedNote());
  if (!store_status_.ok()) {
    notes->push_back(findings::kEvictionNotStored.Note(name_, store_status_.message()));
  }
  if (ErrorCode(token_status_) == codes::kInvitationsCorrupt) {
    notes->push_back(findings::kInvitationsCorrupt.Note(token_status_.message()));
  } else if (!token_status_.ok()) {
    notes->push_back(findings::kTokensNotRevoked.Note(name_, token_status_.message(), state_dir_));
  }
}

}  // namespace sotto
