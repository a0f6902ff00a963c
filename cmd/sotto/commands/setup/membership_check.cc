#include "cmd/sotto/commands/setup/membership_check.h"

#include <algorithm>
#include <string_view>
#include <thread>

#include "cmd/api/client/api_client.h"
#include "gossip/base/coded_error.h"

namespace sotto::cli {
namespace {

constexpr double kSeedsContactedWithinS = 4;

template <typename Rows>
bool ListsCode(const Rows& rows, std::string_view code) {
  return std::ranges::any_of(rows, [code](const auto& row) { return row.code == code; });
}

// A node that has just started cannot know yet.
bool MayHavePeerWithOtherSecrets(const api::Status& status) {
  if (status.up_s < kSeedsContactedWithinS) return true;
  if (ListsCode(status.notes, codes::kKeySplit)) return true;
  return ListsCode(status.notes, codes::kPeersRefused) &&
         (ListsCode(status.refusals, codes::kCertUntrusted) ||
          ListsCode(status.refusals, codes::kKeyMismatch));
}

bool ReachesMemberOverTls(const api::ApiClient& client, bool needs_issuer,
                          std::chrono::steady_clock::time_point end) {
  const auto members = client.Call(api::kGetMemberCerts);
  return members.ok() && std::ranges::any_of(members->data, [&](const api::MemberCertificate& row) {
           const bool is_issuer = row.ca_key == "yes";
           if (row.state != "alive" || (needs_issuer && !is_issuer)) return false;
           if (row.self) return is_issuer;
           if (std::chrono::steady_clock::now() >= end) return false;
           // A host that was just evicted still lists the others as alive.
           const auto ping = client.Call(api::kGetPing, {.name = row.member, .timeout_s = 5});
           return ping.ok() && ping->data.tcp_s.has_value();
         });
}

}  // namespace

bool ReachesIssuer(const Config& config) {
  return ReachesMemberOverTls(api::ApiClient(config.admin.socket, 8), /*needs_issuer=*/true,
                              std::chrono::steady_clock::time_point::max());
}

bool AwaitMembership(const Config& config, std::chrono::seconds within) {
  const api::ApiClient client(config.admin.socket, 8);
  const auto end = std::chrono::steady_clock::now() + within;
  while (std::chrono::steady_clock::now() < end) {
    if (const auto status = client.Call(api::kGetStatus); status.ok()) {
      if (ListsCode(status->data.notes, codes::kEvicted)) return false;
      const bool needs_issuer = MayHavePeerWithOtherSecrets(status->data);
      if (ReachesMemberOverTls(client, needs_issuer, end)) return true;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(250));
  }
  return false;
}

}  // namespace sotto::cli
