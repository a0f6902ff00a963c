// sotto top: the cluster as this node sees it, drawn anew each second.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/diagnose/finding_lines.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/follow.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/table.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/output/width.h"
#include "cmd/sotto/verb.h"
#include "cmd/terminal.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;
using Clock = std::chrono::steady_clock;

constexpr size_t kNotesMax = 4;
constexpr size_t kEventsMax = 5;

struct TopFlags {
  double interval_s = 1;
  bool end_with_daemon = false;
};

// What one frame is made of.
struct Look {
  api::Response<api::Status> status;
  api::Response<std::vector<api::Member>> members;
  api::Response<std::vector<api::Event>> events;
  Clock::time_point at;
};

absl::StatusOr<Look> TakeLook(const ApiClient& client) {
  Look look;
  SOTTO_ASSIGN_OR_RETURN(look.status, client.Call(api::kGetStatus));
  SOTTO_ASSIGN_OR_RETURN(look.members, client.Call(api::kGetMembers));
  SOTTO_ASSIGN_OR_RETURN(look.events, client.Call(api::kGetEvents, {.limit = kEventsMax}));
  look.at = Clock::now();
  return look;
}

std::string BytesText(double bytes) {
  if (bytes < 1000) return absl::StrFormat("%.0f B", bytes);
  if (bytes < 1e6) return absl::StrFormat("%.1f kB", bytes / 1e3);
  return absl::StrFormat("%.1f MB", bytes / 1e6);
}

// Since the look before; without one, since the start.
std::string TrafficText(const Look& look, const std::optional<Look>& before) {
  const api::FrameCounts& now = look.status.data.frames;
  if (!before) {
    return "messages " + HumanCount(now.received) + " in, " + HumanCount(now.sent) + " out, " +
           HumanCount(DropsOf(now)) + " dropped since the node started";
  }
  const api::FrameCounts& then = before->status.data.frames;
  const double seconds =
      std::max(std::chrono::duration<double>(look.at - before->at).count(), 0.001);
  const auto rate = [&](uint64_t api::FrameCounts::* counter) {
    const uint64_t a = then.*counter, b = now.*counter;
    return b < a ? 0.0 : static_cast<double>(b - a) / seconds;
  };
  const uint64_t dropped_then = DropsOf(then), dropped_now = DropsOf(now);
  const uint64_t dropped = dropped_now < dropped_then ? 0 : dropped_now - dropped_then;
  return absl::StrFormat("messages %.0f/s in, %.0f/s out, %d dropped   bytes %s/s in, %s/s out",
                         rate(&api::FrameCounts::received), rate(&api::FrameCounts::sent), dropped,
                         BytesText(rate(&api::FrameCounts::bytes_received)),
                         BytesText(rate(&api::FrameCounts::bytes_sent)));
}

std::vector<std::string> HeadLines(const Look& look, const std::optional<Look>& before,
                                   int columns) {
  const api::Status& data = look.status.data;

  const api::Standing& standing = data.standing;
  const std::string views = ViewsText(data);
  const api::KeyInUse& key = data.key;
  const std::string& time = look.status.as_of;
  std::string head = data.cluster + ", seen from " + look.status.observer + " at " +
                     (time.size() > 19 ? time.substr(11, 8) : time) + " UTC";
  // The health stands at the right, and is the last to be cut.
  const size_t at = columns > 10 ? std::min<size_t>(static_cast<size_t>(columns) - 10, 60) : 60;
  head.resize(std::max(head.size() + 3, at), ' ');
  std::vector<std::string> lines = {head + absl::AsciiStrToUpper(data.health)};
  lines.push_back(CountsText(ListedCounts(data.members, look.members.data)) +
                  (views.empty() ? "" : "   " + views) + "   slowdown " +
                  std::to_string(standing.health_score) + " of 8   send queue " +
                  std::to_string(standing.broadcasts_queued));
  lines.push_back("key " + key.id + " " + key.algorithm + " generation " +
                  std::to_string(key.generation) + "   up " + HumanDuration(data.up_s));
  lines.push_back(TrafficText(look, before));
  const auto& notes = data.notes;
  for (size_t i = 0; i < notes.size() && i < kNotesMax; ++i) {
    lines.push_back(LevelName(notes[i].level) + " " + notes[i].code + ": " + notes[i].text);
  }
  if (notes.size() > kNotesMax) {
    lines.push_back("… and " + Plural(notes.size() - kNotesMax, "note") + " more: sotto status");
  }
  return lines;
}

// Those in trouble first: on a screen that is too short they are what must be seen.
std::vector<std::string> MemberLines(const api::Response<std::vector<api::Member>>& envelope,
                                     int columns, bool color) {
  Table table(
      {{"NODE"}, {"STATE"}, {"SINCE", true}, {"RTT", true}, {"ADDRESS"}, {"TAGS", false, true}});
  std::vector<const api::Member*> rows;
  for (const api::Member& row : envelope.data) rows.push_back(&row);
  const auto rank = [](const api::Member* row) {
    const std::string& state = row->state;
    return state == "suspect" ? 0 : state == "dead" ? 1 : state == "alive" ? 2 : 3;
  };
  std::stable_sort(rows.begin(), rows.end(),
                   [&](const api::Member* a, const api::Member* b) { return rank(a) < rank(b); });
  for (const api::Member* row : rows) {
    const std::string& state = row->state;
    const api::Strings& addresses = row->addresses;
    std::string shown = state;
    if (const auto dies = row->dies_in_s) {
      shown += ", dead in " + HumanDuration(*dies);
    }
    table.Add({{Escape(row->name) + (row->self ? "*" : ""), ""},
               {shown, state == "suspect" ? "yellow"
                       : state == "dead"  ? "red"
                                          : ""},
               {SecondsText(row->since_s), ""},
               {RoundTripText(*row), ""},
               {addresses.empty() ? "" : Escape(addresses[0]), ""},
               {Escape(TagsText(row->tags)), ""}});
  }
  return table.Lines(true, columns, color);
}

// `rows` 0: as many as it takes.
std::vector<std::string> FrameOf(const Look& look, const std::optional<Look>& before, int columns,
                                 int rows, bool color) {
  std::vector<std::string> frame;
  const auto cut = [&](const std::string& text) {
    return columns > 0 ? CutToWidth(Escape(text), static_cast<size_t>(columns)) : Escape(text);
  };
  for (const std::string& line : HeadLines(look, before, columns)) frame.push_back(cut(line));
  frame.emplace_back();
  std::vector<std::string> events;
  for (const api::Event& event : look.events.data) {
    events.push_back(cut(EventLine(event)));
  }
  const std::vector<std::string> members = MemberLines(look.members, columns, color);
  size_t space = members.size();
  if (rows > 0) {
    const size_t taken = frame.size() + events.size() + 2;
    const size_t all = static_cast<size_t>(rows);
    space = all > taken + 3 ? std::min(space, all - taken) : std::min<size_t>(space, 3);
  }
  frame.insert(frame.end(), members.begin(), members.begin() + static_cast<ptrdiff_t>(space));
  if (space < members.size()) {
    frame.back() = "… and " + std::to_string(members.size() - space + 1) + " more: sotto members";
  }
  frame.emplace_back();
  frame.insert(frame.end(), events.begin(), events.end());
  return frame;
}

int PrintOnce(Context& context, const Look& look) {
  if (context.prints_json()) {
    const json::object both{{"status", look.status.json}, {"members", look.members.json}};
    const json::object envelope = LocalEnvelope("sotto.top/1", both);
    context.out() << (context.format() == Format::kJson ? JsonPretty(envelope) : JsonLine(envelope))
                  << '\n';
    return kExitOk;
  }
  for (const std::string& line : FrameOf(look, std::nullopt, 0, 0, context.color_out())) {
    context.out() << line << '\n';
  }
  return kExitOk;
}

// The screen until q. While sottod is away the last look stays, under a line that says so.
class Screen {
 public:
  Screen(Context& context, ApiClient client, const TopFlags& flags, Look first)
      : context_(context), client_(std::move(client)), flags_(flags), look_(std::move(first)) {}

  int Run() {
    // A screen of its own, so that what stood there before comes back.
    context_.out() << "\x1b[?1049h\x1b[?25l";
    RawTerminal terminal(/*interrupts_are_keys=*/true);
    const std::chrono::milliseconds interval(static_cast<int64_t>(flags_.interval_s * 1000));
    while (context_.out()) {
      Draw();
      const char key = terminal.Key(interval);
      if (key == 'q' || key == 'Q' || key == '\x03') break;
      if (!Renew()) break;
    }
    context_.out() << "\x1b[?25h\x1b[?1049l" << std::flush;
    return failure_.ok() ? kExitOk : context_.Fail(failure_);
  }

 private:
  void Draw() {
    const TerminalSize size = SizeOfTerminal();
    context_.out() << "\x1b[H";
    int rows = size.rows - 1;
    if (!away_.ok()) {
      const std::string text = "last update " + HumanDuration(SecondsSince(look_.at)) +
                               " ago, reconnecting: " + std::string(away_.message());
      context_.out() << CutToWidth(Escape(text), static_cast<size_t>(size.columns)) << "\x1b[K\r\n";
      --rows;
    }
    for (const std::string& line :
         FrameOf(look_, before_, size.columns, rows, context_.color_out())) {
      context_.out() << line << "\x1b[K\r\n";
    }
    context_.out() << "\x1b[JPress q to quit" << std::flush;
  }

  // False where it cannot go on.
  bool Renew() {
    // Keys are not read meanwhile: while it is away, a look must not take long.
    client_.set_timeout_s(away_.ok() ? timeout_s_ : std::min(timeout_s_, 1.0));
    auto next = TakeLook(client_);
    if (next.ok()) {
      before_ = std::move(look_);
      look_ = *std::move(next);
      away_ = absl::OkStatus();
      return true;
    }
    if (MayPass(next.status()) && !flags_.end_with_daemon) {
      away_ = next.status();
      return true;
    }
    failure_ = next.status();
    return false;
  }

  static double SecondsSince(Clock::time_point then) {
    return std::chrono::duration<double>(Clock::now() - then).count();
  }

  Context& context_;
  ApiClient client_;
  const TopFlags& flags_;
  const double timeout_s_ = client_.timeout_s();
  std::optional<Look> before_;
  Look look_;
  absl::Status away_;  // why there was no newer look
  absl::Status failure_;
};

absl::StatusOr<int> RunTop(Context& context, const TopFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(auto look, TakeLook(client));
  const bool is_table = context.prints_table();
  const bool live =
      is_table && context.streams().out_is_terminal && context.streams().in_is_terminal;
  if (live) return Screen(context, client, flags, std::move(look)).Run();
  const int exit = PrintOnce(context, look);
  if (is_table) {
    context.Note(
        "note: printed one snapshot because there is no terminal. Use `sotto watch` to follow "
        "changes.");
  }
  return exit;
}

}  // namespace

void AddTop(Verb& root) {
  const auto flags = std::make_shared<TopFlags>();
  Verb verb = root.Sub("top", "Show a live view of members, health and traffic")
                  .Details(
                      "Suspect and dead members are listed first. \"slowdown\" rises from 0 to 8 "
                      "when this node itself is slow or loses packets. Press q to quit.");
  verb.Seconds("--interval", &flags->interval_s, "Time between refreshes (default: 1s)");
  AddEndWithDaemon(verb, &flags->end_with_daemon);
  verb.Example("sotto top", "Open the live view")
      .Example("sotto top | cat", "Print one snapshot and exit")
      .RunWith(RunTop, flags);
}

}  // namespace sotto::cli
