#include "gossip/agent/keys/database/key_apart.h"

#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

constexpr size_t kApartFileBytesMax = (KeyApart::kNamesMax + 1) * (kMemberNameBytesMax + 1);

std::string FormatNames(const std::set<std::string>& names) {
  return absl::StrCat(absl::StrJoin(names, "\n"), "\n");
}

}  // namespace

KeyApart::KeyApart(const std::string& folder) : directory_(folder) {
  if (folder.empty()) return;
  damage_ = directory_.Has(StateFile::kApart) ? directory_.Read(StateFile::kApart).status()
                                              : directory_.CheckNotLost(StateFile::kApart);
  is_stored_ = damage_.ok();
  const std::string text =
      ReadPlainFile(directory_.PathOf(StateFile::kApart), kApartFileBytesMax).value_or("");
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  for (const std::string& line : lines) {
    if (names_.size() < kNamesMax && IsValidMemberName(line)) names_.insert(line);
  }
  // Up to 0.2.0, the file had no checksum.
  if (text == "sotto-apart 1\n" + FormatNames(names_)) damage_ = absl::OkStatus();
}

absl::Status KeyApart::Set(std::set<std::string> names) {
  if (names.size() > kNamesMax) {
    names.erase(std::next(names.begin(), static_cast<std::ptrdiff_t>(kNamesMax)), names.end());
  }
  is_stored_ = is_stored_ && names == names_;
  names_ = std::move(names);
  if (directory_.path().empty() || is_stored_) return absl::OkStatus();
  absl::Status status = names_.empty() ? directory_.Remove(StateFile::kApart)
                                       : directory_.Write(StateFile::kApart, FormatNames(names_));
  is_stored_ = status.ok();
  return status;
}

}  // namespace sotto
