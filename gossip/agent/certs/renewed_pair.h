// The renewed certificate and key that replace the configured pair. They are in `renewed.pem` in
// the state directory, because a service may not be able to write to its configuration directory.
//
// The file applies only to the configured certificate that it renews. If the operator installs
// another certificate, that one is used. Threads: stateless functions that block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_RENEWED_PAIR_H_
#define SOTTO_GOSSIP_AGENT_CERTS_RENEWED_PAIR_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"

namespace sotto {

std::string RenewedPairPath(const std::string& state_dir);

// The SHA-256 of the certificate, in hex.
std::string FingerprintOf(const Certificate& certificate);
// The same for the pair's certificate. Empty if the pair is not usable.
std::string FingerprintOf(const PemPair& pair);

// The stored pair for the configured certificate with that fingerprint.
// NOT_FOUND FILE_MISSING: there is none for it. STATE_CORRUPT, and the codes of ReadSecretFile.
absl::StatusOr<PemPair> ReadRenewedPair(const std::string& state_dir, const std::string& configured,
                                        std::optional<uid_t> also_owner = std::nullopt);

// Whether a node uses `renewed`. It does not if a wrong clock has dated it into the future and
// `configured` can still serve.
bool PrefersRenewed(const Certificate& configured, const Certificate& renewed, int64_t now_unix_s);

// Replaces the configured `pair` with its renewed pair, if a readable one exists. Returns the
// configured certificate's fingerprint, or empty if that pair is invalid; the code that uses the
// pair reports the error. `also_owner` is as in FileRules.
std::string UseRenewedPair(const std::string& state_dir, PemPair* pair,
                           std::optional<uid_t> also_owner = std::nullopt);

// Durably stores `renewed` as the replacement for the certificate with the fingerprint
// `configured`. Errors: those of AtomicWrite.
absl::Status KeepRenewedPair(const std::string& state_dir, const std::string& configured,
                             const PemPair& renewed);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_RENEWED_PAIR_H_
