#include "gossip/server/admin/health.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/network.h"
#include "sotto/endpoint_text.h"
#include "sotto/error_codes.h"
#include "sotto/event.h"

namespace sotto {
namespace {

using Notes = std::vector<HealthNote>;

void AddHandlers(const DaemonSnapshot& s, Notes& notes) {
  for (const HandlerStats& handler : s.handlers) {
    if (!handler.last_error.empty()) {
      notes.push_back(findings::kHandlerFailed.Note(handler.last_error));
    } else if (handler.waiting > 0 && handler.dropped > 0) {
      notes.push_back(
          findings::kHandlerOverloaded.Note(handler.program, handler.waiting, handler.dropped));
    }
  }
}

void AddDuplicateAddresses(const DaemonSnapshot& s, Notes& notes) {
  const auto shared = s.notable_members->FindSharedAddress(*s.view, s.flapping);
  if (!shared) return;
  notes.push_back(findings::kAddressDuplicate.NoteAbout(
      {shared->first, shared->second}, shared->first, shared->second, ToString(shared->address)));
}

// A node that has met another member stays ready, even if all others are gone. Otherwise one crash
// would take the remaining nodes out of service.
HealthCheck CheckJoined(const DaemonSnapshot& snapshot, const Notes& notes) {
  const NodeView& view = *snapshot.view;
  const Standing& standing = view.standing;
  const auto answer = [](bool ok, std::string_view reason) {
    return HealthCheck{"joined", ok, std::string(reason)};
  };
  if (standing.left || standing.leaving) {
    return answer(false, "the node is leaving or has left the cluster");
  }
  if (standing.name_conflict) return answer(false, "another process is using this node's name");
  for (const HealthNote& note : notes) {
    if (note.code == codes::kEvicted) return answer(false, "the node was evicted from the cluster");
    if (note.code == codes::kLockedOut)
      return answer(false, "the node lacks the cluster's current key");
  }
  if (!standing.announced) {
    return answer(false, "the node has not announced itself to the cluster yet");
  }
  if (HasMetOthers(view)) return answer(true, "the node has reached other members");
  if (!HasContacts(view)) {
    return answer(true, "the node has no other seed address, so it runs alone");
  }
  if (snapshot.is_first_node) return answer(true, "the node is the first node of a new cluster");
  return answer(false, "no seed address has answered yet");
}

}  // namespace

std::vector<HealthNote> FindHealthNotes(const DaemonSnapshot& snapshot) {
  Notes notes;
  AddHandlers(snapshot, notes);
  AddDuplicateAddresses(snapshot, notes);
  return DiagnoseAgent(snapshot, std::move(notes));
}

std::vector<HealthNote> FindLostAddresses(const std::vector<Endpoint>& advertised,
                                          const std::vector<HostView::Address>& at_start,
                                          const std::vector<HostView::Address>& now) {
  const HostView before{at_start}, after{now};
  Notes notes;
  for (const Endpoint& endpoint : advertised) {
    const HostView::Address* had = FindLocal(before, endpoint);
    if (had == nullptr || FindLocal(after, endpoint) != nullptr) continue;
    std::vector<std::string> others;
    for (const HostView::Address& address : now) {
      if (address.interface != had->interface || IsV4(address.ip) != IsV4(endpoint)) continue;
      others.push_back(ToString(Endpoint{address.ip.ip, endpoint.port}));
    }
    notes.push_back(
        findings::kAddressLost.Note(ToString(endpoint), had->interface,
                                    others.empty() ? "no address" : absl::StrJoin(others, ", ")));
  }
  return notes;
}

bool IsShown(const DaemonSnapshot& s, const MemberInfo& member) {
  return IsShown(member, s.now, s.show_dead, s.show_left);
}

std::vector<HealthCheck> CheckLiveness(const DaemonSnapshot& s) {
  const bool hangs =
      std::any_of(s.lasting_notes.begin(), s.lasting_notes.end(),
                  [](const auto& note) { return note.code == codes::kNodeUnresponsive; });
  return {{"loop", !hangs,
           hangs ? "the protocol loop is not responding" : "the protocol loop is running"}};
}

std::vector<HealthCheck> CheckReadiness(const DaemonSnapshot& s, const Notes& notes) {
  const NodeView& view = *s.view;
  const bool has_key = !view.keys.empty();
  const bool is_bound = !view.bound.empty();
  return {{"key", has_key, has_key ? "the cluster key is loaded" : "no cluster key is loaded"},
          {"bound", is_bound,
           is_bound ? "the gossip addresses are bound" : "no gossip address is bound"},
          CheckJoined(s, notes)};
}

std::vector<HealthCheck> CheckIssuerReadiness(const DaemonSnapshot& s, const Notes& notes) {
  // An unresponsive node cannot report ISSUER_PENDING.
  const bool may_wait = std::ranges::any_of(notes, [&](const HealthNote& note) {
    return note.code == codes::kNodeUnresponsive ||
           (note.code == codes::kIssuerPending && std::ranges::count(note.members, s.node) > 0);
  });
  std::vector<HealthCheck> checks = CheckReadiness(s, notes);
  checks.push_back({"ca_key", !may_wait,
                    may_wait ? "the node has not confirmed that it has the CA key"
                             : "the node is not waiting for the CA key"});
  return checks;
}

std::string_view OverallHealth(const std::vector<HealthNote>& notes) {
  NoteLevel worst = NoteLevel::kNote;
  for (const HealthNote& note : notes) worst = std::max(worst, note.level);
  switch (worst) {
    case NoteLevel::kNote:
      return "healthy";
    case NoteLevel::kYellow:
      return "warning";
    case NoteLevel::kRed:
      return "critical";
  }
  return "critical";
}

std::string_view ToString(NoteLevel level) {
  switch (level) {
    case NoteLevel::kNote:
      return "note";
    case NoteLevel::kYellow:
      return "yellow";
    case NoteLevel::kRed:
      return "red";
  }
  return "red";
}

}  // namespace sotto
