#include "gossip/server/handlers/queued_events_file.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "absl/strings/escaping.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/handlers/handled_events.pb.h"

namespace sotto {
namespace {

// The file may hold twice the waiting events, and this much more.
constexpr size_t kObsoleteBytesMax = size_t{1} << 20;
// That and one addition fit, in base64, if the queues are full.
constexpr size_t kQueueFileBytesMax = size_t{128} << 20;

std::string EncodeQueuedEvents(std::span<QueuedEvent* const> events) {
  handled::WaitingEvents all;
  for (const QueuedEvent* event : events) {
    handled::WaitingEvent& stored = *all.add_events();
    stored.set_number(event->number);
    stored.set_id(event->id);
    stored.set_from(event->from);
    stored.set_name(event->name);
    stored.set_payload(event->payload);
    stored.set_lamport(event->lamport);
  }
  return absl::Base64Escape(all.SerializeAsString());
}

size_t BytesOfQueuedEvents(std::span<QueuedEvent* const> events) {
  size_t bytes = 0;
  for (const QueuedEvent* event : events) bytes += event->bytes();
  return bytes;
}

}  // namespace

std::shared_ptr<QueuedEvent> DecodeQueuedEvent(const handled::WaitingEvent& stored) {
  auto event = std::make_shared<QueuedEvent>();
  event->number = stored.number();
  event->id = stored.id();
  event->from = stored.from();
  event->name = stored.name();
  event->payload = stored.payload();
  event->lamport = stored.lamport();
  event->replayed = true;
  event->has_started = stored.has_started();
  return event;
}

QueuedEvents QueuedEventsFile::Read() {
  const auto lines = directory_.ReadLines(StateFile::kHandlerQueue, kQueueFileBytesMax);
  exists_ = !absl::IsNotFound(lines.status());
  QueuedEvents events;
  if (!lines.ok()) return events;
  for (const std::string& line : *lines) {
    handled::WaitingEvents all;
    std::string bytes;
    if (!absl::Base64Unescape(line, &bytes) || !all.ParseFromString(bytes)) continue;
    for (const handled::WaitingEvent& stored : all.events()) {
      QueuedEvent& event = *(events[stored.number()] = DecodeQueuedEvent(stored));
      event.file_version = version_;
      bytes_ += event.bytes();
    }
  }
  return events;
}

absl::Status QueuedEventsFile::Add(std::span<QueuedEvent* const> waiting) {
  std::vector<QueuedEvent*> added;
  std::ranges::remove_copy(waiting, std::back_inserter(added), version_,
                           &QueuedEvent::file_version);
  if (added.empty()) return absl::OkStatus();
  exists_ = true;
  SOTTO_RETURN_IF_ERROR(directory_.AppendLine(StateFile::kHandlerQueue, EncodeQueuedEvents(added)));
  for (QueuedEvent* event : added) event->file_version = version_;
  bytes_ += BytesOfQueuedEvents(added);
  has_grown_ = true;
  return absl::OkStatus();
}

// A failure only leaves the file larger than it needs to be.
void QueuedEventsFile::Prune(std::span<QueuedEvent* const> waiting) {
  const size_t needed = BytesOfQueuedEvents(waiting);
  const bool is_wasteful =
      std::exchange(has_grown_, false) && bytes_ > 2 * needed + kObsoleteBytesMax;
  if (waiting.empty() ? !exists_ : !is_wasteful) return;
  const absl::Status status =
      waiting.empty()
          ? directory_.Remove(StateFile::kHandlerQueue)
          : directory_.Write(StateFile::kHandlerQueue, EncodeQueuedEvents(waiting) + "\n");
  ++version_;  // a failed write may have replaced the file too
  for (QueuedEvent* event : waiting) event->file_version = version_;
  if (!status.ok()) return;
  bytes_ = needed;
  exists_ = !waiting.empty();
}

}  // namespace sotto
