#include "store/keys/key_apart.h"

#include <unistd.h>

#include <cerrno>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/member.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr char kApartHeader[] = "sotto-apart 1";
constexpr size_t kApartFileBytesMax = (KeyApart::kNamesMax + 1) * (kMemberNameBytesMax + 1);

std::string FormatNames(const std::set<std::string>& names) {
  if (names.empty()) return {};
  return absl::StrCat(kApartHeader, "\n", absl::StrJoin(names, "\n"), "\n");
}

absl::Status Unwritable(absl::StatusCode code, const std::string& why) {
  return CodedError(
      code, "STATE_UNWRITABLE",
      absl::StrCat("cannot write the list of hosts that have their own database: ", why));
}

}  // namespace

KeyApart::KeyApart(const std::string& folder)
    : path_(folder.empty() ? std::string() : absl::StrCat(folder, "/apart")) {
  if (path_.empty()) return;
  const absl::StatusOr<std::string> text = ReadPlainFile(path_, kApartFileBytesMax);
  if (!text.ok()) return;
  on_disk_ = *text;
  const std::vector<std::string> lines = absl::StrSplit(*text, '\n');
  for (const std::string& line : lines) {
    if (names_.size() < kNamesMax && IsValidMemberName(line)) names_.insert(line);
  }
}

absl::Status KeyApart::Set(std::set<std::string> names) {
  if (names.size() > kNamesMax) {
    names.erase(std::next(names.begin(), static_cast<std::ptrdiff_t>(kNamesMax)), names.end());
  }
  names_ = std::move(names);
  std::string text = FormatNames(names_);
  if (path_.empty() || text == on_disk_) return absl::OkStatus();
  if (text.empty()) {
    if (unlink(path_.c_str()) != 0 && errno != ENOENT) {
      return Unwritable(absl::StatusCode::kPermissionDenied,
                        absl::StrCat(path_, ": errno ", errno));
    }
  } else if (const absl::Status written = AtomicWrite(path_, text, 0600); !written.ok()) {
    return Unwritable(written.code(), std::string(written.message()));
  }
  on_disk_ = std::move(text);
  return absl::OkStatus();
}

}  // namespace sotto
