// Any bytes as a cluster record: without the CA's signature, they change nothing. An input of the
// form "KIND SUBJECT VALUE" is also signed, so that it reaches the reader of that kind.
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/base/check.h"
#include "sotto/certificate.h"
#include "sotto/cluster_record.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

void ReadEntry(const ClusterRecord& record, const RecordEntry& entry) {
  SOTTO_CHECK(Removals(record).empty());  // an entry alone evicts no host
  SOTTO_CHECK(IssuerEntries(record).empty() || entry.kind == kIssuerKind);
  SOTTO_CHECK(!PresharedRoleOf(record, entry.subject) || entry.kind == "token");
  SOTTO_CHECK(LongestEphemeralDelay(record) >= 0);
  SOTTO_CHECK(EvictedUntilMs(record, entry.subject) == 0 || entry.kind == "replaced");
  SOTTO_CHECK(SupersededUntilMs(record, entry.subject) == 0 || entry.kind == kSupersededKind);
}

void Check(const std::string& bytes) {
  static const TestPki pki;
  static const CredentialsRef ca = pki.Use(pki.authority());
  const std::vector<CertificateRef> cas = {ca->certificate()};
  ClusterRecord record;
  SOTTO_CHECK(!record.Merge(bytes, pki.cluster(), cas) && record.Text().empty());

  const std::vector<std::string> words = absl::StrSplit(bytes, absl::MaxSplits(' ', 2));
  if (words.size() != 3) return;
  const RecordEntry entry{words[0], words[1], 1, words[2]};
  const absl::StatusOr<std::string> line = SignRecordEntry(*ca, pki.cluster(), entry);
  if (!line.ok()) return;
  SOTTO_CHECK(record.Merge(*line, pki.cluster(), cas) && record.Covers(*line));
  SOTTO_CHECK(record.Entries(entry.kind) == std::vector{entry} && record.Text() == *line);
  ReadEntry(record, entry);
  if (entry.kind.starts_with("ca-")) {
    SOTTO_CHECK(TrustStore::Create(pki.ca_pem(), "", pki.cluster(), 1, nullptr, *line).ok());
  }
}

}  // namespace
}  // namespace sotto

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  sotto::Check(std::string(data, data + size));
  return 0;
}
