// Recognizes a key or password that was put where a path belongs, so that no output quotes it.
//
// A key has a recognizable form, and its setting is refused. A password has none. It is hidden
// because it names no file and does not look like a path. A mistyped path is still quoted.
// Threads: as plain functions.
#ifndef SOTTO_STORE_FILES_TYPED_PATH_H_
#define SOTTO_STORE_FILES_TYPED_PATH_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace sotto {

inline constexpr char kSecretInValue[] =
    "the value is refused and not shown, because it looks like a key, a certificate or a password";

// Whether `text` is PEM, a key in base64, or a URL with a password. A prefix such as "file:" or
// "name=" may come first. A path that starts in an existing directory is never base64.
bool LooksLikeSecret(std::string_view text);

// Names the carriage return or the quotes that an env file left in `value`. Empty if it has none.
std::string EnvFileDoubt(std::string_view value);

// Whether `path` names no file, and the part that the user typed may be a secret.
bool MustHidePath(const std::string& path);
// NOT_FOUND FILE_MISSING without the path, if MustHidePath.
absl::Status CheckTypedPath(const std::string& path);

// `typed`, relative to `directory`. If it must be hidden, "/./" separates the two, so that
// MustHidePath can still find the typed part.
std::string JoinTypedPath(std::string directory, const std::string& typed);

// A parser's `message` about the command line `words`, or a replacement if a word may be a secret.
std::string UsageWithoutSecrets(const std::string& message, const std::vector<std::string>& words);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_TYPED_PATH_H_
