#include "cmd/web/login_limit.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/ascii.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr RateLimit kFailures{Duration::Seconds(10), 5};
constexpr size_t kClientsMax = 4'096;

}  // namespace

std::optional<std::string> LoginLimit::ClientOf(std::string_view address) {
  const size_t comma = address.rfind(',');
  std::string host(address.substr(comma == std::string_view::npos ? 0 : comma + 1));
  absl::StripAsciiWhitespace(&host);
  if (host.starts_with('[')) {
    host = host.substr(1, host.find(']') - 1);
  } else if (std::ranges::count(host, ':') == 1) {
    host.resize(host.find(':'));
  }
  std::optional<Endpoint> ip = ParseIp(host);
  if (!ip) return std::nullopt;
  if (!IsV4(*ip)) std::fill(ip->ip.begin() + 8, ip->ip.end(), 0);
  return ToString(*ip);
}

bool LoginLimit::MayTry(const std::string& client, Instant now) {
  const auto found = failures_.find(client);
  if (found != failures_.end()) return found->second.Wait(now, kFailures) == Duration();
  if (failures_.size() >= kClientsMax) {
    std::erase_if(failures_, [now](const auto& one) {
      return one.second.Wait(now, {kFailures.token, 1}) == Duration();
    });
  }
  return failures_.size() < kClientsMax;
}

void LoginLimit::CountFailure(const std::string& client, Instant now) {
  failures_[client].Spend(now, kFailures);
}

}  // namespace sotto
