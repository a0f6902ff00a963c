// What members of the world say: user events, queries, answers.
#include <utility>

#include "gossip/testing/world.h"
#include "gossip/testing/world_internal.h"

namespace sotto::sim {

bool World::FinishSay(Node& node, const Say& say) {
  if (say.result.verdict != SayVerdict::kOk) return false;
  if (!say.draft) return true;
  node.last_said = Sign(node, "say", *say.draft);
  return true;
}

std::optional<Hash256> World::SignAndSend(uint32_t index, const char* what,
                                          const std::function<Say(Protocol&, Instant)>& prepare) {
  bool is_sent = false;
  Node& node = At(index);
  Input(node, what,
        [&](Protocol& core, Instant now) { is_sent = FinishSay(node, prepare(core, now)); });
  if (!is_sent) return std::nullopt;
  return node.last_said;
}

bool World::SendEvent(uint32_t index, const std::string& name, const std::string& payload) {
  const auto prepare = [&](Protocol& core, Instant now) {
    return core.PrepareEvent(now, name, payload, true);
  };
  return SignAndSend(index, "event", prepare).has_value();
}

std::optional<Hash256> World::Query(uint32_t index, const QueryRequest& request) {
  return SignAndSend(index, "query",
                     [&](Protocol& core, Instant now) { return core.PrepareQuery(now, request); });
}

bool World::Answer(uint32_t index, const Hash256& query, std::optional<std::string_view> payload) {
  const auto prepare = [&](Protocol& core, Instant now) {
    return core.PrepareAnswer(now, query, payload);
  };
  return SignAndSend(index, "answer", prepare).has_value();
}

bool World::SendDatagram(uint32_t index, const std::string& to, const std::string& payload) {
  SayResult result;
  Input(At(index), "datagram",
        [&](Protocol& core, Instant now) { result = core.SendDatagram(now, to, payload); });
  return result.verdict == SayVerdict::kOk;
}

void World::SendLeaseDatagram(uint32_t index, const std::string& to, const std::string& payload) {
  Input(At(index), "lease",
        [&](Protocol& core, Instant now) { core.SendLeaseDatagram(now, to, payload); });
}

void World::TellSaid(Node& node, const Action& action) {
  if (const auto* said = std::get_if<DeliverUserEvent>(&action)) {
    Mix(PrefixOf(said->event.id));
    Note(node, "user event", kNobody, nullptr, said->event.name + " of " + said->event.from);
  }
  // Afterwards: who listens may say something in turn.
  if (said_watcher_) {
    After(Duration(), [this, index = node.index, process = node.process, action] {
      if (said_watcher_ && At(index).process == process) said_watcher_(index, action);
    });
  }
}

}  // namespace sotto::sim
