#include "gossip/server/merged_tags.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/node_internals.h"
#include "gossip/server/stored_tags.h"
#include "sotto/error_codes.h"

namespace sotto {

MergedTags::MergedTags(std::vector<Tag> of_operator, std::vector<Tag> of_program,
                       Listener on_change)
    : on_change_(std::move(on_change)),
      of_operator_(std::move(of_operator)),
      of_program_(std::move(of_program)) {
  on_change_(All());
}

std::vector<Tag> MergedTags::All() const {
  const MutexLock lock(mutex_);
  return WithTagChanges(of_program_, of_operator_, {});
}

std::vector<Tag> MergedTags::OfOperator() const {
  const MutexLock lock(mutex_);
  return of_operator_;
}

std::vector<Tag> MergedTags::OfProgram() const {
  const MutexLock lock(mutex_);
  return of_program_;
}

std::vector<Tag> MergedTags::AllWith(const std::vector<Tag>& of_operator) const {
  return WithTagChanges(OfProgram(), of_operator, {});
}

absl::Status MergedTags::CheckUnset(const std::vector<std::string>& keys) const {
  const MutexLock lock(mutex_);
  for (const std::string& key : keys) {
    if (std::ranges::count(of_operator_, key, &Tag::key) > 0) continue;
    if (std::ranges::count(of_program_, key, &Tag::key) == 0) continue;
    return AdvisedError(
        absl::StatusCode::kFailedPrecondition, codes::kTagsInvalid,
        absl::StrCat("the program that runs this node sets the tag ", key,
                     ", so you cannot remove it. Override its value with `sotto tags set`"));
  }
  return absl::OkStatus();
}

absl::Status MergedTags::SetByOperator(Node& node, const std::vector<Tag>& tags) {
  const MutexLock change(change_mutex_);
  return Publish(node, tags, OfProgram());
}

absl::Status MergedTags::SetByProgram(Node& node, const std::vector<Tag>& tags) {
  const MutexLock change(change_mutex_);
  return Publish(node, OfOperator(), tags);
}

absl::Status MergedTags::Publish(Node& node, std::vector<Tag> of_operator,
                                 std::vector<Tag> of_program) {
  const std::vector<Tag> all = WithTagChanges(of_program, of_operator, {});
  SOTTO_RETURN_IF_ERROR(NodeInternals(node).ApplyTags(all));
  on_change_(all);
  const MutexLock lock(mutex_);
  of_operator_ = std::move(of_operator);
  of_program_ = std::move(of_program);
  return absl::OkStatus();
}

}  // namespace sotto
