#include "gossip/node/joiner.h"

#include <boost/asio/steady_timer.hpp>
#include <optional>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "gossip/node/contacts.h"
#include "gossip/node/node_context.h"
#include "gossip/node/view_publisher.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {

struct Joiner::PendingJoin {
  boost::asio::steady_timer timer;
  JoinCallback done;              // null once it has been called
  std::vector<uint32_t> pending;  // contacts without a result
  std::string failures;
  int answered = 0;
};

Joiner::Joiner(NodeContext& context, ViewPublisher& views, const InternalNodeOptions& options)
    : context_(context),
      views_(views),
      on_join_history_(options.on_join_history),
      on_synced_event_(options.on_synced_event),
      hint_limits_(options.backs_off_hints) {
  for (const std::string& address : options.join) {
    contacts_.push_back({.address = address, .configured = true});
  }
}

const std::string& Joiner::AddressOf(ContactId id) const {
  return IsHint(id) ? hints_.at(id.index) : contacts_[id.index].address;
}

bool Joiner::IsJoined(uint32_t contact) const {
  const auto it = contact_members_.find(contact);
  if (it == contact_members_.end()) return false;
  const std::optional<MemberInfo> member = context_.protocol().Find(it->second);
  return member && IsLiving(member->state);
}

void Joiner::Join(const std::vector<std::string>& addresses, std::chrono::milliseconds timeout,
                  JoinCallback done) {
  if (addresses.empty()) {
    return done(CodedError(absl::StatusCode::kInvalidArgument, codes::kAddressInvalid,
                           "no seed address was given"));
  }
  for (const std::string& address : addresses) {
    const absl::Status status = SplitHostPort(address).status();
    if (!status.ok()) return done(status);
  }
  std::vector<uint32_t> pending;
  int answered = 0;
  for (const std::string& address : addresses) {
    const auto known = absl::c_find_if(
        contacts_, [&](const ContactInfo& contact) { return contact.address == address; });
    const auto index = static_cast<uint32_t>(known - contacts_.begin());
    if (known == contacts_.end()) {
      if (contacts_.size() >= kContactsMax) {
        return done(CodedError(absl::StatusCode::kResourceExhausted, codes::kContactsExhausted,
                               absl::StrCat("this node already has the maximum of ", kContactsMax,
                                            " seed addresses")));
      }
      contacts_.push_back({.address = address});
    } else if (IsJoined(index)) {
      ++answered;
      continue;
    }
    pending.push_back(index);
    context_.protocol().AddContact(SteadyNow(), ContactId{index});
  }
  if (pending.empty()) {
    context_.RunActions();
    return done(answered);
  }
  const auto join = joins_.emplace_back(std::make_shared<PendingJoin>(
      PendingJoin{boost::asio::steady_timer(context_.executor(), timeout),
                  std::move(done),
                  std::move(pending),
                  {},
                  answered}));
  join->timer.async_wait(context_.IfAlive([this, join](const boost::system::error_code& ec) {
    if (!ec && join->done) FinishJoin(join, "no seed address answered in time");
  }));
  context_.RunActions();
}

KnockAnswer Joiner::AddHint(std::string_view address) {
  const std::string text(address);
  if (!SplitHostPort(text).ok()) return KnockAnswer::kInvalid;
  if (context_.stopped() || context_.protocol().standing().left) return KnockAnswer::kSilent;
  if (!hint_limits_.Begin(SteadyNow(), text)) return KnockAnswer::kLater;
  const uint32_t index = next_hint_++;
  if (next_hint_ == 0) next_hint_ = kFirstHint;
  if (!context_.protocol().JoinOnce(SteadyNow(), ContactId{index})) {
    hint_limits_.End(SteadyNow(), text, true);
    return KnockAnswer::kSilent;
  }
  hints_.emplace(index, text);
  context_.RunActions();
  return KnockAnswer::kBegun;
}

void Joiner::OnSyncFinished(ContactId id, SyncResult result) {
  const bool is_synced =
      result.outcome == SyncOutcome::kEqual || result.outcome == SyncOutcome::kMerged;
  const bool has_answered = is_synced || result.outcome == SyncOutcome::kBusy;
  views_.MarkOutdated();
  if (IsHint(id)) {
    const auto hint = hints_.extract(id.index);
    if (!hint.empty()) hint_limits_.End(SteadyNow(), hint.mapped(), has_answered);
    return;
  }
  if (result.outcome == SyncOutcome::kSelf) {
    result.status = CodedError(absl::StatusCode::kFailedPrecondition, codes::kContactIsSelf,
                               "the seed address is this node's own address");
  }
  if (result.answered) contact_members_[id.index] = result.peer.name;
  ContactInfo& contact = contacts_[id.index];
  contact.is_self = result.outcome == SyncOutcome::kSelf;
  contact.answered |= has_answered;
  contact.failure = contact.answered || contact.is_self ? absl::OkStatus() : result.status;
  UpdateJoins(id.index, is_synced ? absl::OkStatus() : result.status);
}

// A sync that ends after the join can bring an event that was sent after it. Such a sync counts
// only in the first round, if the earlier contacts had no events. They may be new themselves.
void Joiner::OnEventsCompared(const std::vector<StatementRef>& events, bool is_first_round) {
  if (!on_join_history_) return;
  const Protocol& protocol = context_.protocol();
  const bool is_joining =
      !std::exchange(has_compared_events_, true) || !protocol.standing().announced;
  if (!is_joining && (!is_first_round || has_history_)) {
    for (const StatementRef& event : events) {
      if (event && on_synced_event_) on_synced_event_(event->hash);
    }
    return;
  }
  std::vector<UserEvent> history;
  const auto add = [&history](const Statement& statement) {
    const auto* said = std::get_if<SaidEvent>(statement.said.get());
    if (said == nullptr) return;
    history.push_back(
        {statement.signer, said->name, "", said->lamport, said->coalesce, true, statement.hash});
  };
  if (is_joining) {
    // Gossip can bring an old event before the sync does.
    for (const StatementRef& held : protocol.FindEvents(protocol.EventIds())) {
      if (held->signer != context_.name()) add(*held);
    }
  }
  for (const StatementRef& event : events) {
    if (event) add(*event);
  }
  has_history_ |= !history.empty();
  on_join_history_(history);
}

void Joiner::UpdateJoins(uint32_t contact, const absl::Status& status) {
  const auto joins = joins_;             // FinishJoin removes entries
  if (!joins.empty()) views_.Publish();  // the caller of Join() may read the view next
  for (const auto& join : joins) {
    if (std::erase(join->pending, contact) == 0) continue;
    if (status.ok()) {
      ++join->answered;
    } else {
      absl::StrAppend(&join->failures, "; ", contacts_[contact].address, ": ", Describe(status));
    }
    if (join->pending.empty()) FinishJoin(join, "no seed address answered");
  }
}

void Joiner::FinishJoin(std::shared_ptr<PendingJoin> join, std::string_view failure) {
  joins_.remove(join);
  join->timer.cancel();
  const JoinCallback done = std::exchange(join->done, nullptr);
  if (join->answered > 0) return done(join->answered);
  done(CodedError(absl::StatusCode::kUnavailable, codes::kJoinFailed,
                  std::string(failure) + join->failures));
}

void Joiner::Stop(const absl::Status& status) {
  for (const auto& join : std::exchange(joins_, {})) {
    join->timer.cancel();
    std::exchange(join->done, nullptr)(status);
  }
}

}  // namespace sotto
