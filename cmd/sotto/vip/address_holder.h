// Keeps a group of addresses on this host while it holds a lease (decision 0047). After a loss it
// competes again, until a signal ends it.
//
// Threads: one. Errors: printed through the context; the result is the exit code.
#ifndef SOTTO_CMD_SOTTO_VIP_ADDRESS_HOLDER_H_
#define SOTTO_CMD_SOTTO_VIP_ADDRESS_HOLDER_H_

#include <vector>

#include "cmd/sotto/context.h"
#include "cmd/sotto/lock/candidate.h"
#include "cmd/sotto/vip/address.h"

namespace sotto::cli {

// A shorter lease cannot cover the shortest address lifetime and the kernel's delay.
inline constexpr double kVipTtlMinS = 3;

int HoldAddresses(Context& context, const CandidateFlags& flags,
                  const std::vector<VirtualAddress>& addresses);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_ADDRESS_HOLDER_H_
