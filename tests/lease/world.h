// Runs the production lease machine on simulated hosts, with clocks, disks and a network that the
// test controls. It checks every grant for overlap and token order, and that each voter list
// has one successor. Same seed, same run.
//
// Ownership: it owns the hosts. Threads: none. Errors: violation() has the first one.
#ifndef SOTTO_TESTS_LEASE_WORLD_H_
#define SOTTO_TESTS_LEASE_WORLD_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/machine.h"

namespace sotto::lease {

class World {
 public:
  using Callback = std::function<void(const Result&)>;
  using Operation = std::function<void(Machine&, uint64_t operation)>;

  struct Host {
    std::string name;                  // "a", "b", …
    std::unique_ptr<Machine> machine;  // null while the host is down
    uint64_t boots = 0;
    int64_t clock_per_mille = 1'000;
    int64_t unix_ms_at_start = 0;  // of the run; by default, the time of day is in 1970
    StoredState disk;
    bool is_disk_full = false;
    Duration disk_delay;  // added to each write
    std::vector<HolderChange> changes;
    Instant wake = Instant::Never();
    std::map<uint64_t, Callback> callbacks;
  };
  struct Network {
    uint64_t loss_percent = 0;
    uint64_t duplicate_percent = 0;
    uint64_t slow_percent = 0;  // these datagrams take up to `slow_delay`
    Duration slow_delay;
    std::set<std::pair<size_t, size_t>> cuts;  // from, to
    std::map<size_t, Duration> lags;           // added to each datagram for this host
    // Hosts in different groups do not know each other as members.
    std::map<size_t, int> groups;
    std::set<size_t> forgotten;
    std::function<bool(size_t from, size_t to, const Message&)> drops;
  };

  World(size_t hosts, uint64_t seed);

  // Runs an operation on a host. Returns its number, or 0 if the host is down.
  uint64_t Do(size_t host, const Operation& operation, Callback callback = nullptr);
  // The same, and waits for the first result.
  Result Await(size_t host, const Operation& operation);
  // The holder has stopped working. Call it before a release.
  void StopWork(const Grant& grant);

  void Crash(size_t host);
  void Start(size_t host);
  // A restore or a rejoin keeps the marker that the cluster has had voters.
  void LoseDisk(size_t host, bool keeps_marker = false);
  void Isolate(size_t host);
  // Sets a host's time of day to this many seconds since 2026. It runs on from there.
  void SetTimeOfDay(size_t host, int64_t seconds);
  // Sets the round trip of a link. The two hosts' estimates follow after `estimate_lag`.
  void SetRoundTrip(size_t a, size_t b, Duration round_trip, Duration estimate_lag = {});

  void After(Duration delay, std::function<void()> action);
  void RunFor(Duration span);

  Instant now() const { return now_; }
  size_t size() const { return hosts_.size(); }
  Host& host(size_t index) { return hosts_[index]; }
  Network& network() { return network_; }
  Rng& rng() { return rng_; }
  const std::string& violation() const { return violation_; }
  void Fail(const std::string& what);
  uint64_t holdings() const { return holdings_; }
  uint64_t highest_token() const { return highest_token_; }

 private:
  struct Holding {
    uint64_t holder = 0;
    uint64_t token = 0;
    Instant until;
    bool has_stopped = false;
  };

  struct Link {
    Duration round_trip;
    Duration estimate;
  };

  Link& LinkOf(size_t a, size_t b) { return links_[a < b ? a * size() + b : b * size() + a]; }
  Instant LocalNow(const Host& host) const;
  static Instant RealTime(const Host& host, Instant local);
  void RunHost(size_t index);
  void Send(size_t from, Outgoing send);
  void Store(size_t index, StoredState state);
  void Check(const Host& host, const Grant& grant);
  bool Step(Instant limit);

  Rng rng_;
  Instant now_;
  std::vector<Host> hosts_;
  std::vector<Link> links_;
  Network network_;
  std::multimap<Instant, std::function<void()>> events_;
  uint64_t operations_ = 0;
  std::map<std::string, Holding> last_holdings_;
  std::map<ListRank, std::vector<NamedVoter>> lists_;
  uint64_t holdings_ = 0;
  uint64_t highest_token_ = 0;
  std::string violation_;
};

}  // namespace sotto::lease

#endif  // SOTTO_TESTS_LEASE_WORLD_H_
