#include "gossip/agent/keys/database/cluster_identity.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <iterator>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/validity.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/keys/database/cluster_identity.pb.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/data_load.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/schema.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

constexpr int kRowCasMax = 80;  // all that the row has room for
constexpr int64_t kSightingAgeMaxMs = 86'400'000;
constexpr int64_t kDeniedPauseMs = 60'000;
// A running member writes its row at least this often.
constexpr int64_t kQuietRowsMs = 180'000;

absl::Status OtherClusterError(const SqlTransaction& transaction, const std::string& why) {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kStoreOtherCluster,
                    absl::StrCat(transaction.where(), " holds the rows of another cluster: ", why,
                                 ". This host takes no key from it and writes nothing"));
}

// One file may have both the chain and the private key, so this wipes `pem`.
std::string OnlyCertificates(std::string pem) {
  const auto chain = Certificate::AllFromPem(pem).value_or(std::vector<CertificateRef>());
  WipeText(&pem);
  std::string text;
  for (const CertificateRef& certificate : chain) text += ToPem(*certificate);
  return text;
}

std::set<uint64_t> CountedCas(const IdentityEvidence& evidence) {
  std::set<uint64_t> counted;
  for (const CertificateRef& ca : evidence.cas) counted.insert(ShortDigest(ca->PublicKeyDer()));
  if (counted.size() <= IdentityEvidence::kCasMax) return counted;
  while (counted.size() > IdentityEvidence::kCasMax) counted.erase(counted.begin());
  auto chain = Certificate::AllFromPem(evidence.cert_pem).value_or(std::vector<CertificateRef>());
  // A host that joins, or a new replica, has no certificate from sotto's CA yet.
  std::ranges::remove_copy_if(evidence.cas, std::back_inserter(chain),
                              [](const CertificateRef& ca) { return IsOutside(*ca); });
  for (size_t i = 0; i < chain.size(); ++i) {
    const std::string issuer = chain[i]->IssuerText();
    for (const CertificateRef& ca : evidence.cas) {
      if (ca->SubjectText() != issuer) continue;
      counted.insert(ShortDigest(ca->PublicKeyDer()));
      if (std::ranges::count(chain, ca) == 0) chain.push_back(ca);
    }
  }
  return counted;
}

size_t CountListedCas(const stored_identity::Row& row, const std::set<uint64_t>& cas) {
  return static_cast<size_t>(std::ranges::count_if(
      cas, [&](uint64_t ca) { return std::count(row.cas().begin(), row.cas().end(), ca) > 0; }));
}

// A stored row can lack the CA that replaced a compromised one. Older releases did not add it.
bool MayMissNewCa(const stored_identity::Row& row, const KeyRows& rows) {
  return row.cas().empty() || std::ranges::any_of(rows.keys, [&](const KeyRow& key) {
           return key.origin() == KeyOrigin::kCaReset && key.generation > row.generation();
         });
}

absl::StatusOr<bool> HasRecentWriter(SqlTransaction& transaction, const std::string& cluster,
                                     int64_t now_ms) {
  SOTTO_ASSIGN_OR_RETURN(const auto rows, ReadKeyRows(transaction, cluster, /*lock=*/false));
  const auto is_recent = [&](const KeyMember& row) {
    return std::abs(now_ms - row.last_seen_ms) < kQuietRowsMs;
  };
  return std::ranges::any_of(rows.members, is_recent);
}

absl::Status CheckNoRecentWriter(SqlTransaction& transaction, const std::string& cluster,
                                 int64_t now_ms) {
  SOTTO_ASSIGN_OR_RETURN(const bool has_writer, HasRecentWriter(transaction, cluster, now_ms));
  if (!has_writer) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kFailedPrecondition, codes::kStoreOtherCluster,
      absl::StrCat("nodes with another CA or key may still use ", transaction.where(),
                   ", because one of them wrote a row in the last 3 minutes. Nothing was changed. "
                   "Check store.url. If the database is a new copy, try again in 3 minutes. After "
                   "a compromise, use `sotto store take-over --compromised`"));
}

}  // namespace

IdentityEvidence ReadIdentityEvidence(const AgentConfig& config, std::string_view ca_pem) {
  const std::string& state_dir = config.node.state_dir;
  std::string pem(ca_pem);
  if (pem.empty()) pem = ReadTlsFiles(config, ServiceOwner(config)).value_or(TlsFiles()).ca_pem;
  // A replica has no certificate before its first start.
  if (pem.empty() && PolicyOf(config).signs_own_certificate)
    pem = ReadPemSource(config.tls.ca).value_or("");
  IdentityEvidence evidence;
  evidence.cas = Certificate::AllFromPem(pem).value_or(std::vector<CertificateRef>());
  // A retired CA remains evidence, because the rows can be older than the rotation.
  const auto current = Certificate::AllFromPem(EffectiveCaPem(state_dir, config.node.cluster, pem));
  if (current.ok()) evidence.cas.insert(evidence.cas.end(), current->begin(), current->end());
  if (evidence.cas.size() > IdentityEvidence::kCasMax)
    evidence.cert_pem = OnlyCertificates(ReadPemSource(config.tls.cert).value_or(""));
  const NodeState::Memory memory = NodeState::Read(state_dir, config.node.cluster, config.node.name)
                                       .value_or(NodeState::Memory());
  evidence.generation = memory.key_generation;
  evidence.has_own_row = ReadKeyHistory(state_dir).has_own_row;
  for (const KeyId id : KeyLineage::Load(state_dir, nullptr, ServiceOwner(config)).ids())
    evidence.keys.insert(id);
  // The removed keys alone prove nothing, because a repaired table lacks them.
  if (evidence.keys.empty()) return evidence;
  for (const auto& [generation, id] : memory.removed_keys) evidence.keys.insert(id);
  return evidence;
}

// Rows that this node may use.
struct ClusterIdentity::Finding {
  stored_identity::Row row;  // its id is 0 if it is missing or damaged
  // The database has lost this cluster's rows. A host that did not know the id may have begun anew.
  bool is_rebuilt = false;

  static Finding OfTakeOver() {
    Finding found;
    found.row.set_is_from_take_over(true);
    return found;
  }
};

ClusterIdentity::ClusterIdentity(const AgentConfig& config, IdentityEvidence evidence,
                                 KeyTable::Clock clock)
    : cluster_(config.node.cluster),
      node_(config.node.name),
      state_dir_(config.node.state_dir),
      is_server_(IsServerStore(config)),
      clock_(clock ? std::move(clock) : UnixMillis) {
  SetEvidence(std::move(evidence));
  const std::string text = StateDirectory(state_dir_).Read(StateFile::kClusterId).value_or("");
  std::string bytes;
  stored_identity::File file;
  if (!absl::Base64Unescape(text, &bytes) || !file.ParseFromString(bytes)) return;
  own_ = saved_ = {file.id(), file.database(), std::max<int64_t>(file.seen_ms(), 0)};
}

void ClusterIdentity::SetEvidence(IdentityEvidence evidence) {
  if (HoldsPrivateKey(evidence.cert_pem))
    evidence.cert_pem = OnlyCertificates(std::move(evidence.cert_pem));
  const MutexLock lock(mutex_);
  if (evidence.cas != evidence_.cas || evidence.cert_pem != evidence_.cert_pem)
    cas_ = CountedCas(evidence);
  evidence_ = std::move(evidence);
}

absl::Status ClusterIdentity::Check(SqlTransaction& transaction) {
  const MutexLock lock(mutex_);
  absl::Status status = Examine(transaction).status();
  is_foreign_ = ErrorCode(status) == codes::kStoreOtherCluster;
  return status;
}

absl::StatusOr<ClusterIdentity::Finding> ClusterIdentity::Examine(SqlTransaction& transaction) {
  is_row_due_ = false;
  SOTTO_ASSIGN_OR_RETURN(const std::string note, ReadNoteRow(transaction, cluster_, kIdentityNote));
  Finding found;
  if (!found.row.ParseFromString(note) || found.row.id() == 0) found.row.Clear();
  const uint64_t id = found.row.id();
  if (id == 0 || id != own_.id) {
    SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, cluster_));
    SOTTO_RETURN_IF_ERROR(JudgeKeys(transaction, rows, &found));
    if (rows.keys.empty()) SOTTO_RETURN_IF_ERROR(CheckSharedRow(transaction, rows));
  }
  if (!found.is_rebuilt) {
    own_ = {id == 0 ? own_.id : id, ShortDigest(transaction.where()), clock_()};
    has_seen_own_rows_ = true;
  }
  is_row_due_ = id == 0 || id != own_.id || CountListedCas(found.row, cas_) < cas_.size();
  return found;
}

// For rows without this node's id.
absl::Status ClusterIdentity::JudgeKeys(SqlTransaction& transaction, const KeyRows& rows,
                                        Finding* found) const {
  const bool has_row = found->row.id() != 0;
  const bool knows_key =
      std::ranges::any_of(rows.keys, [this](const KeyRow& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(
                                         mutex_) { return evidence_.keys.contains(key.id); });
  const bool has_same_ca = CountListedCas(found->row, cas_) > 0;
  if (own_.id == 0 && (knows_key || has_same_ca)) return absl::OkStatus();
  // A known key does not outweigh this, because two clusters can begin with the same bare key.
  if (!has_same_ca && !cas_.empty() && !MayMissNewCa(found->row, rows)) {
    return OtherClusterError(transaction, "it is also named " + cluster_ + ", but has another CA");
  }
  if (evidence_.keys.empty()) return absl::OkStatus();
  const bool is_same_database = own_.database == ShortDigest(transaction.where());
  const auto is_new = [&](const KeyRow& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return is_same_database && key.created_ms >= own_.seen_ms;
  };
  if (knows_key) {
    // The node would have seen the later keys if they had been in this database.
    const auto is_first_or_unseen = [&](const KeyRow& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return key.generation == 1 || (!evidence_.keys.contains(key.id) && !is_new(key));
    };
    const bool shares_only_first_key = has_row && is_same_database && rows.newest() > 1 &&
                                       std::ranges::all_of(rows.keys, is_first_or_unseen);
    if (!shares_only_first_key || evidence_.accepts_unknown_keys) return absl::OkStatus();
    return OtherClusterError(transaction, "it has the same name and first key, but another id");
  }
  found->is_rebuilt = std::ranges::all_of(rows.keys, is_new);
  // The host first started on a wrong or empty database, and now gets that of its cluster.
  const bool is_newcomer = has_same_ca && !evidence_.has_peers && evidence_.generation <= 1 &&
                           !has_seen_own_rows_ && !(is_server_ && is_same_database);
  if (found->is_rebuilt || is_newcomer || evidence_.accepts_unknown_keys) return absl::OkStatus();
  return OtherClusterError(
      transaction, absl::StrCat("it is also named ", cluster_, has_row ? " and has another id" : "",
                                ", but this host has never had any of its keys"));
}

// The dump of a cluster with another name has no rows of this one, but it fills the shared row.
absl::Status ClusterIdentity::CheckSharedRow(SqlTransaction& transaction,
                                             const KeyRows& rows) const {
  if (evidence_.keys.empty() || evidence_.has_own_row || rows.row != kClusterKeyRow)
    return absl::OkStatus();
  const auto key =
      ParseClusterKey(rows.value, cluster_, {.allow_weak = true, .allow_hex_looking = true});
  if (key.ok() && evidence_.keys.contains((*key)->id())) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string user, FindSharedRowUser(transaction, cluster_));
  if (user.empty()) return absl::OkStatus();
  return OtherClusterError(
      transaction, absl::StrCat("the row ", rows.row, " has the key of ", absl::CHexEscape(user),
                                ", and ", cluster_, " has no rows"));
}

absl::Status ClusterIdentity::WriteRow(SqlTransaction& transaction, Finding found,
                                       uint64_t generation) const {
  stored_identity::Row& row = found.row;
  row.set_id(own_.id);
  while (row.id() == 0) {
    SOTTO_ASSIGN_OR_RETURN(const uint64_t drawn, RandomSeed64());
    row.set_id(drawn);
  }
  for (const uint64_t ca : cas_) {
    if (CountListedCas(row, {ca}) == 0) row.add_cas(ca);
  }
  while (row.cas_size() > kRowCasMax) row.mutable_cas()->erase(row.cas().begin());
  row.set_generation(generation);
  return WriteNoteRow(transaction, cluster_, kIdentityNote, row.SerializeAsString());
}

absl::Status ClusterIdentity::WriteIfAllowed(SqlTransaction& transaction, bool is_forced) {
  SOTTO_ASSIGN_OR_RETURN(Finding found, Examine(transaction));
  if (!is_row_due_ && !is_forced) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, cluster_));
  // A data load may be about to insert the same row.
  const bool is_loading = rows.keys.empty() || ErrorCode(rows.row_status) == codes::kKeyMissing;
  if (is_loading && evidence_.generation != 0) return absl::OkStatus();
  if (own_.id == 0 && !evidence_.has_peers) {
    // This host may have been given the URL of another cluster that has no identity yet.
    SOTTO_ASSIGN_OR_RETURN(const std::string other, FindOtherMember(transaction, cluster_, node_));
    if (!other.empty()) return absl::OkStatus();
  }
  found.row.clear_is_from_take_over();
  return WriteRow(transaction, std::move(found), rows.newest());
}

absl::Status ClusterIdentity::Record(Database& database, bool is_forced) {
  bool is_due = false;
  {
    const MutexLock lock(mutex_);
    is_due = is_row_due_ && std::abs(clock_() - denied_ms_) >= kDeniedPauseMs;
  }
  if (!is_due && !is_forced) return Save();
  absl::Status status = database.Transact(SqlMode::kWrite, [&](SqlTransaction& transaction) {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());  // it takes mutex_ too
    const MutexLock writing(mutex_);
    return WriteIfAllowed(transaction, is_forced);
  });
  if (IsNotAllowed(status)) {
    const MutexLock lock(mutex_);
    denied_ms_ = clock_();
  }
  // The node adopts a new id only when it reads the committed row.
  if (status.ok())
    status = database.Transact(SqlMode::kRead, std::mem_fn(&SqlTransaction::CheckOwner));
  status.Update(Save());
  return status;
}

absl::Status ClusterIdentity::Save() {
  const MutexLock saving(file_mutex_);
  Sighting own;
  int64_t age_max_ms = 0;
  {
    const MutexLock lock(mutex_);
    own = own_;
    // A restart or a command needs the exact time to reach the same verdict.
    age_max_ms = is_foreign_ ? 0 : kSightingAgeMaxMs;
  }
  if (own.id == 0 || (own.id == saved_.id && own.database == saved_.database &&
                      std::abs(own.seen_ms - saved_.seen_ms) <= age_max_ms)) {
    return absl::OkStatus();
  }
  stored_identity::File file;
  file.set_id(own.id);
  file.set_database(own.database);
  file.set_seen_ms(own.seen_ms);
  const std::string text = absl::Base64Escape(file.SerializeAsString()) + "\n";
  SOTTO_RETURN_IF_ERROR(StateDirectory(state_dir_).Write(StateFile::kClusterId, text));
  saved_ = own;
  return absl::OkStatus();
}

absl::StatusOr<ClusterKeyRef> ClusterIdentity::DrawReplacement() const {
  // Members can hold prepared keys above this host's generation.
  return DrawClusterKey(cluster_,
                        evidence_.generation == 0 ? 1 : evidence_.generation + kStoredKeysMax);
}

absl::StatusOr<std::string> ClusterIdentity::TakeOver(Database& database, const KeyPolicy& policy,
                                                      const std::string& actor) {
  SOTTO_ASSIGN_OR_RETURN(const bool has_other_program, HasForeignTables(database));
  std::string row;
  const auto replace = [&](SqlTransaction& transaction) -> absl::Status {
    const MutexLock lock(mutex_);
    if (!transaction.may_have_committed()) row.clear();
    const absl::Status verdict = Examine(transaction).status();
    if (ErrorCode(verdict) != codes::kStoreOtherCluster) return verdict;
    // Where this host has seen its own rows, the others can only have come from a dump.
    if (own_.database != ShortDigest(transaction.where())) {
      SOTTO_RETURN_IF_ERROR(CheckNoRecentWriter(transaction, cluster_, clock_()));
    }
    SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, cluster_));
    // The other cluster never started, so a key in Systems is the operator's.
    if (rows.keys.empty() && evidence_.generation == 0)
      return WriteRow(transaction, Finding::OfTakeOver(), 0);
    SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawReplacement());
    const uint64_t generation = key->generation();
    const KeyEvent event{clock_(),   actor,
                         "replace",  "the rows of another cluster were deleted",
                         generation, key->id()};
    SOTTO_ASSIGN_OR_RETURN(
        row, ReplaceClusterRows(
                 transaction, *key, policy,
                 evidence_.has_own_row || (has_other_program && !policy.is_sole_reader), event));
    return WriteRow(transaction, Finding::OfTakeOver(), generation);
  };
  SOTTO_RETURN_IF_ERROR(database.Transact(SqlMode::kWrite, replace));
  return row;
}

// A company's CA can stay. So can the CA of the last take-over, unless a node has run since.
absl::Status ClusterIdentity::CheckCaReplaced(SqlTransaction& transaction) const {
  SOTTO_ASSIGN_OR_RETURN(const std::string note, ReadNoteRow(transaction, cluster_, kIdentityNote));
  SOTTO_ASSIGN_OR_RETURN(const std::string member, FindOtherMember(transaction, cluster_, ""));
  stored_identity::Row row;
  if (!row.ParseFromString(note)) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, cluster_));
  if (row.is_from_take_over() && member.empty() && rows.newest() == row.generation())
    return absl::OkStatus();
  const auto was_used = [&](const CertificateRef& ca) {
    return !IsOutside(*ca) && CountListedCas(row, {ShortDigest(ca->PublicKeyDer())}) > 0;
  };
  if (std::ranges::none_of(evidence_.cas, was_used)) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyExposed,
      absl::StrCat("this host still trusts a CA that the members in ", transaction.where(),
                   " have used, so a stolen certificate would stay valid. Nothing was changed. Put "
                   "only a new CA into sync.tls.ca, and run the command with an empty state "
                   "directory"));
}

absl::StatusOr<std::string> ClusterIdentity::TakeOverCompromised(Database& database,
                                                                 const KeyPolicy& policy,
                                                                 const std::string& actor) {
  // The thief could write the identity, so Examine's verdict must not keep the stolen key.
  const auto replace = [&](SqlTransaction& transaction) -> absl::StatusOr<std::string> {
    const MutexLock lock(mutex_);
    SOTTO_RETURN_IF_ERROR(CheckCaReplaced(transaction));
    SOTTO_ASSIGN_OR_RETURN(const bool has_writer, HasRecentWriter(transaction, cluster_, clock_()));
    if (has_writer) {
      return AdvisedError(
          absl::StatusCode::kFailedPrecondition, codes::kStoreOtherCluster,
          absl::StrCat("a node with the old CA may still use ", transaction.where(),
                       ", because a member wrote its row in the last 3 minutes. Nothing was "
                       "changed. Stop all nodes, end their access to the database, and try again "
                       "in 3 minutes"));
    }
    SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawReplacement());
    const KeyEvent event{clock_(),          actor,    "replace", "take-over after a compromise",
                         key->generation(), key->id()};
    SOTTO_ASSIGN_OR_RETURN(std::string row, ReplaceCompromisedRows(transaction, *key, policy,
                                                                   evidence_.has_own_row, event));
    SOTTO_RETURN_IF_ERROR(WriteRow(transaction, Finding::OfTakeOver(), key->generation()));
    return row;
  };
  return TransactForValue(database, SqlMode::kWrite, replace);
}

absl::StatusOr<FirstKeyPlan> ClusterIdentity::PrepareNewCluster(Database& database,
                                                                const KeyPolicy& policy,
                                                                const std::string& actor) {
  bool has_used_key = false;
  {
    const MutexLock lock(mutex_);
    has_used_key = evidence_.generation != 0;
  }
  if (has_used_key) {
    // The state directory has been used, so the node would reject a first key as a rollback.
    SOTTO_ASSIGN_OR_RETURN(const std::string row, TakeOver(database, policy, actor));
    if (!row.empty()) return FirstKeyPlan{FirstKeyAction::kReplace, row};
  }
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawClusterKey(cluster_, 1));
  FirstKeyPlan plan;
  const auto prepare = [&](SqlTransaction& transaction) -> absl::Status {
    const MutexLock lock(mutex_);
    const absl::StatusOr<Finding> found = Examine(transaction);
    if (!found.ok() && ErrorCode(found.status()) != codes::kStoreOtherCluster)
      return found.status();
    SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, cluster_));
    if (found.ok() && rows.active() != nullptr) {
      // Nothing proves that these keys are another cluster's, so they stay.
      const bool is_own = CountListedCas(found->row, cas_) > 0;
      plan = {is_own ? FirstKeyAction::kKeep : FirstKeyAction::kReuse, rows.row};
      if (is_own) return absl::OkStatus();
      return WriteNoteRow(transaction, cluster_, kReusedKeyNote, ToString(rows.active()->id));
    }
    SOTTO_ASSIGN_OR_RETURN(plan, PlanFirstKey(transaction, cluster_, policy));
    // The first start carries out the plan, because only sottod has the KEK.
    if (found.ok()) return absl::OkStatus();
    SOTTO_RETURN_IF_ERROR(CheckNoRecentWriter(transaction, cluster_, clock_()));
    if (!rows.keys.empty()) {
      const KeyEvent event{
          clock_(), actor, "replace", "the rows of a former cluster were deleted", 1, key->id()};
      SOTTO_RETURN_IF_ERROR(ReplaceFormerCluster(transaction, plan, *key, policy, event));
    }
    return WriteRow(transaction, {}, 0);
  };
  SOTTO_RETURN_IF_ERROR(database.Transact(SqlMode::kWrite, prepare));
  return plan;
}

absl::Status CheckStoreOwner(const AgentConfig& config, IdentityEvidence evidence,
                             Database& database) {
  ClusterIdentity identity(config, std::move(evidence));
  const absl::Status status =
      database.Transact(SqlMode::kRead, std::bind_front(&ClusterIdentity::Check, &identity));
  return ErrorCode(status) == codes::kStoreOtherCluster ? status : absl::OkStatus();
}

}  // namespace sotto
