// The parts of a World that only its own sources see.
#ifndef SOTTO_GOSSIP_TESTING_WORLD_INTERNAL_H_
#define SOTTO_GOSSIP_TESTING_WORLD_INTERNAL_H_

#include <bitset>
#include <map>

#include "gossip/testing/fake_signer.h"
#include "gossip/testing/world.h"

namespace sotto::sim {

inline constexpr size_t kReplayWindow = 1024;

// The frame layer's replay window of one session.
class Window {
 public:
  // True if this counter is new, and then marks it.
  bool Accept(uint64_t counter) {
    if (counter + kReplayWindow <= highest_) return false;
    while (highest_ < counter) seen_.reset(++highest_ % kReplayWindow);
    if (seen_.test(counter % kReplayWindow)) return false;
    seen_.set(counter % kReplayWindow);
    return true;
  }

 private:
  uint64_t highest_ = 0;
  std::bitset<kReplayWindow> seen_;
};

// One datagram under way. Bound to the receiving process by its boot id, as its subkey is.
struct World::Datagram {
  uint32_t from = 0, to = 0;
  BootId from_boot, to_boot;
  uint64_t counter = 0;
  StatementRef hello;                    // a hello carries only this
  std::shared_ptr<const Packet> packet;  // else
};

struct World::Node {
  StatementRef Sign(const StatementDraft& draft) const {
    return testing::FakeSign(
        draft, testing::FakeProcess{identity.name, identity.boot_id, identity.addresses, 0,
                                    certificate, group});
  }
  bool IsMember() const { return core && !leaving && !core->standing().name_conflict; }
  Source AsSource() const { return {name, identity.boot_id}; }
  bool Rejects(const StatementRef& statement) const {
    return revoked.contains(statement->certificate);
  }
  // The packet or table without the statements that a node would fail to verify.
  template <typename Statements>
  Statements Verified(Statements input) const {
    std::erase_if(input.statements, [this](const StatementRef& one) { return Rejects(one); });
    return input;
  }

  uint32_t index = 0;
  std::string name;
  std::vector<uint32_t> contacts;
  std::unique_ptr<Protocol> core;  // null while no process runs
  uint64_t process = 0;            // unique among all processes of the run
  SelfIdentity identity;
  MemberGroup group;
  std::optional<GroupRules> rules;
  StatementRef own_alive;
  Hash256 last_said;
  bool paused = false;
  bool traffic_held = false;
  bool leaving = false;
  bool left = false;
  uint32_t disk_boot = 0;
  bool disk_fails = false;
  bool refusals_forged = false;
  bool has_direct_events = true;
  std::optional<ProtocolOptions> protocol;  // nothing: the world's
  int busy_percent = 0;
  std::set<uint32_t> refuses;  // addresses to which this machine lets nothing out
  int serving = 0;
  Duration clock_offset;
  Instant booted_at;
  Instant timer_at = Instant::Never();
  Instant last_timer = Instant::Never();
  int spins = 0;
  uint64_t steps = 0;

  uint32_t certificate = 0;
  std::set<Hash256> revoked;  // on disk
  StateEntries disk_state;
  Documents documents;
  bool is_state_ready = false;

  std::deque<std::shared_ptr<const Datagram>> held;  // while paused or held: the socket's queue
  std::deque<std::shared_ptr<const Datagram>> held_sends;  // while its traffic is held
  std::deque<std::function<void()>> held_results;          // while paused: what streams have to say
  std::map<BootId, Window> windows;
  std::map<BootId, uint64_t> counters;

  struct TraceEntry {
    Instant at;
    const char* what;
    uint32_t peer;
    std::shared_ptr<const Packet> packet;
    std::string text;
  };
  std::deque<TraceEntry> trace;
};

// One state sync between two processes.
struct World::Exchange {
  SyncId id;
  uint32_t client = 0, server = 0;
  uint64_t client_process = 0, server_process = 0;
  Instant deadline;
  SyncTable server_table, client_table;
  bool by_ids = false;
  std::vector<uint64_t> ids;  // what the server holds; then what the client lacks of it
  std::vector<StatementRef> tombstones;
  std::vector<uint64_t> event_ids;
  StatementDifference events;
  uint64_t server_events = 0;
  uint64_t event_clock = 0;
  bool events_only = false;
  bool state_only = false;
  bool counted = false;  // among the server's sessions
  bool ping = false;     // a direct probe: silence needs no report
};

inline constexpr uint32_t kNobody = UINT32_MAX;

std::string Describe(const Packet& packet);
std::string Describe(const Statement& statement);

}  // namespace sotto::sim

#endif  // SOTTO_GOSSIP_TESTING_WORLD_INTERNAL_H_
