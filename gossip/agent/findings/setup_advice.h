// Chooses advice by how a node is set up. The error pages (gossip/server/codes) and the remedies of
// the findings are written for a host with sottod and sotto's own CA. This table has the
// exceptions.
//
// Threads: constant data and pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_SETUP_ADVICE_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_SETUP_ADVICE_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace sotto {

// A setup is a set of these bits. The host described above has none.
struct NodeSetup {
  enum Bit : uint8_t {
    kReplica = 1,
    kCompanyCertificate = 2,  // the node's own certificate is not from sotto's CA
    kLeavingSottoCa = 4,      // see IsLeavingSottoCa in certs/issuer_health.h
    kServerStore = 8,
    kDatabaseLocks = 16,
    kEmbedded = 32,
    kImage = 64,  // the release image, which has no shell
  };
};

struct SetupAdvice {
  int when = 0;            // any one of these bits
  std::string_view codes;  // separated by spaces
  std::string_view fix;    // replaces the page's fix, and has the same placeholders
  // Unless null, these replace the remedy and the command of the FindingKind.
  const char* remedy = nullptr;
  const char* command = "sotto explain $2";
};

// All variants of a code's advice, in order of precedence.
std::vector<const SetupAdvice*> AdviceVariants(std::string_view code);
// Null if the usual advice applies.
const SetupAdvice* FindSetupAdvice(std::string_view code, int setup);
// The fix with its condition: "For a replica or an embedded node: ...".
std::string LabelledFix(const SetupAdvice& advice);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_SETUP_ADVICE_H_
