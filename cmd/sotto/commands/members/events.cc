// sotto events: what has changed, and with --follow what changes now.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <charconv>
#include <cstdint>
#include <memory>
#include <optional>
#include <ostream>
#include <string>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/follow.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/duration.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr int64_t kPageEvents = 1000;
constexpr int64_t kRingEvents = 10'000;

struct EventsFlags {
  std::string since;
  bool follow = false;
  int64_t last = 50;
  bool end_with_daemon = false;
};

// --since as a sequence number (all digits) or as an age.
struct Since {
  std::optional<uint64_t> seq;
  std::optional<double> age_s;
};

std::optional<Since> ParseSince(const std::string& text) {
  Since since;
  if (text.empty()) return since;
  uint64_t seq = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), seq);
  if (error == std::errc() && end == text.data() + text.size()) {
    since.seq = seq;
    return since;
  }
  const absl::StatusOr<Duration> age = ParseDuration(text, BareNumber::kSeconds);
  if (!age.ok()) return std::nullopt;
  since.age_s = ToSeconds(*age);
  return since;
}

using EventPage = api::Response<std::vector<api::Event>>;

void KeepYounger(double age_s, EventPage* page) {
  const auto now = ParseUtc(page->as_of);
  if (!now.has_value()) return;
  api::KeepRows(page, [&](const api::Event& event) {
    const auto at = ParseUtc(event.t);
    return at.has_value() && static_cast<double>(*now - *at) <= age_s * 1000;
  });
}

// If the first page reports a gap, the result does too.
void AppendPage(const EventPage& page, EventPage* whole) {
  whole->next = page.next;
  whole->json.as_object()["next"] = page.next.value_or(0);
  for (size_t i = 0; i < page.data.size(); ++i) {
    whole->data.push_back(page.data[i]);
    whole->json.at("data").as_array().push_back(api::DataOf(page.json).at(i));
  }
}

// All events from `seq` on, page by page.
absl::StatusOr<EventPage> FetchFrom(const ApiClient& client, uint64_t seq) {
  EventPage whole;
  for (int64_t fetched = 0; fetched <= 2 * kRingEvents; fetched += kPageEvents) {
    SOTTO_ASSIGN_OR_RETURN(EventPage page,
                           client.Call(api::kGetEvents, {.since = seq, .limit = kPageEvents}));
    const uint64_t next = page.next.value_or(0);
    const bool last = static_cast<int64_t>(page.data.size()) < kPageEvents || next <= seq;
    if (fetched == 0) {
      whole = std::move(page);
    } else {
      AppendPage(page, &whole);
    }
    if (last) break;
    seq = next;
  }
  return whole;
}

absl::StatusOr<EventPage> Fetch(const ApiClient& client, const EventsFlags& flags,
                                const Since& since) {
  if (since.seq.has_value()) return FetchFrom(client, *since.seq);
  const int64_t limit = since.age_s.has_value() ? kRingEvents : std::max<int64_t>(flags.last, 1);
  SOTTO_ASSIGN_OR_RETURN(EventPage envelope, client.Call(api::kGetEvents, {.limit = limit}));
  if (since.age_s.has_value()) KeepYounger(*since.age_s, &envelope);
  // None of the past: one is asked for, as `next` comes with it.
  if (!since.age_s.has_value() && flags.last == 0) {
    api::KeepRows(&envelope, [](const api::Event&) { return false; });
  }
  return envelope;
}

std::string DetailText(const api::Event& event, bool is_tsv) {
  const std::string said = SaidText(event, is_tsv);
  if (event.message.replayed) return "(replayed) " + said;
  if (!said.empty()) return said;
  return is_tsv ? event.detail : ShownDetail(event);
}

ListView EventsView(const std::vector<api::Event>& rows) {
  const auto by = [](const api::Event& event) { return absl::StrJoin(event.by, ","); };
  const auto detail = [&rows](bool is_tsv) {
    return Cells(rows, [is_tsv](const api::Event& event) { return DetailText(event, is_tsv); });
  };
  ListView view;
  view.fields = {{.name = "SEQ", .text = Cells(rows, &api::Event::seq), .right = true},
                 {"TIME", Cells(rows, &api::Event::t)},
                 {"EVENT", Cells(rows, &api::Event::event)},
                 {"MEMBER", Cells(rows, &api::Event::member)},
                 {"BY", Cells(rows, by)},
                 {.name = "DETAIL", .text = detail(false), .raw = detail(true), .wraps = true}};
  view.empty = "No events.";
  return view;
}

void PrintFollowed(Context& context, const json::value& event) {
  const std::vector<api::Event> rows = {api::FromJson<api::Event>(event)};
  if (context.prints_json()) {
    context.out() << JsonLine(event) << '\n';
  } else if (context.prints_table()) {
    context.out() << EventLine(rows[0]) << '\n';
  } else {
    std::vector<std::string> cells;
    for (const Field& field : EventsView(rows).fields) {
      cells.push_back(EscapeTsv(field.raw ? field.raw(0) : field.text(0)));
    }
    context.out() << absl::StrJoin(cells, "\t") << '\n';
  }
}

absl::StatusOr<int> Follow(Context& context, const ApiClient& client, const EventsFlags& flags,
                           const Since& since) {
  SOTTO_ASSIGN_OR_RETURN(const auto past, Fetch(client, flags, since));
  for (size_t i = 0; i < past.data.size(); ++i)
    PrintFollowed(context, api::DataOf(past.json).at(i));
  context.out().flush();
  ApiClient::StreamHandler handler;
  handler.on_event = [&](const api::StreamEvent& event) {
    if (event.event == "resync")
      context.Note("note: some events were dropped because the output was read too slowly");
    if (event.event != "event") return true;
    if (const auto value = api::ParseJson(event.data)) PrintFollowed(context, *value);
    context.out().flush();
    return static_cast<bool>(context.out());
  };
  // From the number after the last one shown, so that nothing falls between the two calls.
  const FollowOptions options{.since = past.next.value_or(0),
                              .end_with_daemon = flags.end_with_daemon};
  const absl::Status status = Follow(context, client, options, handler);
  return status.ok() ? kExitOk : context.Fail(status);
}

absl::StatusOr<int> RunEvents(Context& context, const EventsFlags& flags) {
  const auto since = ParseSince(flags.since);
  if (!since.has_value()) {
    return context.FailUsage(
        "--since expects a duration such as 10m or a sequence number, got \"" + flags.since + "\"",
        "sotto events --since 10m");
  }
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  if (flags.follow) return Follow(context, client, flags, *since);
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, Fetch(client, flags, *since));
  ListView view = EventsView(envelope.data);
  if (flags.last == 0 && flags.since.empty()) view.empty.clear();
  return PrintList(context, envelope.json, view);
}

}  // namespace

void AddEvents(Verb& root) {
  const auto flags = std::make_shared<EventsFlags>();
  Verb verb = root.Sub("events", "Show the history of membership changes and user events");
  verb.Text("--since", &flags->since, "AGE|SEQ",
            "Show events newer than AGE (such as 10m), or starting at sequence number SEQ")
      .Switch("-f,--follow", &flags->follow, "Keep running and print new events as they happen")
      .Number("-n,--last", &flags->last, 0, kRingEvents, "N",
              "Show the last N events; ignored with --since (default: 50)");
  AddEndWithDaemon(verb, &flags->end_with_daemon);
  verb.Example("sotto events --since 10m", "Show the events of the last ten minutes")
      .Example("sotto events -f -o jsonl", "Stream events as one JSON object per line")
      .Example("sotto explain events", "List the event types and their meanings")
      .RunWith(RunEvents, flags);
}

}  // namespace sotto::cli
