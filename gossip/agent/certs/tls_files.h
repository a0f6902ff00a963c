// Reads a node's certificates, with the renewals and CA replacements in its state directory.
//
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_TLS_FILES_H_
#define SOTTO_GOSSIP_AGENT_CERTS_TLS_FILES_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/wiped_text.h"
#include "gossip/node/tls_material.h"
#include "sotto/agent_config.h"
#include "sotto/health_note.h"

namespace sotto {

// The four files of [sync.tls], read under the rules of store/files/file_rules.h.
struct TlsFiles {
  WipedText ca_pem, cert_pem, key_pem, crl_pem;  // one file may hold certificates and the key
  std::string configured;  // the fingerprint of the configured certificate: renewed_pair.h
  std::string evicted;     // the cluster record, with evictions, CAs and issuers: evicted_file.h
  std::string members{};   // sync.tls.members
  std::string stamp{};     // StampTlsFiles, from before the files were read
  // Set if `crl_pem` also has earlier lists, whose revocations the file lacks: kept_revocations.h
  std::optional<HealthNote> kept_lists{};
};
// A text that changes whenever the file of ca, cert, key or crl does, or a link to it.
std::string StampTlsFiles(const AgentConfig::Tls& tls);
// The first error, with the setting's name in it. `also_owner` as in FileRules.
absl::StatusOr<TlsFiles> ReadConfiguredTlsFiles(const AgentConfig& config,
                                                std::optional<uid_t> also_owner = std::nullopt);
// Reads the files that the node uses. These include the renewed certificate and key, if any
// (renewed_pair.h), and the cluster record.
absl::StatusOr<TlsFiles> ReadTlsFiles(const AgentConfig& config,
                                      std::optional<uid_t> also_owner = std::nullopt);

// The PEM text of the certificate or revocation file that the setting `key` names.
absl::StatusOr<std::string> ReadPublicFile(std::string_view key, const std::string& path);

// The text of a file of revocation lists, for TrustStore::Create: an empty file is no list, which
// is refused, and not the same as no file.
std::string RevocationText(std::string text);

bool HoldsPrivateKey(const std::string& text);

TlsMaterial ToMaterial(const TlsFiles& files);
// Makes an error of the node name the setting instead of the field of TlsMaterial.
absl::Status InTlsSettings(const absl::Status& error);

// Call it before the certificates are checked. It lets an issuer replace its own certificate if a
// CA rotation has retired it. A replica signs its certificate here (replica_certificate.h).
// It also repairs the modes after a remount, and erases the variables of private keys.
// FAILED_PRECONDITION REJOIN_UNFINISHED.
absl::Status PrepareIdentity(const AgentConfig& config);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_TLS_FILES_H_
