// The advice of the code pages for this node's setup, with its values in place of the examples.
#ifndef SOTTO_GOSSIP_SERVER_ADVICE_H_
#define SOTTO_GOSSIP_SERVER_ADVICE_H_

#include <atomic>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/config/config.h"

namespace sotto {

struct RealValues {
  Placeholders placeholders;
  // Bits of NodeSetup. Copies share them, because a reload can change the node's certificate.
  std::shared_ptr<std::atomic<int>> setup = std::make_shared<std::atomic<int>>(0);
};
RealValues RealValuesOf(const Config& config, bool is_embedded = false);

// The error's code and message, and then its cause and its remedy.
std::string AdviceText(const absl::Status& error, const RealValues& values = {});
// Stores the fix for this node in the error, for an AdviceText that has no values.
absl::Status WithRealValues(const absl::Status& error, const RealValues& values);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADVICE_H_
