// A database's C client, loaded when the URL of a store asks for it. It brings some fifty other
// libraries (LDAP, Kerberos), which a host with an SQLite file need not have: neither our programs
// nor one that embeds a node are linked with it.
//
// A client is a struct of its functions, with the types that its own header gives them:
//
//   struct Libpq : ClientLibrary {
//     explicit Libpq(const char* file = "libpq.so.5") : ClientLibrary(file, "libpq5") {}
//     SOTTO_CLIENT_FUNCTION(PQclear);
//     …
//   };
//
// Once loaded, a library stays for the life of the process. Threads: LoadOnce takes any; what it
// gives does not change.
// NOT_FOUND DB_CLIENT_MISSING: the library is not there, damaged, or too old.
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
  // Whether the library was loaded and has every function of its struct; call none otherwise.
  const absl::Status& status() const { return status_; }

 protected:
  // `file` as the dynamic linker looks for it; `package` is Debian's, for who has to install it.
  ClientLibrary(const char* file, const char* package);

  template <typename Function>
  Function Find(const char* name) {
    return reinterpret_cast<Function>(Address(name));
  }

  // The first failure stays.
  void Fail(std::string_view why);

 private:
  void* Address(const char* name);

  const char* const file_;
  const char* const package_;
  void* const handle_;
  absl::Status status_;
};

// The client, loaded by the first call that finds it: who installs it need not start anew.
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

// A member that is the library's function of that name.
#define SOTTO_CLIENT_FUNCTION(name) decltype(&::name) name = Find<decltype(&::name)>(#name)

#endif  // SOTTO_STORE_SQL_CLIENT_LIBRARY_H_
