// From the daemon's state to findings an operator acts on, and to one word.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_HEALTH_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_HEALTH_H_

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/hosts/member_list.h"
#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/config/own_address.h"

namespace sotto {

// Sorted: the worst first, then by layer. A finding that outsiders can cause by knocking (a refused
// certificate) is never more than a note, so that nobody can paint a healthy node red.
std::vector<HealthNote> FindHealthNotes(const DaemonSnapshot& snapshot);

// Addresses that this node advertises, that an interface had `at_start`, and that none has `now`.
// One that no interface had, as behind address translation, is nobody's to lose.
std::vector<HealthNote> FindLostAddresses(const std::vector<Endpoint>& advertised,
                                          const std::vector<HostView::Address>& at_start,
                                          const std::vector<HostView::Address>& now);

// One condition of /livez or /readyz, and how it stands.
struct HealthCheck {
  std::string name;
  bool ok = false;
  std::string reason;  // without names and addresses of members, for anybody may ask
};
// Whether the process does its work; if not, a restart may help.
std::vector<HealthCheck> CheckLiveness(const DaemonSnapshot& snapshot);
// Whether the node has a key, is bound, and has joined or is alone by choice. A database that is
// away changes nothing. `notes` is the result of FindHealthNotes.
std::vector<HealthCheck> CheckReadiness(const DaemonSnapshot& snapshot,
                                        const std::vector<HealthNote>& notes);
// Also checks that the node is not waiting for the CA key. /readyz omits this check, so that
// `sotto issuer add` does not take a member out of service.
std::vector<HealthCheck> CheckIssuerReadiness(const DaemonSnapshot& snapshot,
                                              const std::vector<HealthNote>& notes);

// Whether a member is listed: the dead and the left are for a while.
bool IsShown(const DaemonSnapshot& snapshot, const MemberInfo& member);

// "healthy", "warning" or "critical": the worst of the notes.
std::string_view OverallHealth(const std::vector<HealthNote>& notes);

// "note", "yellow", "red".
std::string_view ToString(NoteLevel level);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_HEALTH_H_
