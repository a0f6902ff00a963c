#include "gossip/wire/verified_store.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "crypto/pki/member_trust.h"
#include "gossip/base/status_macros.h"
#include "gossip/wire/statement_codec.h"

namespace sotto {
namespace {

// Late copies of an outdated statement still arrive, and a larger cluster has more of them. A pool
// keeps this many outdated statements, and one more for every two that are in use.
constexpr size_t kSpareStatements = 64;
// A sweep visits the whole pool, so it runs only after the pool has grown by an eighth.
constexpr size_t kVisitsPerAddition = 8;

bool HasLowerName(const TrustedCertificate* one, const TrustedCertificate* other) {
  return one->name < other->name;
}

}  // namespace

VerifiedStore::VerifiedStore(TrustStoreRef trust, VerifiedStoreOptions options)
    : trust_(std::move(trust)), options_(options) {}

// ---- certificates -------------------------------------------------------------------------------

absl::StatusOr<TrustedCertificate> VerifiedStore::Judge(const CertificateRef& certificate,
                                                        int64_t now_unix_s) {
  SOTTO_ASSIGN_OR_RETURN(VerifiedMember member,
                         VerifyMember(*trust_, certificate, now_unix_s, kCertificateGraceS));
  return TrustedCertificate{
      std::move(member.certificate), std::move(member.name),
      std::min(now_unix_s + kVerdictS, certificate->not_after_unix_s() + kCertificateGraceS)};
}

std::optional<TrustedCertificate> VerifiedStore::FindTrusted(const Hash256& hash,
                                                             int64_t now_unix_s,
                                                             absl::Status* why) {
  CertificateRef certificate;
  {
    const std::lock_guard lock(mutex_);
    const TrustedCertificate* held = certificates_.Use(hash);
    if (held == nullptr) return std::nullopt;
    // A verdict also ends if the clock was set back behind the moment it was made.
    if (now_unix_s < held->verdict_until_unix_s &&
        now_unix_s >= held->verdict_until_unix_s - kVerdictS) {
      return *held;
    }
    certificate = held->certificate;
  }
  absl::StatusOr<TrustedCertificate> renewed = Judge(certificate, now_unix_s);
  *why = renewed.status();
  const std::lock_guard lock(mutex_);
  if (!renewed.ok()) {
    Erase(hash);
    return std::nullopt;
  }
  if (TrustedCertificate* held = certificates_.Use(hash)) {
    held->verdict_until_unix_s = renewed->verdict_until_unix_s;
  }
  return *std::move(renewed);
}

std::optional<TrustedCertificate> VerifiedStore::AddCertificate(const CertificateRef& certificate,
                                                                int64_t now_unix_s,
                                                                absl::Status* why) {
  const Hash256 hash = certificate->sha256();
  std::optional<TrustedCertificate> known = FindTrusted(hash, now_unix_s, why);
  if (known || !why->ok()) return known;
  absl::StatusOr<TrustedCertificate> trusted = Judge(certificate, now_unix_s);
  *why = trusted.status();
  if (!trusted.ok()) return std::nullopt;
  Adopt(*trusted);
  return *std::move(trusted);
}

void VerifiedStore::Adopt(const TrustedCertificate& trusted) {
  const std::lock_guard lock(mutex_);
  if (!certificates_.Contains(trusted.certificate->sha256())) Keep(trusted);
}

void VerifiedStore::Keep(const TrustedCertificate& trusted) {
  const TrustedCertificate* kept = &certificates_.Add(trusted);
  auto& by_name = certificates_by_name_;
  const auto added =
      by_name.insert(std::upper_bound(by_name.begin(), by_name.end(), kept, HasLowerName), kept);
  const auto begin = std::lower_bound(by_name.begin(), added, kept, HasLowerName);
  const auto end = std::next(added);
  if (static_cast<size_t>(std::distance(begin, end)) > options_.certificates_per_name_max) {
    // Removes the certificate that expires first. If that is the new one, removes the oldest entry.
    const auto first = std::min_element(begin, end, [](const auto* a, const auto* b) {
      return a->certificate->not_after_unix_s() < b->certificate->not_after_unix_s();
    });
    Erase((*(first == added ? begin : first))->certificate->sha256());
  }
  while (certificates_.size() > options_.certificates_max) {
    Erase(certificates_.Oldest().certificate->sha256());
  }
}

void VerifiedStore::Erase(Hash256 hash) {
  const TrustedCertificate* held = certificates_.Use(hash);
  if (held == nullptr) return;
  auto& by_name = certificates_by_name_;
  const auto begin = std::lower_bound(by_name.begin(), by_name.end(), held, HasLowerName);
  by_name.erase(std::find(begin, by_name.end(), held));
  certificates_.Take(hash);
}

CertificateRef VerifiedStore::FindCertificate(const Hash256& hash) {
  const std::lock_guard lock(mutex_);
  const TrustedCertificate* held = certificates_.Use(hash);
  return held != nullptr ? held->certificate : nullptr;
}

bool VerifiedStore::HoldsCertificate(const Hash256& hash) const {
  const std::lock_guard lock(mutex_);
  return certificates_.Contains(hash);
}

std::vector<TrustedCertificate> VerifiedStore::Certificates() const {
  const std::lock_guard lock(mutex_);
  return certificates_.Items();
}

size_t VerifiedStore::certificates() const {
  const std::lock_guard lock(mutex_);
  return certificates_.size();
}

// ---- statements ---------------------------------------------------------------------------------

StatementRef VerifiedStore::FindStatement(const Hash256& hash) {
  const std::lock_guard lock(mutex_);
  const StatementRef* held = membership_.held.Use(hash);
  if (held == nullptr) held = short_lived_.held.Use(hash);
  return held != nullptr ? *held : nullptr;
}

StatementRef VerifiedStore::Remember(StatementRef statement) {
  const bool is_short_lived =
      IsSaidKind(statement->kind) || statement->kind == StatementKind::kState;
  const std::lock_guard lock(mutex_);
  const size_t most = is_short_lived ? options_.said_max : options_.statements_max;
  StatementPool& pool = is_short_lived ? short_lived_ : membership_;
  if (const StatementRef* known = pool.held.Use(statement->hash)) return *known;
  pool.held.Add(statement);
  if (pool.additions_until_sweep == 0) {
    // Every member can answer a query, and resends its answer if the receipt is late or lost.
    pool.DropOutdated(is_short_lived ? membership_.held.size() : 0);
    pool.additions_until_sweep = pool.held.size() / kVisitsPerAddition;
  } else {
    --pool.additions_until_sweep;
  }
  while (pool.held.size() > most) pool.held.Take(pool.held.Oldest()->hash);
  return statement;
}

// Dropping a statement that is in use would not free it. Another node's thread may change a
// reference count during the sweep. At worst, a signature is then verified again.
void VerifiedStore::StatementPool::DropOutdated(size_t kept_min) {
  constexpr int kOwnReferences = 2;  // `held` and `outdated`
  std::vector<StatementRef> outdated = held.Items();
  const size_t in_use = std::erase_if(
      outdated, [](const StatementRef& one) { return one.use_count() > kOwnReferences; });
  const size_t kept = std::max(kept_min, kSpareStatements + in_use / 2);
  for (size_t i = 0; i + kept < outdated.size(); ++i) held.Take(outdated[i]->hash);
}

std::vector<StatementRef> VerifiedStore::Statements() const {
  const std::lock_guard lock(mutex_);
  return membership_.held.Items();
}

size_t VerifiedStore::statements() const {
  const std::lock_guard lock(mutex_);
  return membership_.held.size() + short_lived_.held.size();
}

// ---- one process --------------------------------------------------------------------------------

std::shared_ptr<VerifiedStore> SharedCache::For(const TrustStoreRef& trust) {
  const std::lock_guard lock(mutex_);
  std::erase_if(stores_, [](const auto& entry) { return entry.second.expired(); });
  std::weak_ptr<VerifiedStore>& held = stores_[trust->fingerprint()];
  std::shared_ptr<VerifiedStore> store = held.lock();
  if (!store) {
    store = std::make_shared<VerifiedStore>(trust);
    held = store;
  }
  return store;
}

}  // namespace sotto
