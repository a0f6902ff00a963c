// What nodes of this machine say of their cluster, fresh for as many browsers as look: one asks
// each node, whoever many there are.
//
// Threads: two for each node, which block on its socket. Since() and Json() from any thread.
#ifndef SOTTO_CMD_WEB_NODE_FEED_H_
#define SOTTO_CMD_WEB_NODE_FEED_H_

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "cmd/api/client/api_client.h"
#include "cmd/api/client/told_events.h"

namespace sotto {

class NodeFeed {
 public:
  // `on_news` is called on the feed's threads, also before this returns.
  NodeFeed(const std::vector<std::string>& sockets, std::function<void()> on_news);
  // Waits for the question that is under way, some seconds at most.
  ~NodeFeed();
  NodeFeed(const NodeFeed&) = delete;
  NodeFeed& operator=(const NodeFeed&) = delete;

  // All that is newer than `*seen`, as server-sent events ("part", and "change" for events of the
  // first node), and moves it on. 0 is before everything.
  std::string Since(uint64_t* seen) const;
  // The same at this moment as one object: for each node its parts, without changes.
  std::string Json() const;

 private:
  // One answer of a node, as JSON, by the name that the page knows it under.
  struct Part {
    uint64_t version = 0;
    std::string json;
  };
  struct Change {
    uint64_t version = 0;
    std::string json;
  };
  struct Node {
    size_t number = 0;
    std::string socket;
    std::map<std::string, Part> parts;
    std::deque<Change> changes;
    bool wants_members = true;  // something has changed since they were asked for
    std::thread asks, listens;
  };

  void Ask(Node* node);
  void Listen(Node* node);
  void Fetch(Node* node, const std::string& part, const std::string& path);
  void Keep(Node* node, const std::string& part, std::string json);
  // The node's events of before, so that a new page has some. The number of the next one; 0: no
  // answer.
  uint64_t ReadHistory(Node* node, api::ToldEvents* told);
  void KeepChange(Node* node, std::string json);
  // False: the feed ends.
  bool Sleep(std::chrono::milliseconds span);
  bool GoesOn() const;
  bool IsWatched() const;

  const std::function<void()> on_news_;
  mutable std::mutex mutex_;
  std::condition_variable wake_;
  bool ends_ = false;
  mutable std::chrono::steady_clock::time_point watched_;  // when somebody last looked
  uint64_t version_ = 0;
  std::deque<Node> nodes_;  // the list itself never changes
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_NODE_FEED_H_
