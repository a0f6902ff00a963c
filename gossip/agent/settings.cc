#include "gossip/agent/settings.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/member_pattern.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/findings/setup_advice.h"
#include "store/files/file_info.h"
#include "store/files/secret_source.h"
#include "store/sql/store_url.h"
#include "store/tables/local_server.h"

namespace sotto {

NodePolicy PolicyOf(const AgentConfig& config) {
  const bool has_ca_key = !config.tls.ca_key.empty();
  return {.keeps_state = !IsReplica(config),
          .peers_return = !IsReplica(config),
          .signs_own_certificate = has_ca_key,
          .shares_identity = IsSharedIdentity(config.tls.members),
          .ca_guide = has_ca_key ? kReplicaCaGuide : ""};
}

int NodeSetupOf(const AgentConfig& config, bool has_company_certificate) {
  return (IsReplica(config) ? NodeSetup::kReplica : 0) |
         (has_company_certificate && config.tls.ca_key.empty() ? NodeSetup::kCompanyCertificate
                                                               : 0) |
         (IsServerStore(config) ? NodeSetup::kServerStore : 0) |
         (UsesDatabaseLocks(config) ? NodeSetup::kDatabaseLocks : 0);
}

int ConfiguredSetup(const AgentConfig& config) {
  const auto chain = Certificate::AllFromPem(ReadPemSource(config.tls.cert).value_or(""));
  if (!chain.ok()) return NodeSetupOf(config, !config.tls.members.empty());
  return NodeSetupOf(config, std::ranges::any_of(*chain, [](const CertificateRef& one) {
                       return !one->IsAuthority() && IsOutside(*one);
                     }));
}

std::optional<uid_t> ServiceOwner(const AgentConfig& config) {
  return FolderOwner(config.node.state_dir);
}

KekSettings KekSettingsOf(const AgentConfig& config, std::optional<uid_t> also_owner) {
  return {config.encryption.kek, config.encryption.kek_active, config.encryption.allow_weak_key,
          also_owner};
}

KeyPolicy KeyPolicyOf(const AgentConfig& config, KekRingRef keks) {
  KeyPolicy policy;
  policy.allow_weak = config.encryption.allow_weak_key;
  policy.allow_hex_looking = config.encryption.allow_hex_looking_key;
  policy.keks = std::move(keks);
  policy.accept_plain = config.encryption.accept_plain_update;
  policy.is_sole_reader = config.store.sole_reader;
  return policy;
}

bool IsServerStore(const AgentConfig& config) {
  const absl::StatusOr<StoreUrl> url = ParseStoreUrl(config.store.url);
  return url.ok() && url->dialect != SqlDialect::kSqlite;
}

StoreOptions StoreOptionsOf(const AgentConfig& config, std::optional<uid_t> also_owner) {
  StoreOptions options;
  options.create = config.store.create;
  options.also_owner = also_owner;
  options.ca = config.store.ca;
  options.password = config.store.password_file.empty()
                         ? config.store.password
                         : absl::StrCat("file:", config.store.password_file);
  return options;
}

bool MayMintKey(const AgentConfig& config) {
  if (IsServerStore(config)) return true;
  return std::none_of(config.gossip.join.begin(), config.gossip.join.end(),
                      [&config](const std::string& contact) {
                        return IsOutsideThisMachine(contact, config.gossip.bind);
                      });
}

bool IsRemoteStore(const AgentConfig& config) {
  return IsServerStore(config) && !IsLocalServer(config.store.url);
}

ProtocolOptions ProtocolOfProfile(std::string_view profile) {
  return profile == "local" ? ProtocolOptions::Local()
         : profile == "wan" ? ProtocolOptions::Wan()
                            : ProtocolOptions::Lan();
}

}  // namespace sotto
