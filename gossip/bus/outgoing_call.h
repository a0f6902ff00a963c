// One use of Cluster::Call or CallAll: it collects the members' results, and hands them over once.
//
// Ownership: shared. Threads: the node lock guards it until the last result.
// Errors: see MemberReply.
#ifndef SOTTO_GOSSIP_BUS_OUTGOING_CALL_H_
#define SOTTO_GOSSIP_BUS_OUTGOING_CALL_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "gossip/bus/cancellation.h"
#include "gossip/node/first_result.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/protocol/bus/machine.h"
#include "sotto/cluster.h"

namespace sotto {

// What all outgoing calls of one node share. Any thread may use it.
struct CallBacklog {
  std::atomic<bool> has_cancellation{false};  // the driver has yet to remove a cancelled call
  std::atomic<size_t> callbacks{0};           // calls whose `done` has not returned
  std::atomic<size_t> reply_bytes{0};         // in the results that wait for their `done`
};

class OutgoingCall {
 public:
  using Waiter = std::shared_ptr<FirstResult<std::vector<MemberReply>>>;
  using Done = std::variant<Cluster::ReplyCallback, Cluster::RepliesCallback, Waiter>;

  OutgoingCall(std::string_view name, Done done, std::stop_token stop,
               std::shared_ptr<CallbackRunner> runner, std::shared_ptr<CallBacklog> backlog);
  ~OutgoingCall();

  const std::string& name() const { return name_; }
  bool is_cancelled() const { return cancellation_.is_requested(); }
  bool is_blocking() const { return std::holds_alternative<Waiter>(done_); }
  // Returns the index of the member's result.
  size_t AddMember(std::string_view member);
  MemberReply& reply(size_t index) { return replies_[index]; }
  void SetResult(size_t index, const bus::SendFinished& finished);

  // Gives `replies` to `done` on this thread.
  static void Hand(std::vector<MemberReply> replies, const Done& done);
  // Hands the results over if `call` is the last reference. Each open request has one.
  static void Release(std::shared_ptr<OutgoingCall> call);

 private:
  const std::string name_;
  Done done_;
  const std::shared_ptr<CallBacklog> backlog_;
  std::vector<MemberReply> replies_;
  size_t reply_bytes_ = 0;
  Cancellation cancellation_;
};

MemberReply::Ran HasHandlerRun(bus::Outcome outcome);
// The result for a member that does not serve `name`.
absl::Status CallNotServed(std::string_view member, std::string_view name);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_OUTGOING_CALL_H_
