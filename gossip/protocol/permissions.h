// Decides which statements and datagram messages a member of a limited group may send.
// A new kind does not compile until it has a decision here.
//
// Ownership: values. Threads: pure functions. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_PERMISSIONS_H_
#define SOTTO_GOSSIP_PROTOCOL_PERMISSIONS_H_

#include <optional>
#include <string_view>

#include "gossip/protocol/messages.h"
#include "sotto/group_rule.h"
#include "sotto/statement.h"

namespace sotto {

Permission PermissionForEvent(std::string_view name);
// Empty if every member may send this query.
std::optional<Permission> PermissionForQuery(std::string_view name);

// Whether the statement may have an effect. Its signer counts, and not the member that relayed it.
bool IsPermitted(const GroupRules& rules, const Statement& statement);
bool IsPermitted(const GroupRules& rules, const MemberGroup& sender, const Message& message,
                 std::string_view receiver);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_PERMISSIONS_H_
