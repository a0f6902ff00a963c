#include "gossip/base/host_lookup.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <csignal>
#include <map>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "gossip/base/fork_watch.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/thread_name.h"
#include "sotto/endpoint_text.h"

namespace sotto {

using LookUpClock = std::chrono::steady_clock;

// The table's mutex guards all members.
struct internal::HostLookUp {
  LookUpClock::time_point started = LookUpClock::now();
  std::optional<LookUpClock::time_point> ended;
  HostAddresses result = absl::DeadlineExceededError("the name server has not answered");
  bool is_late = false;
  std::shared_ptr<const HostLookUp> previous;  // while this one is pending, if that succeeded late
  std::vector<const std::function<void()>*> listeners;
};

namespace {

using internal::HostLookUp;
using HostLookUpRef = std::shared_ptr<HostLookUp>;

// An older answer could lead to a database server that has since been replaced.
constexpr std::chrono::seconds kLateAnswerAgeMax{10};
// Long enough for a working name server, so that a node can still sign off in its database.
constexpr std::chrono::milliseconds kPromptAnswer{500};

struct LookUpTable {
  std::mutex mutex;
  std::condition_variable changed;
  std::map<std::string, HostLookUpRef> newest;  // pending, or succeeded late
};

// It is never destroyed, because a look-up may end while the process exits.
LookUpTable& LookUps() {
  static PerProcess<LookUpTable> table;
  return table.Get();
}

bool IsIpLiteral(const std::string& host) {
  std::array<unsigned char, sizeof(in6_addr)> space{};
  return inet_pton(AF_INET, host.c_str(), space.data()) == 1 ||
         inet_pton(AF_INET6, host.c_str(), space.data()) == 1;
}

// The caller holds the table's mutex.
void FinishLookUp(const std::string& host, HostLookUp& look_up, HostAddresses result) {
  look_up.ended = LookUpClock::now();
  look_up.result = std::move(result);
  look_up.previous = nullptr;
  for (const std::function<void()>* listener : look_up.listeners) (*listener)();
  if (!look_up.is_late || !look_up.result.ok()) LookUps().newest.erase(host);
  LookUps().changed.notify_all();
}

// The thread may outlive its node, so it must not take a signal that the program waits for.
absl::Status StartDetachedWithoutSignals(std::function<void()> work) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  std::thread thread;
  absl::Status status = StartThread(&thread, std::move(work));
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (status.ok()) thread.detach();
  return status;
}

// Returns the pending look-up of the name, or starts one. The caller holds the table's mutex.
HostLookUpRef JoinLookUp(const std::string& host) {
  HostLookUpRef& newest = LookUps().newest[host];
  if (newest != nullptr && !newest->ended) return newest;
  auto look_up = std::make_shared<HostLookUp>();
  look_up->previous = std::exchange(newest, look_up);
  if (IsIpLiteral(host)) {
    FinishLookUp(host, *look_up, std::vector{host});
    return look_up;
  }
  const absl::Status started = StartDetachedWithoutSignals([host, look_up] {
    NameThread("sotto-lookup");
    HostAddresses result = ResolveHost(host);
    const std::lock_guard lock(LookUps().mutex);
    FinishLookUp(host, *look_up, std::move(result));
  });
  if (!started.ok()) FinishLookUp(host, *look_up, absl::UnavailableError(started.message()));
  return look_up;
}

// One call of LookUpHosts. It holds the table's mutex, except while it waits.
class LookUpWait {
 public:
  LookUpWait(const std::vector<std::string>& hosts, const LookUpLimits& limits)
      : limits_(limits), share_((std::max(limits.deadline, begun_) - begun_) / 2) {
    for (const std::string& host : hosts) look_ups_.push_back(JoinLookUp(host));
  }

  std::vector<HostAddresses> Run() {
    for (const HostLookUpRef& one : look_ups_) {
      Wait(one->started + share_, [&one] { return one->ended.has_value(); });
      if (!one->ended) one->is_late = true;
    }
    if (!HasAnyAddress()) {
      const LookUpClock::time_point end = End();
      Wait(end, [this] { return HasAnyAddress() || HaveAllEnded(); });
      // A dead name server delays all names alike, so the other answers are about to arrive.
      Wait(std::min(end, LookUpClock::now() + share_), [this] { return HaveAllEnded(); });
    }
    std::vector<HostAddresses> results;
    for (const HostLookUpRef& one : look_ups_) results.push_back(BestResult(*one));
    return results;
  }

 private:
  const HostAddresses& BestResult(const HostLookUp& one) const {
    const bool is_recent = one.previous && begun_ - *one.previous->ended <= kLateAnswerAgeMax;
    return is_recent ? one.previous->result : one.result;
  }

  bool HasAnyAddress() const {
    return std::any_of(look_ups_.begin(), look_ups_.end(),
                       [this](const HostLookUpRef& one) { return BestResult(*one).ok(); });
  }

  bool HaveAllEnded() const {
    return std::all_of(look_ups_.begin(), look_ups_.end(),
                       [](const HostLookUpRef& one) { return one->ended.has_value(); });
  }

  LookUpClock::time_point End() const {
    const bool was_late =
        std::any_of(look_ups_.begin(), look_ups_.end(),
                    [](const HostLookUpRef& one) { return one->previous != nullptr; });
    return limits_.is_first || was_late ? limits_.deadline + limits_.extension : limits_.deadline;
  }

  void Wait(LookUpClock::time_point until, const std::function<bool()>& is_done) {
    LookUps().changed.wait_until(lock_, until,
                                 [&] { return is_done() || limits_.stop.stop_requested(); });
    for (const HostLookUpRef& one : look_ups_) {
      LookUps().changed.wait_until(lock_, std::min(until, one->started + kPromptAnswer),
                                   [&] { return is_done() || one->ended.has_value(); });
    }
  }

  std::unique_lock<std::mutex> lock_{LookUps().mutex};
  const LookUpLimits& limits_;
  const LookUpClock::time_point begun_ = LookUpClock::now();
  const LookUpClock::duration share_;
  std::vector<HostLookUpRef> look_ups_;
};

}  // namespace

HostAddresses ResolveHost(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (const int error = getaddrinfo(host.c_str(), nullptr, &hints, &list); error != 0) {
    return absl::NotFoundError(gai_strerror(error));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(list, &freeaddrinfo);
  std::vector<std::string> addresses;
  for (const addrinfo* entry = list; entry != nullptr; entry = entry->ai_next) {
    std::array<char, NI_MAXHOST> text{};
    const int error = getnameinfo(entry->ai_addr, entry->ai_addrlen, text.data(), text.size(),
                                  nullptr, 0, NI_NUMERICHOST);
    if (error == 0 && std::count(addresses.begin(), addresses.end(), text.data()) == 0) {
      addresses.emplace_back(text.data());
    }
  }
  if (addresses.empty()) return absl::NotFoundError("no address of a supported family");
  return addresses;
}

std::vector<Endpoint> EndpointsOf(const HostAddresses& addresses, uint16_t port) {
  std::vector<Endpoint> endpoints;
  if (!addresses.ok()) return endpoints;
  for (const std::string& address : *addresses) {
    if (const std::optional<Endpoint> ip = ParseIp(address)) endpoints.push_back({ip->ip, port});
  }
  return endpoints;
}

std::vector<HostAddresses> LookUpHosts(const std::vector<std::string>& hosts,
                                       const LookUpLimits& limits) {
  const std::stop_callback wake(limits.stop, [] {
    const std::lock_guard lock(LookUps().mutex);
    LookUps().changed.notify_all();
  });
  return LookUpWait(hosts, limits).Run();
}

AsyncLookUp::AsyncLookUp(const std::string& host, std::function<void()> on_done)
    : on_done_(std::move(on_done)) {
  const std::lock_guard lock(LookUps().mutex);
  look_up_ = JoinLookUp(host);
  look_up_->listeners.push_back(&on_done_);
  if (look_up_->ended) on_done_();
}

AsyncLookUp::~AsyncLookUp() {
  const std::lock_guard lock(LookUps().mutex);
  std::erase(look_up_->listeners, &on_done_);
}

HostAddresses AsyncLookUp::result() const {
  const std::lock_guard lock(LookUps().mutex);
  return look_up_->result;
}

}  // namespace sotto
