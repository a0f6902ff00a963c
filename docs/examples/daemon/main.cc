// catalogd runs the catalog as a full cluster member. The `sotto` CLI operates it.
#include <sotto/server.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <iostream>
#include <string>

#include "catalog.h"
#include "file_database.h"

namespace {

void PrintIfError(const absl::Status& status) {
  if (!status.ok()) std::cerr << sotto::Describe(status) << "\n";
}

sigset_t BlockSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, SIGUSR1}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  return signals;
}

// A request is KEY or KEY=VALUE.
std::string HandleRequest(Catalog& catalog, const std::string& request) {
  if (const size_t equals = request.find('='); equals != std::string::npos) {
    return catalog.Set(request.substr(0, equals), request.substr(equals + 1)).ToString();
  }
  const absl::StatusOr<std::string> value = catalog.Get(request);
  return value.ok() ? *value : value.status().ToString();
}

// `sotto query catalog REQUEST` is a placeholder for your API. Serve a real one on your threads,
// because sotto's callbacks run one at a time.
auto ServeRequests(sotto::Cluster& cluster, Catalog& catalog) {
  const auto on_item = [&cluster, &catalog](const sotto::WatchItem& item) {
    const auto* query = std::get_if<sotto::ReceivedQuery>(&item.body);
    // Other queries are left to the operator's handlers, and time out if there is none.
    if (!query || query->name != "catalog") return;
    cluster.Answer(query->id, HandleRequest(catalog, query->payload)).IgnoreError();
  };
  return cluster.Watch(on_item, {.answers_queries = true});
}

// Returns the signal that stopped the catalog. The catalog's destructor releases its lock.
absl::StatusOr<int> RunCatalog(sotto::Server& server, Database& database, const sigset_t& signals) {
  sotto::Cluster& cluster = server.agent().cluster();
  const auto catalog = Catalog::Start(cluster, database);
  if (!catalog.ok()) return catalog.status();
  const auto requests = ServeRequests(cluster, **catalog);

  while (true) {
    const timespec one_second = {.tv_sec = 1, .tv_nsec = 0};
    const int signal = sigtimedwait(&signals, nullptr, &one_second);
    if (signal > 0 && signal != SIGHUP) return signal;
    if (signal == SIGHUP) PrintIfError(server.Reload());
    PrintIfError((*catalog)->Tick());
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: catalogd SOTTOD_TOML DATA_DIRECTORY\n";
    return 2;
  }
  // Block the signals first, because the server's threads inherit the mask.
  const sigset_t signals = BlockSignals();
  const auto stop = [] { kill(getpid(), SIGTERM); };  // after `sotto leave`
  const auto server = sotto::Server::Start({.config_file = argv[1], .on_left = stop});
  PrintIfError(server.status());
  if (!server.ok()) return 1;

  FileDatabase database(argv[2]);
  const absl::StatusOr<int> signal = RunCatalog(**server, database, signals);
  PrintIfError(signal.status());
  if (!signal.ok()) return 1;

  // SIGUSR1 is a planned restart, so the node stays a member. The stop succeeds even if other
  // members are unreachable.
  const std::chrono::seconds timeout(5);
  PrintIfError(*signal == SIGUSR1 ? (*server)->PrepareRestart(timeout) : (*server)->Leave(timeout));
}
