// crowd: simulates the other members of a large cluster for one real sottod (tools/bench/scale).
//
//   crowd CLUSTER MEMBERS CA_CERT CA_KEY CLUSTER_KEY
//
// It prints a report when it is ready, and after each command. A report is one line of JSON. A
// command is one line on standard input, and the end of the input ends the program.
//
//   report          only the counters
//   verify          also the keys that the members use, and the CAs that they trust
//   loss PERCENT    drops that share of the datagrams from now on
//   CHANGE MEMBER   a change of churn.h
#include <unistd.h>

#include <boost/asio/buffer.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <exception>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/ca_rotation.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "tools/bench/crowd/certificate_queries.h"
#include "tools/bench/crowd/churn.h"
#include "tools/bench/crowd/datagrams.h"
#include "tools/bench/crowd/key_queries.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/queries.h"
#include "tools/bench/crowd/sockets.h"
#include "tools/bench/crowd/streams.h"

namespace sotto::crowd {
namespace {

// Counts the members by key and by CA. A member counts for its CA only if it trusts no other.
void AddCredentials(Members& members, boost::json::object* report) {
  std::map<std::string, uint64_t> keys;
  std::map<std::string, uint64_t> cas;
  for (const Member& member : members.all()) {
    ++keys[ToString(member.ring.sealing()->id())];
    const std::vector<CertificateRef>& trusted = member.trust->authorities();
    if (trusted.size() == 1 && trusted[0]->sha256() == member.ca->sha256()) {
      ++cas[CaFingerprint(*member.ca)];
    }
  }
  (*report)["keys"] = boost::json::object(keys.begin(), keys.end());
  (*report)["cas"] = boost::json::object(cas.begin(), cas.end());
}

void PrintReport(Members& members, bool verifies) {
  const Counters& counters = members.counters;
  boost::json::object report{{"contact", ToString(members.all()[0].signer.addresses[0])},
                             {"bytes_from_node", counters.bytes_from_node},
                             {"bytes_to_node", counters.bytes_to_node},
                             {"probes", counters.probes},
                             {"probes_late", counters.probes_late},
                             {"suspicions", counters.suspicions},
                             {"deaths", counters.deaths},
                             {"queries", counters.queries},
                             {"answers", counters.answers},
                             {"answers_resent", counters.answers_resent},
                             {"fetches", counters.fetches},
                             {"lost", counters.lost},
                             {"joined_ns", counters.joined_ns}};
  if (verifies) AddCredentials(members, &report);
  std::cout << boost::json::serialize(report) << std::endl;
}

void RunCommand(const std::string& line, Datagrams& datagrams, Churn& churn) {
  const std::pair<std::string, std::string> words = absl::StrSplit(line, ' ');
  if (line == "report" || line == "verify") return;
  if (uint64_t percent = 0; words.first == "loss" && absl::SimpleAtoi(words.second, &percent)) {
    return datagrams.set_loss_percent(percent);
  }
  const absl::Status status = churn.Apply(words.first, words.second);
  if (status.ok()) return;
  std::cerr << "crowd: " << Describe(status) << "\n";
  _exit(1);
}

void Simulate(Members& members, Sockets& sockets) {
  Datagrams datagrams(members, sockets);
  Streams streams(members, sockets);
  Churn churn(members, sockets, datagrams);
  Queries queries(members, sockets, datagrams);
  KeyQueries keys(members, sockets, queries, streams);
  CertificateQueries ca(members, sockets, datagrams, queries, streams);
  queries.Register(kKeysQueryName, std::bind_front(&KeyQueries::Handle, &keys));
  queries.Register(kEvictedQueryName, std::bind_front(&CertificateQueries::OnRecord, &ca));
  queries.Register(kCertificateDueQueryName, std::bind_front(&CertificateQueries::OnDue, &ca));
  queries.Register(kCertificateQueryName, std::bind_front(&CertificateQueries::OnCertificate, &ca));
  datagrams.Start([&queries](const StatementRef& query) { queries.OnQuery(query); });
  streams.Start();
  boost::asio::posix::stream_descriptor input(sockets.io, STDIN_FILENO);
  std::string unread;
  std::function<void()> next;
  const auto on_line = [&](const boost::system::error_code& ended, size_t size) {
    // Connections may be open on two threads, so nothing is destroyed.
    if (ended) _exit(0);
    const std::string line = unread.substr(0, size - 1);
    unread.erase(0, size);
    RunCommand(line, datagrams, churn);
    PrintReport(members, line == "verify");
    next();
  };
  next = [&] {
    boost::asio::async_read_until(input, boost::asio::dynamic_buffer(unread), '\n', on_line);
  };
  PrintReport(members, false);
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
