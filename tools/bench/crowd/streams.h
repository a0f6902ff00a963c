// The TLS connections between the simulated members and the real node: state syncs and key fetches.
//
// Threads: the event loop of `sockets`. Fetches run on a second thread, so that hundreds of
// handshakes do not delay the members' acks. Ownership: both arguments are borrowed.
#ifndef SOTTO_TOOLS_BENCH_CROWD_STREAMS_H_
#define SOTTO_TOOLS_BENCH_CROWD_STREAMS_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/sockets.h"

namespace sotto::crowd {

class Streams {
 public:
  Streams(Members& members, Sockets& sockets) : members_(members), sockets_(sockets) {}
  ~Streams() { fetcher_.stop(); }

  // Starts to serve the node's connections.
  void Start();
  // Syncs with the node, and takes its cluster record and the keys that it offers.
  void Fetch(Member& member);

 private:
  boost::asio::awaitable<void> Accept();

  Members& members_;
  Sockets& sockets_;
  StreamSequences sequences_;
  boost::asio::thread_pool fetcher_{1};
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_STREAMS_H_
