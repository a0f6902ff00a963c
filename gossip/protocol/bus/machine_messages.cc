// Machine: the messages of Send(), and calls.
#include <algorithm>
#include <ranges>
#include <utility>

#include "gossip/protocol/bus/machine.h"

namespace sotto::bus {
namespace {

constexpr size_t kOutcomesKept = 8 * kWindowMessages;

}  // namespace

// ---- sending ------------------------------------------------------------------------------------

uint64_t Machine::Enqueue(SendQueue& sends, Message message, Instant deadline) {
  size_t messages = 0;
  size_t bytes = message.payload->size();
  for (const auto& [session, peer] : active_) {
    messages += peer->out.sends.messages();
    bytes += peer->out.sends.bytes();
  }
  // Frozen members can fill the totals. That must not stop all messages to a healthy one.
  const bool has_too_many_bytes = (bytes > kSendBytesTotalMax && sends.awaits_receipts()) ||
                                  sends.bytes() + message.payload->size() > kSendBytesMax;
  const bool has_too_many_messages = (messages >= kSendMessagesTotalMax && sends.messages() > 0) ||
                                     sends.messages() >= kSendMessagesMax;
  const bool has_too_many =
      message.is_call() ? sends.calls() >= kOpenCallsMax : has_too_many_messages;
  if (has_too_many || has_too_many_bytes) return 0;
  const uint64_t id = message.id = next_id_++;
  sends.Add(std::move(message), deadline);
  return id;
}

uint64_t Machine::CallSelf(Message call, Instant deadline) {
  return Enqueue(own_calls_, std::move(call), deadline);
}

uint64_t Machine::Send(const Member& to, Message message, Instant deadline) {
  Peer& peer = AddPeer(to.name, to.boot_id);
  const uint64_t id = Enqueue(peer.out.sends, std::move(message), deadline);
  if (id == 0) return 0;
  peer.out.retry_at = now_;
  Activate(peer);
  return id;
}

bool Machine::IsWindowFull(const BootId& to) const {
  const auto peer = peers_.find(to);
  return peer != peers_.end() && peer->second.out.sends.is_window_full();
}

void Machine::CancelCall(const std::optional<BootId>& to, uint64_t id) {
  if (!to) return own_calls_.Cancel(id);
  if (const auto peer = peers_.find(*to); peer != peers_.end()) peer->second.out.sends.Cancel(id);
}

void Machine::LimitSendDeadlines(Instant deadline) {
  own_calls_.LimitDeadlines(deadline);
  for (const auto& [session, peer] : active_) peer->out.sends.LimitDeadlines(deadline);
}

void Machine::Finish(const std::string& member, std::vector<Receipt> receipts,
                     const std::string& why) {
  for (Receipt& receipt : receipts) {
    actions_.emplace_back(SendFinished{std::move(receipt), member, why});
  }
}

void Machine::Receive(Peer& peer, Receipt receipt) {
  if (!peer.out.sends.OnReceipt(receipt)) return;
  peer.out.failures = 0;
  actions_.emplace_back(SendFinished{std::move(receipt), peer.name});
}

// This node's calls to itself have the same window, limits and deadlines as all others.
Instant Machine::StepOwnCalls() {
  Finish({}, own_calls_.Expire(now_), {});
  std::vector<Frame> frames;
  own_calls_.Pull(now_, &frames);
  for (Frame& frame : frames) {
    auto* call = std::get_if<Message>(&frame);
    if (call == nullptr) continue;
    actions_.emplace_back(DeliverMessage{.ticket = {.id = call->id, .is_call = true},
                                         .payload = std::move(call->payload),
                                         .call = std::move(call->call),
                                         .deadline = now_ + call->timeout});
  }
  return own_calls_.deadline();
}

// ---- receiving ----------------------------------------------------------------------------------

void Machine::Receive(Peer& peer, Message message) {
  Inbound& in = peer.in;
  // A repeated call needs nothing, because each new stream gets the kept receipts.
  if (message.id < in.next_message) {
    if (in.outcomes.contains(message.id)) in.unwritten_receipts.insert(message.id);
    return;
  }
  in.next_message = message.id + 1;
  const Ticket ticket{peer.boot_id, peer.session, peer.remote_session, message.id,
                      message.is_call()};
  const Instant deadline = now_ + message.timeout;
  if (ticket.is_call) in.calls.Add(message.id, deadline);
  actions_.emplace_back(DeliverMessage{peer.name, ticket, std::move(message.payload),
                                       std::move(message.call), deadline});
}

void Machine::Receive(Peer& peer, const Settled& settled) {
  for (const uint64_t id : settled.ids) peer.in.calls.Forget(id);
}

void Machine::FinishMessage(const Ticket& ticket, Receipt receipt) {
  receipt.id = ticket.id;
  if (ticket.is_own()) {
    if (own_calls_.OnReceipt(receipt)) actions_.emplace_back(SendFinished{std::move(receipt)});
    return;
  }
  const auto it = peers_.find(ticket.boot_id);
  if (it == peers_.end() || it->second.session != ticket.session ||
      it->second.remote_session != ticket.remote_session) {
    return;
  }
  Inbound& in = it->second.in;
  if (ticket.is_call) {
    const size_t bytes = receipt.bytes();
    in.calls.SetReceipt(std::move(receipt));
    return LimitKeptReplies(bytes);
  }
  in.outcomes[ticket.id] = receipt.outcome;
  in.unwritten_receipts.insert(ticket.id);
  if (in.outcomes.size() > kOutcomesKept) {
    in.unwritten_receipts.erase(in.outcomes.begin()->first);
    in.outcomes.erase(in.outcomes.begin());
  }
}

bool Machine::HasRepliesOnTheirWay() const {
  return std::ranges::any_of(active_ | std::views::values, [](const Peer* peer) {
    const KeptCalls& calls = peer->in.calls;
    return peer->status == Peer::kLiving && peer->in.stream.has_spoken &&
           (calls.has_unwritten() || calls.bytes() >= kSettleAfterBytes);
  });
}

// Written replies go first, because they have probably arrived. The caller with the most goes first
// among the others, so that a frozen one cannot displace them. A peer with kept calls is active.
void Machine::LimitKeptReplies(size_t added_bytes) {
  kept_reply_bytes_ += added_bytes;
  if (kept_reply_bytes_ <= limits_.reply_bytes) return;
  std::vector<KeptCalls*> callers;
  kept_reply_bytes_ = 0;
  for (Peer* peer : active_ | std::views::values) {
    callers.push_back(&peer->in.calls);
    kept_reply_bytes_ += peer->in.calls.bytes();
  }
  std::ranges::stable_sort(callers, std::greater(), &KeptCalls::bytes);
  for (const bool also_unwritten : {false, true}) {
    for (KeptCalls* calls : callers) {
      const size_t others = kept_reply_bytes_ - calls->bytes();
      calls->DropReplies(limits_.reply_bytes - std::min(others, limits_.reply_bytes),
                         also_unwritten);
      kept_reply_bytes_ = others + calls->bytes();
    }
  }
}

}  // namespace sotto::bus
