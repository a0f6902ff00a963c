#include "store/discovery.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <type_traits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/data_load.h"
#include "store/schema.h"

namespace sotto {
namespace {

constexpr size_t kIdChars = 26;
// What DNS allows; also longer than any address.
constexpr size_t kHostBytesMax = 253;

bool IsHostName(std::string_view host) {
  if (host.empty() || host.size() > kHostBytesMax || host.front() == '-' || host.front() == '.') {
    return false;
  }
  const bool sound = IsAlphanumericOr(host, "-.");
  // "10.0.3" and "1234" are addresses to some resolvers, and mistakes to everybody.
  const std::string_view last = host.substr(host.rfind('.') + 1);
  return sound && std::any_of(last.begin(), last.end(), [](char c) {
           return absl::ascii_isalpha(static_cast<unsigned char>(c));
         });
}

// Whether one machine can be meant by it.
bool IsSoundHost(std::string_view host) {
  std::optional<Endpoint> ip = ParseIp(host);
  if (!ip) return IsHostName(host);
  if (host.find('%') != std::string_view::npos) return false;  // a scope of the other machine's
  ip->port = 1;
  return !IsUnroutable(*ip);
}

// A collation may take "EDGE" for "edge".
bool IsOfCluster(const SqlResult& result, size_t row, size_t column, std::string_view cluster) {
  const std::string* type = result.Text(row, column);
  const std::string* name = result.Text(row, column + 1);
  return type != nullptr && *type == kDiscoveryType && name != nullptr && *name == cluster;
}

std::optional<DiscoveryRow> ReadDiscoveryRow(const SqlResult& result, size_t row) {
  const std::string* id = result.Text(row, 0);
  const std::string* host = result.Text(row, 3);
  const int64_t* port = result.Number(row, 4);
  const int64_t* last_ping_ms = result.Number(row, 5);
  if (id == nullptr || host == nullptr || port == nullptr || last_ping_ms == nullptr) {
    return std::nullopt;
  }
  if (*port < 1 || *port > 65'535 || !IsSoundHost(*host)) return std::nullopt;
  return DiscoveryRow{*id, *host, static_cast<uint16_t>(*port), *last_ping_ms};
}

// Adds nothing for a missing or malformed row.
absl::Status AddRowById(SqlTransaction& transaction, std::string_view id,
                        std::vector<DiscoveryRow>* rows) {
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run(absl::StrCat("SELECT Id, Type, ClusterName, Hostname, GossipPort, LastPingAt "
                                   "FROM ClusterDiscovery WHERE Id = ? AND LENGTH(Hostname) <= ",
                                   kHostBytesMax),
                      {id}));
  if (result.rows.empty()) return absl::OkStatus();
  if (auto row = ReadDiscoveryRow(result, 0)) rows->push_back(*std::move(row));
  return absl::OkStatus();
}

// The statement has no other filter, because the server would scan until enough rows match.
absl::StatusOr<SqlResult> SelectDiscoveryPage(SqlTransaction& transaction, const char* comparison,
                                              std::string_view id, size_t rows) {
  return transaction.Run(
      absl::StrCat("SELECT Id, Type, ClusterName, CASE WHEN LENGTH(Hostname) <= ", kHostBytesMax,
                   " THEN Hostname END, GossipPort, LastPingAt FROM ClusterDiscovery WHERE Id ",
                   comparison, " ? ORDER BY Id LIMIT ", rows),
      {id});
}

void AddToPage(const SqlResult& result, std::string_view cluster, int64_t now_ms,
               DiscoveryPage* page) {
  for (size_t i = 0; i < result.rows.size(); ++i) {
    const int64_t* ping_ms = result.Number(i, 5);
    if (ping_ms == nullptr || !IsOfCluster(result, i, 1, cluster)) continue;
    if (*ping_ms < now_ms - kDiscoveryKeepMs) page->has_expired = true;
    if (*ping_ms <= now_ms - kDiscoveryStaleMs || *ping_ms >= now_ms + kDiscoveryStaleMs) continue;
    if (auto row = ReadDiscoveryRow(result, i)) page->others.push_back(*std::move(row));
  }
}

// The owner check has its own transaction, because discovery also works without the key tables.
template <typename Body>
std::invoke_result_t<Body, SqlTransaction&> TransactIfOwner(Database& database, SqlMode mode,
                                                            const Body& body, SqlTime deadline) {
  const absl::Status owner =
      database.Transact(SqlMode::kRead, std::mem_fn(&SqlTransaction::CheckOwner), deadline);
  const bool is_unknown = ErrorCode(owner) == codes::kDbTableMissing || IsNotAllowed(owner);
  if (!owner.ok() && !is_unknown) return owner;
  return TransactForValue(database, mode, body, deadline);
}

}  // namespace

std::string DiscoveryRow::address() const {
  const bool is_v6 = host.find(':') != std::string::npos;
  return is_v6 ? absl::StrCat("[", host, "]:", port) : absl::StrCat(host, ":", port);
}

std::string DiscoveryId(std::string_view cluster, std::string_view node) {
  constexpr std::string_view kAlphabet = "abcdefghijklmnopqrstuvwxyz234567";
  // The length keeps apart what the names alone would not.
  const Hash256 hash = Sha256(absl::StrCat("sotto discovery/1 ", cluster.size(), " ",
                                           std::string(cluster), " ", std::string(node)));
  std::string id;
  for (size_t bit = 0; id.size() < kIdChars; bit += 5) {
    uint32_t pair = static_cast<uint32_t>(hash.bytes[bit / 8]) << 8;
    pair |= hash.bytes[bit / 8 + 1];
    id += kAlphabet[pair >> (11 - bit % 8) & 31];
  }
  return id;
}

DiscoveryTable::DiscoveryTable(std::shared_ptr<Database> database, std::string cluster,
                               std::string_view node, Clock clock)
    : database_(std::move(database)),
      cluster_(std::move(cluster)),
      id_(DiscoveryId(cluster_, node)),
      clock_(clock ? std::move(clock) : Clock(&UnixMillis)) {}

absl::StatusOr<bool> DiscoveryTable::Register(std::string_view host, uint16_t port,
                                              SqlTime deadline,
                                              std::optional<DiscoveryRow>* replaced) {
  const int64_t number = port;
  const auto write = [&](SqlTransaction& transaction) -> absl::StatusOr<bool> {
    const int64_t now_ms = clock_();
    // An unchanged row, which is the usual case, costs one statement.
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult unchanged,
        transaction.Run("UPDATE ClusterDiscovery SET Type = ?, ClusterName = ?, Port = ?, "
                        "LastPingAt = ? WHERE Id = ? AND Hostname = ? AND GossipPort = ?",
                        {kDiscoveryType, std::string_view(cluster_), number, now_ms,
                         std::string_view(id_), host, number}));
    if (unchanged.changed > 0) return false;
    std::vector<DiscoveryRow> previous;
    SOTTO_RETURN_IF_ERROR(AddRowById(transaction, id_, &previous));
    if (replaced != nullptr && !previous.empty()) *replaced = previous.front();
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult refreshed,
        transaction.Run("UPDATE ClusterDiscovery SET Type = ?, ClusterName = ?, Hostname = ?, "
                        "GossipPort = ?, Port = ?, LastPingAt = ? WHERE Id = ?",
                        {kDiscoveryType, std::string_view(cluster_), host, number, number, now_ms,
                         std::string_view(id_)}));
    if (refreshed.changed != 0) return false;
    SOTTO_ASSIGN_OR_RETURN(const bool awaits_load, IsSystemsEmpty(transaction));
    if (awaits_load) return false;
    constexpr std::array<std::string_view, 8> kColumns = {
        "Id", "Type", "ClusterName", "Hostname", "GossipPort", "Port", "CreateAt", "LastPingAt"};
    const absl::StatusOr<SqlResult> inserted =
        transaction.Run(SqlInsertIfAbsent(transaction.dialect(), "ClusterDiscovery", kColumns),
                        {std::string_view(id_), kDiscoveryType, std::string_view(cluster_), host,
                         number, number, now_ms, now_ms});
    SOTTO_RETURN_IF_ERROR(inserted.status());
    return true;
  };
  return TransactIfOwner(*database_, SqlMode::kLocked, write, deadline);
}

absl::StatusOr<DiscoveryRows> DiscoveryTable::Read(SqlTime deadline, bool any_age) {
  const auto read = [&](SqlTransaction& transaction) -> absl::StatusOr<DiscoveryRows> {
    DiscoveryRows rows;
    const int64_t now_ms = clock_();
    // One with a host of a megabyte is not even fetched.
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult result,
        transaction.Run(
            absl::StrCat("SELECT Id, Type, ClusterName, Hostname, GossipPort, LastPingAt FROM "
                         "ClusterDiscovery WHERE Type = ? AND ClusterName = ? AND LastPingAt > ? "
                         "AND LastPingAt < ? AND LENGTH(Hostname) <= ",
                         kHostBytesMax, " ORDER BY LastPingAt DESC LIMIT ", kDiscoveryRowsMax),
            {kDiscoveryType, std::string_view(cluster_), any_age ? 0 : now_ms - kDiscoveryStaleMs,
             any_age ? INT64_MAX : now_ms + kDiscoveryStaleMs}));
    for (size_t i = 0; i < result.rows.size(); ++i) {
      if (!IsOfCluster(result, i, 1, cluster_)) continue;
      std::optional<DiscoveryRow> row = ReadDiscoveryRow(result, i);
      if (!row) {
        ++rows.malformed;
      } else if (row->id == id_) {
        rows.own = *std::move(row);
      } else {
        rows.others.push_back(*std::move(row));
      }
    }
    return rows;
  };
  return TransactIfOwner(*database_, SqlMode::kRead, read, deadline);
}

absl::StatusOr<std::vector<DiscoveryRow>> DiscoveryTable::ReadByIds(
    const std::vector<std::string>& ids, SqlTime deadline) {
  if (ids.empty()) return std::vector<DiscoveryRow>();
  const auto read = [&](SqlTransaction& transaction) -> absl::StatusOr<std::vector<DiscoveryRow>> {
    std::vector<DiscoveryRow> rows;
    for (const std::string& id : ids) SOTTO_RETURN_IF_ERROR(AddRowById(transaction, id, &rows));
    return rows;
  };
  return TransactIfOwner(*database_, SqlMode::kRead, read, deadline);
}

absl::StatusOr<DiscoveryPage> DiscoveryTable::ReadNextPage(SqlTime deadline) {
  std::string last_id;
  const auto read = [&](SqlTransaction& transaction) -> absl::StatusOr<DiscoveryPage> {
    DiscoveryPage page;
    size_t left = kDiscoveryPageRows;
    for (const char* comparison : {">", "<="}) {
      SOTTO_ASSIGN_OR_RETURN(const SqlResult result,
                             SelectDiscoveryPage(transaction, comparison, page_after_, left));
      AddToPage(result, cluster_, clock_(), &page);
      if (result.rows.size() >= left) {
        if (const std::string* id = result.Text(left - 1, 0)) last_id = *id;
        return page;
      }
      left -= result.rows.size();
    }
    page.is_whole_table = true;
    return page;
  };
  SOTTO_ASSIGN_OR_RETURN(DiscoveryPage page,
                         TransactIfOwner(*database_, SqlMode::kRead, read, deadline));
  if (!page.is_whole_table) page_after_ = std::move(last_id);
  std::erase_if(page.others, [this](const DiscoveryRow& row) { return row.id == id_; });
  return page;
}

absl::StatusOr<bool> DiscoveryTable::Remove(SqlTime deadline) {
  const auto remove = [&](SqlTransaction& transaction) -> absl::StatusOr<bool> {
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult result,
        transaction.Run("DELETE FROM ClusterDiscovery WHERE Id = ?", {std::string_view(id_)}));
    return result.changed > 0;
  };
  return TransactIfOwner(*database_, SqlMode::kLocked, remove, deadline);
}

absl::StatusOr<size_t> DiscoveryTable::CleanUp(SqlTime deadline) {
  const auto clean = [&](SqlTransaction& transaction) -> absl::StatusOr<size_t> {
    size_t deleted = 0;
    const int64_t before_ms = clock_() - kDiscoveryKeepMs;
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult result,
        transaction.Run(absl::StrCat("SELECT Id, Type, ClusterName FROM ClusterDiscovery WHERE "
                                     "Type = ? AND ClusterName = ? AND LastPingAt < ? LIMIT ",
                                     kDiscoveryCleanedMax),
                        {kDiscoveryType, std::string_view(cluster_), before_ms}));
    for (size_t i = 0; i < result.rows.size(); ++i) {
      const std::string* id = result.Text(i, 0);
      if (id == nullptr || !IsOfCluster(result, i, 1, cluster_)) continue;
      // The row may have been refreshed since it was read.
      SOTTO_ASSIGN_OR_RETURN(
          const SqlResult deletion,
          transaction.Run("DELETE FROM ClusterDiscovery WHERE Id = ? AND LastPingAt < ?",
                          {std::string_view(*id), before_ms}));
      deleted += static_cast<size_t>(std::max<int64_t>(deletion.changed, 0));
    }
    return deleted;
  };
  return TransactIfOwner(*database_, SqlMode::kLocked, clean, deadline);
}

}  // namespace sotto
