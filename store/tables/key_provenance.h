// When, where, by whom and why a cluster key was made, as the host that made it reports.
//
// Only `sotto keys history` uses it, and no decision may depend on it. A database stores it as a
// note (note_rows.h) whose id is the key's fingerprint. Threads: plain values and pure functions.
#ifndef SOTTO_STORE_TABLES_KEY_PROVENANCE_H_
#define SOTTO_STORE_TABLES_KEY_PROVENANCE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace sotto {

struct KeyProvenance {
  // The reasons. They are stored and appear in JSON. A later release can add others.
  static constexpr char kCommand[] = "command";
  static constexpr char kSchedule[] = "schedule";
  static constexpr char kSql[] = "sql";
  static constexpr char kEviction[] = "eviction";
  static constexpr char kLeak[] = "leak";
  static constexpr char kFramesMax[] = "frames_max";
  static constexpr char kImport[] = "import";
  static constexpr char kRepair[] = "repair";
  static constexpr char kCaReset[] = "ca_reset";

  std::string reason;                      // empty: nothing is known
  std::string host = {};                   // for kSql, the host that found the key
  std::string user = {};                   // empty if a daemon acted by itself
  int64_t made_ms = 0;                     // Unix time on `host`; the key table sets it
  std::vector<std::string> lock_out = {};  // the hosts named in --yes-lock-out
  uint32_t lock_out_omitted = 0;           // further ones that did not fit

  friend bool operator==(const KeyProvenance&, const KeyProvenance&) = default;
};

// The result fits into a note.
std::string EncodeProvenance(const KeyProvenance& provenance);
// Nothing if the input is malformed or too long, or has text that is not printable ASCII.
std::optional<KeyProvenance> DecodeProvenance(const std::string& bytes);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_KEY_PROVENANCE_H_
