#include "cmd/sotto/commands/setup/unfinished_writes.h"

#include <pwd.h>
#include <unistd.h>

#include <filesystem>
#include <functional>
#include <string_view>

#include "store/files/file_rules.h"
#include "store/files/pending_writes.h"

namespace sotto::cli {
namespace {

namespace fs = std::filesystem;

void Collect(const std::string& directory, const std::function<bool(std::string_view)>& is_wanted,
             std::vector<std::string>* paths) {
  std::error_code error;
  for (fs::directory_iterator entry(directory, error); !error && entry != fs::directory_iterator();
       entry.increment(error)) {
    const std::string name = entry->path().filename();
    const std::string_view target = TargetOfTemporaryFile(name);
    if (!target.empty() && is_wanted(target)) paths->push_back(entry->path());
  }
}

}  // namespace

std::vector<std::string> UnfinishedWritesOf(const std::string& path) {
  const std::string file = fs::path(path).filename();
  std::vector<std::string> paths;
  Collect(FolderOf(path), [&file](std::string_view name) { return name == file; }, &paths);
  return paths;
}

std::vector<std::string> UnfinishedSetupWrites(const HostPlace& place) {
  std::vector<std::string> paths = UnfinishedWritesOf(place.config);
  const auto is_secret = [](std::string_view name) {
    return name == "store.password" || name == "kek.next";
  };
  const auto is_tls = [](std::string_view name) {
    return name.starts_with("node.") || name.starts_with("ca.cr");
  };
  const auto is_drop_in = [](std::string_view name) { return name.ends_with(".toml"); };
  const auto is_recovery = [](std::string_view name) { return name.ends_with(".recovery"); };
  Collect(place.folder, is_secret, &paths);
  Collect(place.folder + "/pki", is_tls, &paths);
  Collect(place.folder + "/conf.d", is_drop_in, &paths);
  Collect(RecoveryDirectory(place), is_recovery, &paths);
  return paths;
}

std::string RecoveryDirectory(const HostPlace& place) {
  if (!place.is_service) return place.folder;
  const passwd* user = getpwuid(geteuid());
  return user != nullptr ? user->pw_dir : "/root";
}

}  // namespace sotto::cli
