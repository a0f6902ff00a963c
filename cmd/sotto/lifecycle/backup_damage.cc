#include "cmd/sotto/lifecycle/backup_damage.h"

#include <algorithm>

#include "cmd/sotto/lifecycle/restore_plan.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/settings.h"
#include "gossip/server/config/service_user.h"
#include "sotto/certificate.h"
#include "store/files/checked_file.h"
#include "store/files/file_info.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

bool IsIntactState(const StateDirectory& directory, StateFile file, const std::string& content) {
  if (file == StateFile::kInvitations) return Invitations(directory.path()).List(0).ok();
  if (file == StateFile::kPresharedTokens) return IsIntactTokenList(content);
  // Earlier releases wrote the next two files without a checksum.
  if (file == StateFile::kApart && content.starts_with("sotto-apart 1\n")) return true;
  if (file == StateFile::kEvicted) {
    absl::Status problem;
    ReadEvicted(directory.path(), &problem);
    return problem.ok();
  }
  return StripChecksum(content).has_value();
}

// Whether the cluster record lists only other issuers. An issuer that loses its key also withdraws,
// so without another issuer an earlier backup may have the only copy of that key.
bool HasOnlyOtherIssuers(const Config& config) {
  const absl::StatusOr<TlsFiles> files = ReadTlsFiles(config, ServiceOwner(config));
  if (!files.ok()) return false;
  const absl::StatusOr<TrustStoreRef> trust =
      TrustStore::Create(files->ca_pem, "", config.node.cluster, 0, nullptr, files->evicted);
  if (!trust.ok()) return false;
  const std::vector<IssuerEntry> issuers = Issuers((*trust)->record());
  return !issuers.empty() && std::ranges::count(issuers, config.node.name, &IssuerEntry::name) == 0;
}

bool HasDamagedCa(const Archive& archive, const Config& config) {
  const auto certificate = archive.find(EntryOf(StateFile::kAuthority) + "/ca.crt");
  const auto key = archive.find(EntryOf(StateFile::kAuthority) + "/ca.key");
  if (key == archive.end()) return certificate != archive.end() && !HasOnlyOtherIssuers(config);
  PemPair pair = ParseCaKeyFile(key->second);
  if (pair.certificate_pem.empty() && certificate != archive.end()) {
    pair.certificate_pem = certificate->second;
  }
  return !Credentials::FromPem(pair.certificate_pem, pair.key_pem).ok();
}

}  // namespace

std::vector<std::string> FindBackupDamage(const Archive& archive, const Config& config) {
  using Loss = StateFileInfo::Loss;
  const ServiceUser as_service(config.node.state_dir);
  const StateDirectory directory(config.node.state_dir);
  std::vector<std::string> problems;
  const absl::Status restorable = CheckContent(archive, config, directory.path());
  if (!restorable.ok()) problems.emplace_back(restorable.message());
  if (HasDamagedCa(archive, config)) {
    problems.push_back("ca.key or ca.crt in " + directory.PathOf(StateFile::kAuthority) +
                       " is damaged or missing (delete both if this node is no longer an issuer)");
  }
  for (const StateFileInfo& info : AllStateFiles()) {
    if (info.loss < Loss::kRelearn && info.file != StateFile::kRenewed) continue;
    const auto saved = archive.find(EntryOf(info.file));
    if (saved == archive.end() ? directory.HasLost(info.file)
                               : !IsIntactState(directory, info.file, saved->second)) {
      problems.push_back(directory.PathOf(info.file) + " is damaged or missing");
    } else if (info.loss >= Loss::kWarn && FileExists(directory.CorruptPathOf(info.file))) {
      problems.push_back(directory.CorruptPathOf(info.file) +
                         " marks an unresolved loss (delete it after the repair)");
    }
  }
  return problems;
}

}  // namespace sotto::cli
