#include "tests/sim/ca_node.h"

#include <algorithm>
#include <exception>
#include <map>
#include <utility>

#include "absl/base/config.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "tests/sim/cached_openssl.h"

#ifdef ABSL_HAVE_THREAD_SANITIZER
#include <sanitizer/tsan_interface.h>
#endif

namespace sotto::rotation_sim {
namespace {

constexpr int64_t kAgentTickMs = 5'000;
constexpr int64_t kDetectionMs = 5'000;

// Unwinds a waiting step whose process has crashed.
struct ProcessEnded : std::exception {};

std::string DigestLine(const TrustStore& trust) {
  return absl::StrCat(std::string(kRecordDigestPrefix), trust.record().Digest());
}

}  // namespace

CaWorld::CaWorld(uint64_t seed) : World(seed) { ResetOpenSsl(); }

bool CaWorld::Wait(int64_t timeout_ms, const std::function<bool()>& is_done) {
  const StorageScope outside_of_hosts(nullptr);
  const int64_t until_ms = now_ms + timeout_ms;
  After(timeout_ms, [] {});
  while (!is_done()) {
    if (now_ms >= until_ms || has_failed()) return false;
    const auto event = events.extract(events.begin());
    now_ms = event.key();
    event.mapped()();
  }
  return true;
}

CaNode* CaWorld::NodeOf(const std::string& name) const {
  const auto node = nodes.find(name);
  return node == nodes.end() ? nullptr : node->second.get();
}

// ---- the process --------------------------------------------------------------------------------

absl::Status CaNode::Start(CaWorld* world, Host* host) {
  const StorageScope disk(&host->storage);
  const auto node = std::make_shared<CaNode>(world, host);
  ++host->boots;
  SOTTO_RETURN_IF_ERROR(node->Open());
  world->nodes[host->name] = node;
  return absl::OkStatus();
}

absl::Status CaNode::Open() {
  AgentConfig config;
  config.node.cluster = kCluster;
  config.node.name = host_.name;
  config.node.state_dir = host_.directory;
  config.tls.ca = host_.directory + "/ca.crt";
  config.tls.cert = host_.directory + "/node.crt";
  config.tls.key = host_.directory + "/node.key";
  SOTTO_ASSIGN_OR_RETURN(const TlsFiles files, ReadTlsFiles(config));
  SOTTO_RETURN_IF_ERROR(ReloadTls(ToMaterial(files)));
  tls_ = std::make_unique<TlsIdentity>(config, files, std::bind_front(&CaNode::Log, this),
                                       [this] { return UnixS(); });
  SOTTO_RETURN_IF_ERROR(tls_->Begin(this));
  roster_ = std::make_unique<Roster>(Roster::Options{.state_dir = host_.directory});

  const CertContext context{
      kCluster, host_.name, host_.directory, this, std::bind_front(&CaNode::Wake, this), [] {
        return false;
      }};
  const auto replace_secrets = [this] {
    if (host_.storage.is_database_away) return absl::UnavailableError("the database is down");
    world_.Note("secrets_replaced", host_.name);
    for (const auto& [name, node] : world_.nodes) {
      if (name != host_.name && Accepts(*node))
        world_.Fail("reset: " + name + " can get the new key");
    }
    return absl::OkStatus();
  };
  issuers_ = std::make_unique<IssuerService>(context, tls_->keeper().get());
  ca_ = std::make_unique<CaKeeper>(
      context, CaReset::Parts{config, replace_secrets, [this] { return tls_->Reload(); }},
      roster_.get(), [this] { issuers_->Wake(); });
  slots_ = {{issuers_.get(), IssuerService::kPause},
            {&issuers_->rounds()},
            {ca_.get(), CaKeeper::kPause}};
  issuers_->Begin(&queries_);
  After(world_.Between(1, 1'000), [this] { Probe(); });
  After(world_.Between(1, kAgentTickMs), [this] { Tick(); });
  return absl::OkStatus();
}

void CaNode::After(int64_t delay_ms, std::function<void()> event) {
  world_.After(delay_ms, [this, weak = weak_from_this(), run = std::move(event)] {
    const std::shared_ptr<CaNode> held = weak.lock();
    if (held == nullptr || world_.NodeOf(host_.name) != this) return;
    const StorageScope disk(&host_.storage);
    try {
      run();
    } catch (const ProcessEnded&) {
      return world_.Count("crash_in_step");
    }
    LosePowerIfDue();
  });
}

void CaNode::LosePowerIfDue() {
  if (!host_.is_losing_power || host_.storage.writes_left != 0) return;
  world_.Note("lost_power", host_.name);
  world_.nodes.erase(host_.name);
}

void CaNode::Command(const std::function<void()>& command) {
  After(20, [this, command] { SlotOf(ca_.get()).is_stepping ? Command(command) : command(); });
}

CaNode::Slot& CaNode::SlotOf(const Reconciler* reconciler) {
  return *std::ranges::find(slots_, reconciler, &Slot::reconciler);
}

void CaNode::Wake(Reconciler* reconciler) {
  Slot& slot = SlotOf(reconciler);
  slot.is_woken = true;
  if (std::exchange(slot.is_busy, true)) return;
  After(world_.Between(1, 20), [this, &slot] {
    slot.is_woken = false;
    slot.is_stepping = true;
    if (slot.reconciler->Step()) slot.is_woken = true;
    slot.is_stepping = false;
    After(slot.pause.count(), [this, &slot] {
      slot.is_busy = false;
      if (slot.is_woken) Wake(slot.reconciler);
    });
  });
}

void CaNode::Tick() {
  for (const Slot& slot : slots_) {
    if (!slot.is_busy && slot.reconciler->IsDue()) Wake(slot.reconciler);
  }
  After(kAgentTickMs, [this] { Tick(); });
}

void CaNode::Wait(int64_t timeout_ms, const std::function<bool()>& is_done) {
  LosePowerIfDue();
#ifdef ABSL_HAVE_THREAD_SANITIZER
  // Other hosts run inside this call. A fiber tells TSan that they do not hold this host's locks.
  static std::map<void*, void*> inner_fibers;
  void* const outer = __tsan_get_current_fiber();
  void*& inner = inner_fibers[outer];
  if (inner == nullptr) inner = __tsan_create_fiber(0);
  __tsan_switch_to_fiber(inner, 0);
  world_.Wait(timeout_ms, is_done);
  __tsan_switch_to_fiber(outer, 0);
#else
  world_.Wait(timeout_ms, is_done);
#endif
  if (world_.NodeOf(host_.name) != this || world_.has_failed()) throw ProcessEnded();
}

bool CaNode::Sleep(std::chrono::milliseconds pause) {
  Wait(pause.count(), [] { return false; });
  return true;
}

void CaNode::Log(const LogRecord& record) {
  std::string details = host_.name;
  for (const auto& [key, value] : record.fields) {
    if (key != "message")
      absl::StrAppend(&details, " ", value);  // a message may hold a random path
  }
  world_.Note(record.event, details);
}

absl::Status CaNode::Unmodelled() {
  world_.Fail("a reconciler uses a method that the CA simulation does not model");
  return absl::UnimplementedError("not modelled");
}

std::string CaNode::Health() const {
  std::vector<HealthNote> notes = ca_->Notes();
  issuers_->AddNotes(&notes);
  std::string text;
  for (const HealthNote& note : notes) absl::StrAppend(&text, note.code, ": ", note.text, "\n");
  return text;
}

// ---- trust --------------------------------------------------------------------------------------

bool CaNode::Verifies(const TrustStore& trust, const Certificate& subject,
                      const std::vector<RecordEntry>& crosses) const {
  std::string cas;
  for (const CertificateRef& one : trust.authorities()) cas += AuthorityName(*one);
  for (const RecordEntry& cross : crosses) cas += cross.subject;
  const auto [verdict, is_new] =
      world_.verdicts.try_emplace({trust.evictions().Digest(), subject.sha256(), cas});
  if (!is_new) return verdict->second;
  std::vector<CertificateRef> chain;
  for (const RecordEntry& cross : crosses) {
    const std::vector<uint8_t> der(cross.value.begin(), cross.value.end());
    chain.push_back(Certificate::FromDer(der).value());
  }
  return verdict->second = trust.Verify(subject, chain, CertificateRole::kNode, kAnyTime).ok();
}

bool CaNode::Accepts(const CaNode& peer) const {
  const Certificate& theirs = *peer.certificate_;
  return IsValidAt(theirs, UnixS()) &&
         (Verifies(*trust_, theirs) ||
          Verifies(*trust_, theirs, peer.trust_->record().Entries("ca-cross")));
}

absl::Status CaNode::ReloadTls(const TlsMaterial& tls) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> chain,
                         Certificate::AllFromPem(tls.cert_pem));
  return Load(tls.ca_pem, chain.front(),
              tls.evicted == in_use_.evicted ? tls.evicted : in_use_.evicted + tls.evicted);
}

absl::Status CaNode::Load(std::string ca_pem, const CertificateRef& own,
                          const std::string& record) {
  TrustStoreRef& next = world_.trust_stores[ca_pem + record];
  if (next == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(next, TrustStore::Create(ca_pem, "", kCluster,
                                                    world_.trust_stores.size(), nullptr, record));
  }
  if (!Verifies(*next, *own))
    return next->Verify(*own, {}, CertificateRole::kNode, kAnyTime).status();
  if (trust_ != nullptr && next->record().Digest() != trust_->record().Digest()) {
    is_record_stored_ = false;
    After(world_.Between(1, 20), [this] { StoreRecord(); });
  }
  trust_ = next;
  certificate_ = own;
  configured_cas_ = std::move(ca_pem);
  in_use_ = {"", ToPem(*own), "", ""};
  for (const CertificateRef& one : trust_->authorities()) in_use_.ca_pem += ToPem(*one);
  in_use_.evicted = trust_->record().Text();
  SetMember(host_.name, {true, host_.boots, own});
  for (auto& [name, member] : members_) {
    if (member.certificate == nullptr || Verifies(*trust_, *member.certificate)) continue;
    member = {false, member.boot, nullptr, world_.now_ms};
  }
  return absl::OkStatus();
}

void CaNode::LearnRecord(std::string_view lines) {
  ClusterRecord known = trust_->record();
  if (!known.Merge(lines, kCluster, trust_->authorities())) return;
  const size_t known_cas = trust_->record().Entries("ca-new").size();
  if (!Load(configured_cas_, certificate_, in_use_.evicted + known.Text()).ok()) return;
  if (trust_->record().Entries("ca-new").size() > known_cas) LearnRecord(lines);
}

absl::Status CaNode::MergeRecord(std::string_view lines) {
  LearnRecord(lines);
  if (trust_->record().Covers(lines)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, "RECORD_INVALID", "a line was rejected");
}

void CaNode::StoreRecord() {
  if (is_record_stored_) return;
  record_status_ = tls_->keeper()->StoreRecord(in_use_.evicted);
  is_record_stored_ = record_status_.ok();
}

// ---- members ------------------------------------------------------------------------------------

void CaNode::SetMember(const std::string& name, Member member) {
  const auto former = members_.find(name);
  if (name == host_.name || former == members_.end() ||
      former->second.is_alive != member.is_alive) {
    view_ = nullptr;
    is_roster_current_ = false;
  }
  members_[name] = std::move(member);
}

std::shared_ptr<const NodeView> CaNode::View() const {
  if (view_ == nullptr) {
    view_ = std::make_shared<NodeView>();
    const auto claims = std::make_shared<AliveClaims>();
    claims->addresses.emplace_back();
    claims->software = "sim";
    claims->capabilities = kCapabilityState;
    for (const auto& [name, member] : members_) {
      MemberInfo& info = view_->members.emplace_back();
      info.name = name;
      info.state = member.is_alive ? MemberState::kAlive : MemberState::kDead;
      info.incarnation = Incarnation::Of(member.boot, 0);
      info.since = InstantOf(member.since_ms);
      info.claims = claims;
      info.is_self = name == host_.name;
    }
  }
  view_->now = Now();
  view_->record_status = record_status_;
  view_->certificate_not_after_unix_s = certificate_->not_after_unix_s();
  return view_;
}

std::map<std::string, CertificateRef> CaNode::MemberCertificates() const {
  std::map<std::string, CertificateRef> all;
  for (const auto& [name, member] : members_) {
    if (member.certificate != nullptr) all.emplace_hint(all.end(), name, member.certificate);
  }
  return all;
}

absl::Status CaNode::Forget(std::string_view name) {
  members_.erase(std::string(name));
  view_ = nullptr;
  roster_->Forget(std::string(name));
  ca_->Forget(name);
  return roster_->Save();
}

CaNode* CaNode::Reach(const std::string& name) const {
  CaNode* peer = world_.NodeOf(name);
  return peer && peer->host_.side == host_.side && Accepts(*peer) && peer->Accepts(*this) ? peer
                                                                                          : nullptr;
}

void CaNode::Probe() {
  for (const Host& other : world_.hosts) {
    if (&other == &host_) continue;
    Member member =
        members_.contains(other.name) ? members_[other.name] : Member{false, 0, nullptr};
    if (const CaNode* peer = Reach(other.name)) {
      if (!member.is_alive || member.boot != other.boots) {
        Sync(other.name);
        issuers_->OnMemberAlive();
        member.since_ms = world_.now_ms;
      }
      SetMember(other.name,
                {true, other.boots, peer->certificate_, member.since_ms, world_.now_ms});
    } else if (member.is_alive && world_.now_ms > member.heard_ms + kDetectionMs) {
      SetMember(other.name, {false, member.boot, member.certificate, world_.now_ms});
    }
  }
  if (!is_roster_current_) {
    roster_->Update(*View(), [](const std::string&) { return int64_t{1}; });
    is_roster_current_ = roster_->Save().ok();
  }
  if (world_.rng.Chance(1, 30)) SyncSoon();
  StoreRecord();
  After(1'000, [this] { Probe(); });
}

void CaNode::SyncSoon() { Sync(world_.hosts[world_.rng.Below(world_.hosts.size())].name); }

void CaNode::Sync(const std::string& name) {
  CaNode* peer = Reach(name);
  if (peer == nullptr || DigestLine(*peer->trust_) == DigestLine(*trust_)) return;
  peer->LearnRecord(in_use_.evicted);
  LearnRecord(peer->in_use_.evicted);
}

// ---- queries ------------------------------------------------------------------------------------

absl::Status CaNode::TakeQueryToken() {
  const ProtocolOptions limits;
  const int64_t cost_ms = 1'000 / limits.events_per_s;
  const int64_t paid_ms = std::max(queries_paid_ms_, world_.now_ms) + cost_ms;
  if (paid_ms > world_.now_ms + limits.event_burst * cost_ms) {
    world_.Count("rate_limited");
    return CodedError(absl::StatusCode::kResourceExhausted, "EVENT_RATE_LIMITED",
                      "too many queries");
  }
  queries_paid_ms_ = paid_ms;
  return absl::OkStatus();
}

absl::StatusOr<size_t> CaNode::Send(const QueryParams& query,
                                    const std::shared_ptr<Answers>& answers) {
  SOTTO_RETURN_IF_ERROR(
      SendWithinBudget([this] { return TakeQueryToken(); },
                       [this](std::chrono::milliseconds pause) { return Sleep(pause); }));
  std::vector<std::string> names = query.filter.names;
  if (names.empty()) {
    for (const auto& member : members_) names.push_back(member.first);
  }
  std::erase_if(names, [this](const std::string& name) {
    return !members_.contains(name) || !members_[name].is_alive;
  });
  for (const std::string& name : names) {
    const auto is_lost = [&] {
      return name != host_.name && world_.rng.Below(100) < world_.loss_percent;
    };
    if (is_lost()) continue;
    const auto into = is_lost() ? std::make_shared<Answers>() : answers;
    if (CaNode* peer = Reach(name)) {
      peer->After(world_.Between(1, 200), [peer, from = host_.name, query, into] {
        (*into)[peer->host_.name] = peer->Answer(from, query);
      });
    } else if (world_.Find(name) == nullptr) {
      (*into)[name] = world_.answer_for_crowd(name, query);
    }
  }
  return names.size();
}

absl::StatusOr<AgentEnv::Answers> CaNode::Ask(QueryParams params) {
  const auto answers = std::make_shared<Answers>();
  SOTTO_ASSIGN_OR_RETURN(const size_t asked, Send(params, answers));
  Wait(ExtendedTimeout(*View(), params).count(), [&] { return answers->size() == asked; });
  return *answers;
}

std::string CaNode::Answer(const std::string& from, const QueryParams& query) {
  if (query.name == kAgentQueryName)
    return queries_.Answer({from, query.name, query.payload, {}, {}});
  if (query.name == kCertificateDueQueryName) {
    return tls_->keeper()->Request(
        *certificate_, IsSuccessor(query.payload, *certificate_, trust_->authorities()));
  }
  if (query.name == kCertificateQueryName) {
    tls_->keeper()->Take(query.payload, Tls());
    return "";
  }
  LearnRecord(query.payload);
  const bool is_same = query.payload.ends_with(DigestLine(*trust_));
  if (!is_same) After(world_.Between(1, 500), [this, from] { Sync(from); });
  if (!is_same && !trust_->record().Covers(query.payload)) return "";
  StoreRecord();
  return std::string(is_record_stored_ ? kEvictedAnswer : kRecordUnwritableAnswer);
}

absl::StatusOr<RecordSpread> CaNode::SpreadRecord(std::string_view lines,
                                                  std::chrono::milliseconds timeout,
                                                  ExtraTime /*extra*/) {
  if (!lines.empty()) SOTTO_RETURN_IF_ERROR(MergeRecord(lines));
  QueryParams query;
  query.name = kEvictedQueryName;
  query.payload = std::string(lines) + DigestLine(*trust_);
  query.timeout = timeout;
  const Answers answers = Ask(query).value_or(Answers());
  std::vector<std::string> live;
  for (const auto& [name, member] : members_) {
    if (member.is_alive) live.push_back(name);
  }
  return ClassifyRecordAnswers(live, answers);
}

}  // namespace sotto::rotation_sim
