#include "cmd/web/feed/event_history.h"

#include <locale.h>
#include <wctype.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <climits>
#include <cwchar>
#include <initializer_list>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/web/feed/event_summary.h"

namespace sotto {
namespace {

bool IsOneOf(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::ranges::contains(words, word);
}

std::string_view EventSeverity(const api::Event& event) {
  if (IsOneOf(event.event, {"died", "isolated", "minority", "name_conflict", "key_trouble"})) {
    return "critical";
  }
  const bool is_eviction = EventType(event) == "security" && event.message.name == "sotto:evicted";
  return is_eviction || IsOneOf(event.event,
                                {"suspected", "accused", "paused", "sends_refused", "clock_suspect",
                                 "events_missed", "lock_expired", "service_failing"})
             ? "warning"
             : "info";
}

int SeverityRank(std::string_view severity) {
  if (severity == "critical") return 2;
  return severity == "warning" ? 1 : 0;
}

// `text` in one letter case. If the host lacks the locale C.UTF-8, only ASCII changes.
std::string FoldCase(std::string text) {
  static const locale_t kLocale = newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  absl::AsciiStrToLower(&text);
  if (kLocale == nullptr || std::ranges::all_of(text, absl::ascii_isascii)) return text;
  const locale_t previous = uselocale(kLocale);
  std::string folded;
  for (std::string_view rest = text; !rest.empty();) {
    std::mbstate_t state{};
    wchar_t letter = 0;
    const size_t read = std::mbrtowc(&letter, rest.data(), rest.size(), &state);
    char bytes[MB_LEN_MAX];
    size_t written = SIZE_MAX;
    if (read > 0 && read <= rest.size()) {
      // Upper case comes first, because two small letters can share one capital, as in Greek.
      written = std::wcrtomb(bytes, static_cast<wchar_t>(towlower(towupper(letter))), &state);
    }
    const bool is_letter = written != SIZE_MAX;  // any other byte stays as it is
    folded += is_letter ? std::string_view(bytes, written) : rest.substr(0, 1);
    rest.remove_prefix(is_letter ? read : 1);
  }
  uselocale(previous);
  return folded;
}

}  // namespace

void EventHistory::Add(const api::Event& event, std::string json) {
  if (event.event.empty()) return;
  const EventSummary summary = SummarizeEvent(event);
  Entry entry{
      .severity = EventSeverity(event),
      .type = EventType(event),
      .member = event.member,
      .summary_json = boost::json::serialize(boost::json::array{summary.text, summary.detail}),
      .search_text = FoldCase(absl::StrCat(event.member, " ", summary.text, " ", summary.detail,
                                           " ", event.event, " ", event.message.name, " ",
                                           absl::StrJoin(event.by, " "))),
      .json = std::make_shared<const std::string>(std::move(json))};
  const std::lock_guard lock(mutex_);
  // An update, such as a new tag, does not change the member's state.
  if (entry.type == "membership" && event.event != "updated") {
    changes_.push_back({event.member, boost::json::serialize(
                                          boost::json::array{event.t, event.member, event.event})});
    if (changes_.size() > kChangesMax) changes_.pop_front();
  }
  entry.id = entries_.empty() ? 1 : entries_.back().id + 1;
  entries_.push_back(std::move(entry));
  if (entries_.size() > kEventsMax) entries_.pop_front();
}

uint64_t EventHistory::last_id() const {
  const std::lock_guard lock(mutex_);
  return entries_.empty() ? 0 : entries_.back().id;
}

std::vector<SharedText> EventHistory::ReadAfter(uint64_t* id, size_t bytes) const {
  const std::lock_guard lock(mutex_);
  std::vector<SharedText> out;
  if (entries_.empty()) return out;
  const uint64_t first = entries_.front().id;
  size_t size = 0;
  for (size_t i = std::max(*id + 1, first) - first; i < entries_.size() && size < bytes; ++i) {
    out.push_back(entries_[i].json);
    size += out.back()->size();
    *id = entries_[i].id;
  }
  return out;
}

std::string EventHistory::PageJson(const EventFilter& filter) const {
  const std::set<std::string> words =
      absl::StrSplit(FoldCase(filter.text), absl::ByAnyChar(" \t\n"), absl::SkipEmpty());
  const int rank = SeverityRank(filter.severity);
  const size_t limit = std::clamp<size_t>(filter.limit, 1, kPageMax);
  const std::lock_guard lock(mutex_);
  std::vector<std::string> rows;
  std::vector<uint64_t> newer;  // the ids of the matches before this page
  size_t matches = 0;
  for (auto entry = entries_.rbegin(); entry != entries_.rend(); ++entry) {
    if (SeverityRank(entry->severity) < rank) continue;
    if (!filter.type.empty() && entry->type != filter.type) continue;
    if (!filter.member.empty() && entry->member != filter.member) continue;
    const auto is_found = [&](const std::string& word) {
      return entry->search_text.find(word) != std::string::npos;
    };
    if (!std::ranges::all_of(words, is_found)) continue;
    ++matches;
    if (filter.before != 0 && entry->id >= filter.before) {
      newer.push_back(entry->id);
    } else if (rows.size() < limit) {
      rows.push_back(absl::StrCat(R"({"id":)", entry->id, R"(,"severity":")",
                                  std::string(entry->severity), R"(","type":")",
                                  std::string(entry->type), R"(","summary":)", entry->summary_json,
                                  R"(,"value":)", *entry->json, "}"));
    }
  }
  const uint64_t previous = newer.size() > limit ? newer[newer.size() - limit - 1] : 0;
  return absl::StrCat(R"({"matches":)", matches, R"(,"offset":)", newer.size(), R"(,"previous":)",
                      previous, R"(,"events":[)", absl::StrJoin(rows, ","), "]}\n");
}

std::string EventHistory::TimelineJson(std::string_view member) const {
  const std::lock_guard lock(mutex_);
  std::string rows;
  for (const Change& change : changes_) {
    if (!member.empty() && change.member != member) continue;
    absl::StrAppend(&rows, rows.empty() ? "" : ",", change.json);
  }
  return absl::StrCat(R"({"changes":[)", rows, "]}\n");
}

}  // namespace sotto
