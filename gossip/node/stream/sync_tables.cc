#include "gossip/node/stream/sync_tables.h"

#include <cstdint>
#include <iterator>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/node/stream/sync_events.h"
#include "gossip/protocol/statement_ids.h"

namespace sotto {

using boost::asio::awaitable;

namespace {

void TakeTable(Conversation& talk, const SyncTable& table) {
  NodeContext& context = talk.context();
  context.protocol().HandleSyncTable(SteadyNow(), talk.peer(), table);
  context.RunActions();
}

// Receives up to `wanted` rows that were requested by id, and appends them to `table`.
awaitable<absl::Status> ReceiveWanted(std::shared_ptr<Conversation> talk, size_t wanted,
                                      SyncTable* table) {
  absl::StatusOr<SyncRows> rows =
      co_await talk->Expect<SyncRows>("did not send its rows during a member list sync");
  if (!rows.ok()) co_return rows.status();
  absl::StatusOr<Conversation::Table> sent = co_await talk->ReceiveTable(std::move(*rows), wanted);
  if (!sent.ok()) co_return sent.status();
  TakeTable(*talk, sent->rows);
  std::move(sent->rows.statements.begin(), sent->rows.statements.end(),
            std::back_inserter(table->statements));
  co_return absl::OkStatus();
}

awaitable<absl::Status> ReceiveTombstones(std::shared_ptr<Conversation> talk) {
  absl::StatusOr<SyncTombstones> tombstones = co_await talk->Expect<SyncTombstones>(
      "did not send its tombstones during a member list sync");
  if (!tombstones.ok()) co_return tombstones.status();
  absl::StatusOr<std::vector<StatementRef>> verified =
      co_await talk->Resolve(std::move(tombstones->statements));
  if (!verified.ok()) co_return verified.status();
  TakeTable(*talk, SyncTable{*std::move(verified), {}});
  co_return absl::OkStatus();
}

}  // namespace

awaitable<absl::Status> ExchangeTables(std::shared_ptr<Conversation> talk, SyncRows first) {
  NodeContext& context = talk->context();
  absl::StatusOr<Conversation::Table> theirs = co_await talk->ReceiveTable(std::move(first));
  if (!theirs.ok()) co_return theirs.status();
  theirs->rows.is_requested = true;
  TakeTable(*talk, theirs->rows);
  SyncReply reply = context.protocol().ReplyTo(theirs->rows, theirs->ids);
  const size_t wanted = reply.wanted.size();
  absl::Status status = co_await talk->SendTable(std::move(reply.lacking), std::move(reply.wanted));
  if (status.ok() && wanted > 0) status = co_await ReceiveWanted(talk, wanted, &theirs->rows);
  if (!status.ok()) co_return status;
  StreamMessage tombstones = SyncTombstones{RawOf(context.protocol().TombstonesFor(theirs->rows))};
  status = co_await talk->Send(std::move(tombstones));
  if (status.ok()) status = co_await ReceiveTombstones(talk);
  if (status.ok()) status = co_await CompareEvents(talk, theirs->events);
  if (!status.ok()) co_return status;
  StreamMessage done = SyncDone{};
  co_return co_await talk->Send(std::move(done));
}

awaitable<absl::Status> AnswerWithTable(std::shared_ptr<Conversation> talk, bool by_ids) {
  SyncTable table = talk->context().protocol().MakeSyncTable();
  std::vector<uint64_t> ids;
  if (by_ids && table.statements.size() <= kSyncStatementsMax) {
    ids = IdsOf(table.statements);
    table.statements.clear();
  }
  co_return co_await talk->SendTable(std::move(table), std::move(ids));
}

awaitable<absl::Status> AnswerTable(std::shared_ptr<Conversation> talk, SyncRows first) {
  Protocol& protocol = talk->context().protocol();
  absl::StatusOr<Conversation::Table> theirs = co_await talk->ReceiveTable(std::move(first));
  if (!theirs.ok()) co_return theirs.status();
  TakeTable(*talk, theirs->rows);
  if (!theirs->ids.empty()) {
    SyncTable wanted{Pick(protocol.MakeSyncTable().statements, theirs->ids), {}};
    const absl::Status sent = co_await talk->SendTable(std::move(wanted), {});
    if (!sent.ok()) co_return sent;
  }
  // The client sends its tombstones first, because simultaneous writes could deadlock.
  const absl::Status told = co_await ReceiveTombstones(talk);
  if (!told.ok()) co_return told;
  StreamMessage tombstones = SyncTombstones{RawOf(protocol.TombstonesFor(theirs->rows))};
  co_return co_await talk->Send(std::move(tombstones));
}

}  // namespace sotto
