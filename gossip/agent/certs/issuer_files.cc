#include "gossip/agent/certs/issuer_files.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/pending_writes.h"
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
  for (const std::string& path : {directory, CaKeyPathIn(state_dir)}) {
    if (!std::filesystem::is_symlink(path, error)) continue;
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kStateUnwritable,
                        absl::StrCat("the CA key was not deleted, because ", path,
                                     " is a symbolic link. Remove the link, and its target if you "
                                     "no longer need it. Then repeat this command"));
  }
  // The other files can be the only copies of a revocation list or of issued certificates.
  RemoveTemporaryFiles(directory);
  std::filesystem::remove(CaKeyPathIn(state_dir), error);
  if (!error) std::filesystem::remove(CaCertificatePathIn(state_dir), error);
  if (!error) return absl::OkStatus();
  return CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                    absl::StrCat("cannot delete the CA in ", directory, ": ", error.message()));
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
