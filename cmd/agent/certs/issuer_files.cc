#include "cmd/agent/certs/issuer_files.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/agent/certs/issuer.h"
#include "cmd/agent/certs/renewed_pair.h"
#include "gossip/base/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/state_directory.h"

namespace sotto {

std::string ReadIssuerWithdrawal(const std::string& state_dir) {
  return StateDirectory(state_dir).Read(StateFile::kIssuerWithdrawal).value_or("");
}

absl::Status WriteIssuerWithdrawal(const std::string& state_dir, const std::string& line) {
  return StateDirectory(state_dir).Write(StateFile::kIssuerWithdrawal, line);
}

IssuerContact ReadIssuerContact(const std::string& state_dir) {
  const absl::StatusOr<std::string> body =
      StateDirectory(state_dir).Read(StateFile::kIssuerContact);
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
  return StateDirectory(state_dir).Write(
      StateFile::kIssuerContact,
      absl::StrCat(contact.last_seen_unix_s, contact.is_lost ? "\nlost\n" : "\nknown\n"));
}

bool MayHaveCaKey(const std::string& state_dir) {
  return access(CaKeyPathIn(state_dir).c_str(), F_OK) == 0 || errno != ENOENT;
}

absl::Status DeleteAuthority(const std::string& state_dir) {
  const std::string directory = AuthorityFolderIn(state_dir);
  const AuthorityLock lock(directory);
  std::error_code error;
  // A link can lead to the operator's own copy of the CA.
  if (!std::filesystem::is_symlink(directory, error)) {
    std::filesystem::remove(CaKeyPathIn(state_dir), error);
  }
  if (!error) std::filesystem::remove_all(directory, error);
  if (!error) return absl::OkStatus();
  return CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                    absl::StrCat("cannot delete ", directory, ": ", error.message()));
}

std::string CertificateFilesStamp(const std::string& state_dir) {
  std::string stamp;
  for (const std::string& path :
       {CaKeyPathIn(state_dir), CaCertificatePathIn(state_dir), RenewedPairPath(state_dir)}) {
    absl::StrAppend(&stamp, FileStamp(path), ";");
  }
  return stamp;
}

}  // namespace sotto
