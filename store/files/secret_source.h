// Where a secret that a person provides comes from: "file:/path", "credential:NAME" or "env:NAME".
//
//   file        read under the rules for secrets (file_rules.h)
//   credential  a file of that name in $CREDENTIALS_DIRECTORY, where systemd puts LoadCredential=
//   env         a variable; it is taken out of the environment as it is read, so that no child
//               inherits it, and kept for later reads by this process; see EraseVariable
// What an editor or Windows puts around a secret is left out (secret_text.h). Threads: call with
// "env:" before the process has threads that read the environment. Blocking on the disk.
#ifndef SOTTO_STORE_FILES_SECRET_SOURCE_H_
#define SOTTO_STORE_FILES_SECRET_SOURCE_H_

#include <sys/types.h>

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"

namespace sotto {

// The form alone. INVALID_ARGUMENT SECRET_SOURCE_INVALID; the message does not repeat the text,
// which may be the secret itself.
absl::Status CheckSecretSource(std::string_view source);

// 1 to `bytes_max` bytes. SECRET_SOURCE_INVALID, NOT_FOUND SECRET_MISSING (no such variable or
// credential), INVALID_ARGUMENT SECRET_EMPTY, and the codes of ReadSecretText.
absl::StatusOr<SecretBytes> ReadSecretSource(std::string_view source, size_t bytes_max,
                                             std::optional<uid_t> also_owner = std::nullopt);

// Whether `source` is "env:NAME". Such a source is never a path to examine, watch or write.
inline bool IsVariableSource(std::string_view source) { return source.starts_with("env:"); }

// The value of the variable in `source`, or the copy from when it was erased. It stays in the
// environment. SECRET_SOURCE_INVALID, SECRET_MISSING, SECRET_EMPTY.
absl::StatusOr<SecretBytes> ReadVariableSource(std::string_view source);
// If `source` is a variable, removes it from the environment and keeps a copy for later reads.
void EraseVariableSource(std::string_view source);
// Removes the variable, and wipes its value unless that is in read-only memory. It leaves
// PGPASSWORD and MYSQL_PWD alone, because an embedding program's own connections read them.
void EraseVariable(const std::string& name);
// For sotto's own programs: EraseVariable() also erases those two from now on.
void EraseDatabasePasswordsToo();

// PEM from a path or from "env:NAME". A variable may spell its line breaks as \n, or be in base64.
// The codes of ReadVariableSource, and those of ReadPemFile or ReadSecretText.
absl::StatusOr<std::string> ReadPemSource(const std::string& source);
absl::StatusOr<SecretBytes> ReadSecretPemSource(const std::string& source,
                                                std::optional<uid_t> also_owner = std::nullopt);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_SECRET_SOURCE_H_
