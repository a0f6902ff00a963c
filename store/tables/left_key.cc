#include "store/tables/left_key.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "store/files/file_rules.h"
#include "store/tables/left_key.pb.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

const KeyRow* FindRowWithKey(const KeyRows& rows, const std::string& value,
                             std::string_view cluster, const KekRingRef& keks) {
  const auto same = std::ranges::find(rows.keys, value, &KeyRow::value);
  if (same != rows.keys.end()) return &*same;
  const KeyPolicy lenient{
      .allow_weak = true, .allow_hex_looking = true, .keks = keks, .accept_plain = true};
  const absl::StatusOr<ClusterKeyRef> key = ParseClusterKey(value, cluster, lenient);
  return key.ok() ? rows.Find((*key)->id()) : nullptr;
}

}  // namespace

absl::StatusOr<LeftKeySearch> FindLeftKey(SqlTransaction& transaction, std::string_view cluster,
                                          const KeyRows& rows, const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(const std::string bytes, ReadNoteRow(transaction, cluster, kLeftKeyNote));
  SOTTO_ASSIGN_OR_RETURN(std::string value, ReadSharedRow(transaction));
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  LeftKeySearch search;
  if (stored_left_key::Note note; !bytes.empty() && note.ParseFromString(bytes)) {
    search.recorded =
        LeftKey{note.digest(), KeyId{note.key_id()}, note.is_stolen(), note.covered_orders()};
  }
  if (value.empty()) return search;
  const uint64_t digest = ShortDigest(value);
  if (search.recorded && search.recorded->digest == digest) {
    search.found = search.recorded;
  } else if (const KeyRow* row = FindRowWithKey(rows, value, cluster, policy.keks)) {
    search.found = LeftKey{digest, row->id};
  }
  return search;
}

absl::Status RecordLeftKey(SqlTransaction& transaction, std::string_view cluster,
                           const LeftKey& key) {
  stored_left_key::Note note;
  note.set_digest(key.digest);
  note.set_key_id(key.id.value);
  note.set_is_stolen(key.is_stolen);
  note.set_covered_orders(key.covered_orders);
  return WriteNoteRow(transaction, cluster, kLeftKeyNote, note.SerializeAsString());
}

std::string ReplaceRowAdvice(std::string_view row) {
  return absl::StrCat("run `UPDATE Systems SET Value = 'NEW_KEY' WHERE Name = '", std::string(row),
                      "';` with the output of `openssl rand -base64 32` as NEW_KEY, and restart "
                      "the programs that read the row");
}

}  // namespace sotto
