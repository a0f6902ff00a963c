// Shares the roster's newcomers among the issuers, so that a CA replacement waits for them.
//
// An issuer sends its newcomers to the others, because it may be lost before the hosts connect. An
// issuer that is about to retire a CA also asks for them, because it may have missed that message.
// Threads: any but the node's own. Ownership: the roster is borrowed.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ADMITTED_HOSTS_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ADMITTED_HOSTS_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/hosts/roster.h"

namespace sotto {

class AdmittedHosts final : public Reconciler {
 public:
  static constexpr char kTopic[] = "admitted";
  static constexpr std::chrono::seconds kPause{1};  // a burst of admissions is sent together

  AdmittedHosts(CertContext context, Roster* roster)
      : context_(std::move(context)), roster_(*roster) {}

  bool IsDue() override { return !roster_.Newcomers().empty(); }
  bool Step() override;

  // This issuer has admitted a host. It blocks on the disk.
  void Add(const std::string& name, const Certificate& certificate);
  // The newcomers whose CA is still trusted.
  std::vector<Roster::Newcomer> List() const;
  // Asks the other live issuers for their newcomers. Returns the issuers that did not answer.
  std::vector<std::string> Collect();
  // The handler of kTopic. It blocks on the disk.
  std::string Answer(const std::string& sender, const std::string& body);

 private:
  std::vector<std::string> OtherLiveIssuers() const;
  void Merge(const std::string& bytes);

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  Roster& roster_;
  // Only steps use these. Each of the issuers has confirmed each of the admissions.
  std::vector<std::string> told_issuers_;
  std::map<std::string, int64_t> told_admissions_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ADMITTED_HOSTS_H_
