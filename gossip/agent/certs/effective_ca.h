// The CAs that a host trusts, where they differ from the file `sync.tls.ca`.
//
// The daemon cannot write its configuration directory. A planned CA rotation is therefore stored
// in the cluster record, and `sotto ca rotate --compromised` stores its result in the state file
// `replaced-ca.pem`. Threads: as plain functions; they block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_EFFECTIVE_CA_H_
#define SOTTO_GOSSIP_AGENT_CERTS_EFFECTIVE_CA_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "crypto/pki/authority.h"

namespace sotto {

// `ca_pem` plus the CAs that the stored record introduces, minus those that it retires. Returns
// `ca_pem` itself if the record changes nothing or `ca_pem` is unreadable.
std::string EffectiveCaPem(const std::string& state_dir, std::string_view cluster,
                           std::string ca_pem);

// Records that `ca_pem` replaces all CAs in `configured_ca_pem`, and that `pair` replaces the
// certificate in `configured_cert_pem`. Durable on return. Codes of AtomicWrite.
absl::Status KeepReplacedCa(const std::string& state_dir, std::string_view configured_ca_pem,
                            std::string_view configured_cert_pem, std::string_view ca_pem,
                            const PemPair& pair);

// Applies that replacement to the texts of the configured files. Call it before UseRenewedPair.
// STATE_CORRUPT if the file is damaged: the configured CA must not become trusted again.
// `also_owner` as in FileRules.
absl::Status UseReplacedCa(const std::string& state_dir, std::string* ca_pem, PemPair* pair,
                           std::optional<uid_t> also_owner = std::nullopt);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_EFFECTIVE_CA_H_
