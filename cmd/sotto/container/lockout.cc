#include "cmd/sotto/container/lockout.h"

#include <algorithm>
#include <cstdlib>
#include <string_view>

#include "cmd/sotto/container/supervisor.h"
#include "cmd/sotto/output/text.h"
#include "crypto/pki/admission_entries.h"
#include "gossip/agent/enroll/bootstrap.h"
#include "gossip/agent/enroll/host_identity.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/eviction.h"
#include "store/files/file_info.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

constexpr std::chrono::seconds kLockoutReportInterval{30};

bool HasJoinSecret(const std::string& file, const char* variable) {
  const char* const value = std::getenv(variable);
  return !file.empty() || (value != nullptr && *value != '\0');
}

// The node could not start after a rejoin, because it would still lack the database.
bool IsLockoutCausedByDatabase(const api::Status& status) {
  return status.findings && std::ranges::any_of(*status.findings, [](const api::Finding& one) {
           return one.code == codes::kLockedOut && one.cause.starts_with("DB_");
         });
}

bool IsDaemonLockedOut(const Config& config) {
  const auto status = ApiClient(config.admin.socket, 1).Call(api::kGetStatus);
  if (!status.ok()) return false;
  const auto has = [&](std::string_view code) {
    return std::ranges::count(status->data.notes, code, &api::Note::code) > 0;
  };
  if (!has(codes::kEvicted) && !StateDirectory(config.node.state_dir).Has(StateFile::kRevoked))
    return has(codes::kLockedOut) && !IsLockoutCausedByDatabase(status->data);
  // An issuer revokes the old certificate before it replies, and that reply can be lost. The key
  // of the interrupted request is then still there.
  return !IsVariableSource(config.tls.key) && FileExists(config.tls.key + ".join");
}

// The member secret may be newer than the one that the eviction revoked.
absl::Status CheckNotEvicted(const Config& config, const Joined& offer) {
  SOTTO_ASSIGN_OR_RETURN(
      const TrustStoreRef trust,
      TrustStore::Create(offer.authority_pem, "", offer.cluster, 1, nullptr, offer.evicted));
  SOTTO_ASSIGN_OR_RETURN(const std::string pem, ReadPemSource(config.tls.cert));
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef own, Certificate::FromPem(pem));
  if (EvictedUntilMs(trust->record(), config.node.name) < AdmittedMs(*own)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kEvicted,
                    "an operator evicted this node");
}

absl::StatusOr<Joined> AskWithSecret(const Config& config, const ClusterAccess& access,
                                     PendingKey* key, bool check_only) {
  if (access.tokens.empty() || access.is_issuer()) {
    return UsageError("the node needs the member secret to rejoin",
                      "Set SOTTO_MEMBER_SECRET or --member-secret-file.");
  }
  SOTTO_RETURN_IF_ERROR(key->Open());
  const InviteToken token = WithAddresses(access.tokens.front().token(), access.issuers);
  SOTTO_ASSIGN_OR_RETURN(Joined joined,
                         AskWithKey(token, config.node.name, key, {.check_only = check_only}));
  absl::Status usable = CheckSameCluster(config, joined, /*accept_new_ca=*/false);
  if (usable.ok()) usable = CheckInstallable(config, joined);
  if (usable.ok()) return joined;
  WipeJoinBundle(&joined);
  return usable;
}

absl::Status CheckRejoinWithSecret(const Config& config, const AccessFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterAccess access, ReadAccess(flags));
  PendingKey key(config.tls.key);
  SOTTO_ASSIGN_OR_RETURN(Joined offer, AskWithSecret(config, access, &key, /*check_only=*/true));
  const absl::Status allowed = CheckNotEvicted(config, offer);
  WipeJoinBundle(&offer);
  if (ErrorCode(allowed) == codes::kEvicted) key.Remove();
  return allowed;
}

}  // namespace

bool LockoutWatch::is_needed() const {
  return HasJoinSecret(flags_.access.member_secret_file, "SOTTO_MEMBER_SECRET") &&
         !HasJoinSecret(flags_.access.issuer_secret_file, "SOTTO_ISSUER_SECRET");
}

bool LockoutWatch::ShouldRejoin() {
  const ConfigResult loaded =
      LoadConfig({flags_.host.dir + "/sottod.toml", SottoEnvironment(), {}});
  if (!loaded.ok() || !IsDaemonLockedOut(loaded.config)) return false;
  const auto now = std::chrono::steady_clock::now();
  const bool reports = now >= next_report_;
  if (reports) next_report_ = now + kLockoutReportInterval;
  // In a child, so that the supervisor gets no thread and holds no key.
  return SucceedsInChild([&] {
    const absl::Status status = CheckRejoinWithSecret(loaded.config, flags_.access);
    if (!status.ok() && reports) {
      context_.Note(
          Escape("The node is locked out, and cannot rejoin yet: " + std::string(status.message()) +
                 ". See `sotto explain " + ErrorCode(status) + "`."));
    }
    return status.ok() ? 0 : 1;
  });
}

bool IsRejoinUnfinished(const Config& config) {
  return StateDirectory(config.node.state_dir).Has(StateFile::kRejoinUnfinished);
}

absl::Status RejoinWithSecret(const Config& config, const ClusterAccess& access) {
  PendingKey key(config.tls.key);
  SOTTO_ASSIGN_OR_RETURN(Joined joined, AskWithSecret(config, access, &key, /*check_only=*/false));
  UseAnsweringAddress(&joined);
  absl::Status installed = InstallIdentity(config, joined, key.pem());
  WipeJoinBundle(&joined);
  if (installed.ok()) key.Remove();
  return installed;
}

}  // namespace sotto::cli
