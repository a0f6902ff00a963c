// The tag changes that were made with `persist`. Each overrides node.tags until the operator
// changes the same key there, so the later decision wins.
//
// Threads: AddNotes from any thread, and the other methods one at a time.
// Errors: a failed call changes nothing.
#ifndef SOTTO_GOSSIP_SERVER_STORED_TAGS_H_
#define SOTTO_GOSSIP_SERVER_STORED_TAGS_H_

#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/state_loss.h"
#include "sotto/member.h"
#include "sotto/statement.h"

namespace sotto {

// Removes the keys in `unset`, and then adds `set`. The result is sorted.
std::vector<Tag> WithTagChanges(std::vector<Tag> tags, const std::vector<Tag>& set,
                                const std::vector<std::string>& unset);

class StoredTags {
 public:
  StoredTags(const std::string& state_dir, const std::vector<Tag>& configured, const LogSink& log);

  // The result can exceed the size limit.
  std::vector<Tag> AppliedTo(const std::vector<Tag>& configured) const;
  // If the stored tags do not fit, these are the configured ones, and AddNotes says so.
  std::vector<Tag> TagsAtStart() const;
  // Call it after a reload. It deletes the changes that the configuration has superseded.
  void Configure(const std::vector<Tag>& configured);
  // TAGS_INVALID, STATE_UNWRITABLE.
  absl::Status Change(const std::vector<Tag>& set, const std::vector<std::string>& unset);
  void AddNotes(std::vector<HealthNote>* notes);

 private:
  struct Override {
    std::optional<std::string> value;       // nothing: the tag is removed
    std::optional<std::string> configured;  // at the time of the change
  };

  bool Parse(const std::string& body);
  absl::Status Save();

  RecoverableFile file_;
  std::vector<Tag> configured_;
  std::map<std::string, Override> overrides_;
  std::atomic<bool> is_too_large_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_STORED_TAGS_H_
