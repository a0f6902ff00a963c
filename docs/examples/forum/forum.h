// One replica of a forum: a leader, a cache of pages, a map of banned users, and a call to all.
//
// It uses sotto only through sotto::Cluster, reads no clock and starts no thread. The same class
// therefore runs on a server (main.cc) and in the simulator (forum_test.cc).
#ifndef SOTTO_DOCS_EXAMPLES_FORUM_FORUM_H_
#define SOTTO_DOCS_EXAMPLES_FORUM_FORUM_H_

#include <sotto/agent.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <sstream>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "cache.h"
#include "leader.h"
#include "shared_map.h"

class Forum {
 public:
  struct Visits {
    int64_t total = 0;
    std::vector<std::string> missing;  // the members that gave no number
  };

  // `cluster` must outlive the forum. `load_page` reads the database.
  static absl::StatusOr<std::unique_ptr<Forum>> Start(sotto::Cluster& cluster,
                                                      Cache::Loader load_page) {
    std::unique_ptr<Forum> forum(new Forum(cluster, std::move(load_page)));
    auto serving = cluster.Serve("forum-visits", [self = forum.get()](const sotto::Call& call) {
      call.Reply(std::to_string(self->visits_));
    });
    absl::Status status = serving.status();
    status.Update(forum->leader.Start());
    status.Update(forum->pages.Start());
    status.Update(forum->bans.Start());
    if (!status.ok()) return status;
    forum->serving_ = *std::move(serving);
    return forum;
  }
  ~Forum() { stop_.request_stop(); }

  std::string Visit(const std::string& page) {
    ++visits_;
    return pages.Get(page);
  }

  // Adds up the visits of all running replicas.
  void CountVisits(std::function<void(const Visits&)> done) {
    const auto add_up = [done = std::move(done)](const std::vector<sotto::MemberReply>& replies) {
      Visits visits;
      for (const sotto::MemberReply& reply : replies) {
        int64_t count = 0;
        if (reply.payload.ok() && std::istringstream(*reply.payload) >> count) {
          visits.total += count;
        } else {
          visits.missing.push_back(reply.member);
        }
      }
      done(visits);
    };
    cluster_.CallAll("forum-visits", "", std::chrono::seconds(2), add_up, stop_.get_token());
  }

  Leader leader;
  Cache pages;
  SharedMap bans;

 private:
  Forum(sotto::Cluster& cluster, Cache::Loader load_page)
      : leader(cluster), pages(cluster, std::move(load_page)), bans(cluster), cluster_(cluster) {}

  sotto::Cluster& cluster_;
  std::stop_source stop_;
  std::atomic<int64_t> visits_ = 0;
  std::unique_ptr<sotto::Cluster::Subscription> serving_;
};

#endif  // SOTTO_DOCS_EXAMPLES_FORUM_FORUM_H_
