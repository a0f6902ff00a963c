// catalogd runs the catalog as a full cluster member. The `sotto` CLI operates it.
#include <sotto/server.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <csignal>
#include <iostream>
#include <string>

#include "catalog.h"
#include "file_database.h"

namespace {

void PrintIfError(const absl::Status& status) {
  if (!status.ok()) std::cerr << sotto::DescribeWithAdvice(status) << "\n";
}

// SIGUSR1 asks for a planned restart, during which the node stays a member.
std::atomic<bool> is_restarting = false;

void StopForRestart(int /*signal*/) {
  is_restarting = true;
  kill(getpid(), SIGTERM);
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

// Runs until SIGTERM, SIGINT or `sotto leave`. The catalog's destructor releases its lock.
absl::Status RunCatalog(sotto::Server& server, Database& database) {
  sotto::Cluster& cluster = server.agent().cluster();
  const auto catalog = Catalog::Start(cluster, database);
  if (!catalog.ok()) return catalog.status();
  {
    const auto requests = ServeRequests(cluster, **catalog);
    while (!server.WaitForStop(std::chrono::seconds(1))) PrintIfError((*catalog)->Tick());
  }
  (*catalog)->Finish();  // no request can write any more
  return absl::OkStatus();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: catalogd SOTTOD_TOML DATA_DIRECTORY\n";
    return 2;
  }
  std::signal(SIGUSR1, StopForRestart);
  const auto server = sotto::Server::Start(
      {.config_file = argv[1], .log = sotto::StderrLog(), .handle_signals = true});
  PrintIfError(server.status());
  if (!server.ok()) return 1;

  FileDatabase database(argv[2]);
  const absl::Status status = RunCatalog(**server, database);
  PrintIfError(status);

  // The stop succeeds even if other members are unreachable.
  const std::chrono::seconds timeout(5);
  PrintIfError(is_restarting ? (*server)->PrepareRestart(timeout) : (*server)->Leave(timeout));
  return status.ok() ? 0 : 1;
}
