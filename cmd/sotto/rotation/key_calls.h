// What a rotation asks of the daemon, as an interface, so that its steps are tested without one;
// and the real one over the admin API (docs/reference/api.md).
//
// Units: seconds. Threads: none; calls block.
// Errors: those of ApiClient, with the codes that the daemon gives (gossip/agent/keys/key_admin.h),
// and DAEMON_TOO_OLD.
#ifndef SOTTO_CMD_SOTTO_ROTATION_KEY_CALLS_H_
#define SOTTO_CMD_SOTTO_ROTATION_KEY_CALLS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

using api::KeyHolder;
using api::KeyName;
using api::KeySecurity;
using api::PreparedKey;
using api::RetiringKey;

// Whether it counts: whoever left or was forgotten does not.
bool IsKnown(const KeyHolder& member);
// Whether the daemon keeps `generation` for it: its record does not say that it seals with a newer
// one.
bool NeedsKey(const KeyHolder& member, uint64_t generation);

// The key status, with its source.
struct KeyStatus : api::KeyStatus {
  std::string observer;  // the member that was asked
  std::string as_of;     // UTC

  const KeyHolder* Find(const std::string& name) const;
};
KeyStatus ReadKeyStatus(const api::Response<api::KeyStatus>& response);

// The hosts that are down and keep `generation` accepted past its time, because their rows in the
// daemon's database name no newer key.
std::vector<std::string> DownHostsKeeping(const KeyStatus& status, uint64_t generation);

class KeyCalls {
 public:
  virtual ~KeyCalls() = default;

  virtual absl::StatusOr<KeyStatus> Look(bool ask) = 0;
  // `skip`: members that need not be able to take it.
  // `automatic`: the daemons activate the key, even if this program ends.
  virtual absl::StatusOr<PreparedKey> Prepare(const std::vector<std::string>& skip,
                                              bool automatic) = 0;
  // The key that replaces the exposed ones. `leaked`: first mark every key as leaked.
  virtual absl::StatusOr<PreparedKey> Replace(const std::vector<std::string>& skip, bool leaked,
                                              const std::vector<std::string>& lock_out) = 0;
  virtual absl::Status Activate(uint64_t generation, const std::vector<std::string>& skip,
                                std::optional<int64_t> retire_after_s) = 0;
};

class ApiKeyCalls final : public KeyCalls {
 public:
  // `timeout_s` can extend the time limit of each call, but not shorten it.
  explicit ApiKeyCalls(api::ApiClient client, double timeout_s = 0);

  absl::StatusOr<KeyStatus> Look(bool ask) override;
  absl::StatusOr<PreparedKey> Prepare(const std::vector<std::string>& skip,
                                      bool automatic) override;
  absl::StatusOr<PreparedKey> Replace(const std::vector<std::string>& skip, bool leaked,
                                      const std::vector<std::string>& lock_out) override;
  absl::Status Activate(uint64_t generation, const std::vector<std::string>& skip,
                        std::optional<int64_t> retire_after_s) override;

  // Look, with `obstacle` set to what would refuse this rotation.
  absl::StatusOr<KeyStatus> DryRun(bool now, const std::vector<std::string>& skip);

 private:
  api::ApiClient client_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_ROTATION_KEY_CALLS_H_
