// Settings that are valid by themselves, but fail with the rights that the service has.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/server/config/check_places.h"
#include "gossip/server/config/service_user.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

namespace fs = std::filesystem;

// The words of each setting. Of a setting that takes one value, the last word counts.
using Unit = std::map<std::string, std::vector<std::string>>;

// In systemd's order of precedence.
constexpr const char* kUnitDirectories[] = {"etc/systemd/system", "run/systemd/system",
                                            "usr/local/lib/systemd/system", "lib/systemd/system",
                                            "usr/lib/systemd/system"};

// The settings that make paths writable, and the directory that their values are relative to.
constexpr std::pair<const char*, const char*> kWritable[] = {{"ReadWritePaths", ""},
                                                             {"ReadWriteDirectories", ""},
                                                             {"BindPaths", ""},
                                                             {"TemporaryFileSystem", ""},
                                                             {"RuntimeDirectory", "/run/"},
                                                             {"StateDirectory", "/var/lib/"},
                                                             {"CacheDirectory", "/var/cache/"},
                                                             {"LogsDirectory", "/var/log/"},
                                                             {"ConfigurationDirectory", "/etc/"}};

void ReadUnitFile(const fs::path& path, Unit* unit) {
  std::ifstream file(path);
  std::string line;
  for (std::string part; std::getline(file, part);) {
    line += part;
    if (line.ends_with('\\')) {
      line.back() = ' ';
      continue;
    }
    const std::pair<std::string, std::string> setting =
        absl::StrSplit(std::exchange(line, ""), absl::MaxSplits('=', 1));
    std::vector<std::string>& words =
        (*unit)[std::string(absl::StripAsciiWhitespace(setting.first))];
    const std::vector<std::string> more =
        absl::StrSplit(setting.second, absl::ByAnyChar(" \t\r\"':"), absl::SkipEmpty());
    if (more.empty()) words.clear();
    words.insert(words.end(), more.begin(), more.end());
  }
}

// sottod.service with its drop-ins. Empty unless the unit is enabled.
Unit ReadUnit(const fs::path& root) {
  std::error_code error;
  if (!fs::is_symlink(root / "etc/systemd/system/multi-user.target.wants/sottod.service", error)) {
    return {};
  }
  fs::path main;
  std::map<fs::path, fs::path> drop_ins;
  for (const char* directory : kUnitDirectories) {
    const fs::path path = root / directory / "sottod.service";
    if (main.empty() && fs::exists(path, error)) main = path;
    for (fs::directory_iterator it(path.string() + ".d", error), end; !error && it != end;
         it.increment(error)) {
      if (it->path().extension() == ".conf") drop_ins.emplace(it->path().filename(), it->path());
    }
  }
  Unit unit;
  ReadUnitFile(main, &unit);
  for (const auto& [name, path] : drop_ins) ReadUnitFile(path, &unit);
  return unit;
}

bool IsWithin(const std::string& path, const std::string& directory) {
  std::error_code error;
  const fs::path relative =
      fs::weakly_canonical(path, error).lexically_relative(fs::weakly_canonical(directory, error));
  return !relative.empty() && *relative.begin() != "..";
}

bool IsWritable(Unit& unit, const std::string& path) {
  const std::vector<std::string>& protection = unit["ProtectSystem"];
  if (protection.empty() || protection.back() != "strict") return true;
  for (const char* directory : {"/dev", "/proc", "/tmp", "/var/tmp"}) {
    if (IsWithin(path, directory)) return true;
  }
  for (const auto& [setting, base] : kWritable) {
    for (const std::string& word : unit[setting]) {
      // A specifier such as %L could stand for any directory.
      if (word.find('%') != std::string::npos) return true;
      const size_t start = std::min(word.find_first_not_of("-+"), word.size());
      if (IsWithin(path, base + word.substr(start))) return true;
    }
  }
  return false;
}

void CheckSandbox(Unit& unit, const char* key, const char* code, const std::string& path,
                  std::vector<ConfigFinding>* findings) {
  std::error_code error;
  // A read-only mount does not prevent writing to a FIFO or a device.
  if (path.empty() || fs::is_fifo(path, error) || fs::is_character_file(path, error)) return;
  if (IsWritable(unit, path)) return;
  const std::string directory = fs::path(path).parent_path();
  findings->push_back({FindingLevel::kError, code, key,
                       absl::StrCat(directory, " is read-only in the sandbox of sottod.service"),
                       absl::StrCat("run `systemctl edit sottod` and add ReadWritePaths=",
                                    directory, " to the [Service] section")});
}

// Only a member of a group can give a file to that group.
void CheckMembership(Unit& unit, const Config::Admin& admin, std::vector<ConfigFinding>* findings) {
  const std::optional<gid_t> id = FindGroupId(admin.group);
  if (!id || geteuid() == 0) return;
  if (getegid() == *id || group_member(*id) != 0) return;
  for (const char* setting : {"Group", "SupplementaryGroups"}) {
    for (const std::string& word : unit[setting]) {
      if (word == admin.group || word == std::to_string(*id)) return;
    }
  }
  struct stat directory{};
  const bool is_inherited = stat(fs::path(admin.socket).parent_path().c_str(), &directory) == 0 &&
                            (directory.st_mode & S_ISGID) != 0 && directory.st_gid == *id;
  if (is_inherited) return;
  const std::string user = UserName(geteuid());
  findings->push_back(
      {FindingLevel::kError, codes::kAdminGroupShutOut, "admin.group",
       absl::StrCat("the user ", user, " is not a member of the group ", admin.group,
                    ", so sottod cannot give that group access to its socket"),
       absl::StrCat("usermod -aG ", admin.group, " ", user)});
}

}  // namespace

std::vector<ConfigFinding> CheckServiceRights(const Config& config, const std::string& root) {
  Unit unit = ReadUnit(root);
  const std::vector<std::string>& states = unit["StateDirectory"];
  const bool runs_this_node = std::any_of(states.begin(), states.end(), [&](const auto& name) {
    return fs::path(config.node.state_dir) / "" == fs::path("/var/lib") / name / "";
  });
  if (!runs_this_node) unit.clear();
  std::vector<ConfigFinding> findings;
  CheckSandbox(unit, "admin.socket", codes::kAdminFolderUnusable, config.admin.socket, &findings);
  if (!config.admin.group.empty()) CheckMembership(unit, config.admin, &findings);
  CheckSandbox(unit, "log.file", codes::kLogUnwritable, config.log.file, &findings);
  return findings;
}

}  // namespace sotto
