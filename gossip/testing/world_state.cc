// Member state and certificates in the simulator: disks, state syncs, renewals and evictions.
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/testing/fake_signer.h"
#include "gossip/testing/world.h"
#include "gossip/testing/world_internal.h"

namespace sotto::sim {

void World::SetState(uint32_t index, StateEntries entries) {
  Node& node = At(index);
  node.disk_state = entries;
  Input(node, "write", [&entries](Protocol& core, Instant now) {
    core.SetState(now, std::make_shared<const StateEntries>(std::move(entries)));
  });
}

const StateEntries& World::stored_state(uint32_t node) const { return At(node).disk_state; }
const World::Documents& World::documents(uint32_t node) const { return At(node).documents; }
bool World::is_state_ready(uint32_t node) const { return At(node).is_state_ready; }

void World::ReportState(Node& node, const Action& action) {
  const auto* changed = std::get_if<StateChanged>(&action);
  if (changed == nullptr) {
    node.is_state_ready = std::get<StateReady>(action).ready;
    Note(node, node.is_state_ready ? "state ready" : "state not ready", kNobody);
  } else if (const StateDocument& document = changed->document; document.entries) {
    node.documents[document.member] = document;
    Mix(document.version);
    Note(node, document.visible ? "shows" : "hides", kNobody, nullptr,
         document.member + " version " + Show(Incarnation(document.version)));
  } else {
    node.documents.erase(document.member);
    Note(node, "drops", kNobody, nullptr, document.member);
  }
  if (state_watcher_) state_watcher_(node.index, action);
}

void World::CountMessages(const Packet& packet) {
  for (const Message& message : packet.messages) {
    counters_.message_bytes += WireSizeMax(message);
    counters_.acks += std::holds_alternative<Ack>(message);
    if (std::holds_alternative<StateDelta>(message)) counters_.state_bytes += WireSizeMax(message);
    if (std::holds_alternative<EndedProcesses>(message)) {
      counters_.ended_bytes += WireSizeMax(message);
    }
  }
  for (const StatementRef& statement : packet.statements) {
    if (statement->state) counters_.state_bytes += WireSizeMax(*statement);
  }
}

// ---- state syncs --------------------------------------------------------------------------------

void World::ServerGetsState(const std::shared_ptr<Exchange>& exchange, StateExchange request) {
  const Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  std::erase_if(request.documents, [&server](const auto& one) { return server.Rejects(one.head); });
  StateExchange answer;
  Input(server, "state", [&](Protocol& core, Instant now) {
    answer = core.AnswerStateExchange(now, client.AsSource(), request);
  });
  Continue(exchange, 1, [this, exchange, answer] { ClientGetsState(exchange, answer); });
}

void World::ClientGetsState(const std::shared_ptr<Exchange>& exchange, StateExchange answer) {
  Node& client = At(exchange->client);
  const Node& server = At(exchange->server);
  std::erase_if(answer.documents, [&client](const auto& one) { return client.Rejects(one.head); });
  std::optional<StateExchange> request;
  Input(client, "state", [&](Protocol& core, Instant now) {
    request = core.ContinueStateExchange(now, server.AsSource(), answer);
  });
  if (!request) return Finish(exchange, SyncOutcome::kEqual, true);
  Continue(exchange, 1, [this, exchange, request] { ServerGetsState(exchange, *request); });
}

// ---- certificates -------------------------------------------------------------------------------

void World::RenewCertificate(uint32_t index) {
  Node& node = At(index);
  ++node.certificate;
  Input(node, "renew",
        [&node](Protocol& core, Instant now) { core.Reannounce(now, node.identity.addresses); });
}

void World::Evict(uint32_t index, Duration spread) {
  Node& node = At(index);
  Crash(index);
  std::vector<Hash256> certificates;
  for (uint32_t number = 0; number <= node.certificate; ++number) {
    certificates.push_back(testing::FakeCertificate(node.name, number));
  }
  ++node.certificate;
  node.disk_boot = 0;
  node.disk_state.clear();
  node.revoked.insert(certificates.begin(), certificates.end());
  for (const auto& other : nodes_) {
    if (other->index == index) continue;
    After(choices_.Between(Duration(), spread),
          [this, &at = *other, name = node.name, certificates] { Revoke(at, name, certificates); });
  }
}

void World::Revoke(Node& at, const std::string& member, const std::vector<Hash256>& certificates) {
  at.revoked.insert(certificates.begin(), certificates.end());
  const auto apply = [this, &at, member, certificates] {
    Input(at, "revoke", [&](Protocol& core, Instant now) {
      core.HandleTimeout(now);
      Drain(at);  // earlier events must not be checked as if they followed the rejection
      core.HandleUntrusted(now, certificates);
      const std::optional<MemberInfo> row = core.Find(member);
      if (row && !row->owner) invariants_.OnRejected(at.index, member);
    });
  };
  if (at.paused) return at.held_results.push_back(apply);
  apply();
}

}  // namespace sotto::sim
