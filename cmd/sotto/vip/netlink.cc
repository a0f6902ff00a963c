#include "cmd/sotto/vip/netlink.h"

#include <dlfcn.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <type_traits>

#include "gossip/base/descriptor.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

// The functions are declared here, so that the build needs no header of libmnl.
struct Libmnl {
  template <typename Function>
  Function* Find(const char* name) {
    void* const symbol = library == nullptr ? nullptr : dlsym(library, name);
    is_loaded = is_loaded && symbol != nullptr;
    return reinterpret_cast<Function*>(symbol);
  }

  void* library = dlopen("libmnl.so.0", RTLD_NOW | RTLD_LOCAL);
  bool is_loaded = true;
#define SOTTO_MNL(name, ...) \
  std::add_pointer_t<__VA_ARGS__> const name = Find<__VA_ARGS__>("mnl_" #name)
  SOTTO_MNL(nlmsg_put_header, nlmsghdr*(void*));
  SOTTO_MNL(nlmsg_put_extra_header, void*(nlmsghdr*, size_t));
  SOTTO_MNL(attr_put, void(nlmsghdr*, uint16_t, size_t, const void*));
  SOTTO_MNL(attr_put_u32, void(nlmsghdr*, uint16_t, uint32_t));
  SOTTO_MNL(cb_run,
            int(const void*, size_t, unsigned, unsigned, int (*)(const nlmsghdr*, void*), void*));
#undef SOTTO_MNL
};

// Returns an errno value. A lifetime of 0 removes the address.
int ChangeKernelAddress(const VirtualAddress& address, uint32_t lifetime_s) {
  static const Libmnl mnl;
  if (!mnl.is_loaded) return ELIBACC;
  const unsigned index = if_nametoindex(address.device.c_str());
  alignas(nlmsghdr) std::array<char, 1024> buffer{};
  nlmsghdr* const header = mnl.nlmsg_put_header(buffer.data());
  header->nlmsg_type = lifetime_s > 0 ? RTM_NEWADDR : RTM_DELADDR;
  header->nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK;
  auto* const body = static_cast<ifaddrmsg*>(mnl.nlmsg_put_extra_header(header, sizeof(ifaddrmsg)));
  body->ifa_family = address.is_v6() ? AF_INET6 : AF_INET;
  body->ifa_prefixlen = address.prefix;
  body->ifa_index = index;
  mnl.attr_put(header, IFA_LOCAL, address.bytes.size(), address.bytes.data());
  if (lifetime_s > 0) {
    header->nlmsg_flags |= NLM_F_CREATE | NLM_F_REPLACE;
    // The address is deprecated, so that sottod and outgoing IPv6 connections do not choose it.
    const ifa_cacheinfo lifetimes{0, lifetime_s, 0, 0};
    mnl.attr_put(header, IFA_CACHEINFO, sizeof lifetimes, &lifetimes);
    // The lease replaces duplicate detection. The subnet's route must not get this lifetime.
    if (address.is_v6()) mnl.attr_put_u32(header, IFA_FLAGS, IFA_F_NODAD | IFA_F_NOPREFIXROUTE);
  }
  const Descriptor kernel(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE));
  if (!kernel.ok() || send(kernel.get(), header, header->nlmsg_len, 0) < 0) return errno;
  const ssize_t size = recv(kernel.get(), buffer.data(), buffer.size(), 0);
  if (size < 0) return errno;
  const int result = mnl.cb_run(buffer.data(), static_cast<size_t>(size), 0, 0, nullptr, nullptr);
  return result < 0 ? errno : 0;
}

}  // namespace

absl::Status VipStatus(int error, const std::string& action) {
  if (error == 0) return absl::OkStatus();
  return CodedError(
      error == EPERM ? absl::StatusCode::kPermissionDenied : absl::StatusCode::kInternal,
      codes::kVipFailed, "cannot " + action + ": " + std::strerror(error));
}

// The kernel checks the capability before it looks for the device.
absl::Status CheckNetlinkAccess() {
  const int error = ChangeKernelAddress({.bytes = {0, 0, 0, 0}}, 0);
  return VipStatus(error == ENODEV ? 0 : error,
                   error == ELIBACC ? "load libmnl.so.0" : "change addresses");
}

absl::Status SetKernelAddress(const VirtualAddress& address, uint32_t lifetime_s) {
  return VipStatus(ChangeKernelAddress(address, lifetime_s),
                   "add " + address.ip + " to " + address.device);
}

absl::Status RemoveKernelAddress(const VirtualAddress& address) {
  const int error = ChangeKernelAddress(address, 0);
  const bool was_absent = error == EADDRNOTAVAIL || error == ENODEV || error == ENXIO;
  return VipStatus(was_absent ? 0 : error, "remove " + address.ip + " from " + address.device);
}

}  // namespace sotto::cli
