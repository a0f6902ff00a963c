#include "cmd/demo/web_server.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netinet/in.h>
#include <resolv.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/subprocess.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

Endpoint WebAddress(const std::string& ip, uint16_t port) {
  return {ParseIp(ip).value_or(Endpoint()).ip, port};
}

// Runs in the child after fork, so it allocates nothing.
[[noreturn]] void ServePage(int listener, std::string_view response, pid_t parent) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent || dup2(listener, STDIN_FILENO) < 0) _exit(1);
  closefrom(STDIN_FILENO + 1);
  while (true) {
    const Descriptor client(accept(STDIN_FILENO, nullptr, nullptr));
    std::array<char, 4096> request{};
    if (recv(client.get(), request.data(), request.size(), 0) <= 0) continue;
    send(client.get(), response.data(), response.size(), MSG_NOSIGNAL);
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<DemoWebServer>> DemoWebServer::Start(const std::string& ip,
                                                                    uint16_t port,
                                                                    const std::string& body) {
  const Descriptor listener(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const bool listens = BindSocket(listener.get(), WebAddress(ip, port)) == 0 &&
                       listen(listener.get(), SOMAXCONN) == 0;
  const std::optional<Endpoint> bound = listens ? LocalEndpoint(listener.get()) : std::nullopt;
  if (!bound) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kLabNoAddress,
                      absl::StrCat("cannot listen on ", ip, ":", port, ": ", std::strerror(errno)));
  }
  const std::string response =
      absl::StrCat("HTTP/1.0 200 OK\r\nContent-Length: ", body.size(), "\r\n\r\n", body);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0) ServePage(listener.get(), response, parent);
  if (pid < 0) {
    return CodedError(absl::StatusCode::kInternal, codes::kProcessStartFailed,
                      absl::StrCat("cannot start a web server: ", std::strerror(errno)));
  }
  return std::unique_ptr<DemoWebServer>(new DemoWebServer(pid, bound->port));
}

DemoWebServer::~DemoWebServer() {
  kill(pid_, SIGKILL);
  WaitForSubprocess(pid_);
}

std::optional<std::string> FetchPage(const std::string& ip, uint16_t port) {
  const Descriptor server(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const timeval limit{.tv_sec = 2};
  setsockopt(server.get(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  constexpr std::string_view kRequest = "GET / HTTP/1.0\r\n\r\n";
  if (ConnectSocket(server.get(), WebAddress(ip, port)) != 0 ||
      send(server.get(), kRequest.data(), kRequest.size(), MSG_NOSIGNAL) < 0) {
    return std::nullopt;
  }
  std::array<char, 512> buffer{};
  const ssize_t size = recv(server.get(), buffer.data(), buffer.size(), MSG_WAITALL);
  const std::string_view response(buffer.data(), size < 0 ? 0 : static_cast<size_t>(size));
  const size_t head_end = response.find("\r\n\r\n");
  if (!response.starts_with("HTTP/1.0 200 ") || head_end == response.npos) return std::nullopt;
  return std::string(response.substr(head_end + 4));
}

std::vector<std::string> LookUpAddresses(const std::string& name, const std::string& server_ip,
                                         uint16_t server_port) {
  struct __res_state resolver{};
  if (res_ninit(&resolver) != 0) return {};
  // res_nclose frees the IPv6 servers of resolv.conf only up to this count.
  const int configured = std::exchange(resolver.nscount, 1);
  resolver.nsaddr_list[0] = ToSockaddrV4(WebAddress(server_ip, server_port));
  resolver.retrans = 1;
  std::array<unsigned char, NS_PACKETSZ> reply{};
  const int size = res_nquery(&resolver, name.c_str(), ns_c_in, ns_t_a, reply.data(), reply.size());
  resolver.nscount = configured;
  res_nclose(&resolver);
  std::vector<std::string> addresses;
  ns_msg message{};
  if (size < 0 || size > NS_PACKETSZ || ns_initparse(reply.data(), size, &message) != 0) return {};
  for (ns_rr record{};
       ns_parserr(&message, ns_s_an, static_cast<int>(addresses.size()), &record) == 0;) {
    std::array<char, INET_ADDRSTRLEN> text{};
    if (record.rdlength != sizeof(in_addr)) return {};
    addresses.emplace_back(inet_ntop(AF_INET, record.rdata, text.data(), text.size()));
  }
  return addresses;
}

}  // namespace sotto
