// The certificate that took the place of the configured one, with its key: `renewed.pem` in the
// state folder, since a service may not write where its configuration lies.
//
// It counts as long as the configured certificate is the one that it was made for: who puts another
// file there has the last word. Threads: as plain functions; they block on the disk.
#ifndef SOTTO_STORE_CERTIFICATES_RENEWED_PAIR_H_
#define SOTTO_STORE_CERTIFICATES_RENEWED_PAIR_H_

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

// The stored pair for the configured certificate with that fingerprint. The caller wipes the key.
// NOT_FOUND FILE_MISSING: there is none for it. STATE_CORRUPT, and the codes of ReadSecretFile.
absl::StatusOr<PemPair> ReadRenewedPair(const std::string& state_dir, const std::string& configured,
                                        std::optional<uid_t> also_owner = std::nullopt);

// Whether a node uses `renewed`. It does not if a wrong clock has dated it into the future and
// `configured` can still serve.
bool PrefersRenewed(const Certificate& configured, const Certificate& renewed, int64_t now_unix_s);

// Puts the renewed pair in the place of `pair`, the configured one, where there is one for it;
// gives the fingerprint of the configured certificate, or nothing where that pair is none: who uses
// it says so. A renewed pair that cannot be read does not count. `also_owner` as in FileRules.
std::string UseRenewedPair(const std::string& state_dir, PemPair* pair,
                           std::optional<uid_t> also_owner = std::nullopt);

// Keeps `renewed` durably in the place of the configured certificate with that fingerprint. Codes
// of AtomicWrite.
absl::Status KeepRenewedPair(const std::string& state_dir, const std::string& configured,
                             const PemPair& renewed);

}  // namespace sotto

#endif  // SOTTO_STORE_CERTIFICATES_RENEWED_PAIR_H_
