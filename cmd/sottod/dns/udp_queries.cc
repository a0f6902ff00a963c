#include "cmd/sottod/dns/udp_queries.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <cstdint>
#include <cstring>
#include <span>
#include <vector>

namespace sotto::dns {
namespace {

constexpr size_t kUdpBatchSize = 32;

struct UdpQuery {
  std::array<uint8_t, kQueryBytesMax + 1> bytes;  // the extra byte reveals an oversized query
  sockaddr_storage client;
  iovec part;
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in6_pktinfo))> destination;
  std::vector<uint8_t> reply;
};

// The route to the client can use another interface than the query did.
// Takes a pointer, because clang 22 assumes that no data follows the target of a reference.
void ClearInterface(cmsghdr* control) {
  if (control->cmsg_level == IPPROTO_IP) {
    in_pktinfo info;
    std::memcpy(&info, CMSG_DATA(control), sizeof info);
    info.ipi_ifindex = 0;
    std::memcpy(CMSG_DATA(control), &info, sizeof info);
  } else {
    in6_pktinfo info;
    std::memcpy(&info, CMSG_DATA(control), sizeof info);
    if (!IN6_IS_ADDR_LINKLOCAL(&info.ipi6_addr)) info.ipi6_ifindex = 0;
    std::memcpy(CMSG_DATA(control), &info, sizeof info);
  }
}

// A reply that cannot be sent is dropped, and the following ones are still sent.
void SendUdpReplies(int socket, std::span<mmsghdr> replies) {
  while (!replies.empty()) {
    const int sent =
        sendmmsg(socket, replies.data(), static_cast<unsigned>(replies.size()), MSG_DONTWAIT);
    replies = replies.subspan(sent > 0 ? static_cast<size_t>(sent) : 1);
  }
}

}  // namespace

void ReportDestinations(int socket, bool is_v4) {
  const int on = 1;
  setsockopt(socket, is_v4 ? IPPROTO_IP : IPPROTO_IPV6, is_v4 ? IP_PKTINFO : IPV6_RECVPKTINFO, &on,
             sizeof on);
}

void AnswerUdpQueries(int socket, Responder& responder) {
  std::array<UdpQuery, kUdpBatchSize> queries;
  std::array<mmsghdr, kUdpBatchSize> messages{};
  for (size_t i = 0; i < kUdpBatchSize; ++i) {
    UdpQuery& query = queries[i];
    query.part = {query.bytes.data(), query.bytes.size()};
    msghdr& header = messages[i].msg_hdr;
    header.msg_name = &query.client;
    header.msg_namelen = sizeof query.client;
    header.msg_iov = &query.part;
    header.msg_iovlen = 1;
    header.msg_control = query.destination.data();
    header.msg_controllen = sizeof query.destination;
  }
  const int count = recvmmsg(socket, messages.data(), kUdpBatchSize, MSG_DONTWAIT, nullptr);
  if (count < 0) return;
  size_t replies = 0;
  for (size_t i = 0; i < static_cast<size_t>(count); ++i) {
    std::vector<uint8_t>& reply = queries[i].reply;
    reply = responder.Answer({queries[i].bytes.data(), messages[i].msg_len}, Transport::kUdp);
    if (reply.empty()) continue;
    queries[i].part = {reply.data(), reply.size()};
    // sendmmsg takes the query's destination as the source of the reply.
    msghdr& header = messages[i].msg_hdr;
    if (cmsghdr* control = CMSG_FIRSTHDR(&header)) ClearInterface(control);
    messages[replies++] = messages[i];
  }
  SendUdpReplies(socket, {messages.data(), replies});
}

}  // namespace sotto::dns
