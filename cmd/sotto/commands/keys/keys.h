// The verbs of `sotto keys`, each adds itself; and what they share.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_H_
#define SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddKeysLs(Verb& keys);
void AddKeysStatus(Verb& keys);
void AddKeysRotate(Verb& keys);
// `sotto keys rotate` without a flag, until a key is in use that was made from now on.
int RotateToNewKey(Context& context);
void AddKeysPrepare(Verb& keys);
void AddKeysActivate(Verb& keys);
void AddKeysRemove(Verb& keys);
void AddKeysVerify(Verb& keys);
void AddKeysHistory(Verb& keys);
// generate, import, export.
void AddKeysFiles(Verb& keys);
// `sotto kek ls`, `check` and `rekey`.
void AddKekStoreVerbs(Verb& kek);
void AddStoreTakeOver(Verb& store);

// Creates a file with mode 0600, and writes `text` as its only line.
absl::Status WriteKeyFile(const std::string& path, const std::string& text);
// The usage error of a command that writes a key and got no --to.
int FailWithoutFile(Context& context, const std::string& command,
                    const std::string& example = "cluster.key");

// A key's number on the command line. INVALID_ARGUMENT USAGE.
absl::StatusOr<uint64_t> ParseGeneration(const std::string& word);
// --retire-after: "24h", "0"; nothing for an empty text. INVALID_ARGUMENT USAGE.
absl::StatusOr<std::optional<int64_t>> ParseRetireAfter(const std::string& text);
// Words that members can be called. INVALID_ARGUMENT USAGE.
absl::Status CheckMemberWords(const std::vector<std::string>& names);

// Prints `head` and `text` on standard output. A terminal gets the text wrapped between words.
void PrintWrapped(Context& context, const std::string& head, const std::string& text);
// Context::Note, wrapped in the same way.
void NoteWrapped(Context& context, const std::string& text);

// The most member names that one line lists.
inline constexpr size_t kHolderNamesMax = 4;
// "gw-2 and gw-3", or "9 members" if there are more names than that.
std::string NamesOrCount(const std::vector<std::string>& names);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_H_
