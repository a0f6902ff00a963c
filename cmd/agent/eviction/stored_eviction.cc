#include "cmd/agent/eviction/stored_eviction.h"

#include <string>

#include "absl/strings/str_join.h"
#include "crypto/pki/certificate.h"
#include "crypto/pki/eviction.h"
#include "gossip/base/status_macros.h"
#include "store/tables/order_rows.h"

namespace sotto {

absl::Status CheckStoredEvictions(const AgentConfig& config, const TlsFiles& files,
                                  Database& database) {
  std::string lines;
  const absl::Status read =
      database.Transact(SqlMode::kRead, [&](SqlTransaction& transaction) -> absl::Status {
        SOTTO_ASSIGN_OR_RETURN(const auto rows, ReadEvictionRows(transaction, config.node.cluster));
        lines = absl::StrJoin(rows, "");
        return absl::OkStatus();
      });
  const std::string& name = config.node.name;
  if (!read.ok() || lines.find(name) == std::string::npos) return absl::OkStatus();
  const auto authorities = Certificate::AllFromPem(files.ca_pem);
  if (!authorities.ok()) return absl::OkStatus();
  Evictions evictions;
  evictions.Add(lines, config.node.cluster, *authorities);
  return CheckNotEvicted(evictions, name, files.cert_pem);
}

}  // namespace sotto
