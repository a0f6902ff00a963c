#include "gossip/node/trust_manager.h"

#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/kept_evictions.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "crypto/pki/vouching.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/stream_channel.h"
#include "gossip/node/app_events.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/node/key_exchange.h"
#include "gossip/node/node_context.h"
#include "gossip/node/spread_record.h"
#include "gossip/node/statement_signer.h"
#include "gossip/node/tls_material.h"
#include "gossip/node/view_changes.h"
#include "gossip/node/view_publisher.h"
#include "gossip/wire/verified_store.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

constexpr uint64_t kFirstTrustGeneration = 1;

// Checks the node's own certificate at the time `unix_s`, which may be kAnyTime.
absl::StatusOr<LoadedTls> MakeLoadedTls(CredentialsRef credentials, TrustStoreRef trust,
                                        const std::string& name, int64_t unix_s,
                                        const TlsContext* previous = nullptr) {
  SOTTO_ASSIGN_OR_RETURN(TlsContextRef context,
                         TlsContext::Create(credentials, trust, kAlpnSync, unix_s, previous));
  SOTTO_ASSIGN_OR_RETURN(const CertificateIdentity who, credentials->certificate()->Identity());
  if (who.name != name) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kCertWrongName,
                      absl::StrCat("the certificate was issued to node \"", who.name,
                                   "\", but this node is \"", name, "\""));
  }
  return LoadedTls{std::move(credentials), std::move(trust), std::move(context)};
}

// The error has the code of the first defect, and describes all.
absl::Status CheckNoDefects(const Credentials& configured, const TrustStore& trust) {
  const std::vector<absl::Status> defects = FindDefects(configured, trust);
  if (defects.size() < 2) return defects.empty() ? absl::OkStatus() : defects.front();
  std::string text;
  for (const absl::Status& one : defects)
    absl::StrAppend(&text, text.empty() ? "" : "; ", one.message());
  return CodedError(defects.front().code(), ErrorCode(defects.front()), text);
}

// The configured text, unless the cluster record has replaced a CA.
std::string TrustedPem(const TrustStore& trust, const std::string& configured) {
  const ClusterRecord& record = trust.record();
  if (record.Entries("ca-new").empty() && record.Entries("ca-retired").empty()) return configured;
  std::string pem;
  for (const CertificateRef& ca : trust.authorities()) pem += ToPem(*ca);
  return pem;
}

}  // namespace

absl::StatusOr<LoadedTls> LoadInitialTls(const NodeOptions& options) {
  const TlsMaterial& tls = options.tls;
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef configured,
                         Credentials::FromPem(tls.cert_pem, tls.key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      TrustStoreRef trust,
      TrustStore::Create(tls.ca_pem, tls.crl_pem, options.cluster, kFirstTrustGeneration,
                         options.shared_cache ? options.shared_cache->issuers() : nullptr,
                         tls.evicted, tls.members));
  SOTTO_RETURN_IF_ERROR(CheckNoDefects(*configured, *trust));
  SOTTO_ASSIGN_OR_RETURN(CredentialsRef credentials,
                         NodeCredentials(configured, *trust, options.name));
  return MakeLoadedTls(std::move(credentials), std::move(trust), options.name, kAnyTime);
}

TrustManager::TrustManager(NodeContext& context, StatementSigner& signer, KeyExchange& keys,
                           AppEvents& events, ViewPublisher& views, const NodeOptions& options,
                           const LoadedTls& loaded)
    : context_(context),
      signer_(signer),
      keys_(keys),
      events_(events),
      views_(views),
      courier_(options.certificates),
      material_(options.tls),
      store_(loaded.trust),
      tls_(loaded.context),
      generation_(kFirstTrustGeneration) {
  // A join and earlier releases store only the record. The next start may lack its CA.
  if (courier_ && !KeptEvictionsOf(*store_).IsStoredIn(material_.evicted)) {
    record_writer_.OnChanged();
  }
  material_.evicted = store_->record().Text();
  context_.protocol().SetGroupRules(GroupRulesOf(store_->record()),
                                    MemberGroupOf(signer_.certificate()));
}

// ---- certificates -------------------------------------------------------------------------------

TlsMaterial TrustManager::TlsInUse() const {
  TlsMaterial used = material_;
  used.ca_pem = TrustedPem(*store_, material_.ca_pem);
  used.key_pem.clear();
  return used;
}

std::map<std::string, CertificateRef> TrustManager::CertificatesOf(
    const std::vector<MemberInfo>& members) const {
  std::map<std::string, CertificateRef> out;
  for (const MemberInfo& member : members) {
    if (member.owner == nullptr) continue;
    const CertificateRef found = context_.cache().FindCertificate(member.owner->certificate);
    if (found != nullptr) out[member.name] = found;
  }
  return out;
}

absl::Status TrustManager::ReloadTls(const TlsMaterial& material) {
  // The caller may pass back what TlsInUse returned. The node keeps the configured CAs then: they
  // verify the record's path to the current CA, which the next start needs.
  TlsMaterial next = material;
  if (next.ca_pem == TrustedPem(*store_, material_.ca_pem)) next.ca_pem = material_.ca_pem;
  const absl::StatusOr<LoadedTls> loaded = LoadReplacement(next);
  if (!loaded.ok()) return InTlsMaterial(loaded.status(), material);
  Apply(next, *loaded);
  return absl::OkStatus();
}

absl::StatusOr<LoadedTls> TrustManager::LoadReplacement(const TlsMaterial& material) const {
  // Each change of the record comes here. Parsing and testing the same key again would delay locks.
  const bool has_new_pair =
      material.cert_pem != material_.cert_pem || material.key_pem != material_.key_pem;
  CredentialsRef configured;
  if (has_new_pair || material.ca_pem != material_.ca_pem) {
    SOTTO_ASSIGN_OR_RETURN(configured, Credentials::FromPem(material.cert_pem, material.key_pem));
  }
  SOTTO_ASSIGN_OR_RETURN(
      TrustStoreRef trust,
      TrustStore::Create(material.ca_pem, material.crl_pem, context_.cluster(), generation_ + 1,
                         store_->issuers(), RecordToStore(*store_) + material.evicted,
                         material.members));
  // The next start will not remember any intermediate, so the files must work by themselves.
  if (configured) SOTTO_RETURN_IF_ERROR(CheckNoDefects(*configured, *trust));
  CredentialsRef credentials = tls_->credentials();
  if (has_new_pair) {
    SOTTO_ASSIGN_OR_RETURN(credentials, NodeCredentials(configured, *trust, context_.name()));
  }
  // A certificate that is valid now may be replaced only by another one that is valid now.
  const Certificate& current = signer_.certificate();
  const bool must_be_valid =
      credentials->certificate()->sha256() != current.sha256() &&
      store_->Verify(current, signer_.credentials()->chain(), CertificateRole::kNode, UnixSeconds())
          .ok();
  return MakeLoadedTls(std::move(credentials), std::move(trust), context_.name(),
                       must_be_valid ? UnixSeconds() : kAnyTime, tls_.get());
}

void TrustManager::Apply(const TlsMaterial& material, const LoadedTls& loaded) {
  const bool is_renewed =
      loaded.credentials->certificate()->sha256() != signer_.certificate().sha256();
  const bool has_new_record = loaded.trust->record().Digest() != store_->record().Digest();
  const bool has_same_trust = loaded.trust->fingerprint() == store_->fingerprint();
  const bool must_store =
      has_new_record || KeptEvictionsOf(*loaded.trust).line() != KeptEvictionsOf(*store_).line();
  ++generation_;
  signer_.SetCredentials(loaded.credentials);
  store_ = loaded.trust;
  tls_ = loaded.context;
  material_ = material;
  material_.evicted = store_->record().Text();
  if (has_new_record) keys_.OnRecordChanged(store_->record());
  if (must_store) {
    if (courier_) record_writer_.OnChanged();
    StoreRecord();
  }
  Protocol& protocol = context_.protocol();
  std::vector<Hash256> untrusted;
  for (const StatementCache::Refused& refused : context_.cache().SetTrust(store_, UnixSeconds())) {
    untrusted.push_back(refused.certificate);
    // The cache also holds certificates that their members have replaced.
    const std::optional<MemberInfo> member = protocol.Find(refused.name);
    if (member && member->owner && member->owner->certificate != refused.certificate) continue;
    context_.reporter().Refuse(refused.why, refused.name);
    context_.reporter().Log(LogLevel::kWarn, "certificate_refused",
                            {{"peer", refused.name}, {"error", Describe(refused.why)}});
  }
  signer_.CacheCertificate();
  CloseUntrustedStreams(has_same_trust);
  protocol.HandleUntrusted(SteadyNow(), untrusted);
  UpdateGroupRules();
  if (is_renewed) protocol.Reannounce(SteadyNow(), signer_.advertised());
  context_.RunActions();
  views_.Publish();
}

void TrustManager::UpdateGroupRules() {
  Protocol& protocol = context_.protocol();
  GroupRules rules = GroupRulesOf(store_->record());
  MemberGroup group = MemberGroupOf(signer_.certificate());
  if (rules == protocol.rules() && group == protocol.own_group()) return;
  protocol.SetGroupRules(std::move(rules), std::move(group));
  on_rules_();
}

std::string TrustManager::AnswerCertificateQuery(const ReceivedQuery& query) {
  if (!courier_) return {};
  if (query.name == kCertificateDueQueryName) {
    const Certificate& used = signer_.certificate();
    return courier_->Request(used, WantsEarlyRenewal(query.payload, used, *store_));
  }
  if (context_.IsDiskQueueFull()) return {};
  context_.RunAsDiskWork([this, courier = courier_, certificate = query.payload,
                          used = TlsInUse()]() -> std::function<void()> {
    std::optional<TlsMaterial> renewed = courier->Take(certificate, used);
    if (!renewed) return nullptr;
    return [this, material = *std::move(renewed)] { UseRenewed(material); };
  });
  return {};
}

void TrustManager::UseRenewed(TlsMaterial renewed) {
  // A renewal changes neither of these, and they may have changed while it was stored.
  renewed.ca_pem = material_.ca_pem;
  renewed.crl_pem = material_.crl_pem;
  const absl::Status status = ReloadTls(renewed);
  if (status.ok()) return;
  context_.reporter().Log(LogLevel::kError, "certificate_not_renewed",
                          {{"error", Describe(status)}});
}

// ---- the cluster record -------------------------------------------------------------------------

void TrustManager::MergeRecord(std::string_view lines) {
  ClusterRecord known = store_->record();
  if (!known.Merge(lines, context_.cluster(), store_->authorities())) return;
  TlsMaterial next = material_;
  next.evicted = known.Text();
  const size_t known_cas = store_->record().Entries("ca-new").size();
  // This fails if the lines evict this node. The other members enforce that.
  if (const absl::Status status = ReloadTls(next); !status.ok()) {
    context_.reporter().Log(LogLevel::kError, "eviction_not_taken", {{"error", Describe(status)}});
    return;
  }
  context_.reporter().Log(LogLevel::kInfo, "evictions",
                          {{"known", absl::StrCat(known.evictions().size())}});
  // A CA that these lines have introduced may have signed some of the others.
  if (store_->record().Entries("ca-new").size() > known_cas) MergeRecord(lines);
}

std::optional<std::string> TrustManager::AnswerRecordQuery(const ReceivedQuery& query) {
  MergeRecord(query.payload);
  const ClusterRecord& record = store_->record();
  const size_t last_line = query.payload.rfind('\n') + 1;  // 0 if there is only one
  const std::string_view last = std::string_view(query.payload).substr(last_line);
  const bool is_same = last == absl::StrCat(std::string(kRecordDigestPrefix), record.Digest());
  const bool is_covered = is_same || record.Covers(query.payload);
  if (!is_same && last.starts_with(kRecordDigestPrefix)) {
    const bool is_direct =
        FetchesRecordFromSender(context_.name(), query.id, CountLiving(*views_.View()));
    keys_.SeekKeys(is_direct ? query.from : "");
  }
  if (!is_covered) return std::string();
  if (record_writer_.is_durable()) return std::string(kEvictedAnswer);
  if (record_writer_.IsOverdue(SteadyNow())) return std::string(kRecordUnwritableAnswer);
  record_writer_.Hold(query.id);
  StoreRecord();
  return std::nullopt;
}

void TrustManager::StoreRecord() {
  const Instant now = SteadyNow();
  if (record_writer_.CheckTimeout(now)) ReportRecordStatus(/*has_changed=*/true);
  if (!record_writer_.BeginWrite(now)) return;
  context_.RunAsDiskWork([this, courier = courier_, record = RecordToStore(*store_)] {
    return [this, status = courier->StoreRecord(record)] { OnRecordStored(status); };
  });
}

void TrustManager::OnRecordStored(const absl::Status& status) {
  const bool has_changed = status != record_writer_.status();
  record_writer_.EndWrite(status);
  ReportRecordStatus(has_changed);
  // After a failure, the periodic call retries.
  if (status.ok()) StoreRecord();
}

void TrustManager::ReportRecordStatus(bool has_changed) {
  const absl::Status status = record_writer_.status();
  if (has_changed && !status.ok()) {
    context_.reporter().Log(
        LogLevel::kWarn, "evictions_not_kept",
        {{"code", ErrorCode(status)}, {"message", std::string(status.message())}});
  }
  if (has_changed) views_.Publish();
  for (const Hash256& query : record_writer_.TakeHeld()) {
    events_.Answer(query, status.ok() ? kEvictedAnswer : kRecordUnwritableAnswer).IgnoreError();
  }
}

// ---- streams ------------------------------------------------------------------------------------

void TrustManager::TrackStream(std::weak_ptr<StreamChannel> stream) {
  streams_.push_back(std::move(stream));
}

void TrustManager::ForgetFinishedStreams() {
  std::erase_if(streams_, [](const auto& weak) { return weak.expired(); });
}

void TrustManager::CloseStreams() {
  for (const auto& weak : streams_) {
    if (const auto stream = weak.lock()) stream->Close();
  }
}

void TrustManager::CloseUntrustedStreams(bool has_same_trust) {
  for (const auto& weak : streams_) {
    const auto stream = weak.lock();
    if (!stream) continue;
    // A handshake in progress would verify the peer against the previous trust store.
    const CertificateRef& peer = stream->peer().certificate;
    // Verifying every vouched peer again would stall the node at each of its renewals.
    const bool is_verified = peer && stream->peer().verdict.ok() && has_same_trust;
    if (is_verified && IsVouched(*peer) && IsValidAt(*peer, UnixSeconds())) continue;
    if (!peer || !store_->Verify(*peer, {}, CertificateRole::kNode, UnixSeconds()).ok()) {
      stream->Close();
    }
  }
}

}  // namespace sotto
