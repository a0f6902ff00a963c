#include "gossip/agent/keys/database/table_orders.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/tables/order_rows.h"

namespace sotto {
namespace {

// As many labels as fit into the row.
constexpr size_t kTableLabelsMax = 16;

struct TableKeys {
  std::set<KeyId> ids;  // of the rows that are not REMOVED, and of a new key in Systems
  LabelSecrets secrets;
  // The keys that SQL, a file or an earlier release added as new keys, with their generations.
  std::map<KeyId, uint64_t> added;
};

TableKeys KeysOfTable(const KeyRows& rows, const LocalKeyring& keyring, const KeyMarks& marks) {
  TableKeys keys;
  KeyPolicy policy = keyring.policy();
  std::set<KeyId> removed = marks.With(KeyMark::kDestroyed);
  for (const auto& [generation, id] : keyring.removed()) removed.insert(id);
  for (auto row = rows.keys.rbegin(); row != rows.keys.rend(); ++row) {
    if (row->state == KeyState::kRemoved || keys.ids.size() >= kTableLabelsMax) continue;
    keys.ids.insert(row->id);
    const absl::StatusOr<ClusterKeyRef> key = KeyOfRow(*row, keyring.cluster(), policy);
    // A removed key may have leaked, so it must not authenticate labels.
    if (!key.ok() || (removed.contains(row->id) && row->id != keyring.ring().sealing)) continue;
    keys.secrets[row->id] = HandOverSecret(**key).value_or(nullptr);
    // A key that was adopted, restored or received from a member can have any age.
    const bool is_copy =
        row->origin() == KeyOrigin::kMember || row->activated_ms == row->created_ms;
    if (!is_copy) keys.added[row->id] = row->generation;
  }
  if (!rows.row_status.ok()) return keys;
  const bool is_accepted = KeyInSystems(rows, keyring.cluster(), policy).ok();
  // A value that this node refuses is listed too, because another setting may import it later.
  policy.accept_plain = policy.allow_weak = policy.allow_hex_looking = true;
  const absl::StatusOr<SystemsKey> pending = KeyInSystems(rows, keyring.cluster(), policy);
  if (!pending.ok() || pending->key == nullptr) return keys;
  const KeyId id = pending->key->id();
  keys.ids.insert(id);
  if (!is_accepted || removed.contains(id)) return keys;
  keys.secrets[id] = HandOverSecret(*pending->key).value_or(nullptr);
  if (keyring.NumberOf(id) == 0) keys.added[id] = rows.newest() + 1;
  return keys;
}

// Each write of the orders lists all keys of that moment. An unlisted key is therefore newer than
// the table's orders, though not newer than the orders that only its reader knows.
KeyLabels WithAddedKeys(KeyLabels stored, const TableKeys& keys) {
  for (const auto& [id, generation] : keys.added) {
    if (generation > stored.generation) stored.keys.try_emplace(id, stored.FreshLabel());
  }
  return stored;
}

// Keys that this node cannot decrypt are no reason to write, or two nodes could take turns.
bool LacksLabels(KeyLabels stored, const KeyLabels& own, const TableKeys& keys, int64_t now_ms) {
  std::set<KeyId> readable;
  for (const auto& [id, secret] : keys.secrets) readable.insert(id);
  const auto is_listed = [&](KeyId id) { return stored.keys.contains(id); };
  return (own.has_orders() && !std::ranges::all_of(readable, is_listed)) ||
         stored.Merge(own.For(readable), now_ms);
}

// Whether the table has destroyed keys whose secrets the node still accepts.
bool HasNewClosedLeak(const KeyLabels& table, const KeyLabels& own) {
  return std::ranges::any_of(table.leaks, [&](const auto& leak) {
    const auto known = own.leaks.find(leak.first);
    return leak.second && (known == own.leaks.end() || !known->second);
  });
}

}  // namespace

absl::Status CheckKeyAtStart(const LocalKeyring& keyring, const std::string& state_dir,
                             const KeyTable& table) {
  const KeyId active = keyring.ring().sealing;
  const KeyLabels own = ReadKeyHistory(state_dir).labels;
  // A node may continue with the key that it was about to replace.
  if (own.Judge(active) != KeyMark::kDestroyed || KeyLineage::Load(state_dir).Knows(active))
    return absl::OkStatus();
  bool is_destroyed = false;
  KeyTable merging =
      table.With([&](SqlTransaction& transaction, const KeyRows& rows, bool is_locked) {
        const TableKeys keys = KeysOfTable(rows, keyring, {});
        KeyLabels labels = WithAddedKeys(VerifyLabels(rows.labels, keys.secrets), keys);
        const bool has_changed = labels.Merge(own.For(keys.ids), table.Now());
        is_destroyed = labels.Judge(active) == KeyMark::kDestroyed;
        if (!is_locked || !has_changed) return absl::OkStatus();
        labels.generation = rows.newest();
        return WriteLabelsRow(transaction, keyring.cluster(),
                              EncodeLabels(labels.For(keys.ids), keys.secrets));
      });
  SOTTO_RETURN_IF_ERROR(merging.ReadWith({}).status());
  if (!is_destroyed) return absl::OkStatus();
  merging.RunHook().IgnoreError();  // the next start tries again
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
                    absl::StrCat("the active key in the database, ", ToString(active),
                                 ", may be older than the last `sotto keys rotate --now`. The "
                                 "database was probably restored from an old backup"));
}

KeyTable TableOrders::Attach(const KeyTable& table, IfForeign if_foreign) {
  return table.With(
      [this, if_foreign](SqlTransaction& transaction, const KeyRows& rows, bool is_locked) {
        SOTTO_RETURN_IF_ERROR(Exchange(transaction, rows, is_locked, if_foreign));
        if (is_locked) SOTTO_RETURN_IF_ERROR(access_.Update(transaction, rows));
        return access_.CheckNoneLost();
      });
}

KeyTable TableOrders::AttachForOrders(const KeyTable& table, IfForeign if_foreign) {
  return table.With(
      [this, if_foreign](SqlTransaction& transaction, const KeyRows& rows, bool is_locked) {
        SOTTO_RETURN_IF_ERROR(Exchange(transaction, rows, is_locked, if_foreign));
        return is_locked ? access_.Update(transaction, rows) : access_.Observe(transaction, rows);
      });
}

void TableOrders::OnStart(bool from_cache) {
  if (has_started_.exchange(true)) return;
  const KeyLabels table = DecodeLabels(keyring_.table_labels());
  Decide({.event = from_cache ? KeyPassingFacts::kStartFromCache : KeyPassingFacts::kStartFromTable,
          .has_lost_evictions = ledger_.has_lost_evictions(),
          .table_evictions = table.evictions,
          .own_evictions = ledger_.evictions()->digest,
          .lacks_closed_leak = HasNewClosedLeak(table, ledger_.labels())});
}

void TableOrders::Decide(const KeyPassingFacts& facts) {
  const KeyPassing decision = DecideKeyPassing(facts);
  if (decision != KeyPassing::kUnchanged) may_pass_keys_ = decision == KeyPassing::kAllow;
}

absl::Status TableOrders::Exchange(SqlTransaction& transaction, const KeyRows& rows, bool is_locked,
                                   IfForeign if_foreign) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(const Comparison evictions,
                         LearnEvictions(transaction, DecodeLabels(rows.labels).evictions));
  const bool is_foreign = evictions.foreign != 0;
  Decide({.event = KeyPassingFacts::kEvictionsRead, .has_foreign_evictions = is_foreign});
  absl::Status written = ExchangeLabels(transaction, rows, evictions, is_locked, if_foreign);
  Decide({.event = KeyPassingFacts::kOrdersRead, .has_foreign_evictions = is_foreign});
  return written;
}

absl::Status TableOrders::ExchangeLabels(SqlTransaction& transaction, const KeyRows& rows,
                                         const Comparison& evictions, bool is_locked,
                                         IfForeign if_foreign) {
  is_table_behind_ = false;
  const KeyLabels known = ledger_.labels();
  if (rows.labels.empty() && !known.has_orders()) return absl::OkStatus();
  std::string both = absl::StrCat(rows.labels, EncodeLabels(known), ShortDigest(rows.value));
  for (const KeyRow& row : rows.keys) {
    if (row.state != KeyState::kRemoved) absl::StrAppend(&both, " ", row.id.value);
  }
  if (evictions.is_same && settled_ == ShortDigest(both)) return absl::OkStatus();

  const TableKeys keys = KeysOfTable(rows, keyring_, ledger_.marks());
  KeyLabels stored = VerifyLabels(rows.labels, keys.secrets);
  // An evicted host could have predicted the digest, but not the signed lines.
  if (!evictions.is_same) stored.SetEvictions(0);
  const int64_t now_ms = env_.UnixMs();
  ledger_.MergeTable(WithAddedKeys(stored, keys), keys.ids, now_ms);
  KeyLabels own = ledger_.labels().For(keys.ids);
  own.SetEvictions(evictions.own->digest);  // the node may have learned another eviction just now
  own.generation = rows.newest();
  if (evictions.is_same && !LacksLabels(stored, own, keys, now_ms)) {
    // A reload may bring the KEK or the setting that a key needs.
    if (keys.secrets.size() == keys.ids.size()) settled_ = ShortDigest(both);
    return absl::OkStatus();
  }
  is_table_behind_ = !keys.secrets.empty() && rows.moved_to.empty();
  if (!is_locked || !is_table_behind_) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const bool may_write, MayWrite(evictions.foreign, if_foreign));
  if (!may_write) return absl::OkStatus();
  const std::string& cluster = keyring_.cluster();
  if (!evictions.is_same) {
    SOTTO_RETURN_IF_ERROR(WriteEvictionRows(transaction, cluster, evictions.own->lines));
  }
  return WriteLabelsRow(transaction, cluster, EncodeLabels(own, keys.secrets));
}

absl::StatusOr<TableOrders::Comparison> TableOrders::LearnEvictions(SqlTransaction& transaction,
                                                                    uint64_t digest) {
  Comparison result{ledger_.evictions()};
  if (digest == 0 || (digest == result.own->digest && confirmed_ == result.own)) {
    result.is_same = digest == result.own->digest;
    return result;
  }
  SOTTO_ASSIGN_OR_RETURN(const std::set<std::string> lines,
                         ReadEvictionRows(transaction, keyring_.cluster()));
  std::string unknown;
  for (const std::string& line : lines) {
    if (!result.own->lines.contains(line)) unknown += line;
  }
  if (!unknown.empty()) {
    const absl::Status merged = MergeEvictions(unknown);
    if (ErrorCode(merged) == codes::kEvicted) return merged;
    if (!merged.ok()) result.foreign = ShortDigest(unknown);
    result.own = ledger_.evictions();
  }
  result.is_same = digest == result.own->digest && lines == result.own->lines;
  if (result.is_same) confirmed_ = result.own;
  return result;
}

absl::Status TableOrders::MergeEvictions(std::string_view lines) {
  const TrustStoreRef trust = env_.Trust();
  Evictions evictions;
  evictions.Add(lines, trust->cluster(), trust->authorities());
  const absl::Status own = CheckNotEvicted(evictions, node_, env_.Tls().cert_pem);
  // EvictionGuard resumes the database after a new admission.
  if (ErrorCode(own) == codes::kEvicted) database_.Suspend(own);
  SOTTO_RETURN_IF_ERROR(own);
  return env_.MergeRecord(lines);
}

absl::StatusOr<bool> TableOrders::MayWrite(uint64_t foreign, IfForeign if_foreign) {
  if (foreign == 0 || if_foreign == IfForeign::kDiscard) return true;
  if (if_foreign == IfForeign::kSkip) return false;
  if (if_foreign == IfForeign::kDiscardOnce) return std::exchange(discarded_, foreign) != foreign;
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kRecordInvalid,
      "the database lists evictions that no trusted CA signed, so this node changes no key by "
      "itself. Stop or rejoin the hosts that still use another CA. Then run `sotto keys rotate`");
}

}  // namespace sotto
