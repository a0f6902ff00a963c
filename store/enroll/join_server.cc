#include "store/enroll/join_server.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/guest_channel.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/member.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/worker_pool.h"
#include "gossip/protocol/event.h"
#include "store/certificates/ephemeral_members.h"
#include "store/certificates/issuer.h"
#include "store/certificates/issuer_list.h"
#include "store/enroll/admission_entries.h"
#include "store/enroll/group_tokens.h"
#include "store/enroll/invite.pb.h"
#include "store/enroll/issuer_admission.h"
#include "store/enroll/join_exchange_internal.h"
#include "store/enroll/name_reuse.h"
#include "store/enroll/replacement.h"
#include "store/enroll/token_desk.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kThreads = 4;
constexpr int kGuestsMax = 32;
// Who only connects holds up those behind him for a second, and others not for long.
constexpr int kGuestsPerAddressMax = 8;
// Shorter than the end of a daemon may take, which waits for guests.
constexpr std::chrono::seconds kGuestWithin{4};
constexpr int kContactsMax = 5;
// How long a restarted issuer waits for the others before it accepts a join secret alone.
constexpr Duration kOtherIssuersWait = Duration::Seconds(10);
// As long as `sotto status` shows PEERS_REFUSED.
constexpr int64_t kLockedOutForMs = 600'000;
// Members take a few events a second from one of them.
constexpr std::chrono::seconds kTellWithin{2};
constexpr std::chrono::milliseconds kTellPause{100};

absl::Status Refused(std::string_view code, std::string_view message) {
  return CodedError(absl::StatusCode::kPermissionDenied, code, message);
}

std::string AddressOf(int fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return {};
  char text[INET6_ADDRSTRLEN] = "";
  const void* ip =
      address.ss_family == AF_INET6
          ? static_cast<const void*>(&reinterpret_cast<sockaddr_in6*>(&address)->sin6_addr)
          : &reinterpret_cast<sockaddr_in*>(&address)->sin_addr;
  return inet_ntop(address.ss_family, ip, text, sizeof(text)) != nullptr ? text : "";
}

// This node first, which the guest reaches already. Ephemeral members would soon be useless.
void AddContacts(const Node& node, invite::JoinAnswer* answer) {
  const std::shared_ptr<const NodeView> view = node.View();
  std::map<std::string, int64_t> ephemeral_s = EphemeralDelays(node);
  for (const bool want_self : {true, false}) {
    for (const MemberInfo& member : view->members) {
      const bool is_wanted = member.is_self == want_self && member.state == MemberState::kAlive;
      if (!is_wanted || member.claims->addresses.empty()) continue;
      if (!member.is_self && ephemeral_s[member.name] > 0) continue;
      if (answer->contacts_size() >= kContactsMax) return;
      answer->add_contacts(ToString(member.claims->addresses.front()));
      answer->add_contact_names(member.name);
    }
  }
}

bool IsIssuerName(const ClusterRecord& record, const std::string& name) {
  const auto has_name = [&](const IssuerEntry& issuer) { return issuer.name == name; };
  return std::ranges::any_of(Issuers(record), has_name) ||
         std::ranges::any_of(PendingIssuers(record), has_name);
}

// Anyone can present a foreign certificate or send a TLS alert, so neither is evidence. Keys are
// compared only after TLS has authenticated the peer. An unauthenticated alert has an address as
// its peer, not a name.
bool IsLockoutEvidence(const Refusal& refusal) {
  return refusal.code == "KEY_MISMATCH" ||
         (refusal.code == "TLS_REFUSED_REVOKED" && IsValidMemberName(refusal.peer));
}

// The node is isolated or has met no member, and an authenticated peer has recently rejected it.
// A node that saw the other members leave was running after them, so it is not the outdated one.
bool MayBeLockedOut(const Node& node) {
  const std::shared_ptr<const NodeView> view = node.View();
  if (view->members.size() > 1 && !view->standing.isolated) return false;
  const std::vector<Refusal> refusals = node.Refusals();
  return std::ranges::any_of(refusals, [](const Refusal& refusal) {
    return UnixMillis() - refusal.unix_ms < kLockedOutForMs && IsLockoutEvidence(refusal);
  });
}

bool HasEarlierRelease(const NodeView& view) {
  return std::ranges::any_of(view.members, [](const MemberInfo& member) {
    return !member.is_self && member.state != MemberState::kForgotten &&
           !member.claims->addresses.empty() && member.claims->software.empty();
  });
}

// The certificate, followed by the intermediate CAs above it.
absl::StatusOr<std::string> ChainOf(const Certificate& certificate, const Issuer& issuer) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> above,
                         Certificate::AllFromPem(issuer.authority().certificate_pem));
  std::string pem = ToPem(certificate);
  for (const CertificateRef& authority : above) {
    if (!authority->IsSelfIssued()) pem += ToPem(*authority);
  }
  return pem;
}

bool HasKey(const CertificateRef& certificate, const std::string& key) {
  return certificate != nullptr && certificate->PublicKeyDer() == key;
}

// What the server knows about a host with a valid token.
struct Applicant {
  Invitations::Guest guest;
  std::string key, previous_key;  // public keys; the second is empty unless it was proved
  Invitations::Grant grant;
  std::optional<JoinRole> preshared;  // the role, if the token is pre-shared
  NameReuse reuse;
  int64_t superseded_ms = 0;   // of the name, before the request was checked
  CertificateRef last_issued;  // for the name, by this issuer; may be null
  CertificateRef in_use;       // by the member with the name; may be null
  std::optional<int64_t> admitted_ago_ms;
};

}  // namespace

class JoinServer::Impl {
 public:
  explicit Impl(Options options);
  ~Impl();
  void Begin(Node* node);
  void Stop();
  absl::StatusOr<InviteToken> Invite(const InviteParams& params);
  void Receive(int fd);
  absl::StatusOr<size_t> EndInvitations();
  absl::StatusOr<std::vector<TokenInfo>> ListTokens() {
    SOTTO_ASSIGN_OR_RETURN(Node* const running, RunningNode());
    return desk_.List(*running);
  }
  absl::StatusOr<UnconfirmedIssuers> RevokeToken(const std::string& id) {
    SOTTO_ASSIGN_OR_RETURN(Node* const running, RunningNode());
    return desk_.Revoke(*running, id);
  }
  absl::Status Reconcile();
  absl::StatusOr<RevokedTokens> RevokeTokensOf(const std::string& name) {
    SOTTO_RETURN_IF_ERROR(Reconcile());
    return invitations_.RevokedFor(name);
  }

 private:
  void Serve(int fd);
  void Leave(const std::string& address);
  absl::StatusOr<std::unique_ptr<GuestChannel>> Hear(int fd, invite::JoinRequest* request);
  absl::StatusOr<PemPair> HostKeyFor(int fd);
  absl::StatusOr<invite::JoinAnswer> Answer(const invite::JoinRequest& request,
                                            const std::string& session);
  absl::StatusOr<Applicant> CheckRequest(const invite::JoinRequest& request,
                                         const std::string& session);
  absl::Status CheckSynced(const Applicant& applicant) const;
  absl::StatusOr<NameReuse> CheckName(const Applicant& applicant, const Issuer& issuer) const;
  std::optional<MemberState> DownState(const std::string& name) const {
    return options_.down_state ? options_.down_state(name) : std::nullopt;
  }
  absl::Status Supersede(const Issuer& issuer, const Applicant& applicant);
  absl::StatusOr<std::string> Admit(const invite::JoinRequest& request, const std::string& session,
                                    Applicant applicant);
  void NoteAdmission(const std::string& name);
  std::optional<int64_t> AdmittedAgoMs(const std::string& name);
  absl::StatusOr<Node*> RunningNode();
  Node* node() {
    const std::lock_guard lock(mutex_);
    return node_;
  }
  absl::StatusOr<Issuer> OpenIssuer() const;  // the node is there
  absl::Status TellMembers(const std::string& name, const Certificate& certificate) const;

  const Options options_;
  const int64_t started_unix_ms_ = UnixMillis();
  const int64_t started_ns_ = SteadyNanos();
  TokenDesk desk_;
  Invitations& invitations_ = desk_.invitations();
  std::mutex replace_mutex_;  // one admission that revokes a certificate at a time
  std::mutex mutex_;  // guards what follows; a guest that is served may read node_ without it
  bool is_open_ = false;
  Node* node_ = nullptr;
  int guests_ = 0;  // served or waiting
  std::map<std::string, int> by_address_;
  std::map<std::string, int64_t> admitted_ns_;  // recent admissions, by the steady clock
  std::set<int> silent_;  // descriptors of guests who have not said yet what they want
  std::condition_variable gone_;
  WorkerPool threads_{"sotto-guests", kThreads};
};

JoinServer::Impl::Impl(Options options) : options_(std::move(options)), desk_(options_.state_dir) {}

JoinServer::Impl::~Impl() {
  Stop();
  threads_.Join();
}

void JoinServer::Impl::Begin(Node* node) {
  const std::lock_guard lock(mutex_);
  node_ = node;
  is_open_ = true;
}

void JoinServer::Impl::Stop() {
  std::unique_lock lock(mutex_);
  is_open_ = false;
  // Nobody waits for those who say nothing.
  for (const int fd : silent_) shutdown(fd, SHUT_RDWR);
  gone_.wait(lock, [this] { return guests_ == 0; });
  node_ = nullptr;
}

absl::StatusOr<Node*> JoinServer::Impl::RunningNode() {
  if (Node* const running = node()) return running;
  return CodedError(absl::StatusCode::kFailedPrecondition, "NODE_NOT_READY",
                    "sottod is starting or stopping");
}

absl::StatusOr<InviteToken> JoinServer::Impl::Invite(const InviteParams& params) {
  SOTTO_ASSIGN_OR_RETURN(Node* const running, RunningNode());
  if (options_.may_admit) SOTTO_RETURN_IF_ERROR(options_.may_admit(*running));
  return desk_.Create(*running, params);
}

absl::StatusOr<size_t> JoinServer::Impl::EndInvitations() {
  Node* const running = node();
  return running == nullptr ? invitations_.EndAll(UnixSeconds()) : desk_.RevokeAll(*running);
}

absl::Status JoinServer::Impl::Reconcile() {
  Node* const running = node();
  return running == nullptr ? absl::OkStatus() : desk_.Reconcile(*running);
}

absl::StatusOr<Issuer> JoinServer::Impl::OpenIssuer() const {
  return Issuer::Require(options_.state_dir, node_->Tls().ca_pem);
}

void JoinServer::Impl::Receive(int fd) {
  const std::string address = AddressOf(fd);
  {
    const std::lock_guard lock(mutex_);
    if (!is_open_) {
      close(fd);
      return;
    }
    if (guests_ >= kGuestsMax || by_address_[address] >= kGuestsPerAddressMax) {
      GuestChannel::TurnAway(fd);
      return;
    }
    ++guests_;
    ++by_address_[address];
  }
  const bool is_taken = threads_.Post([this, fd, address] {
    std::unique_lock lock(mutex_);
    const bool is_open = is_open_;
    lock.unlock();
    // Who still waits at the end is not served: its turn might come late.
    if (is_open) {
      const NoSigpipe no_sigpipe;
      Serve(fd);
    } else {
      close(fd);
    }
    Leave(address);
  });
  if (is_taken) return;
  close(fd);
  Leave(address);
}

void JoinServer::Impl::Leave(const std::string& address) {
  const std::lock_guard lock(mutex_);
  --guests_;
  if (--by_address_[address] == 0) by_address_.erase(address);
  gone_.notify_all();
}

absl::StatusOr<PemPair> JoinServer::Impl::HostKeyFor(int fd) {
  SOTTO_ASSIGN_OR_RETURN(const std::string id, internal::ReadSelector(fd));
  SOTTO_ASSIGN_OR_RETURN(PemPair key,
                         id.empty() ? invitations_.HostKey() : desk_.GroupHostKey(*node_, id));
  if (!key.key_pem.empty()) return key;
  return Refused("TOKEN_UNKNOWN", "this node has no such token");
}

// TLS, and what the guest asks for.
absl::StatusOr<std::unique_ptr<GuestChannel>> JoinServer::Impl::Hear(int fd,
                                                                     invite::JoinRequest* request) {
  // Its own descriptor, so that Stop() meets no other connection under that number.
  const int held = fcntl(fd, F_DUPFD_CLOEXEC, 0);
  const absl::Cleanup let_go = [&] {
    const std::lock_guard lock(mutex_);
    silent_.erase(held);
    close(held);
  };
  {
    const std::lock_guard lock(mutex_);
    if (held >= 0) silent_.insert(held);
    if (!is_open_) shutdown(held, SHUT_RDWR);
  }
  const absl::StatusOr<PemPair> host_key = HostKeyFor(fd);
  if (!host_key.ok()) {
    close(fd);
    return host_key.status();
  }
  SOTTO_ASSIGN_OR_RETURN(
      std::unique_ptr<GuestChannel> channel,
      GuestChannel::Accept(fd, *host_key, GuestChannel::Clock::now() + kGuestWithin));
  SOTTO_ASSIGN_OR_RETURN(const std::string bytes, channel->Read());
  if (!request->ParseFromString(bytes)) {
    return CodedError(absl::StatusCode::kUnavailable, "GUEST_CUT", "the request is malformed");
  }
  return channel;
}

void JoinServer::Impl::Serve(int fd) {
  invite::JoinRequest request;
  const auto channel = Hear(fd, &request);
  // Whoever it was has no token, or no patience: nothing to say, and nothing to log for ever.
  if (!channel.ok()) return;
  absl::StatusOr<invite::JoinAnswer> answer = Answer(request, (*channel)->session());
  const char* const outcome = request.check_only() ? "host_checked" : "host_admitted";
  LogRecord record{answer.ok() ? LogLevel::kInfo : LogLevel::kWarn,
                   answer.ok() ? outcome : "host_refused",
                   {{"member", request.name().substr(0, kMemberNameBytesMax)}}};
  if (!answer.ok()) {
    invite::JoinAnswer refusal;
    refusal.set_code(ErrorCode(answer.status()));
    // Without a code it would be an answer.
    if (refusal.code().empty()) refusal.set_code("INTERNAL");
    refusal.set_message(std::string(answer.status().message()));
    record.fields.emplace_back("code", refusal.code());
    record.fields.emplace_back("message", refusal.message());
    answer = std::move(refusal);
  }
  answer->set_unix_s(UnixSeconds());
  std::string bytes = answer->SerializeAsString();
  const absl::Status sent = (*channel)->Write(bytes);
  WipeText(&bytes);
  WipeText(answer->mutable_key());
  WipeText(answer->mutable_kek());
  if (!sent.ok()) record.fields.emplace_back("sent", "no");
  options_.log(record);
}

void JoinServer::Impl::NoteAdmission(const std::string& name) {
  const std::lock_guard lock(mutex_);
  const int64_t now_ns = SteadyNanos();
  std::erase_if(admitted_ns_, [&](const auto& admission) {
    return now_ns - admission.second > Duration::Seconds(kStartWithinS).nanos();
  });
  admitted_ns_[name] = now_ns;
}

std::optional<int64_t> JoinServer::Impl::AdmittedAgoMs(const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto found = admitted_ns_.find(name);
  if (found == admitted_ns_.end()) return std::nullopt;
  return (SteadyNanos() - found->second) / 1'000'000;
}

// Another issuer may have revoked the token while this one was down.
absl::Status JoinServer::Impl::CheckSynced(const Applicant& applicant) const {
  const std::vector<IssuerEntry> issuers = Issuers(node_->Trust()->record());
  const auto down = std::ranges::find_if(
      issuers, [this](const IssuerEntry& other) { return DownState(other.name).has_value(); });
  if (down == issuers.end()) return absl::OkStatus();
  if (applicant.preshared) {
    if (MayBeLockedOut(*node_)) {
      return Refused("ISSUER_NOT_SYNCED",
                     "the issuer may be locked out: it reaches no member, and a peer has another "
                     "cluster key or rejects its certificate. Run `sotto status` on the issuer");
    }
    // The other issuers may have lost their disks, and then they need this one to come back.
    if (SteadyNanos() - started_ns_ >= kOtherIssuersWait.nanos()) return absl::OkStatus();
  }
  const Invitations::Grant& grant = applicant.grant;
  if (!grant.is_revocable_elsewhere || grant.created_unix_ms >= started_unix_ms_ ||
      node_->View()->members.size() > 1) {
    return absl::OkStatus();
  }
  return Refused("ISSUER_NOT_SYNCED",
                 absl::StrCat("the issuer has reached no member since it started, and ", down->name,
                              " may have revoked this token in the meantime"));
}

absl::StatusOr<NameReuse> JoinServer::Impl::CheckName(const Applicant& applicant,
                                                      const Issuer& issuer) const {
  const std::string& name = applicant.guest.name;
  SOTTO_RETURN_IF_ERROR(CheckIssuedName(name));
  const std::shared_ptr<const NodeView> view = node_->View();
  const auto member = std::find_if(view->members.begin(), view->members.end(),
                                   [&](const MemberInfo& one) { return one.name == name; });
  const bool is_known = member != view->members.end() && member->state != MemberState::kForgotten;
  if (is_known && member->is_self) {
    return Refused("NAME_TAKEN", absl::StrCat(name, " is the name of the inviting host"));
  }
  const bool is_same_host =
      applicant.grant.is_for_name && HasKey(applicant.in_use, applicant.previous_key);
  if (is_known && IsLiving(member->state) && !is_same_host) {
    return Refused("NAME_TAKEN", absl::StrCat("a member named ", name,
                                              " is alive. If its host is gone, try again when "
                                              "`sotto members` shows it as dead"));
  }
  const CertificateRef& last = applicant.last_issued;
  const bool is_revoked = last != nullptr && issuer.IsRevoked(*last, options_.cluster);
  if (is_revoked && HasKey(last, applicant.key)) {
    return Refused("CERT_REVOKED", "the certificate for this host's private key was revoked");
  }
  if (applicant.grant.is_for_name) return NameReuse();
  const TrustStoreRef trust = node_->Trust();
  if (applicant.preshared == JoinRole::kIssuer) {
    return PlanIssuerName(applicant.guest, last, applicant.in_use, trust->record(), UnixMillis());
  }
  const bool is_issuer = IsIssuerName(trust->record(), name);
  // A member that asks with its present key is no new host. It needs a token for its name.
  const bool is_rejoin =
      HasKey(last, applicant.previous_key) || HasKey(applicant.in_use, applicant.previous_key);
  if (!is_issuer && !is_rejoin) {
    NameFacts facts{applicant.guest,  applicant.grant, last,
                    applicant.in_use, std::nullopt,    DownState(name) == MemberState::kDead,
                    UnixMillis()};
    if (member != view->members.end()) facts.state = member->state;
    facts.admitted_ago_ms = applicant.admitted_ago_ms;
    facts.is_cut_off = MayBeCutOff(*view, EphemeralDelays(*node_));
    SOTTO_ASSIGN_OR_RETURN(const NameReuse reuse, PlanNameReuse(facts, trust->record()));
    if (reuse.is_own) return reuse;
  }
  // An evicted member stays in the table until it is forgotten, but without a certificate.
  const bool is_evicted = applicant.in_use == nullptr && EvictedUntilMs(trust->record(), name) != 0;
  const bool has_other_certificate = last != nullptr && !HasKey(last, applicant.key) &&
                                     last->not_after_unix_s() > UnixSeconds() && !is_revoked;
  // A group token works at every issuer, so it also respects names that other issuers have given.
  const bool is_foreign = !applicant.grant.mark.group.empty() &&
                          (applicant.in_use != nullptr || DownState(name).has_value());
  if ((!is_known || is_evicted) && !has_other_certificate && !is_foreign && !is_issuer) {
    return NameReuse();
  }
  return Refused("NAME_TAKEN", absl::StrCat("the name ", name,
                                            " belongs to an existing member. "
                                            "Only a token from `sotto invite ",
                                            name, "` can reuse it"));
}

// Who has found a token does not join unseen: without the event there is no answer.
absl::Status JoinServer::Impl::TellMembers(const std::string& name,
                                           const Certificate& certificate) const {
  const std::string text = absl::StrCat(name, " ", certificate.SerialHex());
  const auto end = GuestChannel::Clock::now() + kTellWithin;
  while (true) {
    const absl::Status told = node_->SendEvent(kAdmittedEvent, text, /*coalesce=*/false);
    if (ErrorCode(told) != "EVENT_RATE_LIMITED") return told;
    if (GuestChannel::Clock::now() > end) {
      return Refused("JOIN_BUSY", "too many hosts are joining at the same time");
    }
    std::this_thread::sleep_for(kTellPause);
  }
}

// Changes nothing for the guest: a refusal costs no token.
absl::StatusOr<Applicant> JoinServer::Impl::CheckRequest(const invite::JoinRequest& request,
                                                         const std::string& session) {
  if (request.version() != kEnrollVersion) {
    return Refused("JOIN_VERSION", "the two hosts use different versions of the join protocol");
  }
  if (!IsValidMemberName(request.name())) {
    return Refused("MEMBER_NAME_INVALID",
                   "a node name has 1 to 128 characters from A-Z a-z 0-9 . _ - and starts with a "
                   "letter or a digit");
  }
  Applicant applicant;
  SOTTO_ASSIGN_OR_RETURN(applicant.key, PublicKeyOf(request.certificate_request(), session));
  applicant.guest = {request.name(), KeyHashOf(applicant.key)};
  // Only a guest with a known token causes work, or learns anything about this host.
  const absl::Status known =
      invitations_.Check(request.secret(), applicant.guest, UnixSeconds()).status();
  if (ErrorCode(known) == "TOKEN_UNKNOWN") return known;
  if (options_.may_admit) SOTTO_RETURN_IF_ERROR(options_.may_admit(*node_));
  SOTTO_RETURN_IF_ERROR(desk_.Reconcile(*node_));
  applicant.superseded_ms = SupersededUntilMs(node_->Trust()->record(), request.name());
  SOTTO_ASSIGN_OR_RETURN(applicant.grant,
                         invitations_.Inspect(request.secret(), applicant.guest, UnixSeconds()));
  applicant.preshared = PresharedRoleOf(node_->Trust()->record(), applicant.grant.mark.token);
  SOTTO_RETURN_IF_ERROR(CheckSynced(applicant));
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, OpenIssuer());
  if (!request.previous_key_proof().empty()) {
    applicant.previous_key = PublicKeyOf(request.previous_key_proof(), session).value_or("");
  }
  applicant.last_issued = issuer.LastIssued(request.name());
  applicant.admitted_ago_ms = AdmittedAgoMs(request.name());
  applicant.in_use = node_->MemberCertificates()[request.name()];
  SOTTO_ASSIGN_OR_RETURN(applicant.reuse, CheckName(applicant, issuer));
  applicant.guest.reuses_name = applicant.reuse.is_own;
  SOTTO_RETURN_IF_ERROR(
      invitations_.Check(request.secret(), applicant.guest, UnixSeconds()).status());
  return applicant;
}

// Revokes the certificates of the name's former host. Call it with replace_mutex_ held.
absl::Status JoinServer::Impl::Supersede(const Issuer& issuer, const Applicant& applicant) {
  const CertificateIdentity member{options_.cluster, CertificateRole::kNode, applicant.guest.name};
  const int64_t until_ms = applicant.reuse.revoke_until_ms;
  if (SupersededUntilMs(node_->Trust()->record(), member.name) != applicant.superseded_ms) {
    return Refused("NAME_TAKEN", absl::StrCat("another host has just joined as ", member.name));
  }
  // Release de741cc ignores the entry, and would mistake the new host for the former one.
  if (HasEarlierRelease(*node_->View())) {
    const TrustStoreRef trust = node_->Trust();
    if (trust->evictions().size() >= Evictions::kMax / 2 &&
        trust->evictions().UntilMs(member.name) == 0) {
      return Refused("EVICTIONS_FULL",
                     absl::StrCat("reusing the name ", member.name,
                                  " needs an eviction while a member runs an earlier release, and "
                                  "the list of evicted hosts is half full. Upgrade or forget those "
                                  "members, or choose another name"));
    }
    SOTTO_RETURN_IF_ERROR(RevokeReplaced(*node_, issuer, member, until_ms));
  }
  SOTTO_ASSIGN_OR_RETURN(
      const std::string line,
      issuer.SignEntry(member.cluster, SupersededEntry(applicant.guest, until_ms)));
  return PublishLines(*node_, line);
}

// Uses the token and returns the new certificate with its chain.
absl::StatusOr<std::string> JoinServer::Impl::Admit(const invite::JoinRequest& request,
                                                    const std::string& session,
                                                    Applicant applicant) {
  const CertificateIdentity member{options_.cluster, CertificateRole::kNode, request.name()};
  const bool supersedes = applicant.reuse.revoke_until_ms != 0;
  // Anyone can prove some key, so a group token must not spend an eviction on that proof.
  const bool is_rejoin = !applicant.previous_key.empty() && !applicant.reuse.is_own &&
                         applicant.grant.mark.group.empty();
  const bool may_replace = applicant.grant.is_for_name || is_rejoin;
  std::unique_lock one_at_a_time(replace_mutex_, std::defer_lock);
  if (may_replace || supersedes) one_at_a_time.lock();
  SOTTO_ASSIGN_OR_RETURN(const Issuer before, OpenIssuer());
  if (supersedes) SOTTO_RETURN_IF_ERROR(Supersede(before, applicant));
  const CertificateRef last = before.LastIssued(member.name);
  const TrustStoreRef trust = node_->Trust();
  const bool is_repeat = HasKey(last, applicant.key);
  const int64_t until_ms = is_repeat || !may_replace
                               ? 0
                               : ReplacementUntilMs(trust->record(), member.name,
                                                    {last, applicant.in_use}, UnixMillis());
  const int64_t revoked_ms = std::max(until_ms, SupersededUntilMs(trust->record(), member.name));
  applicant.guest.admitted_ms = is_repeat
                                    ? AdmittedMs(*last)
                                    : std::max({UnixMillis(), revoked_ms + kAdmissionMarginMs,
                                                EarliestAdmissionMs(trust->record(), member.name)});
  // From here on the guest may repeat its request if the answer is lost.
  SOTTO_RETURN_IF_ERROR(invitations_.Use(request.secret(), applicant.guest, UnixSeconds()));
  if (until_ms != 0) SOTTO_RETURN_IF_ERROR(RevokeReplaced(*node_, before, member, until_ms));
  // The issuer dates the admission after the evictions that it reads from the disk.
  if (!is_repeat) SOTTO_RETURN_IF_ERROR(AwaitStoredEviction(*node_, options_.state_dir, member));
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, OpenIssuer());
  const Admission admission{applicant.guest.admitted_ms, applicant.grant.mark,
                            applicant.reuse.is_own && !is_repeat};
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                         issuer.Sign(member, request.certificate_request(), session, admission));
  NoteAdmission(member.name);
  if (applicant.preshared == JoinRole::kIssuer) {
    SOTTO_RETURN_IF_ERROR(RecordNewIssuer(*node_, issuer, member, AdmittedMs(*certificate)));
  }
  if (one_at_a_time.owns_lock()) one_at_a_time.unlock();
  SOTTO_RETURN_IF_ERROR(TellMembers(member.name, *certificate));
  return ChainOf(*certificate, issuer);
}

absl::StatusOr<invite::JoinAnswer> JoinServer::Impl::Answer(const invite::JoinRequest& request,
                                                            const std::string& session) {
  SOTTO_ASSIGN_OR_RETURN(const Applicant applicant, CheckRequest(request, session));
  SOTTO_ASSIGN_OR_RETURN(ClusterGift gift, options_.gift());
  const absl::Cleanup wipe = [&gift] {
    WipeText(&gift.key);
    WipeText(&gift.kek);
  };
  invite::JoinAnswer answer;
  answer.set_is_check(request.check_only());
  if (!request.check_only()) {
    SOTTO_ASSIGN_OR_RETURN(*answer.mutable_certificate(), Admit(request, session, applicant));
    AddContacts(*node_, &answer);
    answer.set_key(gift.key);
    answer.set_kek(gift.kek);
  }
  const TlsMaterial trust = node_->Tls();
  answer.set_cluster(options_.cluster);
  answer.set_authority(trust.ca_pem);
  answer.set_revoked(trust.crl_pem);
  answer.set_evicted(trust.evicted);
  answer.set_uses_kek(!gift.kek.empty());
  // The new key is known if the host repeats an interrupted rejoin.
  answer.set_knows_previous_key(HasKey(applicant.last_issued, applicant.previous_key) ||
                                HasKey(applicant.last_issued, applicant.key) ||
                                HasKey(applicant.in_use, applicant.previous_key));
  answer.set_profile(gift.profile);
  answer.set_store_url(gift.store_url);
  return answer;
}

JoinServer::JoinServer(Options options) : impl_(std::make_unique<Impl>(std::move(options))) {}
JoinServer::~JoinServer() = default;
void JoinServer::Begin(Node* node) { impl_->Begin(node); }
void JoinServer::Stop() { impl_->Stop(); }
absl::StatusOr<InviteToken> JoinServer::Invite(const InviteParams& params) {
  return impl_->Invite(params);
}
absl::StatusOr<std::vector<TokenInfo>> JoinServer::ListTokens() { return impl_->ListTokens(); }
absl::StatusOr<UnconfirmedIssuers> JoinServer::RevokeToken(const std::string& id) {
  return impl_->RevokeToken(id);
}
void JoinServer::Receive(int fd) { impl_->Receive(fd); }
absl::Status JoinServer::Reconcile() { return impl_->Reconcile(); }
absl::StatusOr<RevokedTokens> JoinServer::RevokeTokensOf(const std::string& name) {
  return impl_->RevokeTokensOf(name);
}
absl::StatusOr<size_t> JoinServer::EndInvitations() { return impl_->EndInvitations(); }

}  // namespace sotto
