#include "gossip/protocol/bus/subscriptions.h"

#include <memory>
#include <optional>

#include "gossip/protocol/clock_drift.h"

namespace sotto::bus {
namespace {

std::string_view CommonTopicPrefix(const Batch& batch) {
  if (!batch.topic.empty()) return batch.topic;
  std::optional<std::string_view> common;
  batch.ForEach([&](std::string_view topic, std::string_view) {
    if (!common) common = topic;
    while (!topic.starts_with(*common)) common->remove_suffix(1);
  });
  return common.value_or("");
}

}  // namespace

void Subscriptions::Add(Instant now, const std::string& topic) {
  topics_[topic] = {++version_, now, now};
  index_.Add(topic);
  unready_.push_back(topic);
  NoteChange(topic);
}

void Subscriptions::Remove(const std::string& topic) {
  topics_.erase(topic);
  index_.Remove(topic);
  std::erase(unready_, topic);
  ++version_;
  NoteChange(topic);
}

// More changes than patterns would cost more than the whole list.
void Subscriptions::NoteChange(const std::string& topic) {
  changes_.push_back(topic);
  while (changes_.size() > topics_.size()) changes_.pop_front();
}

Subscriptions::Routed Subscriptions::Route(const BatchRef& batch) const {
  Routed routed;
  // Usually all messages match the same patterns, which then share the batch.
  const std::string_view common = CommonTopicPrefix(*batch);
  if (!batch->topic.empty() || !HasPatternUnder(topics_, common)) {
    index_.ForEachMatch(topics_, common, [&](const std::string& pattern, const Added&) {
      routed.parts.emplace_back(pattern, batch);
      routed.messages = batch->sizes.size();
    });
    return routed;
  }
  std::map<std::string_view, Batch> parts;
  batch->ForEach([&](std::string_view topic, std::string_view payload) {
    bool is_wanted = false;
    index_.ForEachMatch(topics_, topic, [&](const std::string& pattern, const Added&) {
      parts[pattern].Add(topic, payload);
      is_wanted = true;
    });
    routed.messages += is_wanted ? 1 : 0;
  });
  for (auto& [pattern, part] : parts) {
    routed.parts.emplace_back(pattern, std::make_shared<const Batch>(std::move(part)));
  }
  return routed;
}

Interest Subscriptions::AsInterest(uint64_t since) const {
  Interest interest{version_};
  if (since == 0 || version_ - since > changes_.size()) {
    for (const auto& [topic, added] : topics_) interest.topics.insert(topic);
    return interest;
  }
  interest.since = since;
  for (size_t i = changes_.size() - (version_ - since); i < changes_.size(); ++i) {
    (contains(changes_[i]) ? interest.topics : interest.removed).insert(changes_[i]);
  }
  return interest;
}

bool Subscriptions::MayPrecede(const std::string& topic, Instant now, Duration age) const {
  return LessClockDrift(age) <= now - topics_.at(topic).time;
}

std::vector<std::string> Subscriptions::CoverEnd(Instant now, Instant ended) {
  std::vector<std::string> topics;
  for (auto& [topic, added] : topics_) {
    if (ended <= added.covered_until) continue;
    added.covered_until = now;
    topics.push_back(topic);
  }
  return topics;
}

Instant Subscriptions::ReadyDeadline(Duration wait) const {
  return unready_.empty() ? Instant::Never() : topics_.at(unready_.front()).time + wait;
}

std::vector<std::string> Subscriptions::TakeReady(Instant now, uint64_t known_to_all,
                                                  Duration wait) {
  std::vector<std::string> ready;
  std::erase_if(unready_, [&](const std::string& topic) {
    const Added& added = topics_.at(topic);
    if (added.version > known_to_all && added.time + wait > now) return false;
    ready.push_back(topic);
    return true;
  });
  return ready;
}

}  // namespace sotto::bus
