// The terms of a join token. Plain data.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_INVITE_PARAMS_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_INVITE_PARAMS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace sotto {

struct InviteParams {
  int64_t valid_s = 3'600;
  uint32_t uses = 1;
  std::string name{};  // the only name that the token admits; empty: any unused name
  // Not empty: a group token, which has neither `uses` nor `name`.
  std::string group = {};
  int64_t ephemeral_s = 0;  // for a group token, as in GroupMark
  // Where hosts find an issuer, as "host:port". Empty: the issuer's advertised addresses.
  std::vector<std::string> addresses = {};
  // Sets the rule for all hosts of `group`, such as "service:web,lock:web-*" or "none".
  // Empty: the group keeps its current rule, if it has one.
  std::string allow = {};
  // With `name`: the limited group of the host that has had the name, or "" if it is in none. An
  // issuer that cannot find that out needs it to replace the host. It changes no rule.
  std::optional<std::string> host_group = {};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_INVITE_PARAMS_H_
