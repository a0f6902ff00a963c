#include "store/sql/client_library.h"

#include <dlfcn.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"

namespace sotto {
namespace {

// Why the dynamic linker refused; it is asked right after that.
std::string LinkerError() {
  const char* text = dlerror();
  return text != nullptr ? text : "no reason given";
}

}  // namespace

// RTLD_NOW: a function that is missing further down is told here, and does not end the process at
// its first call.
ClientLibrary::ClientLibrary(const char* file, const char* package)
    : file_(file), package_(package), handle_(dlopen(file, RTLD_NOW | RTLD_LOCAL)) {
  if (handle_ == nullptr) Fail(LinkerError());
}

void* ClientLibrary::Address(const char* name) {
  if (handle_ == nullptr) return nullptr;
  void* const address = dlsym(handle_, name);
  if (address == nullptr) Fail(LinkerError());
  return address;
}

void ClientLibrary::Fail(std::string_view why) {
  if (!status_.ok()) return;
  status_ = CodedError(absl::StatusCode::kNotFound, "DB_CLIENT_MISSING",
                       absl::StrCat("the database client library ", file_, " cannot be loaded: ",
                                    std::string(why), "; on Debian: apt install ", package_));
}

}  // namespace sotto
