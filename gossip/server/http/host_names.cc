#include "gossip/server/http/host_names.h"

#include <netinet/in.h>
#include <resolv.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/url_text.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

// Returns "gw-1.internal" for "GW-1.internal.:7951", and "::1" for "[::1]:7951".
std::string HostOf(std::string_view header) {
  if (header.starts_with('[')) {
    const size_t end = header.find(']');
    return end == std::string_view::npos ? "" : std::string(header.substr(1, end - 1));
  }
  std::string host = absl::AsciiStrToLower(std::string(header.substr(0, header.find(':'))));
  if (host.ends_with('.')) host.pop_back();
  return host;
}

std::vector<std::string> SearchedDomains() {
  std::vector<std::string> out;
  struct __res_state state{};
  if (res_ninit(&state) != 0) return out;
  for (char* const* domain = state.dnsrch; *domain != nullptr; ++domain) out.emplace_back(*domain);
  res_nclose(&state);
  return out;
}

}  // namespace

HostNames::HostNames(std::vector<std::string> names) : names_(std::move(names)) {
  for (std::string& name : names_) absl::AsciiStrToLower(&name);
}

bool HostNames::Allows(std::string_view header) const {
  if (header.empty()) return true;
  const std::string host = HostOf(header);
  if (host.empty()) return false;
  if (IsLoopbackHost(host) || ParseIp(host).has_value()) return true;
  return std::any_of(names_.begin(), names_.end(), [&host](std::string_view name) {
    if (!name.starts_with("*.")) return name == host;
    return host.size() > name.size() - 1 && host.ends_with(name.substr(1));
  });
}

std::vector<std::string> NamesOfThisHost(const std::vector<std::string>& own,
                                         std::vector<std::string> domains) {
  std::vector<std::string> names = own;
  char host[256] = {};
  if (gethostname(host, sizeof host - 1) == 0 && host[0] != '\0') names.emplace_back(host);
  for (std::string& domain : SearchedDomains()) domains.push_back(std::move(domain));
  std::vector<std::string> out;
  for (const std::string& name : names) {
    out.push_back(name);
    const std::string first = name.substr(0, name.find('.'));
    if (first != name) out.push_back(first);
    for (const std::string& domain : domains) {
      if (!domain.empty() && domain != ".") out.push_back(absl::StrCat(first, ".", domain));
    }
  }
  return out;
}

}  // namespace sotto
