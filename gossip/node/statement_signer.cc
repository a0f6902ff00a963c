#include "gossip/node/statement_signer.h"

#include <utility>

#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/node_cipher.h"
#include "gossip/node/node_context.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/coded_error.h"
#include "sotto/version.h"

namespace sotto {

StatementSigner::StatementSigner(NodeContext& context, const NodeCipher& cipher,
                                 CredentialsRef credentials, std::vector<Endpoint> advertised,
                                 const std::string& software)
    : context_(context),
      cipher_(cipher),
      credentials_(std::move(credentials)),
      advertised_(std::move(advertised)),
      software_(software.empty() ? SOTTO_VERSION : software) {
  CacheCertificate();
}

absl::StatusOr<StatementRef> StatementSigner::Sign(const StatementDraft& draft) {
  const StatementContext signing{.cluster = context_.cluster(),
                                 .name = context_.name(),
                                 .identity = cipher_.identity(),
                                 .addresses = advertised_,
                                 .credentials = credentials_,
                                 .software = software_};
  SOTTO_ASSIGN_OR_RETURN(StatementRef statement, SignDraft(draft, signing));
  context_.cache().AddOwn(statement);
  return statement;
}

void StatementSigner::Perform(const SignStatement& action) {
  const absl::StatusOr<StatementRef> statement = Sign(action.draft);
  if (!statement.ok()) {
    context_.reporter().Log(LogLevel::kError, "sign_failed",
                            {{"error", Describe(statement.status())}});
    return;
  }
  context_.protocol().HandleSigned(SteadyNow(), *statement);
}

void StatementSigner::SetCredentials(CredentialsRef credentials) {
  credentials_ = std::move(credentials);
}

void StatementSigner::CacheCertificate() {
  (void)context_.cache().AddCertificate(credentials_->certificate(), UnixSeconds());
}

}  // namespace sotto
