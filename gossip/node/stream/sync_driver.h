// Runs the state syncs that the protocol asks for. It resolves a contact's host name, tries its
// addresses, and reports the result to the protocol and to the Joiner.
//
// Ownership: refers to the parts that it is given. `held` keeps their owner alive.
// Threads: the node's strand. Errors: logged, and reported as a SyncOutcome.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SYNC_DRIVER_H_
#define SOTTO_GOSSIP_NODE_STREAM_SYNC_DRIVER_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/base/host_lookup.h"
#include "gossip/node/joiner.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/node/stream/kept_streams.h"
#include "gossip/node/stream/session_parts.h"
#include "gossip/protocol/action.h"
#include "sotto/member.h"

namespace sotto {

class Dialer;

class SyncDriver {
 public:
  SyncDriver(const SessionParts& sessions, const Dialer& dialer, Joiner& joiner,
             std::vector<Endpoint> bound, std::vector<Endpoint> advertised);

  void Perform(const StartSync& action);
  // Syncs with every address of a contact's host name that is not a live member's. The nodes behind
  // one name may have formed several groups, and reaching one group does not join the others.
  void SweepContacts();
  // Ends the waits for host names. The context must already be stopped.
  void Stop() { name_waits_.clear(); }

 private:
  struct NameWait {
    explicit NameWait(const boost::asio::any_io_executor& executor)
        : done(executor, boost::asio::steady_timer::time_point::max()) {}

    boost::asio::steady_timer done;  // never expires, and is cancelled by the answer
    std::optional<AsyncLookUp> look_up;
  };

  boost::asio::awaitable<HostAddresses> LookUp(std::string host);
  boost::asio::awaitable<void> Sync(SessionPartsRef held, StartSync action);
  boost::asio::awaitable<absl::StatusOr<StreamTarget>> Resolve(std::string contact);
  // Tries the addresses of a resolved host name until a member answers. Skips this node's own.
  boost::asio::awaitable<SyncResult> SyncWithAny(SessionPartsRef held, StreamTarget target,
                                                 StartSync action);
  boost::asio::awaitable<void> SweepAll(SessionPartsRef held);
  boost::asio::awaitable<void> Sweep(SessionPartsRef held, std::string contact);

  const SessionParts& sessions_;
  NodeContext& context_;
  const Dialer& dialer_;
  Joiner& joiner_;
  const std::vector<Endpoint> bound_;
  const std::vector<Endpoint> advertised_;
  KeptStreams kept_;
  std::list<NameWait> name_waits_;
  bool is_sweeping_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SYNC_DRIVER_H_
