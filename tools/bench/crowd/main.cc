// crowd: simulates the other members of a large cluster for one real sottod (tools/bench/scale).
//
//   crowd CLUSTER MEMBERS CA_CERT CA_KEY CLUSTER_KEY
//
// It prints a report when it is ready, and after each command. A report is one line of JSON. A
// command is one character on standard input: `u` changes a random member's tags, and any other
// only asks for the report. The end of the input ends the program.
#include <unistd.h>

#include <boost/asio/buffer.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <exception>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/status_macros.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "tools/bench/crowd/datagrams.h"
#include "tools/bench/crowd/key_queries.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/sockets.h"
#include "tools/bench/crowd/streams.h"

namespace sotto::crowd {
namespace {

void PrintReport(Members& members) {
  std::map<KeyId, uint64_t> users;
  for (const Member& member : members.all()) ++users[member.ring.sealing()->id()];
  boost::json::object keys_in_use;
  for (const auto& [id, count] : users) keys_in_use[ToString(id)] = count;
  const Counters& counters = members.counters;
  const boost::json::object report{{"contact", ToString(members.all()[0].signer.addresses[0])},
                                   {"keys_in_use", keys_in_use},
                                   {"bytes_from_node", counters.bytes_from_node},
                                   {"bytes_to_node", counters.bytes_to_node},
                                   {"probes", counters.probes},
                                   {"probes_late", counters.probes_late},
                                   {"suspicions", counters.suspicions},
                                   {"deaths", counters.deaths},
                                   {"queries", counters.queries},
                                   {"answers", counters.answers},
                                   {"answers_resent", counters.answers_resent},
                                   {"key_fetches", counters.key_fetches},
                                   {"key_fetches_failed", counters.key_fetches_failed},
                                   {"joined_ns", counters.joined_ns}};
  std::cout << boost::json::serialize(report) << std::endl;
}

void Simulate(Members& members, Sockets& sockets) {
  Datagrams datagrams(members, sockets);
  Streams streams(members, sockets);
  KeyQueries queries(members, sockets, datagrams, streams);
  datagrams.Start([&queries](const StatementRef& query) { queries.OnQuery(query); });
  streams.Start();
  boost::asio::posix::stream_descriptor input(sockets.io, STDIN_FILENO);
  char command = 0;
  std::function<void()> next = [&] {
    PrintReport(members);
    input.async_read_some(boost::asio::buffer(&command, 1),
                          [&](const boost::system::error_code& ended, size_t /*size*/) {
                            // Connections may be open on two threads, so nothing is destroyed.
                            if (ended) _exit(0);
                            if (command == 'u') datagrams.Update(members.Random());
                            next();
                          });
  };
  next();
  sockets.io.run();
}

absl::Status Run(const std::vector<std::string>& arguments) {
  size_t count = 0;
  if (arguments.size() != 5 || !absl::SimpleAtoi(arguments[1], &count) || count == 0 ||
      count > Members::kMax) {
    return absl::InvalidArgumentError(
        "usage: crowd CLUSTER MEMBERS CA_CERT CA_KEY CLUSTER_KEY, with 1 to " +
        std::to_string(Members::kMax) + " members");
  }
  PemPair authority;
  SOTTO_ASSIGN_OR_RETURN(authority.certificate_pem, ReadPlainFile(arguments[2]));
  SOTTO_ASSIGN_OR_RETURN(authority.key_pem, ReadPlainFile(arguments[3]));
  SOTTO_ASSIGN_OR_RETURN(const std::string key_text, ReadPlainFile(arguments[4]));
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef imported,
                         ParseClusterKeyText(key_text, arguments[0], KeyPolicy()));
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, WithGeneration(imported, 1));
  Sockets sockets;
  SOTTO_ASSIGN_OR_RETURN(
      const std::unique_ptr<Members> members,
      Members::Create(count, authority, key, sockets.tcp.local_endpoint().port()));
  Simulate(*members, sockets);
  return absl::OkStatus();
}

}  // namespace
}  // namespace sotto::crowd

int main(int argc, char** argv) {
  try {
    const absl::Status status = sotto::crowd::Run({argv + 1, argv + argc});
    if (status.ok()) return 0;
    std::cerr << "crowd: " << sotto::Describe(status) << "\n";
  } catch (const std::exception& error) {
    std::cerr << "crowd: " << error.what() << "\n";
  }
  return 1;
}
