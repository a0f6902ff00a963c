// This node's tags from their two sources: the operator (the configuration and the admin API), and
// the program that embeds the server. Each replaces only its own. The operator's value wins.
//
// Threads: any. The const methods do not wait for the node.
// Errors: TAGS_INVALID. A failed call changes nothing.
#ifndef SOTTO_GOSSIP_SERVER_MERGED_TAGS_H_
#define SOTTO_GOSSIP_SERVER_MERGED_TAGS_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/mutex.h"
#include "sotto/node.h"

namespace sotto {

class MergedTags {
 public:
  using Listener = std::function<void(const std::vector<Tag>&)>;

  // `on_change` gets the merged tags now, and after each change.
  MergedTags(std::vector<Tag> of_operator, std::vector<Tag> of_program, Listener on_change);

  std::vector<Tag> All() const;
  std::vector<Tag> OfOperator() const;
  // What All() would return if the operator's tags were these.
  std::vector<Tag> AllWith(const std::vector<Tag>& of_operator) const;
  // Fails for a key that only the program has set, because the operator cannot remove it.
  absl::Status CheckUnset(const std::vector<std::string>& keys) const;

  absl::Status SetByOperator(Node& node, const std::vector<Tag>& tags);
  absl::Status SetByProgram(Node& node, const std::vector<Tag>& tags);

 private:
  std::vector<Tag> OfProgram() const;
  absl::Status Publish(Node& node, std::vector<Tag> of_operator, std::vector<Tag> of_program)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(change_mutex_);

  const Listener on_change_;
  Mutex change_mutex_;   // one change at a time
  mutable Mutex mutex_;  // taken second
  std::vector<Tag> of_operator_ ABSL_GUARDED_BY(mutex_);
  std::vector<Tag> of_program_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_MERGED_TAGS_H_
