#include "gossip/testing/sim_cluster_log.h"

#include <cstdio>

namespace sotto::testing {
namespace {

constexpr size_t kFaultsKept = 1'000;
constexpr size_t kNotesKept = 200;
constexpr size_t kEventLinesKept = 200;
constexpr size_t kRoutineLinesKept = 30;
constexpr size_t kEventLineFull = 110;  // characters
constexpr Duration kEventLineSpan = Duration::Seconds(1);

}  // namespace

void SimLog::AddFault(const std::string& text) { Add(faults_, kFaultsKept, fault_label_, text); }
void SimLog::AddNote(const std::string& text) { Add(notes_, kNotesKept, "", text); }
void SimLog::AddRoutine(const std::string& text) {
  Add(routine_lines_, kRoutineLinesKept, "", text);
}
void SimLog::AddFailure(const std::string& reason) {
  Add(faults_, kFaultsKept, "", "FAILED: " + reason);
}

void SimLog::AddEvent(const std::string& heading, const std::string& item) {
  OpenLine& open = open_lines_[heading];
  const auto line = events_.find(open.number);
  const std::string now = NowText();
  if (world_.now() >= open.until || line == events_.end() ||
      line->second.text.size() >= kEventLineFull) {
    open = {next_line_, world_.now() + kEventLineSpan, {item}};
    return Add(events_, kEventLinesKept, "", heading + " " + item);
  }
  if (!open.items.insert(item).second) return;
  line->second.text += ", " + item + (now == line->second.time ? "" : " at " + now);
}

void SimLog::LabelFaults(std::optional<std::string> label, const std::function<void()>& action) {
  fault_label_ = std::move(label);
  action();
  fault_label_ = "";
}

std::string SimLog::Timeline(bool is_short) const {
  Lines lines = faults_;
  lines.insert(notes_.begin(), notes_.end());
  lines.insert(events_.begin(), events_.end());
  std::string text;
  for (const auto& [number, line] : lines) {
    if (is_short && !line.label) continue;
    text += "  " + line.time + "  " + (is_short ? *line.label : "") + line.text + "\n";
  }
  return text;
}

std::string SimLog::RoutineLines() const {
  std::string text;
  for (const auto& [number, line] : routine_lines_) {
    text += "  " + line.time + "  " + line.text + "\n";
  }
  return text;
}

std::string SimLog::DescribeException() const {
  return "a callback threw an exception" +
         (first_exception_.empty() ? "" : ": " + first_exception_);
}

std::string SimLog::NowText() const {
  char text[32];
  std::snprintf(text, sizeof text, "%.3f s", static_cast<double>(world_.now().nanos()) / 1e9);
  return text;
}

void SimLog::Add(Lines& lines, size_t limit, std::optional<std::string> label,
                 const std::string& text) {
  if (&lines == &faults_ || &lines == &notes_) open_lines_.clear();
  lines[next_line_++] = {NowText(), std::move(label), text};
  if (lines.size() > limit) lines.erase(lines.begin());
}

}  // namespace sotto::testing
