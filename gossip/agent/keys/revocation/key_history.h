// The content of the state file `key-history`, which KeyLedger keeps. Times are Unix milliseconds.
//
// The file has one fact per line. The parser skips a line that it cannot use, so the files of all
// releases open. Threads: a plain value, and pure functions.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_HISTORY_H_
#define SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_HISTORY_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/keys/revocation/key_labels.h"
#include "gossip/agent/keys/revocation/key_marks.h"
#include "sotto/keyring.h"

namespace sotto {

struct KeyHistory {
  // The hosts that the operator agreed to lock out because of a leak.
  struct Consent {
    LeakId leak;
    std::set<std::string> lock_out;
    friend bool operator==(const Consent&, const Consent&) = default;
  };
  // The key in the Systems row of a database without the key tables.
  struct RowKey {
    KeyId id;
    uint64_t orders = 0;  // a hash of the orders that this node knew when it saw the key
    friend bool operator==(const RowKey&, const RowKey&) = default;
  };
  // The state of EvictedRows for one host.
  struct EvictedRow {
    uint64_t removal = 0;  // a hash of the host's removal in the cluster record
    int64_t since_ms = 0;  // a row with a later time was written after the removal; 0: unknown
    bool has_written = false;
    friend bool operator==(const EvictedRow&, const EvictedRow&) = default;
  };

  // The key that became active last.
  std::optional<KeyId> ActiveKey() const;

  friend bool operator==(const KeyHistory&, const KeyHistory&) = default;

  KeyLabels labels;      // stored only if there are orders
  bool has_run = false;  // its line keeps the file from being empty after the node's first start
  std::optional<Consent> consent;
  std::optional<RowKey> row_key;
  std::map<std::string, EvictedRow> evicted_rows;
  std::map<std::string, int64_t> shared_rows;  // when each host last reported a shared row
  bool has_own_row = false;                    // these two are as in KeyLedger
  bool has_other_program = false;
  bool has_record = false;  // the file `evicted` must exist
  bool has_lost_record = false;
  std::string damage;  // one line about damaged state files
  std::map<KeyId, int64_t> active_since;
  KeyMarks marks;
};

KeyHistory ParseKeyHistory(std::string_view text);
std::string FormatKeyHistory(const KeyHistory& history);

// The line "labels BASE64", which members also send to each other. Empty if there are no orders.
std::string LabelsLine(const KeyLabels& labels, const LabelSecrets& secrets = {});
// Sets `bytes` to the input of DecodeLabels. Returns false if the words are another line.
bool ParseLabelsLine(const std::vector<std::string>& words, std::string* bytes);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_HISTORY_H_
