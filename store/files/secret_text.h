// Secrets as people, editors and Windows save them, to the secret that was meant.
//
// A byte-order mark, UTF-16, the line ends around a secret, and around a key blanks and quotes as
// well, cannot belong to it and are taken off. What may belong to a password stays in it:
// PasswordDoubt names it once a server has refused the password. Threads: as plain functions.
#ifndef SOTTO_STORE_FILES_SECRET_TEXT_H_
#define SOTTO_STORE_FILES_SECRET_TEXT_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"
#include "store/files/file_rules.h"

namespace sotto {

enum class SecretForm : uint8_t {
  kPassword,
  kBase64,  // a key, plain or wrapped: no blank and no quote belongs to it
  kPem,     // one or more blocks; each line begins where its text does
};

// INVALID_ARGUMENT SECRET_ENCODING: UTF-16 that is damaged or lacks its mark. Where nothing is
// left, the result is empty.
absl::StatusOr<SecretBytes> MeantSecret(std::span<const uint8_t> typed, SecretForm form);

// A secret file, under the rules of ReadSecretFile, and with its codes.
absl::StatusOr<SecretBytes> ReadSecretText(const std::string& path, SecretForm form,
                                           const FileRules& rules = {});

// A PEM file that is no secret: certificates, revocation lists. As ReadPlainFile.
absl::StatusOr<std::string> ReadPemFile(const std::string& path,
                                        size_t bytes_max = kPlainFileBytesMax);

// What in a password looks like a slip of whoever saved it: "it ends with a blank". Empty: nothing.
std::string PasswordDoubt(std::span<const uint8_t> password);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_SECRET_TEXT_H_
