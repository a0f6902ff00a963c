// The latest responses ("parts") of this machine's nodes, and the first node's history. Each node
// is polled at the same rate for any number of browsers.
//
// Threads: four for each node, which block on its socket. The methods work on any thread.
// Errors: a failed request is reported in the parts "trouble" and "errors". The previous response
// stays.
#ifndef SOTTO_CMD_WEB_FEED_NODE_FEED_H_
#define SOTTO_CMD_WEB_FEED_NODE_FEED_H_

#include <boost/json/value.hpp>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "cmd/web/feed/chart_history.h"
#include "cmd/web/feed/event_history.h"

namespace sotto {

class NodeFeed {
 public:
  struct Part {
    size_t node = 0;
    std::string name;
    uint64_t version = 0;
    SharedText json;
  };

  // `on_update` is called on the feed's threads, also before this returns.
  NodeFeed(const std::vector<std::string>& sockets, std::function<void()> on_update);
  // Waits for the requests in progress, for a few seconds at most.
  ~NodeFeed();
  NodeFeed(const NodeFeed&) = delete;
  NodeFeed& operator=(const NodeFeed&) = delete;

  // Polls at the faster rates, and tests reachability, for the next minute.
  void MarkWatched() const;
  // The parts that are newer than `*version`, which this advances. 0 selects all parts.
  std::vector<Part> PartsAfter(uint64_t* version) const;
  // All parts of all nodes as one object. This calls MarkWatched().
  std::string Json() const;
  // Asks the first node for a member's suspicions and state document. This blocks.
  std::string FetchMemberJson(const std::string& name) const;

  const EventHistory& events() const { return events_; }
  const ChartHistory& charts() const { return charts_; }

 private:
  // Each lane has its own thread, so that a slow request delays only its own lane.
  enum class Lane {
    kFast,
    kLeases,  // waits for the voters, and its response is out of date within seconds
    kSlow,    // can wait for the database or for other members
  };
  struct Source;
  struct Cursor;
  struct Node {
    size_t number = 0;
    std::string socket;
    std::map<std::string, Part> parts;
    std::map<std::string, absl::Status> errors;  // by part
    std::map<std::string, std::string> undated;  // by part: the last response without its time
    // The parts that this run of the daemon lacks. It logs each refusal, so it is asked once.
    std::set<std::string> unsupported;
    api::Status status;
    uint64_t membership_changes = 0;
    std::vector<std::thread> threads;
  };

  // After this constructor, the destructor joins the first threads if a later one cannot start.
  explicit NodeFeed(std::function<void()> on_update) : on_update_(std::move(on_update)) {}
  static const std::vector<Source>& Sources();
  void Poll(Node* node, Lane lane);
  void Fetch(Node* node, const Source& source);
  void StoreStatus(Node* node, api::Status status);
  void StoreResult(Node* node, const std::string& part, const absl::Status& result);
  void StorePart(Node* node, const std::string& part, std::string json);
  // Keeps the part's version if only the response's time has changed, so that no stream repeats it.
  void StoreLargePart(Node* node, const std::string& part, boost::json::value response);
  void Listen(Node* node);
  // Reads the node's history unless its stream can continue at `cursor`. Returns false if the node
  // did not answer.
  bool CatchUp(Node* node, Cursor* cursor);
  void StoreEvent(Node* node, const api::Event& event, std::string json, Cursor* cursor);
  void AnnounceEvents(Node* node);
  // Returns false when the feed stops.
  bool Sleep(std::chrono::milliseconds span);
  bool IsRunning() const;

  const std::function<void()> on_update_;
  EventHistory events_;
  ChartHistory charts_;
  mutable std::mutex mutex_;  // for the members below, and the contents of each Node
  std::condition_variable wake_;
  bool stops_ = false;
  mutable std::chrono::steady_clock::time_point watched_until_;
  uint64_t version_ = 0;
  std::deque<Node> nodes_;  // the list itself never changes
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_FEED_NODE_FEED_H_
