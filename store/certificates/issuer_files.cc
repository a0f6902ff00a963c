#include "store/certificates/issuer_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "store/certificates/issuer.h"
#include "store/certificates/renewed_pair.h"
#include "store/files/checked_file.h"

namespace sotto {
namespace {

constexpr char kWithdrawalFile[] = "/issuer-withdrawal";
constexpr char kWithdrawalHeader[] = "sotto-issuer-withdrawal 1";
constexpr char kContactFile[] = "/issuer-contact";
constexpr char kContactHeader[] = "sotto-issuer-contact 1";

}  // namespace

std::string ReadIssuerWithdrawal(const std::string& state_dir) {
  return ReadCheckedFile(state_dir + kWithdrawalFile, kWithdrawalHeader).value_or("");
}

absl::Status WriteIssuerWithdrawal(const std::string& state_dir, const std::string& line) {
  return WriteCheckedFile(state_dir + kWithdrawalFile, kWithdrawalHeader, line, 0600);
}

IssuerContact ReadIssuerContact(const std::string& state_dir) {
  const absl::StatusOr<std::string> body =
      ReadCheckedFile(state_dir + kContactFile, kContactHeader);
  if (absl::IsNotFound(body.status())) return {};
  const std::vector<std::string> lines = absl::StrSplit(body.value_or(""), '\n');
  IssuerContact contact;
  if (lines.size() < 2 || !absl::SimpleAtoi(lines[0], &contact.last_seen_unix_s) ||
      contact.last_seen_unix_s < 0) {
    return {.last_seen_unix_s = 1};
  }
  contact.is_lost = lines[1] == "lost";
  return contact;
}

absl::Status WriteIssuerContact(const std::string& state_dir, const IssuerContact& contact) {
  return WriteCheckedFile(
      state_dir + kContactFile, kContactHeader,
      absl::StrCat(contact.last_seen_unix_s, contact.is_lost ? "\nlost\n" : "\nknown\n"), 0600);
}

bool MayHaveCaKey(const std::string& state_dir) {
  return access((AuthorityFolderIn(state_dir) + "/ca.key").c_str(), F_OK) == 0 || errno != ENOENT;
}

std::string CertificateFilesStamp(const std::string& state_dir) {
  const std::string ca = AuthorityFolderIn(state_dir);
  std::string stamp;
  for (const std::string& path : {ca + "/ca.key", ca + "/ca.crt", RenewedPairPath(state_dir)}) {
    struct stat info {};
    if (stat(path.c_str(), &info) != 0) info = {};
    absl::StrAppend(&stamp, info.st_ino, ":", info.st_ctim.tv_sec, ".", info.st_ctim.tv_nsec, " ");
  }
  return stamp;
}

}  // namespace sotto
