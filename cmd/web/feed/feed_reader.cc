#include "cmd/web/feed/feed_reader.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"

namespace sotto {

FeedReader::FeedReader(const NodeFeed* feed, std::set<std::string> parts, bool is_background)
    : feed_(feed), parts_(std::move(parts)), is_background_(is_background) {}

std::string FeedReader::Take() {
  if (pending_.empty()) Refill();
  std::string out;
  while (!pending_.empty() && out.size() < kPieceBytes) {
    const std::string& text = *pending_.front();
    const size_t size = std::min(text.size() - offset_, kPieceBytes - out.size());
    out.append(text, offset_, size);
    offset_ += size;
    if (offset_ < text.size()) break;
    pending_.pop_front();
    offset_ = 0;
  }
  return out;
}

void FeedReader::Refill() {
  const auto is_wanted = [this](const std::string& part) {
    return parts_.empty() || parts_.contains(part);
  };
  if (!is_background_) feed_->MarkWatched();
  for (NodeFeed::Part& part : feed_->PartsAfter(&part_version_)) {
    if (is_wanted(part.name)) Enqueue("part", part.node, part.name, std::move(part.json));
  }
  if (!is_wanted("event")) return;
  for (SharedText& event : feed_->events().ReadAfter(&event_id_, 4 * kPieceBytes)) {
    Enqueue("change", 0, "event", std::move(event));
  }
}

void FeedReader::Enqueue(const char* kind, size_t node, const std::string& part, SharedText json) {
  pending_.push_back(std::make_shared<const std::string>(absl::StrCat(
      "event: ", kind, "\ndata: {\"node\":", node, R"(,"part":")", part, R"(","value":)")));
  pending_.push_back(std::move(json));
  pending_.push_back(std::make_shared<const std::string>("}\n\n"));
}

}  // namespace sotto
