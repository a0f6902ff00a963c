// Derives a member's health notes from its state, for `sotto status` and Agent::Problems.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_CMD_AGENT_DIAGNOSTICS_MEMBER_HEALTH_H_
#define SOTTO_CMD_AGENT_DIAGNOSTICS_MEMBER_HEALTH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cmd/agent/certs/certificate_summary.h"
#include "cmd/agent/health_note.h"
#include "gossip/node.h"

namespace sotto {

struct HealthFacts {
  std::string node;
  double up_s = 0;
  int64_t unix_ms = 0;
  std::shared_ptr<const NodeView> view;  // never null
  std::vector<Refusal> refusals;
  std::vector<CertificateSummary> certificates;
  std::optional<double> key_trouble_s_ago;
  std::vector<std::string> flapping;  // names of members
  bool is_store_ok = true;            // the result of the last database read
  std::string store_code;
  std::string store_message;
};

// Adds to `notes`, which come from the agent's services. Sorted: the worst first, then by code.
std::vector<HealthNote> DiagnoseMember(const HealthFacts& facts, std::vector<HealthNote> notes);

// Whether the node has seen another member since it started. That member may be gone.
bool HasMetOthers(const NodeView& view);
// Whether the node has a seed address other than its own.
bool HasContacts(const NodeView& view);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_DIAGNOSTICS_MEMBER_HEALTH_H_
