#include "gossip/server/stored_tags.h"

#include <algorithm>
#include <utility>

#include "gossip/agent/findings/daemon.h"
#include "gossip/server/stored_tags.pb.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

std::optional<std::string> ValueOfTag(const std::vector<Tag>& tags, const std::string& key) {
  const auto found = std::ranges::find(tags, key, &Tag::key);
  return found == tags.end() ? std::nullopt : std::optional(found->value);
}

}  // namespace

std::vector<Tag> WithTagChanges(std::vector<Tag> tags, const std::vector<Tag>& set,
                                const std::vector<std::string>& unset) {
  const auto drop = [&](const std::string& key) {
    std::erase_if(tags, [&](const Tag& tag) { return tag.key == key; });
  };
  for (const std::string& key : unset) drop(key);
  for (const Tag& tag : set) {
    drop(tag.key);
    tags.push_back(tag);
  }
  std::sort(tags.begin(), tags.end());
  return tags;
}

StoredTags::StoredTags(const std::string& state_dir, const std::vector<Tag>& configured,
                       const LogSink& log)
    : file_(state_dir, StateFile::kTags) {
  file_.Load([this](const std::string& body) { return Parse(body); }, log);
  Configure(configured);
}

std::vector<Tag> StoredTags::AppliedTo(const std::vector<Tag>& configured) const {
  std::vector<Tag> set;
  std::vector<std::string> unset;
  for (const auto& [key, change] : overrides_) {
    if (change.configured != ValueOfTag(configured, key)) continue;
    unset.push_back(key);
    if (change.value) set.push_back({key, *change.value});
  }
  return WithTagChanges(configured, set, unset);
}

std::vector<Tag> StoredTags::TagsAtStart() const {
  return is_too_large_ ? configured_ : AppliedTo(configured_);
}

void StoredTags::Configure(const std::vector<Tag>& configured) {
  configured_ = configured;
  std::erase_if(overrides_, [this](const auto& entry) {
    return entry.second.configured != ValueOfTag(configured_, entry.first);
  });
  is_too_large_ = !AreValidTags(AppliedTo(configured_));
  Save().IgnoreError();  // the next start deletes the same changes
}

absl::Status StoredTags::Change(const std::vector<Tag>& set,
                                const std::vector<std::string>& unset) {
  auto before = overrides_;
  for (const std::string& key : unset)
    overrides_[key] = {std::nullopt, ValueOfTag(configured_, key)};
  for (const Tag& tag : set) overrides_[tag.key] = {tag.value, ValueOfTag(configured_, tag.key)};
  std::erase_if(overrides_,
                [](const auto& entry) { return entry.second.value == entry.second.configured; });
  absl::Status status =
      AreValidTags(AppliedTo(configured_))
          ? Save()
          : CodedError(absl::StatusCode::kInvalidArgument, codes::kTagsInvalid,
                       "the configured and the stored tags would exceed 512 bytes after a restart; "
                       "remove some with `sotto tags unset`");
  if (status.ok()) {
    is_too_large_ = false;
  } else {
    overrides_ = std::move(before);
  }
  return status;
}

void StoredTags::AddNotes(std::vector<HealthNote>* notes) {
  if (file_.IsDue()) file_.Step();
  file_.AddNotes(notes);
  if (!is_too_large_) return;
  notes->push_back(findings::kTagsInvalid.Note());
}

bool StoredTags::Parse(const std::string& body) {
  stored_tags::Changes message;
  if (!message.ParseFromString(body)) return false;
  for (const stored_tags::Change& stored : message.changes()) {
    Override& change = overrides_[stored.key()];
    if (stored.wanted_case() == stored_tags::Change::kValue) change.value = stored.value();
    if (stored.replaced_case() == stored_tags::Change::kConfigured)
      change.configured = stored.configured();
  }
  return true;
}

absl::Status StoredTags::Save() {
  stored_tags::Changes message;
  for (const auto& [key, change] : overrides_) {
    stored_tags::Change* stored = message.add_changes();
    stored->set_key(key);
    if (change.value) stored->set_value(*change.value);
    if (change.configured) stored->set_configured(*change.configured);
  }
  return file_.Save(message.SerializeAsString());
}

}  // namespace sotto
