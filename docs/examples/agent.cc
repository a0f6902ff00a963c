// agent DIR NAME BIND [TOKEN]: a cluster member that prints events until standard input ends.
#include <sotto/agent.h>

#include <iostream>
#include <limits>

int main(int argc, char** argv) {
  if (argc < 4) return 2;
  sotto::AgentOptions options;
  options.node.state_dir = argv[1];
  options.node.name = argv[2];
  options.gossip.bind = {argv[3]};        // "10.0.3.11:7950": UDP and TCP
  if (argc > 4) options.token = argv[4];  // from `sotto invite`; only the first start needs it
  options.on_event = [](sotto::Agent&, const sotto::Event& event, const sotto::NodeView&) {
    std::cout << event.member << " " << ToString(event.kind) << std::endl;
  };
  const auto agent = sotto::Agent::Start(options);
  if (!agent.ok()) {
    std::cerr << sotto::Describe(agent.status()) << std::endl;
    return 1;
  }
  std::cin.ignore(std::numeric_limits<std::streamsize>::max());
  return (*agent)->Leave(std::chrono::seconds(5)).ok() ? 0 : 1;
}
