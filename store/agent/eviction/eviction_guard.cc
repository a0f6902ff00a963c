#include "store/agent/eviction/eviction_guard.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/certificate.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/protocol/event.h"
#include "store/agent/eviction/token_revocation.h"
#include "store/certificates/ephemeral_members.h"
#include "store/certificates/issuer.h"
#include "store/keys/key_keeper.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kFirstContactWithin{1};
constexpr int kPingsMax = 3;
constexpr std::chrono::milliseconds kPingWithin{250};
constexpr std::chrono::milliseconds kGuardViewTimeout{200};
constexpr size_t kNamesShownMax = 5;

// A renewal keeps the admission time. Certificates without one differ by their serial numbers.
std::string AdmissionOf(const std::string& certificate_pem) {
  const CertificateRef certificate = Certificate::FromPem(certificate_pem).value_or(nullptr);
  if (certificate == nullptr) return "unknown";
  const int64_t admitted_ms = AdmittedMs(*certificate);
  return admitted_ms != 0 ? absl::StrCat(admitted_ms) : certificate->SerialHex();
}

// A node that has just started learns of the evictions that it missed from its first contact.
void AwaitFirstContact(const Node& node) {
  const auto end = std::chrono::steady_clock::now() + kFirstContactWithin;
  while (std::chrono::steady_clock::now() < end) {
    const std::shared_ptr<const NodeView> view = node.View();
    const bool is_dialing =
        std::any_of(view->contacts.begin(), view->contacts.end(), [](const ContactInfo& contact) {
          return !contact.is_self && !contact.answered && contact.failure.ok();
        });
    if (!is_dialing || view->members.size() > 1) return;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

// Returns at the first member that answers. A member that rejects this node leaves a refusal.
bool IsAnsweredByAMember(Node& node) {
  const std::shared_ptr<const NodeView> view = node.View();
  int pings = 0;
  for (const MemberInfo& member : view->members) {
    if (member.is_self || !IsLiving(member.state)) continue;
    if (++pings > kPingsMax) break;
    const absl::StatusOr<PingResult> result = node.Ping(member.name, kPingWithin);
    if (!result.ok() || result->udp || result->tcp) return true;
  }
  return false;
}

}  // namespace

EvictionGuard::EvictionGuard(std::string name, std::string state_dir,
                             const std::string& certificate_pem, LogSink log)
    : name_(std::move(name)),
      state_dir_(std::move(state_dir)),
      log_(std::move(log)),
      self_(state_dir_, AdmissionOf(certificate_pem)),
      stored_text_(self_.stored_text()) {}

absl::Status EvictionGuard::DatabaseRefusal() const {
  if (!self_.is_evicted() || self_.RejectedBy().empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, "EVICTED",
                    absl::StrCat(name_, " has been evicted, so it no longer uses the database"));
}

absl::Status EvictionGuard::CheckMayUseDatabase() const {
  const std::lock_guard lock(mutex_);
  return DatabaseRefusal();
}

void EvictionGuard::GuardDatabase(std::shared_ptr<KeyKeeper> keeper) {
  const std::lock_guard lock(mutex_);
  keeper_ = std::move(keeper);
  if (!DatabaseRefusal().ok()) ApplyToDatabase();
}

void EvictionGuard::ApplyToDatabase() {
  if (absl::Status refusal = DatabaseRefusal(); refusal.ok()) {
    keeper_->database()->Resume();
  } else {
    keeper_->database()->Suspend(std::move(refusal));
  }
  keeper_->Wake(KeyWake::kNow);  // its thread owns the LISTEN connection
}

void EvictionGuard::Begin(Node* node, JoinServer* server, AgentQueries* queries) {
  node_ = node;
  server_ = server;
  ReconcileTokens();
  queries->Register(std::string(kRevokeTokensTopic),
                    [this](const std::string& /*from*/, const std::string& body) {
                      return AnswerTokenRevocation(*node_, *server_, state_dir_, body, log_);
                    });
}

void EvictionGuard::Update(Node& node) {
  const std::vector<Refusal> refusals = node.Refusals();
  const TrustStoreRef trust = node.Trust();
  const bool has_reloaded = trust_generation_.exchange(trust->generation()) != trust->generation();
  const std::string admission = has_reloaded ? AdmissionOf(node.Tls().cert_pem) : "";
  const std::lock_guard lock(mutex_);
  const bool was_evicted = self_.is_evicted();
  const bool had_database = DatabaseRefusal().ok();
  const bool is_readmitted = has_reloaded && admission != self_.admission();
  if (is_readmitted) self_.SetAdmission(admission, UnixMillis());
  self_.Update(*node.View(), refusals, trust->evictions(), UnixMillis());
  if (is_readmitted || DatabaseRefusal().ok() != had_database) ApplyToDatabase();
  if (self_.is_evicted() == was_evicted) return;
  if (was_evicted) {
    log_({LogLevel::kInfo, "node_accepted_again", {}});
    return;
  }
  log_({LogLevel::kError, "node_evicted", {{"code", "EVICTED"}, {"message", EvictedText()}}});
  // If no thread is available, Tick stores it.
  static_cast<void>(worker_.Post([this] { StoreEviction(); }));
}

// Changes whenever reconciling could give another result.
std::string EvictionGuard::TokenInputs() const {
  struct stat file {};
  struct stat ca_key {};
  const TrustStoreRef trust = node_->Trust();
  // An issuer copies the group tokens, and notes the members that joined with them.
  const bool copies = !trust->record().Entries(kGroupTokenKind).empty() &&
                      stat((AuthorityFolderIn(state_dir_) + "/ca.key").c_str(), &ca_key) == 0;
  if (stat((state_dir_ + "/invitations").c_str(), &file) != 0 && !copies) return "no tokens";
  return absl::StrCat(trust->record().Digest(), " ", copies ? node_->View()->set_hash.low : 0, " ",
                      ca_key.st_ino, " ", file.st_ino, " ", file.st_size, " ", file.st_ctim.tv_sec,
                      " ", file.st_ctim.tv_nsec);
}

void EvictionGuard::Tick() {
  if (!node_->IsResponsive(kGuardViewTimeout)) return;
  Update(*node_);
  const std::string inputs = TokenInputs();
  {
    const std::lock_guard lock(mutex_);
    const bool is_stored = self_.Text() == stored_text_ && store_status_.ok();
    if (is_stored && inputs == reconciled_inputs_) return;
  }
  if (is_working_.exchange(true)) return;
  const bool is_posted = worker_.Post([this] {
    StoreEviction();
    ReconcileTokens();
    is_working_ = false;
  });
  if (!is_posted) is_working_ = false;
}

void EvictionGuard::StoreEviction() {
  std::unique_lock lock(mutex_);
  const std::string text = self_.Text();
  const bool is_stored = text == stored_text_;
  lock.unlock();
  const absl::Status status = is_stored ? absl::OkStatus() : SelfEviction::Store(state_dir_, text);
  lock.lock();
  store_status_ = status;
  if (status.ok()) stored_text_ = text;
}

void EvictionGuard::ReconcileTokens() {
  const std::string inputs = TokenInputs();
  const absl::Status status = server_->Reconcile();
  const std::lock_guard lock(mutex_);
  if (!status.ok() && token_status_.ok()) {
    log_({LogLevel::kWarn,
          "tokens_not_reconciled",
          {{"code", ErrorCode(status)}, {"message", std::string(status.message())}}});
  }
  token_status_ = status;
  reconciled_inputs_ = status.ok() ? inputs : "";
}

bool EvictionGuard::is_evicted() const {
  const std::lock_guard lock(mutex_);
  return self_.is_evicted();
}

absl::Status EvictionGuard::CheckMayAdmit(Node& node) {
  AwaitFirstContact(node);
  const bool is_answered = IsAnsweredByAMember(node);
  Update(node);
  const std::lock_guard lock(mutex_);
  if (!self_.is_evicted() && (is_answered || self_.RejectedBy().empty())) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, "ISSUER_EVICTED",
      absl::StrCat(name_, " has been evicted, so it issues no tokens and admits no hosts"));
}

bool EvictionGuard::MayRunHandlers(Node& node, const Event& event) {
  // These two make a node give up what it holds, which is right for an evicted node.
  if (event.kind == EventKind::kIsolated || event.kind == EventKind::kMinority) return true;
  const bool is_loss = event.kind == EventKind::kSuspected || event.kind == EventKind::kDied;
  if (is_loss || is_evicted()) Update(node);
  const std::lock_guard lock(mutex_);
  return !self_.is_evicted() && !(is_loss && self_.IsRejectedBy(event.member));
}

std::string EvictionGuard::EvictedText() const {
  std::vector<std::string> members = self_.RejectedBy();
  if (members.size() > kNamesShownMax) members.resize(kNamesShownMax);
  const std::string reason =
      members.empty() ? absl::StrCat("according to the damaged file ", state_dir_, "/revoked")
                      : absl::StrCat("its certificate is rejected as revoked by ",
                                     absl::StrJoin(members, ", "));
  return absl::StrCat("this node has been evicted (", reason,
                      "). It admits no hosts and runs no failover handlers. To rejoin, run `sotto "
                      "invite ",
                      name_, "` on an issuer and `sotto join TOKEN` on this host");
}

std::vector<HealthNote> EvictionGuard::Notes() const {
  const std::lock_guard lock(mutex_);
  std::vector<HealthNote> notes;
  if (self_.is_evicted()) notes.push_back({"EVICTED", NoteLevel::kRed, EvictedText()});
  if (!store_status_.ok()) {
    notes.push_back({"STATE_UNWRITABLE", NoteLevel::kYellow,
                     absl::StrCat(name_, " cannot store whether it is evicted, and keeps trying: ",
                                  store_status_.message())});
  }
  if (ErrorCode(token_status_) == "INVITATIONS_CORRUPT") {
    notes.push_back(
        {"INVITATIONS_CORRUPT", NoteLevel::kYellow, std::string(token_status_.message())});
  } else if (!token_status_.ok()) {
    notes.push_back(
        {"TOKENS_NOT_REVOKED", NoteLevel::kYellow,
         absl::StrCat(name_, " cannot update its join tokens (", token_status_.message(),
                      "). It keeps trying and admits no hosts until then. Check `df ", state_dir_,
                      "` and the directory's permissions")});
  }
  return notes;
}

}  // namespace sotto
