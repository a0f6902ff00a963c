#include "gossip/node/stream/sync_driver.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <exception>
#include <memory>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "gossip/network/udp_transport.h"
#include "gossip/node/joiner.h"
#include "gossip/node/stream/dialer.h"
#include "gossip/node/stream/sync_session.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using asio::redirect_error;
using asio::use_awaitable;
using boost::system::error_code;

namespace {

bool IsHostName(const std::string& contact) { return !ParseEndpoint(contact).ok(); }

bool IsAnsweredName(const ContactInfo& contact) {
  return contact.answered && IsHostName(contact.address);
}

bool LeadsTo(const StreamTarget::Route& route, const std::vector<Endpoint>& addresses) {
  return absl::c_linear_search(addresses, FromAsio(route.to.address(), route.to.port()));
}

// Includes this node's own.
std::vector<Endpoint> LiveAddresses(const Protocol& protocol) {
  std::vector<Endpoint> all;
  for (const MemberInfo& member : protocol.Members()) {
    if (!IsLiving(member.state)) continue;
    all.insert(all.end(), member.claims->addresses.begin(), member.claims->addresses.end());
  }
  return all;
}

}  // namespace

SyncDriver::SyncDriver(const SessionParts& sessions, const Dialer& dialer, Joiner& joiner,
                       std::vector<Endpoint> bound, std::vector<Endpoint> advertised)
    : sessions_(sessions),
      context_(sessions.context),
      dialer_(dialer),
      joiner_(joiner),
      bound_(std::move(bound)),
      advertised_(std::move(advertised)) {}

void SyncDriver::Perform(const StartSync& action) {
  const auto on_exception = [this, action](const std::exception_ptr& error) {
    if (!error) return;
    // Memory or threads ran out. Without a result, the protocol would wait forever.
    context_.reporter().Log(LogLevel::kError, "sync_failed", {{"error", "out of resources"}});
    context_.protocol().HandleSyncFinished(SteadyNow(), action.id, SyncOutcome::kUnreachable,
                                           nullptr);
    context_.RunActions();
    const auto* contact = std::get_if<ContactId>(&action.target);
    if (contact != nullptr && Joiner::IsHint(*contact)) joiner_.OnSyncFinished(*contact, {});
  };
  asio::co_spawn(context_.executor(), Sync(sessions_.Hold(), action),
                 context_.IfRunning(on_exception));
}

awaitable<void> SyncDriver::Sync(SessionPartsRef held, StartSync action) {
  const auto* contact = std::get_if<ContactId>(&action.target);
  StreamTarget target;
  SyncResult result;
  bool is_name = false;
  if (contact == nullptr) {
    target = dialer_.TargetOf(*std::get<StatementRef>(action.target));
  } else {
    const std::string address = joiner_.AddressOf(*contact);
    absl::StatusOr<StreamTarget> resolved = co_await Resolve(address);
    if (context_.stopped()) co_return;
    result.status = resolved.status();
    if (resolved.ok()) {
      target = *std::move(resolved);
      is_name = IsHostName(address) && !target.routes.empty();
    } else {
      context_.reporter().Log(Joiner::IsHint(*contact) ? LogLevel::kInfo : LogLevel::kWarn,
                              "contact_failed",
                              {{"peer", address},
                               {"code", ErrorCode(result.status)},
                               {"error", std::string(result.status.message())}});
    }
  }
  if (is_name) {
    result = co_await SyncWithAny(held, target, action);
  } else if (result.status.ok() && !context_.stopped()) {
    result = co_await RunSync(held, target, action.reason, action.by_ids, &kept_);
  }
  if (context_.stopped()) co_return;
  // A name that resolves only to this node may get more records, so the protocol must retry it.
  const bool is_own_name = is_name && result.outcome == SyncOutcome::kSelf;
  const bool may_have_more = is_name && Succeeded(result.outcome) && target.routes.size() > 1;
  context_.protocol().HandleSyncFinished(SteadyNow(), action.id,
                                         is_own_name ? SyncOutcome::kUnreachable : result.outcome,
                                         result.answered ? &result.peer : nullptr);
  context_.RunActions();
  if (contact != nullptr) joiner_.OnSyncFinished(*contact, std::move(result));
  if (may_have_more) SweepContacts();
}

awaitable<HostAddresses> SyncDriver::LookUp(std::string host) {
  if (context_.stopped()) co_return absl::CancelledError("the node has stopped");
  const auto wait = name_waits_.emplace(name_waits_.end(), context_.executor());
  const auto wake = context_.IfRunning([wait] { wait->done.cancel(); });
  wait->look_up.emplace(host,
                        [executor = context_.executor(), wake] { asio::post(executor, wake); });
  error_code cancelled;
  co_await wait->done.async_wait(redirect_error(use_awaitable, cancelled));
  if (context_.stopped()) co_return absl::CancelledError("the node has stopped");
  HostAddresses found = wait->look_up->result();
  name_waits_.erase(wait);
  co_return found;
}

awaitable<absl::StatusOr<StreamTarget>> SyncDriver::Resolve(std::string contact) {
  StreamTarget target;
  target.text = contact;
  const absl::StatusOr<HostPort> parts = SplitHostPort(contact);
  if (!parts.ok()) co_return parts.status();
  const absl::StatusOr<Endpoint> literal = ParseEndpoint(contact);
  if (literal.ok()) {
    dialer_.AddRoute(*literal, &target);
    co_return target;
  }
  const HostAddresses found = co_await LookUp(parts->host);
  if (!found.ok()) {
    co_return CodedError(
        absl::StatusCode::kUnavailable, codes::kContactNotResolved,
        absl::StrCat("cannot resolve the seed address ", contact, ": ", found.status().message()));
  }
  for (const Endpoint& endpoint : EndpointsOf(found, parts->port)) {
    dialer_.AddRoute(endpoint, &target);
  }
  co_return target;
}

awaitable<SyncResult> SyncDriver::SyncWithAny(SessionPartsRef held, StreamTarget target,
                                              StartSync action) {
  SyncResult best;
  best.outcome = SyncOutcome::kSelf;
  const std::vector<StreamTarget::Route> routes = std::move(target.routes);
  for (const StreamTarget::Route& route : routes) {
    if (context_.stopped()) break;
    if (LeadsTo(route, advertised_) || LeadsTo(route, bound_)) continue;
    target.routes.assign(1, route);
    SyncResult result = co_await RunSync(held, target, action.reason, action.by_ids, &kept_);
    if (Succeeded(result.outcome) || result.outcome == SyncOutcome::kBusy) co_return result;
    // A refusal tells the operator more than a connection error does.
    if (result.outcome != SyncOutcome::kSelf && best.outcome != SyncOutcome::kRefused) {
      best = std::move(result);
    }
  }
  co_return best;
}

void SyncDriver::SweepContacts() {
  if (context_.stopped() || is_sweeping_ || absl::c_none_of(joiner_.contacts(), IsAnsweredName)) {
    return;
  }
  is_sweeping_ = true;
  asio::co_spawn(context_.executor(), SweepAll(sessions_.Hold()),
                 context_.IfAlive([this](const std::exception_ptr&) { is_sweeping_ = false; }));
}

awaitable<void> SyncDriver::SweepAll(SessionPartsRef held) {
  const std::vector<ContactInfo>& contacts = joiner_.contacts();
  // Join() may add contacts meanwhile, which invalidates iterators.
  for (size_t i = 0; i < contacts.size() && !context_.stopped(); ++i) {
    if (IsAnsweredName(contacts[i])) co_await Sweep(held, contacts[i].address);
  }
}

awaitable<void> SyncDriver::Sweep(SessionPartsRef held, std::string contact) {
  absl::StatusOr<StreamTarget> target = co_await Resolve(contact);
  if (context_.stopped() || !target.ok() || target->routes.size() < 2) co_return;
  const std::vector<StreamTarget::Route> routes = std::move(target->routes);
  std::vector<Endpoint> live = LiveAddresses(context_.protocol());
  for (const StreamTarget::Route& route : routes) {
    const Standing standing = context_.protocol().standing();
    if (standing.leaving || standing.left || standing.name_conflict) co_return;
    if (LeadsTo(route, live) || LeadsTo(route, bound_)) continue;
    target->routes.assign(1, route);
    const SyncResult result = co_await RunSync(held, *target, SyncReason::kJoin, false);
    if (context_.stopped()) co_return;
    context_.RunActions();
    if (result.outcome == SyncOutcome::kMerged) live = LiveAddresses(context_.protocol());
  }
}

}  // namespace sotto
