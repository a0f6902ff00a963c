#include "gossip/server/config/check_places.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <cerrno>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/url_text.h"
#include "gossip/network/system_limits.h"
#include "gossip/network/udp_transport.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/admin_folder.h"
#include "gossip/server/config/automatic_bind.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/config/log_file.h"
#include "gossip/server/config/service_user.h"
#include "gossip/server/http/http_listener.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

std::string BindFix(const std::string& code, const Endpoint& endpoint) {
  if (code == codes::kAddressNotLocal) return "ip -brief address";
  if (code == codes::kAddressNotPermitted) return "choose a port of 1024 or higher";
  return absl::StrCat("ss -lntup sport = :", endpoint.port);
}

class AddressChecker {
 public:
  AddressChecker(const Config& config, const std::optional<std::vector<std::string>>& held,
                 bool is_running)
      : gossip_(config.gossip), http_(config.http), held_(held), is_running_(is_running) {}

  std::vector<ConfigFinding> Run() {
    CheckBind();
    CheckHttp();
    CheckAdvertise();
    CheckContacts();
    return std::move(findings_);
  }

 private:
  void Add(FindingLevel level, std::string_view key, std::string code, std::string message,
           std::string fix) {
    findings_.push_back(
        {level, std::move(code), std::string(key), std::move(message), std::move(fix)});
  }

  bool IsOurs(const std::string& address) const {
    if (!held_.has_value()) return is_running_;
    return std::find(held_->begin(), held_->end(), address) != held_->end();
  }

  // Binds each for a moment, as the node does.
  void CheckBind() {
    boost::asio::io_context io;
    for (const std::string& text : gossip_.bind) {
      const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(text);
      if (!endpoint.ok()) continue;
      const absl::Status status = CatchSystemLimits(
          [&] { return UdpTransport::Open(io.get_executor(), {*endpoint}).status(); });
      const std::string code = ErrorCode(status);
      if (status.ok() || (code == codes::kAddressInUse && IsOurs(text))) continue;
      if (code == codes::kProcessStartFailed) return;  // the start reports the limit itself
      Add(FindingLevel::kError, "gossip.bind", code, std::string(status.message()),
          code == codes::kAddressNotLocal ? LostAddressFix(LookAtThisHost(), *endpoint)
                                          : BindFix(code, *endpoint));
    }
  }

  // A sottod that runs does not say where it has this one: what is in use counts as its own.
  void CheckHttp() {
    const absl::StatusOr<Endpoint> endpoint = ParseHttpBind(http_.bind);
    if (!endpoint.ok()) return;
    const absl::StatusOr<int> listener = OpenDualStackListener(*endpoint);
    if (listener.ok()) {
      close(*listener);
      return;
    }
    if (ErrorCode(listener.status()) == codes::kProcessStartFailed) return;  // as in CheckBind
    const std::string code = ErrorCode(listener.status());
    if (code == codes::kAddressInUse && is_running_) return;
    Add(FindingLevel::kError, "http.bind", code, std::string(listener.status().message()),
        BindFix(code, *endpoint));
  }

  // What the others will be told to send to.
  void CheckAdvertise() {
    const bool is_given = !gossip_.advertise.empty();
    const std::string_view key = is_given ? "gossip.advertise" : "gossip.bind";
    const std::string fix = is_given ? "advertise = \"<an address that other nodes can reach>\""
                                     : "bind = \"<an address that other nodes can reach>\"";
    for (const std::string& text : is_given ? gossip_.advertise : gossip_.bind) {
      const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(text, kDefaultPort);
      if (!address.ok()) continue;
      if (IsWildcardHost(address->host)) {
        Add(FindingLevel::kError, key, codes::kAddressWildcard,
            absl::StrCat(text, " is a wildcard address, which other nodes cannot send to",
                         is_given ? "" : "; set gossip.advertise"),
            fix);
      } else if (IsUnroutableHost(address->host)) {
        const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(text);
        const bool refused = endpoint.ok() && IsUnroutable(*endpoint);
        Add(refused ? FindingLevel::kError : FindingLevel::kWarning, key, codes::kAddressUnroutable,
            absl::StrCat(text, " is not routable from other hosts"), fix);
      } else if (IsLoopbackHost(address->host)) {
        Add(HasOutsideContact(gossip_) ? FindingLevel::kWarning : FindingLevel::kNote, key,
            codes::kAddressLoopback,
            absl::StrCat(text, " is a loopback address, so only nodes on this host can reach it"),
            fix);
      }
    }
  }

  static bool IsIpv6(const ConfigAddress& address) {
    return address.host.find(':') != std::string::npos;
  }

  // A contact of a family that nothing is bound in can't be reached.
  void CheckContacts() {
    bool has_ipv4 = false, has_ipv6 = false;
    for (const std::string& text : gossip_.bind) {
      const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(text, kDefaultPort);
      if (!address.ok()) return;
      (IsIpv6(*address) ? has_ipv6 : has_ipv4) = true;
    }
    if (!has_ipv4 && !has_ipv6) return;
    for (const std::string& text : gossip_.join) {
      const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(text, kDefaultPort);
      if (!address.ok() || !address->is_ip) continue;
      if (IsIpv6(*address) ? has_ipv6 : has_ipv4) continue;
      Add(FindingLevel::kWarning, "gossip.join", codes::kAddressFamily,
          absl::StrCat(text, " is unreachable because gossip.bind has no ",
                       IsIpv6(*address) ? "IPv6" : "IPv4", " address"),
          "sotto explain ADDRESS_FAMILY");
    }
  }

  const Config::Gossip& gossip_;
  const Config::Http& http_;
  const std::optional<std::vector<std::string>>& held_;
  const bool is_running_;
  std::vector<ConfigFinding> findings_;
};

void CheckStateDir(const Config& config, std::vector<ConfigFinding>* findings) {
  std::string folder = config.node.state_dir;
  struct stat info{};
  // A folder that is missing will be made: then the nearest one above it counts.
  while (stat(folder.c_str(), &info) != 0 && folder != "/" && folder != ".") {
    folder = FolderOf(folder);
  }
  std::string why;
  std::string fix =
      absl::StrCat("install -d -m 0700 -o ", UserName(geteuid()), " ", config.node.state_dir);
  if (!S_ISDIR(info.st_mode)) {
    why = absl::StrCat(folder, " is not a directory");
  } else if (access(folder.c_str(), W_OK | X_OK) != 0) {
    if (errno == EROFS) {
      why = absl::StrCat(folder, " is on a read-only file system");
      fix = "Mount it read-write, or set node.state_dir to a writable directory.";
    } else {
      why = absl::StrCat("uid ", geteuid(), " does not have permission to write to ", folder);
    }
  }
  if (why.empty()) return;
  findings->push_back({FindingLevel::kError, codes::kStateUnwritable, "node.state_dir", why, fix});
}

void CheckGroup(const std::string& name, std::vector<ConfigFinding>* findings) {
  if (name.empty() || FindGroupId(name)) return;
  findings->push_back({FindingLevel::kError, codes::kAdminGroupUnknown, "admin.group",
                       absl::StrCat("group \"", name, "\" does not exist on this host"),
                       absl::StrCat("groupadd --system ", name)});
}

}  // namespace

std::vector<ConfigFinding> CheckAddresses(const Config& config,
                                          const std::optional<std::vector<std::string>>& held,
                                          bool is_running) {
  return AddressChecker(config, held, is_running).Run();
}

std::vector<ConfigFinding> CheckContactNames(
    const Config& config, const std::function<bool(const std::string& host)>& has_address) {
  std::vector<ConfigFinding> findings;
  for (const std::string& text : config.gossip.join) {
    const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(text, kDefaultPort);
    if (!address.ok() || address->is_ip || has_address(address->host)) continue;
    findings.push_back(
        {FindingLevel::kNote, codes::kContactNotResolved, "gossip.join",
         absl::StrCat("cannot resolve ", address->host, "; the node will keep retrying"),
         absl::StrCat("getent hosts ", address->host)});
  }
  return findings;
}

bool HasOutsideContact(const Config::Gossip& gossip) {
  // On a single machine, `sotto join` stores the token's DNS names beside loopback contacts.
  const bool has_loopback_contact = std::ranges::any_of(gossip.join, [](const auto& contact) {
    const absl::StatusOr<Endpoint> address = ParseEndpoint(contact);
    return address.ok() && IsLoopback(*address);
  });
  return std::ranges::any_of(gossip.join, [&](const auto& contact) {
    if (has_loopback_contact && !ParseEndpoint(contact).ok()) return false;
    return IsOutsideThisMachine(contact, gossip.bind);
  });
}

std::vector<ConfigFinding> CheckPlaces(const Config& config, std::optional<uid_t> service) {
  std::vector<ConfigFinding> findings;
  CheckStateDir(config, &findings);
  const absl::Status socket = CheckAdminPlace(config.admin.socket, service);
  if (!socket.ok()) {
    findings.push_back({FindingLevel::kError, ErrorCode(socket), "admin.socket",
                        std::string(socket.message()),
                        absl::StrCat("ls -ld ", FolderOf(config.admin.socket))});
  }
  CheckGroup(config.admin.group, &findings);
  const absl::Status log =
      config.log.file.empty() ? absl::OkStatus() : CheckLogFile(config.log.file, service);
  if (!log.ok()) {
    findings.push_back({FindingLevel::kError, ErrorCode(log), "log.file",
                        std::string(log.message()), "sotto explain " + ErrorCode(log)});
  }
  return findings;
}

}  // namespace sotto
