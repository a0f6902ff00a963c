// How the simulated members follow a CA replacement by the real node.
//
// Each member has its own copy of the cluster record, in memory. It verifies its new certificate
// against the CAs of that record.
// Threads: the event loop of `sockets`. Ownership: all arguments are borrowed.
#ifndef SOTTO_TOOLS_BENCH_CROWD_CERTIFICATE_QUERIES_H_
#define SOTTO_TOOLS_BENCH_CROWD_CERTIFICATE_QUERIES_H_

#include <string>

#include "crypto/pki/certificate_request.h"
#include "tools/bench/crowd/datagrams.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/queries.h"
#include "tools/bench/crowd/sockets.h"
#include "tools/bench/crowd/streams.h"

namespace sotto::crowd {

class CertificateQueries {
 public:
  CertificateQueries(Members& members, Sockets& sockets, Datagrams& datagrams, Queries& queries,
                     Streams& streams)
      : members_(members),
        sockets_(sockets),
        datagrams_(datagrams),
        queries_(queries),
        streams_(streams) {}

  void OnRecord(Member& member, const StatementRef& query, Instant arrived);
  void OnDue(Member& member, const StatementRef& query, Instant arrived);
  void OnCertificate(Member& member, const StatementRef& query, Instant arrived);

 private:
  void SeekRecord(Member& member, const Statement& query);

  Members& members_;
  Sockets& sockets_;
  Datagrams& datagrams_;
  Queries& queries_;
  Streams& streams_;
  // All members share the new key, because one core cannot create thousands during one query.
  const std::string next_key_pem_ = CreatePrivateKey(SigningKeyKind::kP256).value();
  const std::string request_ = CreateCertificateRequest(next_key_pem_).value();
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_CERTIFICATE_QUERIES_H_
