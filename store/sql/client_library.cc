#include "store/sql/client_library.h"

#include <dlfcn.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "crypto/openssl_check.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"
#include "store/sql/mysql_sql.h"
#include "store/sql/postgres_sql.h"

namespace sotto {
namespace {

// The dynamic linker's last error. Call it directly after the failure.
std::string LinkerError() {
  const char* text = dlerror();
  return text != nullptr ? text : "no reason given";
}

[[maybe_unused]] absl::Status DriverOmitted(const char* database, const char* flag) {
  return AdvisedError(absl::StatusCode::kNotFound, codes::kDbClientMissing,
                      absl::StrCat("this program was built without the ", database,
                                   " driver. Build it with --@sotto//tools/deps:", flag,
                                   "=LABEL, where LABEL has the headers of ", flag));
}

}  // namespace

#ifdef SOTTO_NO_LIBMARIADB
absl::StatusOr<std::unique_ptr<SqlDriver>> MakeMysqlDriver(StoreUrl, SecretBytes) {
  return DriverOmitted("MySQL", "libmariadb");
}
#endif
#ifdef SOTTO_NO_LIBPQ
absl::StatusOr<std::unique_ptr<SqlDriver>> MakePostgresDriver(StoreUrl, SecretBytes) {
  return DriverOmitted("PostgreSQL", "libpq");
}
#endif

// RTLD_NOW reports an unresolved symbol here, instead of terminating the process at its first call.
ClientLibrary::ClientLibrary(const char* file, const char* package)
    : file_(file), package_(package), handle_(dlopen(file, RTLD_NOW | RTLD_LOCAL)) {
  if (handle_ == nullptr) {
    Fail(LinkerError());
  } else if (!PrepareClientTls(handle_)) {
    status_ = AdvisedError(
        absl::StatusCode::kNotFound, codes::kDbClientMissing,
        absl::StrCat("the database client library ", file,
                     " needs OpenSSL, and would crash because this program exports BoringSSL's "
                     "symbols. Link BoringSSL statically, and with -Wl,--exclude-libs,ALL if that "
                     "is not enough. In Bazel, set linkstatic = True on a cc_test "
                     "(docs/boringssl.md#databases)"));
  }
}

void* ClientLibrary::Address(const char* name) {
  if (handle_ == nullptr) return nullptr;
  void* const address = dlsym(handle_, name);
  if (address == nullptr) Fail(LinkerError());
  return address;
}

void ClientLibrary::Fail(std::string_view why) {
  if (!status_.ok()) return;
  status_ = CodedError(absl::StatusCode::kNotFound, codes::kDbClientMissing,
                       absl::StrCat("the database client library ", file_, " cannot be loaded: ",
                                    std::string(why), "; on Debian: apt install ", package_));
}

}  // namespace sotto
