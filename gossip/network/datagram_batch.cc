#include "gossip/network/datagram_batch.h"

#include <memory>

#include "gossip/base/socket_address.h"

namespace sotto {

DatagramBatch& DatagramBatch::Mine() {
  // On the heap, because every new thread would otherwise zero 35 KB of thread-local storage.
  thread_local const auto batch = std::make_unique_for_overwrite<DatagramBatch>();
  return *batch;
}

size_t DatagramBatch::Receive(int socket) {
  for (size_t i = 0; i < unprepared_; ++i) {
    parts_[i] = {buffers_[i].data(), buffers_[i].size()};
    messages_[i] = {};
    messages_[i].msg_hdr.msg_name = &senders_[i];
    messages_[i].msg_hdr.msg_namelen = sizeof(senders_[i]);
    messages_[i].msg_hdr.msg_iov = &parts_[i];
    messages_[i].msg_hdr.msg_iovlen = 1;
  }
  const int received = recvmmsg(socket, messages_.data(), kDatagramsMax, MSG_DONTWAIT, nullptr);
  const size_t count = received > 0 ? static_cast<size_t>(received) : 0;
  unprepared_ = count;
  return count;
}

Endpoint DatagramBatch::sender(size_t i) const {
  return FromSockaddr(reinterpret_cast<const sockaddr*>(&senders_[i])).value_or(Endpoint());
}

}  // namespace sotto
