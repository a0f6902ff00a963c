#include "cmd/web/node_feed.h"

#include <algorithm>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>
#include <charconv>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/thread_name.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr std::chrono::milliseconds kTurn{500};
constexpr std::chrono::milliseconds kAfterFailure{1'000};
constexpr size_t kChangesMax = 2'000;
constexpr double kPatience = 5;

// What is asked for, and after how many turns again.
struct Question {
  const char* part;
  std::string (*target)();
  int every;
};
constexpr Question kQuestions[] = {
    {"status", [] { return api::TargetOf(api::kGetStatus); }, 4},
    {"keys", [] { return api::TargetOf(api::kGetKeyStatus); }, 20},
    {"certificates", [] { return api::TargetOf(api::kGetMemberCerts); }, 120},
};
// Each member answers this one, so it is asked only while somebody looks.
constexpr Question kReach = {"reach",
                             [] { return api::TargetOf(api::kGetReach, {.timeout_s = 2}); }, 20};
constexpr std::chrono::seconds kWatchedFor{60};

std::string Event(std::string_view kind, size_t node, std::string_view part,
                  const std::string& value) {
  return absl::StrCat("event: ", std::string(kind), "\ndata: {\"node\":", node, ",\"part\":\"",
                      std::string(part), "\",\"value\":", value, "}\n\n");
}

}  // namespace

NodeFeed::NodeFeed(const std::vector<std::string>& sockets, std::function<void()> on_news)
    : on_news_(std::move(on_news)) {
  for (const std::string& socket : sockets) {
    Node& node = nodes_.emplace_back();
    node.number = nodes_.size() - 1;
    node.socket = socket.starts_with("unix:") ? socket.substr(5) : socket;
  }
  for (Node& node : nodes_) {
    node.asks = std::thread([this, &node] { Ask(&node); });
    node.listens = std::thread([this, &node] { Listen(&node); });
  }
}

NodeFeed::~NodeFeed() {
  {
    const std::lock_guard lock(mutex_);
    ends_ = true;
  }
  wake_.notify_all();
  for (Node& node : nodes_) {
    node.asks.join();
    node.listens.join();
  }
}

bool NodeFeed::Sleep(std::chrono::milliseconds span) {
  std::unique_lock lock(mutex_);
  wake_.wait_for(lock, span, [this] { return ends_; });
  return !ends_;
}

bool NodeFeed::GoesOn() const {
  const std::lock_guard lock(mutex_);
  return !ends_;
}

bool NodeFeed::IsWatched() const {
  const std::lock_guard lock(mutex_);
  return std::chrono::steady_clock::now() - watched_ < kWatchedFor;
}

void NodeFeed::Ask(Node* node) {
  NameThread("sotto-asks");
  int reach_turn = 0;  // the first at which it may be asked again
  for (int turn = 0;; ++turn) {
    bool wants_members = false;
    {
      const std::lock_guard lock(mutex_);
      wants_members = std::exchange(node->wants_members, false);
    }
    // Round trips change without an event.
    if (wants_members || turn % 10 == 0)
      Fetch(node, "members", api::TargetOf(api::kGetMembers, {.all = true}));
    for (const Question& question : kQuestions) {
      if (turn % question.every != 0) continue;
      if (!GoesOn()) return;
      Fetch(node, question.part, question.target());
    }
    if (turn >= reach_turn && IsWatched()) {
      reach_turn = turn + kReach.every;
      Fetch(node, kReach.part, kReach.target());
    }
    if (!Sleep(kTurn)) return;
  }
}

void NodeFeed::Fetch(Node* node, const std::string& part, const std::string& path) {
  const auto answer = api::ApiClient(node->socket, kPatience).Get(path);
  if (answer.ok()) Keep(node, part, json::serialize(*answer));
  if (part != "status") return;
  // What was told before stays: the page says how old it is.
  const json::value trouble =
      answer.ok() ? json::value(nullptr)
                  : json::value{{"code", ErrorCode(answer.status())},
                                {"message", std::string(answer.status().message())}};
  Keep(node, "trouble", json::serialize(trouble));
}

void NodeFeed::Keep(Node* node, const std::string& part, std::string json) {
  {
    const std::lock_guard lock(mutex_);
    Part& kept = node->parts[part];
    if (kept.json == json) return;
    kept = {++version_, std::move(json)};
  }
  on_news_();
}

void NodeFeed::KeepChange(Node* node, std::string json) {
  {
    const std::lock_guard lock(mutex_);
    node->wants_members = true;
    if (node->number == 0) node->changes.push_back({++version_, std::move(json)});
    if (node->changes.size() > kChangesMax) node->changes.pop_front();
  }
  on_news_();
}

uint64_t NodeFeed::ReadHistory(Node* node, api::ToldEvents* told) {
  const auto events =
      api::ApiClient(node->socket, kPatience).Call(api::kGetEvents, {.limit = kChangesMax});
  if (!events.ok()) return 0;
  for (size_t i = 0; i < events->data.size(); ++i) {
    std::string text = json::serialize(api::DataOf(events->json).at(i));
    if (!told->IsRepeated(text)) KeepChange(node, std::move(text));
  }
  return events->next.value_or(0);
}

// After a restart the daemon counts anew: it sends "resync" and a snapshot, whose number is the one
// to go on from, as that of each event is.
void NodeFeed::Listen(Node* node) {
  NameThread("sotto-listens");
  const api::ApiClient client(node->socket, kPatience);
  api::ToldEvents told;
  uint64_t next = 0;  // of the node's events; 0: none was read yet
  api::ApiClient::StreamHandler handler;
  handler.on_event = [&](const api::StreamEvent& event) {
    if (event.event == "event" && !told.IsRepeated(event.data)) KeepChange(node, event.data);
    uint64_t number = 0;
    const char* const end = event.id.data() + event.id.size();
    if (std::from_chars(event.id.data(), end, number).ec == std::errc()) next = number + 1;
    return GoesOn();
  };
  handler.on_tick = [this] { return GoesOn(); };
  do {
    if (next == 0) next = ReadHistory(node, &told);
    if (next == 0) continue;  // nobody answers
    client.Stream({.since = next}, handler).IgnoreError();
  } while (Sleep(kAfterFailure));
}

std::string NodeFeed::Since(uint64_t* seen) const {
  const std::lock_guard lock(mutex_);
  watched_ = std::chrono::steady_clock::now();
  std::string out;
  for (const Node& node : nodes_) {
    for (const auto& [name, part] : node.parts) {
      if (part.version > *seen) out += Event("part", node.number, name, part.json);
    }
    for (const Change& change : node.changes) {
      if (change.version > *seen) out += Event("change", node.number, "event", change.json);
    }
  }
  *seen = version_;
  return out;
}

std::string NodeFeed::Json() const {
  const std::lock_guard lock(mutex_);
  watched_ = std::chrono::steady_clock::now();
  std::string out = "{\"schema\":\"sotto.web/1\",\"nodes\":[";
  for (const Node& node : nodes_) {
    if (node.number > 0) out += ",";
    out += "{";
    const char* comma = "";
    for (const auto& [name, part] : node.parts) {
      absl::StrAppend(&out, comma, "\"", name, "\":", part.json);
      comma = ",";
    }
    out += "}";
  }
  return out + "]}\n";
}

}  // namespace sotto
