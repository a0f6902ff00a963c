// Restarts sottod in the same process when its automatic address has changed.
//
// The process ID stays, so this works with and without a service manager. The new program gets the
// secrets that sottod removed from its environment, and the tags from `sotto tags set`.
// Threads: create it before any other thread. Exec is safe on any thread; the rest on one.
#ifndef SOTTO_CMD_SOTTOD_SELF_RESTART_H_
#define SOTTO_CMD_SOTTOD_SELF_RESTART_H_

#include <atomic>
#include <optional>
#include <string>
#include <vector>

#include "cmd/sottod/address_watch.h"
#include "gossip/server/config/config.h"
#include "sotto/log.h"
#include "sotto/secret_bytes.h"

namespace sotto {

class SelfRestart {
 public:
  explicit SelfRestart(char** argv);

  // Like LoadNodeConfig. It also remembers what a restart needs.
  ConfigResult Load(const ConfigSources& sources);

  // Whether the node must restart now. It does not if the configuration has become invalid.
  bool IsDue(const LogSink& log);
  // Call it before the node stops. `tags` are its current tags.
  void Prepare(const std::vector<Tag>& tags);
  bool is_prepared() const { return is_prepared_; }
  // Whether this program was started by Exec.
  bool was_restarted() const { return was_restarted_; }
  // Whether Load has replaced node.tags with the tags of the previous program.
  bool has_inherited_tags() const { return !handover_.empty(); }
  const std::vector<Tag>& configured_tags() const { return configured_tags_; }

  // Returns only if the program cannot be executed.
  void Exec() const;

 private:
  std::vector<std::string> arguments_;
  ConfigSources sources_;
  std::optional<AddressWatch> watch_;
  std::vector<SecretBytes> secrets_;  // NAME=value, with the final NUL
  std::vector<Tag> configured_tags_;
  std::string handover_;  // the value of the variable that the next program reads
  std::string refused_change_;
  bool was_restarted_ = false;
  std::atomic<bool> is_prepared_{false};
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SELF_RESTART_H_
