#include "gossip/agent/keys/revocation/key_history.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/text.h"

namespace sotto {
namespace {

void ParseHistoryLine(const std::string& line, KeyHistory& history) {
  const std::vector<std::string> words = absl::StrSplit(line, ' ', absl::SkipEmpty());
  if (const std::optional<KeyMarks::Entry> mark = KeyMarks::ParseLine(line))
    history.marks.Raise(*mark);
  if (line.starts_with("orders ")) history.has_run = true;
  if (line == "own-row") history.has_own_row = true;
  if (line == "other-program") history.has_other_program = true;
  if (line == "has-record") history.has_record = true;
  if (line == "lost-record") history.has_lost_record = true;
  if (line.starts_with("damage ")) history.damage = line.substr(sizeof("damage ") - 1);
  if (std::string bytes; ParseLabelsLine(words, &bytes)) history.labels = DecodeLabels(bytes);
  if (words.size() < 3) return;
  if (LeakId leak; words[0] == "lock-out" && absl::SimpleAtoi(words[1], &leak.serial) &&
                   absl::SimpleAtoi(words[2], &leak.random)) {
    history.consent = {leak, {words.begin() + 3, words.end()}};
  }
  if (KeyHistory::EvictedRow row;
      words[0] == "evicted-row" && words.size() == 5 && absl::SimpleAtoi(words[2], &row.removal) &&
      absl::SimpleAtoi(words[3], &row.since_ms) && absl::SimpleAtob(words[4], &row.has_written)) {
    history.evicted_rows[words[1]] = row;
  }
  int64_t since_ms = 0;
  if (words[0] == "shared-row" && absl::SimpleAtoi(words[2], &since_ms) && since_ms >= 0) {
    history.shared_rows[words[1]] = since_ms;
  }
  const std::optional<KeyId> id = ParseKeyId(words[1]);
  if (words[0] == "active" && id && absl::SimpleAtoi(words[2], &since_ms)) {
    history.active_since[*id] = since_ms;
  }
  if (uint64_t orders = 0; words[0] == "row" && id && absl::SimpleAtoi(words[2], &orders)) {
    history.row_key = {*id, orders};
  }
}

}  // namespace

std::optional<KeyId> KeyHistory::ActiveKey() const {
  const auto time_and_id = [](const auto& key) { return std::pair(key.second, key.first); };
  if (active_since.empty()) return std::nullopt;
  return std::ranges::max_element(active_since, {}, time_and_id)->first;
}

KeyHistory ParseKeyHistory(std::string_view text) {
  KeyHistory history;
  while (!text.empty()) ParseHistoryLine(std::string(TakeUntil(&text, '\n')), history);
  return history;
}

std::string FormatKeyHistory(const KeyHistory& history) {
  std::string text = LabelsLine(history.labels);
  if (history.has_run) text += "orders 0 0\n";
  if (const auto& consent = history.consent) {
    absl::StrAppend(&text, "lock-out ", consent->leak.serial, " ", consent->leak.random, " ",
                    absl::StrJoin(consent->lock_out, " "), "\n");
  }
  if (const auto& key = history.row_key)
    absl::StrAppend(&text, "row ", ToString(key->id), " ", key->orders, "\n");
  for (const auto& [name, row] : history.evicted_rows) {
    absl::StrAppend(&text, "evicted-row ", name, " ", row.removal, " ", row.since_ms,
                    row.has_written ? " 1\n" : " 0\n");
  }
  for (const auto& [name, at_ms] : history.shared_rows) {
    absl::StrAppend(&text, "shared-row ", name, " ", at_ms, "\n");
  }
  if (history.has_own_row) text += "own-row\n";
  if (history.has_other_program) text += "other-program\n";
  if (history.has_record) text += "has-record\n";
  if (history.has_lost_record) text += "lost-record\n";
  if (!history.damage.empty()) absl::StrAppend(&text, "damage ", history.damage, "\n");
  for (const auto& [id, since_ms] : history.active_since) {
    absl::StrAppend(&text, "active ", ToString(id), " ", since_ms, "\n");
  }
  return text + history.marks.Text();
}

std::string LabelsLine(const KeyLabels& labels, const LabelSecrets& secrets) {
  if (!labels.has_orders()) return {};
  return absl::StrCat("labels ", absl::Base64Escape(EncodeLabels(labels, secrets)), "\n");
}

bool ParseLabelsLine(const std::vector<std::string>& words, std::string* bytes) {
  return words.size() == 2 && words[0] == "labels" && absl::Base64Unescape(words[1], bytes);
}

}  // namespace sotto
