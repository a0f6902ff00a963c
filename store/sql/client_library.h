// Loads a database's C client library when a URL requires it. Such a client depends on about fifty
// other libraries (LDAP, Kerberos) that a host with SQLite does not need. So neither sotto's
// programs nor embedding programs link against it.
//
// A client is a struct of function pointers, with the types from the library's header:
//
//   struct Libpq : ClientLibrary {
//     explicit Libpq(const char* file = "libpq.so.5") : ClientLibrary(file, "libpq5") {}
//     SOTTO_CLIENT_FUNCTION(PQclear);
//     …
//   };
//
// A library is never unloaded.
// Threads: LoadOnce is thread-safe, and its result is immutable.
// NOT_FOUND DB_CLIENT_MISSING: the library is missing, damaged or too old, or it clashes with
// BoringSSL.
#ifndef SOTTO_STORE_SQL_CLIENT_LIBRARY_H_
#define SOTTO_STORE_SQL_CLIENT_LIBRARY_H_

#include <memory>
#include <mutex>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

class ClientLibrary {
 public:
  // OK if the library and all its functions were loaded. Otherwise, do not call any of them.
  const absl::Status& status() const { return status_; }

 protected:
  // `file` is passed to dlopen. `package` is the Debian package that the error message suggests.
  ClientLibrary(const char* file, const char* package);

  template <typename Function>
  Function Find(const char* name) {
    return reinterpret_cast<Function>(Address(name));
  }

  // Keeps only the first failure.
  void Fail(std::string_view why);

 private:
  void* Address(const char* name);

  const char* const file_;
  const char* const package_;
  void* const handle_;
  absl::Status status_;
};

// Loads the client once. A failure is retried by the next call, so installing it needs no restart.
template <typename Client>
absl::StatusOr<const Client*> LoadOnce() {
  static std::mutex mutex;
  static const Client* loaded = nullptr;
  const std::lock_guard<std::mutex> lock(mutex);
  if (loaded == nullptr) {
    auto client = std::make_unique<const Client>();
    if (!client->status().ok()) return client->status();
    loaded = client.release();
  }
  return loaded;
}

}  // namespace sotto

// Declares a member that points to the library's function of that name.
#define SOTTO_CLIENT_FUNCTION(name) decltype(&::name) name = Find<decltype(&::name)>(#name)

#endif  // SOTTO_STORE_SQL_CLIENT_LIBRARY_H_
