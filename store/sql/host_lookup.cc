#include "store/sql/host_lookup.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <future>
#include <memory>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/start_thread.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

struct Answer {
  int error = 0;  // of getaddrinfo
  std::vector<std::string> addresses;
};

Answer ResolveHost(const std::string& host) {
  Answer answer;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_ADDRCONFIG;
  addrinfo* list = nullptr;
  answer.error = getaddrinfo(host.c_str(), nullptr, &hints, &list);
  if (answer.error != 0) return answer;
  for (const addrinfo* entry = list; entry != nullptr; entry = entry->ai_next) {
    std::array<char, NI_MAXHOST> text{};
    if (getnameinfo(entry->ai_addr, entry->ai_addrlen, text.data(), text.size(), nullptr, 0,
                    NI_NUMERICHOST) != 0) {
      continue;
    }
    const std::string address = text.data();
    if (std::find(answer.addresses.begin(), answer.addresses.end(), address) ==
        answer.addresses.end()) {
      answer.addresses.push_back(address);
    }
  }
  freeaddrinfo(list);
  return answer;
}

bool IsIp(const std::string& host) {
  std::array<unsigned char, sizeof(in6_addr)> space{};
  return inet_pton(AF_INET, host.c_str(), space.data()) == 1 ||
         inet_pton(AF_INET6, host.c_str(), space.data()) == 1;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> LookUpHost(const std::string& host,
                                                    const std::string& where, SqlTime deadline) {
  if (IsIp(host)) return std::vector<std::string>{host};
  // The thread shares the promise, because it may outlive this call.
  const auto promise = std::make_shared<std::promise<Answer>>();
  std::future<Answer> future = promise->get_future();
  const auto resolve = [promise, host] { promise->set_value(ResolveHost(host)); };
  std::thread resolver;
  if (!StartThread(&resolver, resolve).ok()) {
    return internal::DbError(absl::StatusCode::kUnavailable, codes::kDbUnavailable, where,
                             std::string(ThreadLimitError().message()));
  }
  resolver.detach();
  if (future.wait_until(deadline) != std::future_status::ready) {
    return internal::DbTimeout(where, absl::StrCat("resolving the host name ", host));
  }
  Answer answer = future.get();
  if (answer.error != 0 || answer.addresses.empty()) {
    return internal::DbError(absl::StatusCode::kUnavailable, codes::kDbHostUnknown, where,
                             absl::StrCat("cannot resolve the host ", host, ": ",
                                          answer.error != 0 ? gai_strerror(answer.error)
                                                            : "no address of a supported family"));
  }
  return std::move(answer.addresses);
}

}  // namespace sotto
