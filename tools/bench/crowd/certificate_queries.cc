#include "tools/bench/crowd/certificate_queries.h"

#include <string>
#include <variant>

#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/succession.h"
#include "gossip/base/bytes.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"

namespace sotto::crowd {
namespace {

const std::string& PayloadOf(const StatementRef& query) {
  return std::get<SaidQuery>(*query->said).payload;
}

bool HasOldCa(const Member& member) {
  return member.ca->sha256() != NewestCa(*member.trust)->sha256();
}

absl::Status TakeCertificate(const std::string& der, const std::string& key_pem, Member& member) {
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef offered,
                         Certificate::FromDer(internal::BytesOf(der)));
  SOTTO_RETURN_IF_ERROR(
      member.trust->Verify(*offered, {}, CertificateRole::kNode, UnixSeconds()).status());
  SOTTO_ASSIGN_OR_RETURN(member.signer.credentials, Credentials::FromPem(ToPem(*offered), key_pem));
  member.ca = SignerOf(*offered, member.trust->authorities());
  return absl::OkStatus();
}

}  // namespace

void CertificateQueries::OnRecord(Member& member, const StatementRef& query, Instant arrived) {
  const std::string& payload = PayloadOf(query);
  members_.MergeRecord(member, payload);
  const ClusterRecord& record = member.trust->record();
  const bool is_same =
      payload.ends_with(std::string(kRecordDigestPrefix) + std::to_string(record.Digest()));
  if (!is_same) SeekRecord(member, *query);
  const bool is_covered = is_same || record.Covers(payload);
  queries_.Answer(member, *query, arrived, is_covered ? std::string(kEvictedAnswer) : "");
}

void CertificateQueries::SeekRecord(Member& member, const Statement& query) {
  if (FetchesRecordFromSender(member.signer.name, query.hash, members_.all().size() + 1)) {
    return streams_.Fetch(member);
  }
  sockets_.After(kFetchFromMember, [this, &member, &other = members_.Random()] {
    if (member.trust->record().Digest() == other.trust->record().Digest()) return;
    members_.MergeRecord(member, other.trust->record().Text());
    other.trust = member.trust;
  });
}

void CertificateQueries::OnDue(Member& member, const StatementRef& query, Instant arrived) {
  const bool asks = HasOldCa(member) && PayloadOf(query) == AuthorityName(*NewestCa(*member.trust));
  queries_.Answer(member, *query, arrived, asks ? request_ : "");
}

void CertificateQueries::OnCertificate(Member& member, const StatementRef& query, Instant arrived) {
  queries_.Answer(member, *query, arrived, "");
  // A real member signs its answer before it has stored the certificate.
  sockets_.After(Duration::Millis(10), [this, &member, query] {
    if (HasOldCa(member) && TakeCertificate(PayloadOf(query), next_key_pem_, member).ok()) {
      datagrams_.Announce(member);
    }
  });
}

}  // namespace sotto::crowd
