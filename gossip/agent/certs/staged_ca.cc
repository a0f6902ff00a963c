#include "gossip/agent/certs/staged_ca.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <string_view>

#include "crypto/pki/succession.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr char kPlannedCaFile[] = "/next-ca.pem";

bool HasNewerCa(const std::string& state_dir, const Certificate& ca) {
  const auto installed = Certificate::AllFromPem(ReadCaCertificate(state_dir).value_or(""));
  return installed.ok() && !IsYoungest(ca, *installed);
}

}  // namespace

StagedCa::StagedCa(const std::string& state_dir, CaChange change)
    : state_dir_(state_dir),
      directory_(AuthorityFolderIn(state_dir)),
      path_(directory_ + (change == CaChange::kPlanned ? kPlannedCaFile : "/emergency-ca.pem")) {}

bool StagedCa::Exists() const { return access(path_.c_str(), F_OK) == 0; }

absl::Status StagedCa::Write(const PemPair& ca) const {
  SOTTO_RETURN_IF_ERROR(MakeFolders(directory_, 0700));
  return AtomicWrite(path_, WipedText(ca.certificate_pem + ca.key_pem), 0600);
}

absl::StatusOr<PemPair> StagedCa::ReadPair() const {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes file, ReadSecretFile(path_));
  const std::string_view text(reinterpret_cast<const char*>(file.view().data()), file.size());
  const size_t key = std::min(text.find("-----BEGIN PRIVATE KEY-----"), text.size());
  return PemPair{std::string(text.substr(0, key)), WipedText(text.substr(key))};
}

absl::StatusOr<CredentialsRef> StagedCa::Read() const {
  SOTTO_ASSIGN_OR_RETURN(const PemPair ca, ReadPair());
  absl::StatusOr<CredentialsRef> read = Credentials::FromPem(ca.certificate_pem, ca.key_pem);
  if (!read.ok()) return WithContext(read.status(), path_);
  return read;
}

absl::Status StagedCa::Install() const {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef staged, Read());
  SOTTO_ASSIGN_OR_RETURN(const PemPair ca, ReadPair());
  const AuthorityLock lock(directory_);
  // A concurrent rotation may have won, and sent its key here, while the caller waited for members.
  if (path_.ends_with(kPlannedCaFile) && HasNewerCa(state_dir_, *staged->certificate())) {
    Discard();
    return absl::OkStatus();
  }
  SOTTO_RETURN_IF_ERROR(InstallAuthority(state_dir_, ca, lock));
  // The new CA cannot extend the old CA's revocation list. Most issuers have none.
  std::rename((directory_ + "/ca.crl").c_str(), (directory_ + "/former-ca.crl").c_str());
  Discard();
  return absl::OkStatus();
}

void StagedCa::Discard() const { unlink(path_.c_str()); }

}  // namespace sotto
