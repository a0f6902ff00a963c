// A snapshot of this host's network devices and addresses.
//
// Threads: any. Errors: VIP_FAILED.
#ifndef SOTTO_CMD_SOTTO_VIP_INTERFACES_H_
#define SOTTO_CMD_SOTTO_VIP_INTERFACES_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace sotto::cli {

struct HostInterfaces {
  struct Device {
    int index = 0;
    bool has_carrier = false;
    std::vector<uint8_t> mac;  // empty unless it is an Ethernet device
  };

  static absl::StatusOr<HostInterfaces> Read();

  std::map<std::string, Device> devices;
  std::set<std::vector<uint8_t>> addresses;  // on any device
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_INTERFACES_H_
