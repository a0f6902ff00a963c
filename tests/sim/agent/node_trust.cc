// node.h: certificates and the cluster record, as in gossip/node/trust_manager.cc.
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/succession.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {
namespace {

bool Revokes(const ClusterRecord& record, const std::string& name, int64_t admitted_ms) {
  const RecordEntry* const superseded = record.Find("superseded", name);
  return record.evictions().UntilMs(name) >= admitted_ms ||
         (superseded != nullptr && superseded->version >= admitted_ms);
}

std::string DigestLine(const ClusterRecord& record) {
  return absl::StrCat(std::string(kRecordDigestPrefix), record.Digest());
}

}  // namespace

bool SimNode::Refuses(const Host& other) const {
  while (revoked_.size() <= other.index) {
    const Host& next = world_.hosts[revoked_.size()];
    revoked_.push_back(Revokes(record(), next.name, next.admitted_ms) ? 1 : 0);
  }
  return revoked_[other.index] != 0;
}

// The result is cached by the CAs alone, so the caller checks for a revocation first.
bool SimNode::Verifies(const TrustStore& trust, const Certificate& subject,
                       const std::vector<RecordEntry>& crosses) const {
  std::string cas;
  for (const CertificateRef& one : trust.authorities())
    absl::StrAppend(&cas, PrefixOf(one->sha256()), " ");
  for (const RecordEntry& cross : crosses) cas += cross.subject;
  const auto [verdict, is_new] = world_.verdicts.try_emplace({subject.sha256(), cas});
  if (!is_new) return verdict->second;
  std::vector<CertificateRef> chain;
  for (const RecordEntry& cross : crosses) {
    const std::vector<uint8_t> der(cross.value.begin(), cross.value.end());
    chain.push_back(Certificate::FromDer(der).value());
  }
  return verdict->second = trust.Verify(subject, chain, CertificateRole::kNode, kAnyTime).ok();
}

bool SimNode::Accepts(const SimNode& peer) const {
  if (handshakes_.size() <= peer.host_.index) handshakes_.resize(peer.host_.index + 1);
  Handshake& last = handshakes_[peer.host_.index];
  if (last.peer_version != peer.tls_version_) {
    const Certificate& theirs = *peer.certificate_;
    last.peer_version = peer.tls_version_;
    last.succeeds =
        !Refuses(peer.host_) &&
        (Verifies(*trust_, theirs) || Verifies(*trust_, theirs, peer.record().Entries("ca-cross")));
  }
  const int64_t now_s = UnixS();
  return last.succeeds && now_s >= peer.valid_from_s_ && now_s < peer.valid_until_s_;
}

absl::Status SimNode::ReloadTls(const TlsMaterial& tls) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> chain,
                         Certificate::AllFromPem(tls.cert_pem));
  return Load(tls.ca_pem, chain.front(),
              tls.evicted == in_use_.evicted ? tls.evicted : in_use_.evicted + tls.evicted);
}

absl::Status SimNode::Load(std::string ca_pem, const CertificateRef& own,
                           const std::string& lines) {
  TrustStoreRef& next = world_.trust_stores[ca_pem + lines];
  if (next == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(
        next, TrustStore::Create(ca_pem, "", kCluster, world_.trust_stores.size(), nullptr, lines));
  }
  if (Revokes(next->record(), host_.name, host_.admitted_ms) || !Verifies(*next, *own)) {
    SOTTO_RETURN_IF_ERROR(next->Verify(*own, {}, CertificateRole::kNode, kAnyTime).status());
  }
  const TrustStoreRef former = std::exchange(trust_, next);
  certificate_ = own;
  valid_from_s_ = own->not_before_unix_s();
  valid_until_s_ = own->not_after_unix_s();
  configured_cas_ = std::move(ca_pem);
  in_use_ = {"", ToPem(*own), "", ""};
  for (const CertificateRef& one : trust_->authorities()) in_use_.ca_pem += ToPem(*one);
  in_use_.evicted = record().Text();
  if (former && next->authorities().size() < former->authorities().size()) {
    ExcuseUnawaitedHosts(*this);
  }
  DropUntrusted();
  if (former == nullptr || former->record().Digest() == record().Digest()) return absl::OkStatus();
  world_.Note("record_learned", absl::StrCat(host_.name, " ", record().evictions().size()));
  courier()->OnRecord(record());
  CheckNewRecord(*this);
  writer_.OnChanged();
  StoreRecord();
  return absl::OkStatus();
}

void SimNode::DropUntrusted() {
  ++tls_version_;
  handshakes_.clear();
  revoked_.clear();
  view_ = nullptr;
  for (auto& [index, member] : members_) {
    const Host& host = world_.hosts[index];
    if (!member.certificate || (!Refuses(host) && Verifies(*trust_, *member.certificate))) continue;
    member.certificate = nullptr;
    member.claims = NoClaims();
    if (member.state == MemberState::kAlive) SetState(host, MemberState::kDead);
    PublishView();
  }
  std::erase_if(crowd_, [this](const auto& member) {
    return Revokes(record(), member.first, AdmittedMs(*member.second)) ||
           !Verifies(*trust_, *member.second);
  });
}

void SimNode::LearnRecord(std::string_view lines) {
  ClusterRecord known = record();
  if (!agent_ || !known.Merge(lines, kCluster, trust_->authorities())) return;
  const size_t known_cas = record().Entries("ca-new").size();
  // A node cannot load a record that evicts it.
  if (!Load(configured_cas_, certificate_, in_use_.evicted + known.Text()).ok()) return;
  if (record().Entries("ca-new").size() > known_cas) LearnRecord(lines);
}

absl::Status SimNode::MergeRecord(std::string_view lines) {
  LearnRecord(lines);
  if (record().Covers(lines)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, "RECORD_INVALID", "a line was rejected");
}

void SimNode::StoreRecord() {
  if (!writer_.BeginWrite(Now())) return;
  // The write runs on another thread, so the process can end before it.
  After(world_.Between(1, 80), [text = in_use_.evicted](SimNode& self) {
    const absl::Status status = self.agent_->tls->keeper()->StoreRecord(text);
    self.writer_.EndWrite(status);
    if (self.writer_.is_durable()) {
      self.host_.confirmed.record = text;
      self.host_.confirmed.evictions = self.record().evictions().Text();
      self.host_.confirmed.cas = self.configured_cas_;
    }
    for (const QueryId& query : self.writer_.TakeHeld()) {
      self.Answer(query, status.ok() ? kEvictedAnswer : kRecordUnwritableAnswer);
    }
    self.After(status.ok() ? 0 : 1'000, &SimNode::StoreRecord);
  });
}

void SimNode::AnswerRecordQuery(const ReceivedQuery& query) {
  LearnRecord(query.payload);
  const bool is_same = query.payload.ends_with(DigestLine(record()));
  if (!is_same && query.payload.find(kRecordDigestPrefix) != std::string::npos)
    SyncSoon(query.from);
  if (!is_same && !record().Covers(query.payload)) return Answer(query.id, "");
  if (writer_.is_durable()) return Answer(query.id, kEvictedAnswer);
  writer_.Hold(query.id);
  StoreRecord();
}

absl::StatusOr<RecordSpread> SimNode::SpreadRecord(std::string_view lines,
                                                   std::chrono::milliseconds timeout,
                                                   ExtraTime /*extra*/) {
  if (!lines.empty()) SOTTO_RETURN_IF_ERROR(MergeRecord(lines));
  QueryParams query;
  query.name = kEvictedQueryName;
  query.payload = std::string(lines) + DigestLine(record());
  query.timeout = timeout;
  const Answers answers = Ask(query).value_or(Answers());
  std::vector<std::string> live;
  const std::shared_ptr<const NodeView> view = View();
  for (const MemberInfo& member : view->members) {
    if (IsLiving(member.state)) live.push_back(member.name);
  }
  return ClassifyRecordAnswers(live, answers);
}

}  // namespace sotto::agent_sim
