#include "gossip/protocol/ended/ended_list.h"

#include <algorithm>

namespace sotto {
namespace {

constexpr size_t kDroppedEntriesKept = 2 * kEndedProcessesMax;
constexpr size_t kOldestEntriesSent = 8;

}  // namespace

const EndedList::Entry* EndedList::Find(const BootId& boot_id) const {
  const auto it = entries_.find(boot_id);
  return it == entries_.end() ? nullptr : &it->second;
}

void EndedList::Put(Instant now, const EndedProcess& process) {
  Entry& entry = entries_.try_emplace(process.boot_id, Entry{.learned = now}).first->second;
  Unlist(process.boot_id, entry);
  entry.ended = now - process.age;
  entry.is_presumed = process.is_presumed;
  entry.silent_for = process.silent_for;
  // An entry that is too old for the list gets no number, so no member hears that it was dropped.
  if (by_end_.size() == kEndedProcessesMax && entry.ended < by_end_.begin()->first) {
    dropped_.push_back(process.boot_id);
  } else {
    if (by_end_.size() == kEndedProcessesMax) DropOldest();
    entry.number = ++last_number_;
    by_number_.emplace(entry.number, process.boot_id);
    by_end_.emplace(entry.ended, process.boot_id);
  }
  if (dropped_.size() <= kDroppedEntriesKept) return;
  const auto oldest = entries_.find(dropped_.front());
  if (oldest != entries_.end() && oldest->second.number == 0) entries_.erase(oldest);
  dropped_.pop_front();
}

void EndedList::Unlist(const BootId& boot_id, Entry& entry) {
  by_number_.erase(std::exchange(entry.number, 0));
  by_end_.erase({entry.ended, boot_id});
}

void EndedList::DropOldest() {
  const BootId boot_id = by_end_.begin()->second;
  Entry& entry = entries_.at(boot_id);
  dropped_end_ = dropped_number_ == 0 ? entry.ended : std::max(dropped_end_, entry.ended);
  dropped_number_ = std::max(dropped_number_, entry.number);
  Unlist(boot_id, entry);
  dropped_.push_back(boot_id);
}

EndedProcess EndedList::Describe(Instant now, const BootId& boot_id) const {
  const Entry& entry = entries_.at(boot_id);
  return {boot_id, now - entry.ended, entry.is_presumed, entry.silent_for};
}

std::optional<Instant> EndedList::horizon() const {
  if (by_end_.size() < kEndedProcessesMax) return std::nullopt;
  return by_end_.begin()->first;
}

EndedProcesses EndedList::After(Instant now, uint64_t confirmed, size_t bytes) const {
  EndedProcesses message;
  if (confirmed < dropped_number_) {
    message.dropped_age = now - dropped_end_;
    for (const auto& [ended, boot_id] : by_end_) {
      if (message.oldest.size() == kOldestEntriesSent) break;
      message.oldest.push_back(Describe(now, boot_id));
    }
  }
  size_t used = WireSizeMax(message);
  for (auto it = by_number_.upper_bound(confirmed); it != by_number_.end(); ++it) {
    const EndedProcess process = Describe(now, it->second);
    used += WireSizeMax(EndedProcesses{{process}}) - WireSizeMax(EndedProcesses());
    if (used > bytes) return message.entries.empty() ? EndedProcesses() : message;
    message.entries.push_back(process);
    message.through = it->first;
  }
  if (used > bytes) return {};
  message.through = last_number_;
  message.is_last = true;
  return message;
}

}  // namespace sotto
