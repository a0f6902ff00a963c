// Replaces getaddrinfo for names that end in ".test". Include it in one source of a test program.
//
// Threads: safe.
#ifndef SOTTO_TESTS_GOSSIP_BASE_FAKE_RESOLVER_H_
#define SOTTO_TESTS_GOSSIP_BASE_FAKE_RESOLVER_H_

#include <dlfcn.h>
#include <netdb.h>

#include <condition_variable>
#include <csignal>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/base/fork_watch.h"

namespace sotto {

class FakeResolver {
 public:
  static FakeResolver& Get() {
    static PerProcess<FakeResolver> resolver;
    return resolver.Get();
  }

  // Without addresses, the name does not exist.
  void Set(const std::string& name, std::vector<std::string> addresses) {
    const std::lock_guard lock(mutex_);
    names_[name].addresses = std::move(addresses);
  }
  // Look-ups of the name block until Release.
  void Hold(const std::string& name) {
    const std::lock_guard lock(mutex_);
    names_[name].is_held = true;
  }
  void Release(const std::string& name) {
    const std::lock_guard lock(mutex_);
    names_[name].is_held = false;
    changed_.notify_all();
  }
  void AwaitCall(const std::string& name) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return names_[name].calls > 0; });
  }
  int Calls(const std::string& name) {
    const std::lock_guard lock(mutex_);
    return names_[name].calls;
  }
  bool HadSigtermBlocked(const std::string& name) {
    const std::lock_guard lock(mutex_);
    return sigismember(&names_[name].mask, SIGTERM) == 1;
  }

  std::vector<std::string> Answer(const std::string& name) {
    std::unique_lock lock(mutex_);
    Name& entry = names_[name];
    ++entry.calls;
    pthread_sigmask(SIG_SETMASK, nullptr, &entry.mask);
    changed_.notify_all();
    changed_.wait(lock, [&] { return !entry.is_held; });
    return entry.addresses;
  }

 private:
  struct Name {
    std::vector<std::string> addresses;
    bool is_held = false;
    int calls = 0;
    sigset_t mask{};  // of the last caller
  };

  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<std::string, Name> names_;
};

}  // namespace sotto

// NOLINTNEXTLINE(readability-*,misc-definitions-in-headers)
extern "C" int getaddrinfo(const char* name, const char* service, const addrinfo* hints,
                           addrinfo** result) {
  const auto real = reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  if (name == nullptr || !std::string_view(name).ends_with(".test")) {
    return real(name, service, hints, result);
  }
  const std::vector<std::string> addresses = sotto::FakeResolver::Get().Answer(name);
  for (const std::string& address : addresses) {
    if (const int error = real(address.c_str(), service, hints, result); error != 0) return error;
    while (*result != nullptr) result = &(*result)->ai_next;
  }
  return addresses.empty() ? EAI_NONAME : 0;
}

#endif  // SOTTO_TESTS_GOSSIP_BASE_FAKE_RESOLVER_H_
