// Adds and removes addresses through rtnetlink. It loads libmnl at run time, because Debian has no
// static build of it for the portable release.
//
// Threads: one. Errors: VIP_FAILED.
#ifndef SOTTO_CMD_SOTTO_VIP_NETLINK_H_
#define SOTTO_CMD_SOTTO_VIP_NETLINK_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "cmd/sotto/vip/address.h"

namespace sotto::cli {

// Checks the library and the capability, and changes nothing.
absl::Status CheckNetlinkAccess();
// Adds the address, or sets its lifetime. The kernel removes it some time after the lifetime.
absl::Status SetKernelAddress(const VirtualAddress& address, uint32_t lifetime_s);
// An address or a device that does not exist is not an error.
absl::Status RemoveKernelAddress(const VirtualAddress& address);

// OK if the errno value `error` is 0. Otherwise "cannot ACTION: …".
absl::Status VipStatus(int error, const std::string& action);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_NETLINK_H_
