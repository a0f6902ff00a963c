#include "gossip/agent/groups/stored_rules.h"

#include <chrono>
#include <cstdio>

#include "absl/strings/str_cat.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kStagedRulesBytesMax = 1 << 20;
constexpr Duration kStoreRulesTimeout = Duration::Seconds(2);

std::string StagedRulesPath(const std::string& state_dir) {
  return AuthorityFolderIn(state_dir) + "/emergency-rules";
}

absl::Status SaveLimitedCertificates(const AgentEnv& env, const std::string& state_dir) {
  const GroupRules rules = GroupRulesOf(env.Trust()->record());
  for (const auto& [name, certificate] : env.MemberCertificates()) {
    if (rules.Allows(MemberGroupOf(*certificate), Permission::kAdminister) ||
        !CheckIssuedName(name).ok())
      continue;
    const std::string path = absl::StrCat(AuthorityFolderIn(state_dir), "/", name, ".crt");
    SOTTO_RETURN_IF_ERROR(AtomicWrite(path, ToPem(*certificate), 0644));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckHostUnlimited(const AgentConfig& config, std::optional<uid_t> also_owner,
                                std::string_view action) {
  const absl::StatusOr<TlsFiles> files = ReadTlsFiles(config, also_owner);
  if (!files.ok()) return absl::OkStatus();
  const auto own = Certificate::FromPem(files->cert_pem);
  if (!own.ok()) return absl::OkStatus();
  const auto trust =
      TrustStore::Create(files->ca_pem, "", config.node.cluster, 1, nullptr, files->evicted);
  return CheckGroupRule(trust.ok() ? GroupRulesOf((*trust)->record()) : GroupRules(),
                        MemberGroupOf(**own), Permission::kAdminister, action);
}

absl::Status StageGroupRules(AgentEnv& env, const std::string& state_dir, const PemPair& ca) {
  SOTTO_RETURN_IF_ERROR(InstallStagedGroupRules(env, state_dir));  // of an unfinished replacement
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef signer,
                         Credentials::FromPem(ca.certificate_pem, ca.key_pem));
  const TrustStoreRef trust = env.Trust();
  std::string lines;
  for (RecordEntry& entry : trust->record().Entries(kGroupRuleKind)) {
    // The stolen key may have signed a version that no command could exceed.
    if (entry.version > env.UnixMs()) entry.version = env.UnixMs();
    SOTTO_ASSIGN_OR_RETURN(const std::string line,
                           SignRecordEntry(*signer, trust->cluster(), entry));
    lines += line;
  }
  if (lines.empty()) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(MakeFolders(AuthorityFolderIn(state_dir), 0700));
  SOTTO_RETURN_IF_ERROR(SaveLimitedCertificates(env, state_dir));
  return AtomicWrite(StagedRulesPath(state_dir), lines, 0644);
}

absl::Status InstallStagedGroupRules(AgentEnv& env, const std::string& state_dir) {
  const std::string path = StagedRulesPath(state_dir);
  if (!FileExists(path)) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string lines, ReadPlainFile(path, kStagedRulesBytesMax));
  const absl::Status merged = env.MergeRecord(lines);
  // RECORD_INVALID means that the CA of these lines never took effect.
  if (ErrorCode(merged) != codes::kRecordInvalid) SOTTO_RETURN_IF_ERROR(merged);
  const Instant deadline = env.Now() + kStoreRulesTimeout;
  const TrustStoreRef trust = env.Trust();
  for (const RecordEntry& entry : trust->record().Entries(kGroupRuleKind)) {
    const std::string line = trust->record().LineOf(kGroupRuleKind, entry.subject);
    while (ReadEvicted(state_dir).find(line) == std::string::npos) {
      if (env.Now() < deadline && env.Sleep(std::chrono::milliseconds(10))) continue;
      return CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                        "the rules of the limited groups are not stored yet");
    }
  }
  std::remove(path.c_str());
  return absl::OkStatus();
}

}  // namespace sotto
