// The world's streams: reliable exchanges over TLS, modelled by their delays and their ends.
//
// A state sync runs as between two nodes: the client says who it is and its set hash; equal hashes
// end it; else the server's table or its ids, what each lacks, and tombstones both ways pass.
#include <algorithm>
#include <utility>

#include "gossip/testing/world.h"
#include "gossip/testing/world_internal.h"

namespace sotto::sim {
namespace {

constexpr Duration kWholeDeadline = Duration::Seconds(10);
constexpr Duration kDialDeadline = Duration::Seconds(3);
constexpr int kSessionsMax = 128;
constexpr int kHandshakeLegs = 5;  // TCP and TLS 1.3: two and a half round trips
constexpr Duration kAskAgain = Duration::Millis(50);

}  // namespace

void World::Dial(Node& client, const StartSync& start) {
  auto exchange = std::make_shared<Exchange>();
  exchange->id = start.id;
  exchange->client = client.index;
  exchange->client_process = client.process;
  exchange->events_only = start.reason == SyncReason::kEvents;
  exchange->state_only = start.reason == SyncReason::kState;
  counters_.state_syncs += exchange->state_only;
  exchange->by_ids = start.by_ids;
  std::optional<uint32_t> address;
  std::string expected;
  if (auto* contact = std::get_if<ContactId>(&start.target)) {
    if (contact->index < client.contacts.size()) address = client.contacts[contact->index];
  } else {
    const StatementRef& alive = std::get<StatementRef>(start.target);
    address = AddressOf(*alive);
    expected = alive->subject;
  }
  Note(client, "dial", address.value_or(kNobody), nullptr, std::string(ToString(start.reason)));
  const auto fail_after = [&](Duration delay, SyncOutcome outcome) {
    After(delay, [this, exchange, outcome] { Finish(exchange, outcome, false); });
  };
  if (!address) return fail_after(Duration::Millis(1), SyncOutcome::kUnreachable);
  exchange->server = *address;
  Node& server = At(*address);
  exchange->server_process = server.process;
  Duration there = network_.StreamDelay(client.index, server.index);
  Duration back = network_.StreamDelay(server.index, client.index);
  if (!PathStands(*exchange)) return fail_after(kDialDeadline, SyncOutcome::kUnreachable);
  // Without a process, the machine answers with a reset.
  if (!server.core) return fail_after(there + back, SyncOutcome::kUnreachable);
  if (!expected.empty() && server.name != expected) {
    return fail_after(2 * (there + back), SyncOutcome::kRefused);
  }
  exchange->deadline = now_ + kWholeDeadline;
  // Only the handshake shows that it leads back here.
  const bool itself = server.index == client.index;
  Continue(exchange, kHandshakeLegs, [this, exchange, itself] {
    if (!itself) MeasureRoundTrip(exchange->client, exchange->server);
    itself ? Finish(exchange, SyncOutcome::kSelf, false) : ServerGetsHash(exchange);
  });
}

bool World::PathStands(const Exchange& exchange) const {
  return !network_.IsCut(exchange.client, exchange.server) &&
         !network_.IsCut(exchange.server, exchange.client) &&
         !network_.Quality(exchange.client, exchange.server).drops_streams;
}

void World::Continue(const std::shared_ptr<Exchange>& exchange, int legs,
                     std::function<void()> step) {
  Duration delay;
  for (int i = 0; i < legs; ++i) {
    const uint32_t from = i % 2 == 0 ? exchange->client : exchange->server;
    const uint32_t to = i % 2 == 0 ? exchange->server : exchange->client;
    delay += network_.StreamDelay(from, to) + network_.Quality(from, to).stream_delay;
  }
  After(delay, [this, exchange, step = std::move(step)] { Resumed(exchange, step); });
}

void World::Resumed(const std::shared_ptr<Exchange>& exchange, const std::function<void()>& step) {
  Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  if (client.process != exchange->client_process) {
    if (exchange->counted && server.process == exchange->server_process) --server.serving;
    return;
  }
  if (server.process != exchange->server_process) {
    return Finish(exchange, SyncOutcome::kUnreachable, false);
  }
  if (now_ >= exchange->deadline) return Finish(exchange, SyncOutcome::kUnreachable, false);
  // A cut path, a stopped process or held traffic keeps everything waiting until the deadline.
  if (!PathStands(*exchange) || server.paused || client.paused || server.traffic_held ||
      client.traffic_held) {
    return After(kAskAgain, [this, exchange, step] { Resumed(exchange, step); });
  }
  step();
}

void World::Finish(const std::shared_ptr<Exchange>& exchange, SyncOutcome outcome, bool with_peer) {
  Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  if (exchange->counted && server.process == exchange->server_process) --server.serving;
  exchange->counted = false;
  if (client.process != exchange->client_process || exchange->ping) return;
  switch (outcome) {
    case SyncOutcome::kEqual:
      ++counters_.syncs_equal;
      break;
    case SyncOutcome::kMerged:
      ++counters_.syncs_merged;
      break;
    case SyncOutcome::kBusy:
      ++counters_.syncs_busy;
      break;
    case SyncOutcome::kSelf:
      ++counters_.syncs_self;
      break;
    default:
      ++counters_.syncs_failed;
  }
  auto report = [this, exchange, outcome, with_peer] {
    Node& here = At(exchange->client);
    if (here.process != exchange->client_process) return;
    static constexpr const char* kWords[] = {"equal",   "merged", "unreachable",
                                             "refused", "busy",   "self"};
    Note(here, "sync done", exchange->server, nullptr, kWords[static_cast<size_t>(outcome)]);
    Source peer = At(exchange->server).AsSource();
    Input(here, "done", [&](Protocol& core, Instant now) {
      core.HandleSyncFinished(now, exchange->id, outcome, with_peer ? &peer : nullptr);
    });
  };
  if (client.paused) {
    client.held_results.push_back(report);
  } else {
    report();
  }
}

void World::ServerGetsHash(const std::shared_ptr<Exchange>& exchange) {
  Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  Input(server, "dialled", [](Protocol& core, Instant now) { core.HandleDialled(now); });
  if (!server.core || !client.core) return;
  bool busy = streams_.Chance(static_cast<uint64_t>(server.busy_percent), 100);
  if (busy || server.serving >= kSessionsMax) {
    return Continue(exchange, 1, [this, exchange] { Finish(exchange, SyncOutcome::kBusy, true); });
  }
  ++server.serving;
  exchange->counted = true;
  if (exchange->state_only) {
    // A node sends nothing if the handshake shows a process that it does not know.
    if (!client.core->FindBoot(server.identity.boot_id)) {
      return Finish(exchange, SyncOutcome::kEqual, true);
    }
    return ServerGetsState(exchange, {.control = {.wants_summary = true}});
  }
  if (exchange->events_only) {
    exchange->event_ids = client.core->EventIds();
    return ServerGetsEventIds(exchange, SyncOutcome::kEqual);
  }
  if (client.core->set_hash() == server.core->set_hash()) {
    const uint64_t events = server.core->event_digest();
    const uint64_t clock = server.core->event_clock();
    return Continue(exchange, 1, [this, exchange, events, clock] {
      CompareEvents(exchange, SyncOutcome::kEqual, events, clock);
    });
  }
  exchange->server_table = server.core->MakeSyncTable();
  if (exchange->by_ids) {
    exchange->ids = IdsOf(exchange->server_table.statements);
    exchange->server_table.statements.clear();
  }
  exchange->server_events = server.core->event_digest();
  exchange->event_clock = server.core->event_clock();
  Continue(exchange, 1, [this, exchange] { ClientGetsTable(exchange); });
}

void World::ClientGetsTable(const std::shared_ptr<Exchange>& exchange) {
  Node& client = At(exchange->client);
  const Node& server = At(exchange->server);
  Note(client, "table from", server.index);
  Input(client, "table", [&](Protocol& core, Instant now) {
    SyncTable table = client.Verified(exchange->server_table);
    table.is_requested = true;
    core.HandleSyncTable(now, server.AsSource(), table);
  });
  if (!client.core) return;
  SyncReply reply = client.core->ReplyTo(exchange->server_table, exchange->ids);
  exchange->client_table = std::move(reply.lacking);
  exchange->ids = std::move(reply.wanted);
  exchange->tombstones = client.core->TombstonesFor(exchange->server_table);
  Continue(exchange, 1, [this, exchange] { ServerGetsTable(exchange); });
}

void World::ServerGetsTable(const std::shared_ptr<Exchange>& exchange) {
  const Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  SyncTable table = exchange->client_table;
  table.statements.insert(table.statements.end(), exchange->tombstones.begin(),
                          exchange->tombstones.end());
  exchange->server_table = {Pick(server.core->MakeSyncTable().statements, exchange->ids), {}};
  Note(server, "table from", client.index);
  Input(server, "table", [&](Protocol& core, Instant now) {
    core.HandleSyncTable(now, client.AsSource(), server.Verified(table));
  });
  if (!server.core) return;
  exchange->tombstones = server.core->TombstonesFor(exchange->client_table);
  Continue(exchange, 1, [this, exchange] { ClientGetsTombstones(exchange); });
}

void World::ClientGetsTombstones(const std::shared_ptr<Exchange>& exchange) {
  Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  SyncTable table = exchange->server_table;
  table.statements.insert(table.statements.end(), exchange->tombstones.begin(),
                          exchange->tombstones.end());
  if (!table.statements.empty()) {
    Input(client, "tombstones", [&](Protocol& core, Instant now) {
      core.HandleSyncTable(now, server.AsSource(), client.Verified(table));
    });
  }
  if (!client.core) return;
  SyncTable told{client.core->TombstonesFor(exchange->server_table), {}};
  if (!told.statements.empty()) {
    Tell(client, server, "tombstones",
         [&server, told = std::move(told)](Protocol& core, Instant now, const Source& from) {
           core.HandleSyncTable(now, from, server.Verified(told));
         });
  }
  CompareEvents(exchange, SyncOutcome::kMerged, exchange->server_events, exchange->event_clock);
}

// ---- user events --------------------------------------------------------------------------------

void World::CompareEvents(const std::shared_ptr<Exchange>& exchange, SyncOutcome outcome,
                          uint64_t their_events, uint64_t their_clock) {
  Node& client = At(exchange->client);
  const Node& server = At(exchange->server);
  if (client.core->event_digest() != their_events) {
    exchange->event_ids = client.core->EventIds();
    return Continue(exchange, 1,
                    [this, exchange, outcome] { ServerGetsEventIds(exchange, outcome); });
  }
  Input(client, "events", [&](Protocol& core, Instant now) {
    core.HandleSyncEvents(now, server.AsSource(), SyncSide::kClient, {}, their_clock);
  });
  Finish(exchange, outcome, true);
}

void World::ServerGetsEventIds(const std::shared_ptr<Exchange>& exchange, SyncOutcome outcome) {
  const Node& server = At(exchange->server);
  ++counters_.event_syncs;
  exchange->events = server.core->CompareEvents(exchange->event_ids);
  exchange->event_clock = server.core->event_clock();
  counters_.events_synced += exchange->events.lacking.size() + exchange->events.wanted.size();
  Continue(exchange, 1, [this, exchange, outcome] { ClientGetsEvents(exchange, outcome); });
}

void World::ClientGetsEvents(const std::shared_ptr<Exchange>& exchange, SyncOutcome outcome) {
  Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  Note(client, "events from", server.index);
  Input(client, "events", [&](Protocol& core, Instant now) {
    core.HandleSyncEvents(now, server.AsSource(), SyncSide::kClient, exchange->events.lacking,
                          exchange->event_clock);
  });
  if (!client.core) return;
  if (!exchange->events.wanted.empty()) {
    Tell(client, server, "events",
         [events = client.core->FindEvents(exchange->events.wanted),
          clock = client.core->event_clock()](Protocol& core, Instant now, const Source& from) {
           core.HandleSyncEvents(now, from, SyncSide::kServer, events, clock);
         });
  }
  Finish(exchange, outcome, true);
}

void World::Tell(const Node& client, const Node& server, const char* what,
                 std::function<void(Protocol&, Instant, const Source&)> input) {
  After(network_.StreamDelay(client.index, server.index),
        [this, process = server.process, index = server.index, what, from = client.AsSource(),
         input = std::move(input)] {
          Node& there = At(index);
          if (there.process != process || there.paused) return;
          Input(there, what, [&](Protocol& core, Instant now) { input(core, now, from); });
        });
}

// The machine answers, whatever its process does.
void World::TellOfHost(const Exchange& exchange, const Statement& to, bool takes) {
  const Duration there = network_.StreamDelay(exchange.client, exchange.server);
  const Duration back = network_.StreamDelay(exchange.server, exchange.client);
  After(there + back, [this, client = exchange.client, process = exchange.client_process,
                       name = to.subject, boot_id = to.alive->boot_id, takes] {
    Node& here = At(client);
    if (here.process != process || here.paused || here.traffic_held) return;
    Input(here, takes ? "host takes" : "host refuses",
          [&](Protocol& core, Instant now) { core.HandleStreamHost(now, name, boot_id, takes); });
  });
}

std::shared_ptr<World::Exchange> World::ShortExchange(const Node& client, const Statement& alive) {
  const std::optional<uint32_t> address = AddressOf(alive);
  if (!address) return nullptr;
  auto exchange = std::make_shared<Exchange>();
  exchange->ping = true;
  exchange->client = client.index;
  exchange->client_process = client.process;
  exchange->server = *address;
  exchange->server_process = At(*address).process;
  exchange->deadline = now_ + kWholeDeadline;
  return exchange;
}

void World::StreamPing(Node& client, const SendStreamPing& ping) {
  ++counters_.stream_pings;
  const std::shared_ptr<Exchange> exchange = ShortExchange(client, *ping.to);
  if (!exchange) return;
  const uint32_t address = exchange->server;
  Note(client, "stream ping", address);
  // A firewall that rejects inbound traffic needs only the way back.
  const bool is_rejected = At(address).refusals_forged && !network_.IsCut(address, client.index);
  if (!is_rejected && !PathStands(*exchange)) return;
  const bool takes = At(address).core != nullptr && !is_rejected;
  TellOfHost(*exchange, *ping.to, takes);
  if (!takes) return;
  ++counters_.stream_pings_accepted;
  if (At(address).name != ping.to->subject) return;  // TLS checks the name
  Continue(exchange, kHandshakeLegs + 1, [this, exchange, ping] {
    Input(At(exchange->server), "dialled",
          [](Protocol& core, Instant now) { core.HandleDialled(now); });
    MeasureRoundTrip(exchange->client, exchange->server);
    Node& here = At(exchange->client);
    Node& server = At(exchange->server);
    const auto pass_ended = [this](Node& from, Node& to) {
      std::optional<EndedProcesses> ended;
      Input(from, "take ended", [&](Protocol& core, Instant now) {
        ended = core.TakeEndedProcesses(now, to.AsSource());
      });
      if (!ended) return;
      Input(to, "ended", [&](Protocol& core, Instant now) {
        core.HandleEndedProcesses(now, from.AsSource(), *ended);
      });
    };
    pass_ended(here, server);
    pass_ended(server, here);
    Input(here, "ack", [&](Protocol& core, Instant now) {
      core.HandleStreamReply(now, ping, server.AsSource(), server.core->MakeAck(ping.nonce));
    });
    FetchRefutation(exchange);
  });
}

void World::FetchRefutation(const std::shared_ptr<Exchange>& exchange) {
  const auto deliver = [this](Node& to, const Node& from, const StatementRef& statement) {
    Note(to, "stream statement", from.index, nullptr, Describe(*statement));
    Input(to, "statement", [&](Protocol& core, Instant now) {
      core.HandleSyncTable(now, from.AsSource(), to.Verified(SyncTable{{statement}, {}}));
    });
  };
  Node& client = At(exchange->client);
  Node& server = At(exchange->server);
  const std::vector<StatementRef> accusations = client.core->AccusationsForStream(server.name);
  if (accusations.empty()) return;
  Continue(exchange, 1, [this, exchange, &client, &server, accusations, deliver] {
    for (const StatementRef& accusation : accusations) deliver(server, client, accusation);
    const StatementRef owner = server.core->Find(server.name)->owner;
    Continue(exchange, 1, [&client, &server, owner, deliver] {
      if (owner) deliver(client, server, owner);
    });
  });
}

void World::QueryOverStream(Node& client, const SendStreamQuery& request) {
  const Source peer{request.to->subject, request.to->alive->boot_id};
  RequestAnswer(client, request, [this, &client, peer](const StatementRef& answer, uint64_t clock) {
    if (answer && client.Rejects(answer)) return;
    Input(client, "stream answer",
          [&](Protocol& core, Instant now) { core.HandleStreamAnswer(now, peer, answer, clock); });
  });
}

void World::RequestAnswer(Node& client, const SendStreamQuery& request,
                          const AnswerCallback& done) {
  ++counters_.stream_queries;
  const std::shared_ptr<Exchange> exchange = ShortExchange(client, *request.to);
  if (!exchange || !PathStands(*exchange)) return;
  Node& server = At(exchange->server);
  if (!server.core || server.Rejects(request.query)) return;
  const AnswerCallback reply = [this, exchange, done](const StatementRef& answer, uint64_t clock) {
    Continue(exchange, 1, [done, answer, clock] { done(answer, clock); });
  };
  Continue(exchange, kHandshakeLegs, [this, exchange, &client, &server, request, reply] {
    StreamQueryStep step;
    Input(server, "stream query", [&](Protocol& core, Instant now) {
      step = core.HandleStreamQuery(now, client.AsSource(), request.query, request.member);
    });
    if (step.is_pending) PollAnswer(exchange, request.query->hash, reply);
    if (!step.relay_to) return;
    RequestAnswer(server, {step.relay_to, request.query, request.member, request.deadline}, reply);
  });
}

void World::PollAnswer(const std::shared_ptr<Exchange>& exchange, const Hash256& query,
                       const AnswerCallback& reply) {
  Node& server = At(exchange->server);
  StreamQueryStep step;
  Input(server, "poll answer",
        [&](Protocol& core, Instant now) { step = core.PollStreamQuery(now, query); });
  if (!step.is_pending) return reply(step.answer, server.core->event_clock());
  After(Duration::Millis(10), [this, exchange, query, reply] {
    Resumed(exchange, [this, exchange, query, reply] { PollAnswer(exchange, query, reply); });
  });
}

}  // namespace sotto::sim
