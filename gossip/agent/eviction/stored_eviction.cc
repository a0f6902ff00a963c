#include "gossip/agent/eviction/stored_eviction.h"

#include <string>

#include "absl/strings/str_join.h"
#include "sotto/certificate.h"
#include "sotto/eviction.h"
#include "store/tables/order_rows.h"

namespace sotto {

absl::Status CheckStoredEvictions(const AgentConfig& config, const TlsFiles& files,
                                  Database& database) {
  const auto rows = TransactForValue(database, SqlMode::kRead, [&](SqlTransaction& transaction) {
    return ReadEvictionRows(transaction, config.node.cluster);
  });
  if (!rows.ok()) return absl::OkStatus();
  const std::string lines = absl::StrJoin(*rows, "");
  const std::string& name = config.node.name;
  if (lines.find(name) == std::string::npos) return absl::OkStatus();
  const auto authorities = Certificate::AllFromPem(files.ca_pem);
  if (!authorities.ok()) return absl::OkStatus();
  Evictions evictions;
  evictions.Add(lines, config.node.cluster, *authorities);
  return CheckNotEvicted(evictions, name, files.cert_pem);
}

}  // namespace sotto
