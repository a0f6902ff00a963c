// Offers a cache instance, and prints which instance owns each key that it reads.
//   shard DIRECTORY BIND [SEED...]   DIRECTORY holds pki/ and state/, as in docs/library-calls.md
#include <sotto/node.h>
#include <sotto/store.h>

#include <chrono>
#include <iostream>
#include <string>

int main(int argc, char** argv) {
  if (argc < 3) return 2;
  sotto::NodeOptions options = sotto::NodeOptions::Local();
  options.bind = {argv[2]};
  options.join.assign(argv + 3, argv + argc);
  options.services = {{.name = "cache", .port = 11211}};
  const absl::Status loaded = LoadNodeFiles(sotto::NodeFiles::In(argv[1]), &options);
  auto node = loaded.ok() ? sotto::Node::Start(options) : loaded;
  if (!node.ok()) {
    std::cerr << sotto::Describe(node.status()) << std::endl;
    return 1;
  }
  std::cout << "listening on " << ToString((*node)->View()->bound.front()) << std::endl;
  const auto watch = (*node)->WatchState(sotto::WatchService("cache", [](const auto& instances) {
    std::cout << "instances: " + std::to_string(instances.size()) + "\n" << std::flush;
  }));
  for (std::string key; std::getline(std::cin, key);) {
    const auto placement = (*node)->State()->Owners("cache", key);
    const std::string owner =
        placement.ok() ? placement->owners.front().member : sotto::Describe(placement.status());
    std::cout << key + " -> " + owner + "\n" << std::flush;
  }
  return (*node)->Leave(std::chrono::seconds(5)).ok() ? 0 : 1;
}
