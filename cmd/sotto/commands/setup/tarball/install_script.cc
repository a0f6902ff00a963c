#include "cmd/sotto/commands/setup/tarball/install_script.h"

#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <system_error>

#include "absl/status/status.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/error_lines.h"
#include "gossip/base/status_macros.h"

namespace sotto::cli {
namespace {

constexpr char kTarballScript[] = "share/sotto/install";
constexpr char kTarballFileList[] = "share/sotto/files";  // each line has a mode and a path

absl::Status TarballRefused(const std::string& path, const std::string& problem) {
  return WithLine(CodedError(absl::StatusCode::kFailedPrecondition, "NOT_INSTALLED",
                             "the tarball was not installed, because " + path + " " + problem),
                  "do",
                  "Unpack the tarball again as root, in a directory that only root can write to. "
                  "Then run its bin/sotto.");
}

absl::Status CheckTarballEntry(const std::string& path, uid_t owner) {
  struct stat info = {};
  if (lstat(path.c_str(), &info) != 0) return TarballRefused(path, "is missing or inaccessible");
  if (!S_ISREG(info.st_mode) && !S_ISDIR(info.st_mode)) {
    return TarballRefused(path, "is not a regular file or a directory");
  }
  if (info.st_uid != 0 && info.st_uid != owner) {
    return TarballRefused(path, "belongs to neither root nor the owner of this program");
  }
  if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
    return TarballRefused(path, "is writable by other users");
  }
  return absl::OkStatus();
}

// Checks from the top down, so that no other user can replace an entry after its check.
absl::Status CheckTarballPath(std::filesystem::path path, const std::filesystem::path& relative,
                              uid_t owner) {
  for (const std::filesystem::path& name : relative) {
    path /= name;
    SOTTO_RETURN_IF_ERROR(CheckTarballEntry(path, owner));
  }
  return absl::OkStatus();
}

}  // namespace

std::string InstallScriptOf(const std::string& program) {
  const std::filesystem::path bin = std::filesystem::path(program).parent_path();
  const std::filesystem::path script = bin.parent_path() / kTarballScript;
  std::error_code error;
  return bin.filename() == "bin" && std::filesystem::exists(script, error) ? script.string() : "";
}

absl::Status CheckTarballPermissions(const std::string& program) {
  struct stat info = {};
  if (lstat(program.c_str(), &info) != 0) return TarballRefused(program, "is missing");
  const std::filesystem::path prefix = std::filesystem::path(program).parent_path().parent_path();
  SOTTO_RETURN_IF_ERROR(CheckTarballEntry(prefix, info.st_uid));
  for (const char* file : {kTarballScript, kTarballFileList}) {
    SOTTO_RETURN_IF_ERROR(CheckTarballPath(prefix, file, info.st_uid));
  }
  std::ifstream list(prefix / kTarballFileList);
  for (std::string mode, file; list >> mode >> std::ws && std::getline(list, file);) {
    SOTTO_RETURN_IF_ERROR(CheckTarballPath(prefix, file, info.st_uid));
  }
  return list.eof() ? absl::OkStatus() : TarballRefused(prefix / kTarballFileList, "is unreadable");
}

}  // namespace sotto::cli
