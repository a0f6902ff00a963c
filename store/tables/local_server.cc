#include "store/tables/local_server.h"

#include <algorithm>
#include <optional>

#include "absl/status/statusor.h"
#include "sotto/endpoint_text.h"
#include "store/cluster_key.h"
#include "store/sql/store_url.h"

namespace sotto {

bool IsLocalServer(std::string_view text) {
  const absl::StatusOr<StoreUrl> url = ParseStoreUrl(text);
  const auto is_local = [](const StoreHost& host) {
    const std::optional<Endpoint> ip = ParseIp(host.name);
    return ip ? IsLoopback(*ip) : !IsOutsideThisMachine(host.name, {});
  };
  // A URL without a host uses a Unix socket.
  return url.ok() && url->dialect != SqlDialect::kSqlite &&
         std::all_of(url->hosts.begin(), url->hosts.end(), is_local);
}

}  // namespace sotto
