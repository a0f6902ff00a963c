#include "store/tables/key_rows.h"

#include <algorithm>
#include <array>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/kek/envelope.h"
#include "crypto/secure_random.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/systems_rows.h"
#include "store/tables/key_queries.h"
#include "store/tables/order_rows.h"

namespace sotto {
namespace {

// One rotation a second for 30'000 years: a higher number was written to break ours.
constexpr int64_t kGenerationMax = 1'000'000'000'000;
// Of the columns Actor and Detail (schema.cc).
constexpr size_t kActorMax = 128;
constexpr char kRepairActorPrefix[] = "repair (";
constexpr size_t kDetailMax = 1'024;
// Of what is told of others' rows.
constexpr size_t kRowNameMax = 64;

// At most `max` bytes, which are at most as many characters; never a part of one.
std::string_view Cut(std::string_view text, size_t max) {
  if (text.size() <= max) return text;
  while (max > 0 && (static_cast<unsigned char>(text[max]) & 0xc0) == 0x80) --max;
  return text.substr(0, max);
}

constexpr std::string_view kKeyColumns[] = {"ClusterName", "Generation", "KeyId",       "State",
                                            "Value",       "CreatedAt",  "ActivatedAt", "RetireAt",
                                            "Actor",       "Automatic"};
constexpr std::string_view kMemberColumns[] = {"ClusterName",       "Name",    "GenerationHeld",
                                               "GenerationSealing", "Trouble", "LastSeenAt"};

bool IsNull(const SqlResult& result, size_t row, size_t column) {
  return std::holds_alternative<std::monostate>(result.rows[row][column]);
}

// A number that may be absent; false if it is something else.
bool ReadNumber(const SqlResult& result, size_t row, size_t column, int64_t* out) {
  const int64_t* number = result.Number(row, column);
  if (number == nullptr) return IsNull(result, row, column);
  *out = *number;
  return *number >= 0;
}

bool ReadText(const SqlResult& result, size_t row, size_t column, std::string* out) {
  const std::string* text = result.Text(row, column);
  if (text == nullptr) return IsNull(result, row, column);
  *out = *text;
  return true;
}

bool ReadKeyRow(const SqlResult& result, size_t i, KeyRow* out) {
  const int64_t* generation = result.Number(i, 0);
  const std::string* id = result.Text(i, 1);
  const std::string* state = result.Text(i, 2);
  if (generation == nullptr || id == nullptr || state == nullptr) return false;
  if (*generation < 1 || *generation > kGenerationMax) return false;
  const std::optional<KeyId> parsed_id = ParseKeyId(*id);
  const std::optional<KeyState> parsed_state = ParseKeyState(*state);
  if (!parsed_id || !parsed_state) return false;
  out->generation = static_cast<uint64_t>(*generation);
  out->id = *parsed_id;
  out->state = *parsed_state;
  int64_t automatic = 0;
  const bool ok = ReadText(result, i, 3, &out->value) &&
                  ReadNumber(result, i, 4, &out->created_ms) &&
                  ReadNumber(result, i, 5, &out->activated_ms) &&
                  ReadNumber(result, i, 6, &out->retire_at_ms) &&
                  ReadText(result, i, 7, &out->actor) && ReadNumber(result, i, 8, &automatic);
  out->automatic = automatic != 0;
  return ok && (out->state == KeyState::kRemoved || !out->value.empty());
}

bool ReadMemberRow(const SqlResult& result, size_t i, KeyMember* out) {
  const std::string* name = result.Text(i, 0);
  if (name == nullptr || name->empty()) return false;
  out->name = *name;
  int64_t held = 0;
  int64_t sealing = 0;
  const bool ok = ReadNumber(result, i, 1, &held) && ReadNumber(result, i, 2, &sealing) &&
                  ReadText(result, i, 3, &out->trouble) &&
                  ReadNumber(result, i, 4, &out->last_seen_ms);
  if (held > 0) out->held = static_cast<uint64_t>(held);
  if (sealing > 0) out->sealing = static_cast<uint64_t>(sealing);
  return ok;
}

// Each id is one key's. Of a live key and a removed one it is the live one's, else a row that
// anybody can add would take the ACTIVE key away.
void DropDoubles(KeyRows* out) {
  std::vector<KeyRow> kept;
  for (const bool live : {true, false}) {
    for (KeyRow& row : out->keys) {
      if ((row.state != KeyState::kRemoved) != live) continue;
      const bool is_double = std::any_of(
          kept.begin(), kept.end(), [&row](const KeyRow& other) { return other.id == row.id; });
      if (is_double) {
        out->malformed = absl::StrCat("table ClusterKeys, the row of generation ", row.generation,
                                      ", which repeats the fingerprint of another row");
        WipeText(&row.value);
      } else {
        kept.push_back(std::move(row));
      }
    }
  }
  std::sort(kept.begin(), kept.end(),
            [](const KeyRow& a, const KeyRow& b) { return a.generation < b.generation; });
  out->keys = std::move(kept);
}

absl::Status ReadKeys(SqlTransaction& transaction, std::string_view cluster, KeyRows* out) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(KeysQuery(cluster)));
  for (size_t i = result.rows.size(); i-- > 0;) {
    KeyRow row;
    if (ReadKeyRow(result, i, &row)) {
      out->keys.push_back(std::move(row));
    } else {
      WipeText(&row.value);
      const int64_t* generation = result.Number(i, 0);
      out->malformed = generation == nullptr
                           ? "table ClusterKeys, a row without a generation"
                           : absl::StrCat("table ClusterKeys, the row of generation ", *generation);
    }
  }
  DropDoubles(out);
  return absl::OkStatus();
}

// Appends the rows to `members`.
absl::StatusOr<SqlResult> SelectMembers(SqlTransaction& transaction, const SqlStatement& query,
                                        std::vector<KeyMember>* members, std::string* malformed) {
  SOTTO_ASSIGN_OR_RETURN(SqlResult result, transaction.Run(query));
  for (size_t i = 0; i < result.rows.size(); ++i) {
    KeyMember member;
    if (ReadMemberRow(result, i, &member)) {
      members->push_back(std::move(member));
    } else {
      *malformed = absl::StrCat("table ClusterMembers, the row of \"",
                                absl::CHexEscape(member.name.substr(0, 64)), "\"");
    }
  }
  return result;
}

absl::Status ReadRowInUse(SqlTransaction& transaction, std::string_view cluster, bool lock,
                          KeyRows* out) {
  const RowLock mode = lock ? RowLock::kForUpdate : RowLock::kNone;
  for (const std::string& row : {ClusterKeyRowOf(cluster), std::string(kClusterKeyRow)}) {
    absl::StatusOr<std::string> value = ReadSystemsRow(transaction, row, mode);
    out->row = row;
    if (value.ok()) {
      out->value = *std::move(value);
      return absl::OkStatus();
    }
    const std::string code = ErrorCode(value.status());
    if (code == codes::kRowMissing) continue;
    // What the row is, not what became of the database.
    if (!code.starts_with("KEY_")) return value.status();
    out->row_status = value.status();
    return absl::OkStatus();
  }
  out->row_status =
      CodedError(absl::StatusCode::kNotFound, codes::kKeyMissing,
                 absl::StrCat(transaction.where(),
                              ": no cluster key found: the Systems table has no row named ",
                              ClusterKeyRowOf(cluster), " or ", std::string(kClusterKeyRow)));
  return absl::OkStatus();
}

// Who else uses the table and the key.
absl::Status ReadNeighbours(SqlTransaction& transaction, std::string_view cluster, KeyRows* out) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult foreign, transaction.Run(ForeignRowQuery()));
  if (const std::string* name = foreign.Text(0, 0)) {
    out->foreign_row = absl::CHexEscape(std::string(Cut(*name, kRowNameMax)));
  }
  SOTTO_ASSIGN_OR_RETURN(const SqlResult same, transaction.Run(SameKeyQuery(cluster)));
  for (size_t i = 0; i < same.rows.size(); ++i) {
    if (const std::string* name = same.Text(i, 0)) out->same_key.push_back(*name);
  }
  return absl::OkStatus();
}

void AddProvenance(const std::string* note, KeyEvent* event) {
  if (event->action != "prepare" && event->action != "replace" && event->action != "adopt") return;
  std::string bytes;
  if (note == nullptr || !absl::Base64Unescape(*note, &bytes)) bytes.clear();
  event->provenance = DecodeProvenance(bytes).value_or(KeyProvenance());
  // Releases before 0.6.0 wrote the detail "automatic", even for a manual rotation.
  if (event->action == "prepare" && event->actor != kActorExternal) event->detail.clear();
}

// A number, or NULL for none.
SqlParam OrNull(const std::optional<uint64_t>& number) {
  return number ? SqlParam(static_cast<int64_t>(*number)) : SqlParam();
}
SqlParam OrNull(int64_t ms) { return ms != 0 ? SqlParam(ms) : SqlParam(); }

}  // namespace

std::string_view ToString(KeyState state) {
  switch (state) {
    case KeyState::kPrepared:
      return "PREPARED";
    case KeyState::kActive:
      return "ACTIVE";
    case KeyState::kRetired:
      return "RETIRED";
    case KeyState::kRemoved:
      break;
  }
  return "REMOVED";
}

std::optional<KeyState> ParseKeyState(std::string_view text) {
  for (const KeyState state :
       {KeyState::kPrepared, KeyState::kActive, KeyState::kRetired, KeyState::kRemoved}) {
    if (ToString(state) == text) return state;
  }
  return std::nullopt;
}

KeyRows::~KeyRows() {
  WipeText(&value);
  for (KeyRow& key : keys) WipeText(&key.value);
}

KeyRows& KeyRows::operator=(KeyRows&& other) noexcept {
  if (this == &other) return *this;
  KeyRows old;
  std::swap(old.row, row);
  std::swap(old.value, value);
  std::swap(old.keys, keys);
  row = std::move(other.row);
  value = std::move(other.value);
  row_status = std::move(other.row_status);
  keys = std::move(other.keys);
  members = std::move(other.members);
  coverage = std::move(other.coverage);
  moved_to = std::move(other.moved_to);
  malformed = std::move(other.malformed);
  has_own_row_marker = other.has_own_row_marker;
  labels = std::move(other.labels);
  foreign_row = std::move(other.foreign_row);
  same_key = std::move(other.same_key);
  return *this;
}

std::string RepairActor(std::string_view node) {
  return kRepairActorPrefix + std::string(node) + ")";
}

KeyOrigin KeyRow::origin() const {
  if (actor == kActorMember) return KeyOrigin::kMember;
  if (actor == kActorCaReset) return KeyOrigin::kCaReset;
  if (actor == kActorExternal) return KeyOrigin::kSystemsRow;
  return actor.starts_with(kRepairActorPrefix) ? KeyOrigin::kRepair : KeyOrigin::kLocal;
}

const KeyRow* KeyRows::active() const {
  const KeyRow* found = nullptr;
  for (const KeyRow& key : keys) {
    if (key.state != KeyState::kActive) continue;
    if (found != nullptr) return nullptr;
    found = &key;
  }
  return found;
}

const KeyRow* KeyRows::next() const {
  const KeyRow* in_use = active();
  for (auto it = keys.rbegin(); it != keys.rend(); ++it) {
    if (it->state != KeyState::kPrepared) continue;
    return in_use == nullptr || it->generation > in_use->generation ? &*it : nullptr;
  }
  return nullptr;
}

const KeyRow* KeyRows::Find(uint64_t generation) const {
  for (const KeyRow& key : keys) {
    if (key.generation == generation) return &key;
  }
  return nullptr;
}

const KeyRow* KeyRows::Find(KeyId id) const {
  for (const KeyRow& key : keys) {
    if (key.id == id) return &key;
  }
  return nullptr;
}

const KeyRow* KeyRows::FindLive(KeyId id) const {
  const KeyRow* key = Find(id);
  return key == nullptr || key->state == KeyState::kRemoved ? nullptr : key;
}

const KeyRow* KeyRows::FindUpcoming(KeyId id) const {
  const KeyRow *key = Find(id), *in_use = active();
  if (key == nullptr || key->state != KeyState::kPrepared) return nullptr;
  return in_use == nullptr || key->generation > in_use->generation ? key : nullptr;
}

absl::Status KeyRows::ReadMembers(SqlTransaction& transaction, std::string_view cluster,
                                  const MemberQuery& query) {
  const auto select = [&](const SqlStatement& statement) {
    return SelectMembers(transaction, statement, &members, &malformed);
  };
  if (query.all) {
    SOTTO_RETURN_IF_ERROR(select(MemberPageQuery(cluster, query)).status());
    coverage.is_complete = true;
  } else if (query.page_rows > 0) {
    SOTTO_ASSIGN_OR_RETURN(const SqlResult page, select(MemberPageQuery(cluster, query)));
    coverage.is_complete = query.after.empty() && page.rows.size() < query.page_rows;
    if (const std::string* last = page.Text(query.page_rows - 1, 0)) coverage.next_page = *last;
  }
  if (!coverage.is_complete) {
    coverage.names = query.names;
    for (const SqlStatement& lookup : MemberNameQueries(cluster, query)) {
      SOTTO_RETURN_IF_ERROR(select(lookup).status());
    }
  }
  // By bytes, whatever the collation.
  std::ranges::sort(members, {}, &KeyMember::name);
  const auto is_same = [](const KeyMember& a, const KeyMember& b) { return a.name == b.name; };
  members.erase(std::unique(members.begin(), members.end(), is_same), members.end());
  return absl::OkStatus();
}

std::optional<const KeyMember*> KeyRows::LookUpMember(std::string_view name) const {
  const auto found = std::ranges::lower_bound(members, name, std::less<>(), &KeyMember::name);
  if (found != members.end() && found->name == name) return &*found;
  if (coverage.is_complete || coverage.names.contains(name)) return nullptr;
  return std::nullopt;
}

std::optional<ClusterRows> ClusterRows::IfComplete(const KeyRows& rows) {
  if (!rows.has_all_members()) return std::nullopt;
  return ClusterRows(rows);
}

const KeyMember* ClusterRows::FindMember(std::string_view name) const {
  return LookUpMember(name).value_or(nullptr);
}

uint64_t KeyRows::newest() const { return keys.empty() ? 0 : keys.back().generation; }

void ClusterRows::DropMembers(const std::set<std::string>& names) {
  std::erase_if(members, [&names](const KeyMember& member) { return names.contains(member.name); });
}

std::vector<std::string> NeededBy(const ClusterRows& rows, uint64_t generation) {
  std::vector<std::string> names;
  for (const KeyMember& member : rows.members) {
    if (member.sealing.value_or(0) <= generation) names.push_back(member.name);
  }
  return names;
}

void RequireOwnRow(std::string_view cluster, KeyRows* rows) {
  if (rows->row != kClusterKeyRow) return;
  rows->row = ClusterKeyRowOf(cluster);
  WipeText(&rows->value);
  rows->row_status = CodedError(absl::StatusCode::kNotFound, codes::kKeyMissing,
                                absl::StrCat("the Systems table has lost the row ", rows->row));
}

absl::Status CheckNotMoved(const KeyRows& rows) {
  if (rows.moved_to.empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kStoreMoved,
                    absl::StrCat("the cluster keys were moved to ", rows.moved_to,
                                 "; set store.url to that database to change them"));
}

absl::Status CheckWellFormed(const KeyRows& rows) {
  if (rows.malformed.empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDataLoss, codes::kKeyTableMalformed,
                    absl::StrCat(rows.malformed, ": the database row is malformed"));
}

absl::Status CheckRoom(const ClusterRows& rows, size_t keys_max) {
  const auto live = std::count_if(rows.keys.begin(), rows.keys.end(), [](const KeyRow& key) {
    return key.state != KeyState::kRemoved;
  });
  if (static_cast<size_t>(live) < keys_max) return absl::OkStatus();
  const auto oldest = std::ranges::find(rows.keys, KeyState::kRetired, &KeyRow::state);
  std::string why = "remove one first";
  if (oldest != rows.keys.end()) {
    const std::vector<std::string> names = NeededBy(rows, oldest->generation);
    why = absl::StrCat("generation ", oldest->generation, " (", ToString(oldest->id), ")");
    why = names.empty() ? absl::StrCat("remove ", why, " first")
                        : absl::StrCat("restart or forget ", absl::StrJoin(names, ", "),
                                       ", whose last reported active key is no newer than ", why);
  }
  return CodedError(
      absl::StatusCode::kResourceExhausted, codes::kKeyRingFull,
      absl::StrCat(keys_max, " cluster keys are installed, which is the limit; ", why));
}

bool IsBehind(const KeyRows& rows, uint64_t generation_seen) {
  const KeyRow* active = rows.active();
  if (active == nullptr || active->generation >= generation_seen) return false;
  const KeyRow* seen = rows.Find(generation_seen);
  return seen == nullptr || seen->state != KeyState::kPrepared;
}

absl::Status Rollback(const KeyRows& rows, uint64_t generation_seen) {
  const KeyRow* active = rows.active();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
                    absl::StrCat("the active key in the database is generation ",
                                 active == nullptr ? 0 : active->generation,
                                 ", but this node has already used generation ", generation_seen,
                                 ". The database was probably restored from an old backup"));
}

absl::StatusOr<ClusterRows> ReadKeyRows(SqlTransaction& transaction, std::string_view cluster,
                                        bool lock, bool tables) {
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows,
                         ReadKeyRowsWith(transaction, cluster, {.all = true}, lock, tables));
  return ClusterRows::IfComplete(rows).value();
}

absl::StatusOr<KeyRows> ReadKeyRowsWith(SqlTransaction& transaction, std::string_view cluster,
                                        const MemberQuery& members, bool lock, bool tables) {
  // Without the tables there is no member row to miss.
  KeyRows out = tables ? KeyRows() : ClusterRows();
  if (tables) SOTTO_RETURN_IF_ERROR(PrefetchKeyRows(transaction, cluster, members, lock));
  // The lock first: what is read after it has been committed before it.
  SOTTO_RETURN_IF_ERROR(ReadRowInUse(transaction, cluster, lock, &out));
  if (!tables) return out;
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  SOTTO_RETURN_IF_ERROR(ReadKeys(transaction, cluster, &out));
  SOTTO_RETURN_IF_ERROR(out.ReadMembers(transaction, cluster, members));
  SOTTO_ASSIGN_OR_RETURN(out.has_own_row_marker, HasOwnRowMarker(transaction, cluster));
  // A leftover marker must not block a new cluster with the same name.
  if (out.has_own_row_marker && !out.keys.empty()) RequireOwnRow(cluster, &out);
  SOTTO_ASSIGN_OR_RETURN(out.labels, ReadLabelsRow(transaction, cluster));
  SOTTO_ASSIGN_OR_RETURN(const SqlResult moved, transaction.Run(MovedToQuery(cluster)));
  if (const std::string* to = moved.Text(0, 0)) out.moved_to = *to;
  if (!lock) SOTTO_RETURN_IF_ERROR(ReadNeighbours(transaction, cluster, &out));
  return out;
}

absl::Status NotifyKeys(SqlTransaction& transaction, std::string_view cluster) {
  if (transaction.dialect() != SqlDialect::kPostgres) return absl::OkStatus();
  return transaction.Defer({"SELECT pg_notify(?, ?)", {kKeysChannel, cluster}});
}

absl::StatusOr<KeyRows> ReadKeysOnly(SqlTransaction& transaction, std::string_view cluster) {
  PrefetchKeysOnly(transaction, cluster);
  KeyRows out;
  SOTTO_RETURN_IF_ERROR(ReadRowInUse(transaction, cluster, /*lock=*/false, &out));
  SOTTO_RETURN_IF_ERROR(ReadKeys(transaction, cluster, &out));
  return out;
}

absl::Status InsertKeyRow(SqlTransaction& transaction, std::string_view cluster,
                          const KeyRow& row) {
  const std::string id = ToString(row.id);
  const SqlParam value = row.value.empty() ? SqlParam() : SqlParam(std::string_view(row.value));
  const SqlParam params[] = {cluster,
                             static_cast<int64_t>(row.generation),
                             std::string_view(id),
                             ToString(row.state),
                             value,
                             row.created_ms,
                             OrNull(row.activated_ms),
                             OrNull(row.retire_at_ms),
                             Cut(row.actor, kActorMax),
                             int64_t{row.automatic ? 1 : 0}};
  return transaction.Run(SqlUpsert(transaction.dialect(), "ClusterKeys", kKeyColumns, 2), params)
      .status();
}

absl::Status DeleteKeyRow(SqlTransaction& transaction, std::string_view cluster,
                          uint64_t generation) {
  return transaction
      .Run("DELETE FROM ClusterKeys WHERE ClusterName = ? AND Generation = ?",
           {cluster, static_cast<int64_t>(generation)})
      .status();
}

absl::Status WriteKeyMember(SqlTransaction& transaction, std::string_view cluster,
                            const KeyMember& member) {
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  const SqlParam params[] = {cluster,
                             std::string_view(member.name),
                             OrNull(member.held),
                             OrNull(member.sealing),
                             std::string_view(member.trouble),
                             member.last_seen_ms};
  return transaction.Defer(
      {SqlUpsert(transaction.dialect(), "ClusterMembers", kMemberColumns, 2), params});
}

absl::Status InsertKeyEvent(SqlTransaction& transaction, std::string_view cluster,
                            const KeyEvent& event) {
  // Rows of one millisecond are kept apart by chance.
  std::array<uint8_t, 8> random{};
  SOTTO_RETURN_IF_ERROR(FillRandom(random));
  const std::string row_id = Hex(random);
  const std::string key_id = ToString(event.id);
  const SqlParam params[] = {cluster,
                             event.at_ms,
                             std::string_view(row_id),
                             Cut(event.actor, kActorMax),
                             std::string_view(event.action),
                             static_cast<int64_t>(event.generation),
                             std::string_view(key_id),
                             Cut(event.detail, kDetailMax)};
  return transaction.Defer(
      {"INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Actor, Action, Generation, KeyId, "
       "Detail) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
       params});
}

absl::StatusOr<std::vector<KeyEvent>> ReadKeyEvents(SqlTransaction& transaction,
                                                    std::string_view cluster, size_t limit) {
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run(
          absl::StrCat("SELECT e.At, e.Actor, e.Action, e.Generation, e.KeyId, e.Detail, n.Detail "
                       "FROM ClusterKeyHistory e LEFT JOIN ClusterKeyHistory n "
                       "ON n.ClusterName = e.ClusterName AND n.At = -2 AND n.Id = e.KeyId "
                       "WHERE e.ClusterName = ? AND e.At >= 0 ORDER BY e.At DESC, e.Id LIMIT ",
                       std::min<size_t>(limit, 10'000)),
          {cluster}));
  std::vector<KeyEvent> events;
  for (size_t i = 0; i < result.rows.size(); ++i) {
    KeyEvent event;
    int64_t generation = 0;
    std::string id;
    const bool ok = ReadNumber(result, i, 0, &event.at_ms) &&
                    ReadText(result, i, 1, &event.actor) && ReadText(result, i, 2, &event.action) &&
                    ReadNumber(result, i, 3, &generation) && ReadText(result, i, 4, &id) &&
                    ReadText(result, i, 5, &event.detail);
    if (!ok) continue;
    event.generation = static_cast<uint64_t>(generation);
    event.id = ParseKeyId(id).value_or(KeyId{});
    AddProvenance(result.Text(i, 6), &event);
    events.push_back(std::move(event));
  }
  return events;
}

absl::Status SetKeyValue(SqlTransaction& transaction, std::string_view cluster, uint64_t generation,
                         std::string_view value) {
  const SqlParam stored = value.empty() ? SqlParam() : SqlParam(value);
  return transaction
      .Run("UPDATE ClusterKeys SET Value = ? WHERE ClusterName = ? AND Generation = ?",
           {stored, cluster, static_cast<int64_t>(generation)})
      .status();
}

absl::StatusOr<ClusterKeyRef> KeyOfRow(const KeyRow& row, std::string_view cluster,
                                       const KeyPolicy& policy) {
  KeyPolicy open = policy;
  open.generation_seen = 0;  // a row that is RETIRED is older; the caller looks at the ACTIVE one
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key, ParseClusterKey(row.value, cluster, open));
  const bool fits =
      key->id() == row.id && (!IsWrappedKey(row.value) || key->generation() == row.generation);
  if (!fits) {
    return CodedError(absl::StatusCode::kDataLoss, codes::kKeyCorrupt,
                      absl::StrCat("table ClusterKeys lists generation ", row.generation,
                                   " as key ", ToString(row.id), ", but the row contains key ",
                                   ToString(key->id()), " of generation ", key->generation(),
                                   ". The value was modified or copied from another row"));
  }
  return WithGeneration(key, row.generation);
}

absl::StatusOr<SystemsKey> KeyInSystems(const KeyRows& rows, std::string_view cluster,
                                        const KeyPolicy& policy) {
  KeyPolicy open = policy;
  open.generation_seen = 0;
  // What stands in both was accepted before, whatever the policy says by now.
  const KeyRow* active = rows.active();
  if (active != nullptr && rows.value == active->value) return SystemsKey{nullptr, active};
  absl::StatusOr<ClusterKeyRef> parsed = ParseClusterKey(rows.value, cluster, open);
  if (const std::string code = ErrorCode(parsed.status());
      active != nullptr &&
      (code == codes::kKeyBadLength || code == codes::kKeyBadBase64 || code == codes::kKeyEmpty ||
       code == codes::kKeyWeak || code == codes::kKeyLooksHex || code == codes::kKeyTooLong)) {
    const char* const repair =
        policy.keks == nullptr || policy.accept_plain
            ? ". UPDATE the row with the output of `openssl rand -base64 32`, or run"
            : ". Run";
    return AdvisedError(
        parsed.status().code(), code,
        absl::StrCat("the row ", rows.row,
                     " of the table Systems has an invalid key: ", parsed.status().message(),
                     repair, " `sotto keys rotate --now`, which also destroys all older keys"));
  }
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key, std::move(parsed));
  const KeyRow* known = rows.Find(key->id());
  if (known == nullptr) return SystemsKey{std::move(key), nullptr};
  const std::string name =
      absl::StrCat("generation ", known->generation, " (", ToString(known->id), ")");
  if (known->state == KeyState::kRetired || known->state == KeyState::kRemoved) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kKeyReturns,
        absl::StrCat("the database row ", rows.row, " contains ", name, ", which is ",
                     ToString(known->state).data(), "; an old key cannot become active again"));
  }
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef held, KeyOfRow(*known, cluster, open));
  if (held->secret() == key->secret()) return SystemsKey{nullptr, known};
  return CodedError(absl::StatusCode::kAlreadyExists, codes::kKeyIdCollision,
                    absl::StrCat("the database row ", rows.row,
                                 " contains a different key with the same fingerprint as ", name));
}

}  // namespace sotto
