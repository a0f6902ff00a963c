#include "cmd/sotto/container/cluster_access.h"

#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "cmd/sotto/commands/setup/token_text.h"
#include "cmd/sotto/complaint.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/base/bytes.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/config.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/secret_text.h"

namespace sotto::cli {
namespace {

constexpr char kIssuerSecretVariable[] = "SOTTO_ISSUER_SECRET";
constexpr char kMemberSecretVariable[] = "SOTTO_MEMBER_SECRET";

// Removes a byte order mark and decodes UTF-16. Windows PowerShell writes both.
absl::StatusOr<std::optional<std::string>> DecodeJoinSecret(std::string text,
                                                            const std::string& source) {
  const absl::StatusOr<SecretBytes> decoded =
      MeantSecret(internal::BytesOf(text), SecretForm::kPassword);
  WipeText(&text);
  if (!decoded.ok()) return WithContext(decoded.status(), source);
  return std::string(decoded->view().begin(), decoded->view().end());
}

absl::StatusOr<std::vector<std::string>> ParseIssuers(const AccessFlags& flags) {
  std::vector<std::string> issuers;
  for (const std::string& list : flags.issuers) {
    for (const absl::string_view text : absl::StrSplit(list, ',', absl::SkipWhitespace())) {
      const absl::StatusOr<ConfigAddress> address =
          ParseConfigAddress(std::string(absl::StripAsciiWhitespace(text)), kDefaultPort);
      if (!address.ok()) return WithContext(address.status(), "--issuers");
      issuers.push_back(ToString(*address));
    }
  }
  return issuers;
}

// Nothing if the secret is not given. An empty variable counts as not given.
absl::StatusOr<std::optional<std::string>> ReadJoinSecret(const char* variable,
                                                          const std::string& file,
                                                          const std::string& flag) {
  std::optional<std::string> secret;
  if (const char* value = std::getenv(variable); value != nullptr && *value != '\0') secret = value;
  unsetenv(variable);
  if (file.empty()) return secret ? DecodeJoinSecret(*std::move(secret), variable) : secret;
  absl::StatusOr<std::string> text = ReadInputFile(file);
  if (text.ok()) return DecodeJoinSecret(*std::move(text), flag);
  // The message would quote the file name, which may be the secret itself by mistake.
  if (file.find('/') != std::string::npos) return WithContext(text.status(), flag);
  return CodedError(text.status().code(), ErrorCode(text.status()),
                    flag + ": cannot read the file. The option takes a file name, not a secret");
}

absl::Status AddPresharedToken(const std::optional<std::string>& secret, JoinRole role,
                               int64_t ephemeral_s, std::vector<PresharedToken>* tokens) {
  if (!secret) return absl::OkStatus();
  const absl::StatusOr<PresharedToken> token = PresharedToken::Derive(*secret, role, ephemeral_s);
  if (!token.ok()) {
    return WithContext(token.status(),
                       role == JoinRole::kIssuer ? "issuer secret" : "member secret");
  }
  tokens->push_back(*token);
  return absl::OkStatus();
}

}  // namespace

void HideSecretVariables() {
  for (const char* const name : {kIssuerSecretVariable, kMemberSecretVariable, "SOTTO_TOKEN"}) {
    const char* const value = std::getenv(name);
    if (value == nullptr) continue;
    std::string copy = value;
    EraseVariable(name);
    setenv(name, copy.c_str(), 1);
    WipeText(&copy);
  }
}

absl::Status UsageError(const std::string& message, const std::string& fix) {
  return WithAdvice(UsageStatus(message),
                    {.why = "An option or its variable is missing or unsuitable.", .fix = fix});
}

void AddAccessOptions(Verb& verb, AccessFlags* flags, const std::string& issuers_help) {
  verb.List("--issuers", &flags->issuers, "ADDR,...", issuers_help)
      .Text("--issuer-secret-file", &flags->issuer_secret_file, "FILE",
            "File with the join secret of the issuers (default: the value of SOTTO_ISSUER_SECRET)");
}

absl::StatusOr<ClusterAccess> ReadAccess(const AccessFlags& flags) {
  ClusterAccess out;
  SOTTO_ASSIGN_OR_RETURN(out.issuers, ParseIssuers(flags));
  const auto ephemeral_s = static_cast<int64_t>(std::ceil(flags.ephemeral_s));
  if (ephemeral_s > kEphemeralMaxS) {
    return UsageError("--forget-members-after is longer than 1d",
                      "Use a shorter time, such as 5m.");
  }
  std::optional<std::string> issuer, member;
  const absl::Cleanup wipe = [&] {
    if (issuer) WipeText(&*issuer);
    if (member) WipeText(&*member);
  };
  SOTTO_ASSIGN_OR_RETURN(issuer, ReadJoinSecret(kIssuerSecretVariable, flags.issuer_secret_file,
                                                "--issuer-secret-file"));
  SOTTO_ASSIGN_OR_RETURN(member, ReadJoinSecret(kMemberSecretVariable, flags.member_secret_file,
                                                "--member-secret-file"));
  SOTTO_RETURN_IF_ERROR(AddPresharedToken(issuer, JoinRole::kIssuer, 0, &out.tokens));
  SOTTO_RETURN_IF_ERROR(AddPresharedToken(member, JoinRole::kMember, ephemeral_s, &out.tokens));
  if (issuer && member &&
      absl::StripAsciiWhitespace(*issuer) == absl::StripAsciiWhitespace(*member)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kJoinSecretInvalid,
                      "the two secrets are equal, so every member could get the CA key");
  }
  if (!out.tokens.empty() && out.issuers.empty()) {
    return UsageError("a join secret needs the addresses of the issuers",
                      "Set --issuers or SOTTO_ISSUERS, for example to gw-1,gw-2,gw-3.");
  }
  return out;
}

absl::StatusOr<ClusterAccess> ReadAccessWithoutSecrets(const AccessFlags& flags) {
  unsetenv(kIssuerSecretVariable);
  unsetenv(kMemberSecretVariable);
  ClusterAccess out;
  SOTTO_ASSIGN_OR_RETURN(out.issuers, ParseIssuers(flags));
  return out;
}

}  // namespace sotto::cli
