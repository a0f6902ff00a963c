#include "gossip/server/config/drop_ins.h"

#include <dirent.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// "10-log.toml.txt", "10-log.conf", "10-log.tml"; not "10-log.toml.bak".
bool LooksMeant(std::string_view lower_name) {
  for (const std::string_view end : {".toml.txt", ".conf", ".cnf", ".cfg", ".ini", ".yaml", ".yml",
                                     ".json", ".hcl", ".tml", ".tom", ".toml.toml"}) {
    if (lower_name.ends_with(end)) return true;
  }
  return false;
}

}  // namespace

DropIns FindDropIns(const std::string& folder) {
  const std::unique_ptr<DIR, int (*)(DIR*)> open_folder(opendir(folder.c_str()), &closedir);
  DropIns out;
  if (open_folder == nullptr) {
    if (errno == ENOENT || errno == ENOTDIR) return out;
    const bool is_limit = errno == EMFILE || errno == ENFILE;
    out.findings.push_back({FindingLevel::kError,
                            is_limit ? codes::kProcessStartFailed : codes::kFileUnreadable, folder,
                            absl::StrCat("cannot read the directory: ", std::strerror(errno)),
                            is_limit ? "ulimit -n" : absl::StrCat("chmod go+rx ", folder)});
    return out;
  }
  while (const dirent* entry = readdir(open_folder.get())) {
    const std::string name = entry->d_name;
    const std::string lower = absl::AsciiStrToLower(name);
    if (name.front() == '.') continue;
    if (lower.ends_with(".toml")) {
      out.files.push_back(absl::StrCat(folder, "/", name));
    } else if (LooksMeant(lower)) {
      out.findings.push_back({FindingLevel::kWarning, codes::kConfigFileIgnored,
                              absl::StrCat(folder, "/", absl::Utf8SafeCHexEscape(name)),
                              "this file is ignored because its name does not end in .toml", ""});
    }
  }
  std::sort(out.files.begin(), out.files.end());
  return out;
}

}  // namespace sotto
