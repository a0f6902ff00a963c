#include "gossip/agent/document/document_file.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "sotto/coded_error.h"
#include "sotto/state_update.h"
#include "store/files/state_directory.h"

namespace sotto {

DocumentFile::DocumentFile(const std::string& state_dir) : file_(state_dir, StateFile::kDocument) {}

StateEntries DocumentFile::Load(const LogSink& log) {
  StateEntries entries;
  const auto parse = [&entries](const std::string& body) {
    StateUpdate update;
    for (const absl::string_view line : absl::StrSplit(body, '\n', absl::SkipEmpty())) {
      const std::vector<std::string> words = absl::StrSplit(line, ' ');
      if (words.size() != 2 || !absl::Base64Unescape(words[1], &update.set[words[0]])) return false;
    }
    if (!ApplyStateUpdate({}, update).ok()) return false;
    entries = std::move(update.set);
    return true;
  };
  file_.Load(parse, log);
  return entries;
}

absl::Status DocumentFile::Save(const StateEntries& entries) {
  std::string body;
  for (const auto& [key, value] : entries) {
    absl::StrAppend(&body, key, " ", absl::Base64Escape(value), "\n");
  }
  const absl::Status saved = file_.Save(body);
  return saved.ok() ? saved : WithContext(saved, "the state was not changed");
}

}  // namespace sotto
