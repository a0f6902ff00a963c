#include "gossip/wire/statement_cache.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "crypto/pki/limited_groups.h"
#include "crypto/pki/member_trust.h"
#include "crypto/sha256.h"
#include "gossip/base/bytes.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "sotto/said.h"

namespace sotto {
namespace {

bool IsOwnAnswerTo(std::string_view self, const Statement& statement, const Statement& sender) {
  const auto* answer = std::get_if<SaidAnswer>(statement.said.get());
  return answer != nullptr && answer->origin == self && statement.signer == sender.signer &&
         statement.certificate == sender.certificate;
}

}  // namespace

StatementCache::StatementCache(TrustStoreRef trust, StatementCacheOptions options,
                               std::shared_ptr<SharedCache> shared)
    : options_(options), shared_(std::move(shared)), store_(StoreFor(trust)) {}

std::shared_ptr<VerifiedStore> StatementCache::StoreFor(const TrustStoreRef& trust) const {
  return shared_ ? shared_->For(trust) : std::make_shared<VerifiedStore>(trust, options_.verified);
}

// ---- statements ---------------------------------------------------------------------------------

StatementResult StatementCache::Resolve(std::string_view bytes, int64_t now_unix_s) {
  return Resolve(bytes, now_unix_s, /*may_wait=*/true);
}

StatementResult StatementCache::ResolveFrom(const Statement& sender, std::string_view self,
                                            std::string_view bytes, int64_t now_unix_s) {
  return Resolve(bytes, now_unix_s, /*may_wait=*/true, &sender, self);
}

StatementResult StatementCache::TryResolve(std::string_view bytes, int64_t now_unix_s) {
  return Resolve(bytes, now_unix_s, /*may_wait=*/false);
}

StatementResult StatementCache::Resolve(std::string_view bytes, int64_t now_unix_s, bool may_wait,
                                        const Statement* sender, std::string_view self) {
  if (const StatementRef statement = store_->FindStatement(Sha256(bytes))) {
    absl::Status why;
    if (store_->FindTrusted(statement->certificate, now_unix_s, &why)) {
      return StatementVerified{statement, false};
    }
    // Its certificate was pushed out (ask for it again) or is no longer good.
    if (!why.ok()) return StatementDropped{DropReason::kUnknownCertificate, why};
  }
  UnverifiedStatement parsed;
  const DropReason reason = ParseStatement(bytes, &parsed);
  if (reason != DropReason::kNone) return StatementDropped{reason, absl::OkStatus()};
  if (parsed.cluster != trust()->cluster()) {
    return StatementDropped{DropReason::kSemantic, absl::OkStatus()};
  }
  absl::Status why;
  const std::optional<TrustedCertificate> signer =
      store_->FindTrusted(parsed.statement.certificate, now_unix_s, &why);
  if (signer && sender != nullptr && IsOwnAnswerTo(self, parsed.statement, *sender)) {
    parsed.statement.group = sender->group;
    return StatementVerified{std::make_shared<const Statement>(std::move(parsed.statement)), true};
  }
  if (signer) return VerifyNow(std::move(parsed), *signer);
  if (!why.ok()) return StatementDropped{DropReason::kUnknownCertificate, why};
  const StatementNeedsCertificate needs{parsed.statement.certificate, parsed.statement.signer};
  if (may_wait) Wait(std::move(parsed));
  return needs;
}

StatementResult StatementCache::VerifyNow(UnverifiedStatement parsed,
                                          const TrustedCertificate& signer) {
  ++signatures_checked_;
  // The store accepts only node certificates of this cluster.
  const CertificateIdentity identity{trust()->cluster(), CertificateRole::kNode, signer.name};
  const DropReason reason = VerifyStatementBy(parsed, *signer.certificate, identity, *trust());
  if (reason != DropReason::kNone) return StatementDropped{reason, absl::OkStatus()};
  parsed.statement.group = MemberGroupOf(*signer.certificate);
  const StatementRef statement =
      store_->Remember(std::make_shared<const Statement>(std::move(parsed.statement)));
  return StatementVerified{statement, true};
}

void StatementCache::AddOwn(const StatementRef& statement) { store_->Remember(statement); }

// ---- what waits for a certificate ---------------------------------------------------------------

void StatementCache::Wait(UnverifiedStatement parsed) {
  const Hash256 hash = parsed.statement.hash;
  const size_t size = parsed.statement.bytes.size();
  if (pending_.Contains(hash) || size > options_.pending_bytes_max) return;
  // The claimed signer is not verified, so that its share bounds repetition, not malice; gossip
  // brings back what is turned away here.
  size_t& of_signer = pending_by_signer_[parsed.statement.signer];
  if (of_signer >= options_.pending_per_signer_max) return;
  ++of_signer;
  pending_bytes_ += size;
  pending_by_certificate_.emplace(parsed.statement.certificate, hash);
  pending_.Add(std::move(parsed));
  while (pending_.size() > options_.pending_max || pending_bytes_ > options_.pending_bytes_max) {
    TakePending(pending_.Oldest().statement.hash);
  }
}

UnverifiedStatement StatementCache::TakePending(const Hash256& statement) {
  UnverifiedStatement parsed = pending_.Take(statement);
  const Statement& taken = parsed.statement;
  pending_bytes_ -= taken.bytes.size();
  const auto of_signer = pending_by_signer_.find(taken.signer);
  if (--of_signer->second == 0) pending_by_signer_.erase(of_signer);
  auto entry = pending_by_certificate_.lower_bound(taken.certificate);
  while (entry->second != taken.hash) ++entry;
  pending_by_certificate_.erase(entry);
  return parsed;
}

std::vector<UnverifiedStatement> StatementCache::TakePendingFor(const Hash256& certificate) {
  std::vector<UnverifiedStatement> taken;
  while (pending_by_certificate_.contains(certificate)) {
    taken.push_back(TakePending(pending_by_certificate_.lower_bound(certificate)->second));
  }
  return taken;
}

// ---- certificates -------------------------------------------------------------------------------

absl::StatusOr<std::vector<StatementRef>> StatementCache::AddCertificate(std::string_view der,
                                                                         int64_t now_unix_s) {
  // Most of what comes is held already, and parsing costs more than the rest.
  absl::Status why;
  if (const auto known = store_->FindTrusted(Sha256(der), now_unix_s, &why)) {
    return ReleaseFor(*known);
  }
  absl::StatusOr<CertificateRef> certificate = Certificate::FromDer(internal::BytesOf(der));
  if (!certificate.ok()) return certificate.status();
  return AddCertificate(*certificate, now_unix_s);
}

absl::StatusOr<std::vector<StatementRef>> StatementCache::AddCertificate(
    const CertificateRef& certificate, int64_t now_unix_s) {
  if (certificate->IsAuthority()) {
    SOTTO_RETURN_IF_ERROR(trust()->LearnIssuer(certificate, now_unix_s));
    return std::vector<StatementRef>();
  }
  absl::Status why;
  const std::optional<TrustedCertificate> trusted =
      store_->AddCertificate(certificate, now_unix_s, &why);
  if (!trusted) {
    TakePendingFor(certificate->sha256());  // nothing will ever vouch for them
    return why;
  }
  return ReleaseFor(*trusted);
}

std::vector<StatementRef> StatementCache::ReleaseFor(const TrustedCertificate& trusted) {
  std::vector<StatementRef> verified;
  for (UnverifiedStatement& parsed : TakePendingFor(trusted.certificate->sha256())) {
    const StatementResult result = VerifyNow(std::move(parsed), trusted);
    if (const auto* good = std::get_if<StatementVerified>(&result)) {
      verified.push_back(good->statement);
    }
  }
  return verified;
}

CertificateRef StatementCache::FindCertificate(const Hash256& hash) {
  return store_->FindCertificate(hash);
}

bool StatementCache::HoldsCertificate(const Hash256& hash) const {
  return store_->HoldsCertificate(hash);
}

std::vector<StatementCache::Refused> StatementCache::SetTrust(TrustStoreRef trust,
                                                              int64_t now_unix_s) {
  const std::shared_ptr<VerifiedStore> former = std::exchange(store_, StoreFor(trust));
  std::vector<Refused> refused;
  std::set<Hash256> refused_hashes;
  TrustChange change(*former->trust(), *trust, now_unix_s);
  for (const TrustedCertificate& held : former->Certificates()) {
    const std::optional<absl::Status> quick = change.QuickVerdict(*held.certificate, held.name);
    absl::Status verdict = quick.value_or(absl::OkStatus());
    if (!quick) {
      store_->AddCertificate(held.certificate, now_unix_s, &verdict);
    } else if (verdict.ok()) {
      store_->Adopt(held);
    }
    if (verdict.ok()) continue;
    refused.push_back({held.name, held.certificate->sha256(), verdict});
    refused_hashes.insert(held.certificate->sha256());
  }
  std::sort(refused.begin(), refused.end(), [](const Refused& a, const Refused& b) {
    return std::tie(a.name, a.certificate) < std::tie(b.name, b.certificate);
  });
  for (const StatementRef& statement : former->Statements()) {
    if (!refused_hashes.contains(statement->certificate)) store_->Remember(statement);
  }
  return refused;
}

}  // namespace sotto
