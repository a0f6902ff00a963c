// Signs a node's own statements. It holds what they contain: certificate, addresses and version.
//
// Ownership: refers to the context and the cipher. Threads: the node's strand.
// Errors: those of SignDraft.
#ifndef SOTTO_GOSSIP_NODE_STATEMENT_SIGNER_H_
#define SOTTO_GOSSIP_NODE_STATEMENT_SIGNER_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/protocol/action.h"
#include "sotto/certificate.h"
#include "sotto/member.h"
#include "sotto/statement.h"

namespace sotto {

class NodeCipher;
class NodeContext;

class StatementSigner {
 public:
  // An empty `software` stands for the library's version.
  StatementSigner(NodeContext& context, const NodeCipher& cipher, CredentialsRef credentials,
                  std::vector<Endpoint> advertised, const std::string& software);

  // Adds the statement to the cache. The caller passes it to the protocol.
  absl::StatusOr<StatementRef> Sign(const StatementDraft& draft);
  void Perform(const SignStatement& action);

  const CredentialsRef& credentials() const { return credentials_; }
  const Certificate& certificate() const { return *credentials_->certificate(); }
  void SetCredentials(CredentialsRef credentials);
  // The cache refuses this node's certificate while the clock is wrong, so call this periodically.
  void CacheCertificate();
  const std::vector<Endpoint>& advertised() const { return advertised_; }

 private:
  NodeContext& context_;
  const NodeCipher& cipher_;
  CredentialsRef credentials_;
  const std::vector<Endpoint> advertised_;
  const std::string software_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STATEMENT_SIGNER_H_
