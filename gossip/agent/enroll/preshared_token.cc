#include "gossip/agent/enroll/preshared_token.h"

#include <algorithm>
#include <array>
#include <set>
#include <span>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/hkdf.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/guest_channel.h"
#include "gossip/agent/certs/ephemeral_members.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/base/bytes.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/cluster_record.h"
#include "sotto/coded_error.h"
#include "sotto/secret_bytes.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

using internal::BytesOf;

constexpr size_t kJoinSecretBytesMin = 32;
// Catches placeholders such as "xxxx…". Random hex digits practically never have fewer.
constexpr size_t kDistinctCharactersMin = 6;
constexpr size_t kSeedBytes = 32;
// An Ed25519 private key in PKCS#8 is this prefix and the seed (RFC 8410).
constexpr std::array<uint8_t, 16> kEd25519Prefix = {0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06,
                                                    0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20};

absl::StatusOr<std::string> DeriveHostKey(std::span<const uint8_t> secret,
                                          const std::string& group) {
  SecretBytes der(kEd25519Prefix.size() + kSeedBytes);
  std::ranges::copy(kEd25519Prefix, der.mutable_view().begin());
  SOTTO_RETURN_IF_ERROR(HkdfSha256(secret, BytesOf(group), BytesOf("sotto/1 join host key"),
                                   der.mutable_view().last(kSeedBytes)));
  const WipedText base64 =
      absl::Base64Escape({reinterpret_cast<const char*>(der.view().data()), der.size()});
  return absl::StrCat("-----BEGIN PRIVATE KEY-----\n", base64, "\n-----END PRIVATE KEY-----\n");
}

}  // namespace

absl::StatusOr<PresharedToken> PresharedToken::Derive(std::string_view secret, JoinRole role,
                                                      int64_t ephemeral_s) {
  const absl::string_view text = absl::StripAsciiWhitespace({secret.data(), secret.size()});
  if (text.size() < kJoinSecretBytesMin ||
      std::set<char>(text.begin(), text.end()).size() < kDistinctCharactersMin) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kJoinSecretInvalid,
                      "the secret is too short or is not random");
  }
  const std::span<const uint8_t> bytes = BytesOf(std::string_view(text.data(), text.size()));
  const std::string group =
      role == JoinRole::kIssuer ? kPresharedIssuersGroup : kPresharedMembersGroup;
  PresharedToken out;
  out.role_ = role;
  out.token_.is_for_group = true;
  SOTTO_RETURN_IF_ERROR(
      HkdfSha256(bytes, BytesOf(group), BytesOf("sotto/1 join token"), out.token_.secret));
  SOTTO_ASSIGN_OR_RETURN(out.host_key_.key_pem, DeriveHostKey(bytes, group));
  SOTTO_ASSIGN_OR_RETURN(out.host_key_.certificate_pem,
                         CertificateForHostKey(out.host_key_.key_pem));
  SOTTO_ASSIGN_OR_RETURN(out.token_.host_key, HostKeyOf(out.host_key_));
  out.mark_ = {group, TokenIdOf(out.token_), ephemeral_s};
  return out;
}

absl::StatusOr<std::string> CertificateForHostKey(std::string_view key_pem) {
  const int64_t now_s = UnixSeconds();
  SOTTO_ASSIGN_OR_RETURN(const PemPair signer,
                         CreateAuthority("guests", SigningKeyKind::kEd25519, now_s));
  SOTTO_ASSIGN_OR_RETURN(const std::string request, CreateCertificateRequest(key_pem));
  IssueRequest issue;
  issue.identity = {"guests", CertificateRole::kNode, "issuer"};
  issue.not_before_unix_s = now_s;
  issue.not_after_unix_s = now_s + kBackdateS;
  return SignCertificateRequest(signer, request, issue);
}

bool IsIntactTokenList(const std::string& text) {
  return text.ends_with('\n') && text.find_first_not_of("0123456789abcdef\n") == std::string::npos;
}

absl::Status RegisterPresharedTokens(const std::string& state_dir, const CertificateIdentity& self,
                                     const std::string& ca_pem,
                                     const std::vector<PresharedToken>& tokens) {
  const StateDirectory directory(state_dir);
  constexpr StateFile kFile = StateFile::kPresharedTokens;
  const absl::StatusOr<std::string> content = ReadPlainFile(directory.PathOf(kFile));
  // A file that cannot be read may be intact, so it stays where it is.
  if (!content.ok() && directory.Has(kFile)) return content.status();
  const std::string seen = content.value_or("");
  // The agent reports a file that was set aside.
  const bool is_whole = IsIntactTokenList(seen);
  if (!is_whole && (directory.Has(kFile) || directory.HasLost(kFile))) {
    SOTTO_RETURN_IF_ERROR(directory.SetAside(kFile));
  }
  const absl::StatusOr<Issuer> issuer = Issuer::Open(state_dir);
  const std::string stored = ReadEvicted(state_dir);
  ClusterRecord record;
  record.Merge(stored, self.cluster,
               Certificate::AllFromPem(
                   ca_pem + (issuer.ok() ? issuer->authority().certificate_pem : std::string()))
                   .value_or(std::vector<CertificateRef>()));
  std::string lines, ids;
  for (size_t at = 0, end = 0; (end = seen.find('\n', at)) != std::string::npos; at = end + 1) {
    const std::string entry = seen.substr(at, end + 1 - at);
    if (IsIntactTokenList(entry)) ids += entry;
  }
  for (const PresharedToken& token : tokens) {
    const std::string& id = token.mark().token;
    const bool was_seen = seen.find(id) != std::string::npos;
    if (ids.find(id) != std::string::npos) continue;
    if (!was_seen && record.Find(kGroupTokenKind, id) == nullptr) {
      if (!issuer.ok()) continue;
      SOTTO_ASSIGN_OR_RETURN(const std::string line, PresharedTokenLine(*issuer, self, token));
      lines += line;
    }
    absl::StrAppend(&ids, id, "\n");
  }
  if (!lines.empty()) SOTTO_RETURN_IF_ERROR(WriteEvicted(state_dir, lines + stored));
  return ids.empty() || ids == seen ? absl::OkStatus() : directory.WriteBytes(kFile, ids);
}

}  // namespace sotto
