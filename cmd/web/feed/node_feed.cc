#include "cmd/web/feed/node_feed.h"

#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>
#include <charconv>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/web/feed/reach_summary.h"
#include "gossip/base/clock.h"
#include "gossip/base/thread_name.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "gossip/server/api/client/told_events.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

namespace json = boost::json;
using std::chrono::steady_clock;

constexpr std::chrono::milliseconds kPollTurn{500};
constexpr std::chrono::milliseconds kAfterFailure{1'000};
constexpr std::chrono::seconds kWatchedFor{60};
constexpr double kRequestTimeoutS = 5;

json::value ErrorJson(const absl::Status& status) {
  if (status.ok()) return nullptr;
  return {{"code", ErrorCode(status)}, {"message", std::string(status.message())}};
}

// A daemon's read-only socket refuses a route that it does not know as not permitted.
bool IsUnknownRoute(const absl::Status& status) {
  return ErrorCode(status) == codes::kApiUnknownCall || ErrorCode(status) == codes::kNotPermitted ||
         api::IsUnknownOption(status);
}

}  // namespace

struct NodeFeed::Source {
  std::string part;
  std::string target;
  int watched_s = 0;    // the interval while a client is reading
  int unwatched_s = 0;  // the interval otherwise; 0: never
  Lane lane = Lane::kFast;
  std::optional<int> after_change_s;  // the interval after a membership event
};

const std::vector<NodeFeed::Source>& NodeFeed::Sources() {
  static const auto* const sources = new std::vector<Source>{
      {"status", api::TargetOf(api::kGetStatus), 2, 2, Lane::kFast, 0},
      {"members", api::TargetOf(api::kGetMembers, {.all = true}), 5, 5, Lane::kFast, 0},
      {"services", api::TargetOf(api::kGetServices, {.all = true}), 2, 30, Lane::kFast, 0},
      {"leases", api::TargetOf(api::kGetLeases), 2, 0, Lane::kLeases, {}},
      {"vips", api::TargetOf(api::kGetVips, {.all = true}), 2, 0, Lane::kFast, {}},
      {"keys", api::TargetOf(api::kGetKeyStatus), 5, 10, Lane::kSlow, 2},
      {"key_history", api::TargetOf(api::kGetKeyHistory, {.limit = 20}), 10, 0, Lane::kSlow, {}},
      {"certificates", api::TargetOf(api::kGetMemberCerts), 30, 60, Lane::kSlow, 5},
      // Every member answers this request.
      {"reach", api::TargetOf(api::kGetReach, {.timeout_s = 2}), 20, 0, Lane::kSlow, {}},
  };
  return *sources;
}

NodeFeed::NodeFeed(const std::vector<std::string>& sockets, std::function<void()> on_update)
    : NodeFeed(std::move(on_update)) {
  for (const std::string& socket : sockets) {
    Node& node = nodes_.emplace_back();
    node.number = nodes_.size() - 1;
    node.socket = socket.starts_with("unix:") ? socket.substr(5) : socket;
  }
  for (Node& node : nodes_) {
    for (const Lane lane : {Lane::kFast, Lane::kLeases, Lane::kSlow}) {
      node.threads.emplace_back([this, &node, lane] { Poll(&node, lane); });
    }
    node.threads.emplace_back([this, &node] { Listen(&node); });
  }
}

NodeFeed::~NodeFeed() {
  {
    const std::lock_guard lock(mutex_);
    stops_ = true;
  }
  wake_.notify_all();
  for (Node& node : nodes_) {
    for (std::thread& thread : node.threads) thread.join();
  }
}

bool NodeFeed::Sleep(std::chrono::milliseconds span) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, span, [this] { return stops_; });
  return !stops_;
}

bool NodeFeed::IsRunning() const {
  const std::lock_guard lock(mutex_);
  return !stops_;
}

// ---- polling ------------------------------------------------------------------------------------

void NodeFeed::Poll(Node* node, Lane lane) {
  NameThread("sotto-polls");
  struct LastRequest {
    std::optional<steady_clock::time_point> at;
    uint64_t membership_changes = 0;
  };
  std::map<std::string, LastRequest> requests;
  const auto take_turn = [&](const Source& source) {
    const std::lock_guard lock(mutex_);
    const auto now = steady_clock::now();
    LastRequest& last = requests[source.part];
    int interval_s = now < watched_until_ ? source.watched_s : source.unwatched_s;
    if (stops_ || interval_s == 0 || node->unsupported.contains(source.part)) return false;
    // The other requests wait until the daemon answers.
    if (source.part != "status" && (node->status.node.empty() || !node->errors["status"].ok())) {
      last.at.reset();
      return false;
    }
    if (last.membership_changes != node->membership_changes) {
      interval_s = source.after_change_s.value_or(interval_s);
    }
    if (last.at && now - *last.at < std::chrono::seconds(interval_s)) return false;
    last = {now, node->membership_changes};
    return true;
  };
  do {
    for (const Source& source : Sources()) {
      if (source.lane == lane && take_turn(source)) Fetch(node, source);
    }
  } while (Sleep(kPollTurn));
}

void NodeFeed::Fetch(Node* node, const Source& source) {
  const auto answer = api::ApiClient(node->socket, kRequestTimeoutS).Get(source.target);
  if (answer.ok()) {
    const json::value& data = api::DataOf(*answer);
    if (source.part == "status") StoreStatus(node, api::FromJson<api::Status>(data));
    if (source.part == "services" || source.part == "keys") {
      StoreLargePart(node, source.part, *answer);
    } else {
      StorePart(node, source.part, json::serialize(*answer));
    }
    if (source.part == "members" && node->number == 0) {
      // Only this thread writes the status.
      charts_.Add(UnixMillis(), node->status, api::FromJson<std::vector<api::Member>>(data));
    } else if (source.part == "reach" && node->number == 0) {
      StorePart(node, "reach_summary",
                ReachSummaryJson(api::FromJson<api::Reach>(data),
                                 api::FromJson<api::Envelope>(*answer).as_of));
    }
  }
  StoreResult(node, source.part, answer.status());
}

void NodeFeed::StoreStatus(Node* node, api::Status status) {
  const std::lock_guard lock(mutex_);
  if (status.boot_id != node->status.boot_id) node->unsupported.clear();
  node->status = std::move(status);
}

void NodeFeed::StoreResult(Node* node, const std::string& part, const absl::Status& result) {
  if (part == "status") StorePart(node, "trouble", json::serialize(ErrorJson(result)));
  {
    const std::lock_guard lock(mutex_);
    if (node->errors[part] == result && node->parts.contains("errors") && !IsUnknownRoute(result)) {
      return;
    }
    node->errors[part] = result;
    if (part != "status" && IsUnknownRoute(result)) node->unsupported.insert(part);
    json::object errors;
    for (const auto& [name, error] : node->errors) {
      if (error.ok() || name == "status") continue;
      errors[name] = ErrorJson(error);
      errors[name].as_object()["unsupported"] = IsUnknownRoute(error);
    }
    // Written under this lock, because each polling thread changes this part.
    node->parts["errors"] = {node->number, "errors", ++version_,
                             std::make_shared<const std::string>(json::serialize(errors))};
  }
  on_update_();
}

void NodeFeed::StorePart(Node* node, const std::string& part, std::string json) {
  {
    const std::lock_guard lock(mutex_);
    Part& stored = node->parts[part];
    if (stored.json != nullptr && *stored.json == json) return;
    stored = {node->number, part, ++version_, std::make_shared<const std::string>(std::move(json))};
  }
  on_update_();
}

void NodeFeed::StoreLargePart(Node* node, const std::string& part, json::value response) {
  std::string text = json::serialize(response);
  if (response.is_object()) response.get_object().erase("as_of");
  std::string undated = json::serialize(response);
  {
    const std::lock_guard lock(mutex_);
    if (node->undated[part] == undated) {
      node->parts[part].json = std::make_shared<const std::string>(std::move(text));
      return;
    }
    node->undated[part] = std::move(undated);
  }
  StorePart(node, part, std::move(text));
}

// ---- events -------------------------------------------------------------------------------------

// The position in a node's events.
struct NodeFeed::Cursor {
  uint64_t next = 1;  // the number of the next event
  std::optional<api::Event> last;
  api::ToldEvents seen;
};

void NodeFeed::StoreEvent(Node* node, const api::Event& event, std::string json, Cursor* cursor) {
  cursor->last = event;
  if (!event.message.name.empty() && cursor->seen.IsRepeated(json)) return;
  if (node->number == 0) events_.Add(event, std::move(json));
  const std::lock_guard lock(mutex_);
  if (event.message.name.empty()) ++node->membership_changes;
}

void NodeFeed::AnnounceEvents(Node* node) {
  if (node->number == 0) StorePart(node, "last_event", absl::StrCat(events_.last_id()));
}

// A restarted daemon numbers its events from 1, so a number alone does not identify an event. If
// the daemon no longer has the last event that was read, all of its events are new.
bool NodeFeed::CatchUp(Node* node, Cursor* cursor) {
  const api::ApiClient client(node->socket, kRequestTimeoutS);
  if (cursor->last) {
    const auto same = client.Call(api::kGetEvents, {.since = cursor->last->seq, .limit = 1});
    if (!same.ok()) return false;
    if (!same->data.empty() && same->data.front().t == cursor->last->t) return true;
  }
  const uint64_t limit = node->number == 0 ? EventHistory::kEventsMax : 1;
  const auto events = client.Call(api::kGetEvents, {.limit = limit});
  if (!events.ok()) return false;
  for (size_t i = 0; i < events->data.size(); ++i) {
    StoreEvent(node, events->data[i], json::serialize(api::DataOf(events->json).at(i)), cursor);
  }
  AnnounceEvents(node);
  cursor->next = events->next.value_or(1);
  return true;
}

// After a gap, the daemon sends "resync" and a snapshot, whose id is the position to continue from.
void NodeFeed::Listen(Node* node) {
  NameThread("sotto-listens");
  const api::ApiClient client(node->socket, kRequestTimeoutS);
  Cursor cursor;
  api::ApiClient::StreamHandler handler;
  handler.on_event = [&](const api::StreamEvent& event) {
    if (event.event == "event") {
      StoreEvent(node, api::FromJson<api::Event>(api::ParseJson(event.data).value_or(nullptr)),
                 event.data, &cursor);
      AnnounceEvents(node);
    }
    uint64_t number = 0;
    const char* const end = event.id.data() + event.id.size();
    if (std::from_chars(event.id.data(), end, number).ec == std::errc()) cursor.next = number + 1;
    return IsRunning();
  };
  handler.on_tick = [this] { return IsRunning(); };
  do {
    if (CatchUp(node, &cursor)) client.Stream({.since = cursor.next}, handler).IgnoreError();
  } while (Sleep(kAfterFailure));
}

// ---- readers ------------------------------------------------------------------------------------

void NodeFeed::MarkWatched() const {
  const std::lock_guard lock(mutex_);
  watched_until_ = steady_clock::now() + kWatchedFor;
}

std::vector<NodeFeed::Part> NodeFeed::PartsAfter(uint64_t* version) const {
  const std::lock_guard lock(mutex_);
  std::vector<Part> out;
  for (const Node& node : nodes_) {
    for (const auto& [name, part] : node.parts) {
      if (part.version > *version) out.push_back(part);
    }
  }
  *version = version_;
  return out;
}

std::string NodeFeed::Json() const {
  MarkWatched();
  uint64_t version = 0;
  const std::vector<Part> parts = PartsAfter(&version);
  std::string out = R"({"schema":"sotto.web/1","nodes":[)";
  for (size_t node = 0; node < nodes_.size(); ++node) {
    out += node > 0 ? ",{" : "{";
    const char* comma = "";
    for (const Part& part : parts) {
      if (part.node != node) continue;
      absl::StrAppend(&out, std::exchange(comma, ","), "\"", part.name, "\":", *part.json);
    }
    out += "}";
  }
  return out + "]}\n";
}

std::string NodeFeed::FetchMemberJson(const std::string& name) const {
  if (nodes_.empty()) return "{}\n";
  const api::ApiClient client(nodes_.front().socket, kRequestTimeoutS);
  json::object out;
  const auto fetch = [&](const std::string& field, const std::string& target) {
    const auto answer = client.Get(target);
    out[field] = answer.ok() ? api::DataOf(*answer) : nullptr;
    out[field + "_error"] = ErrorJson(answer.status());
    return answer.ok();
  };
  const auto has_state = [this] {
    const std::lock_guard lock(mutex_);
    return nodes_.front().parts.contains("services") &&
           !nodes_.front().unsupported.contains("services");
  };
  if (fetch("member", api::TargetOf(api::kGetMember, {.name = name})) && has_state()) {
    fetch("state", api::TargetOf(api::kGetState, {.member = name}));
  }
  return json::serialize(out) + "\n";
}

}  // namespace sotto
