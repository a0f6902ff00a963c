#include "store/tables/server_watch.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/tables/lease_rows.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kServerAnswerTime{2};
// It is below the shortest TTL, which a node waits before its first grant on a promoted server.
constexpr std::chrono::seconds kServerAnswerLifetime{1};
constexpr std::chrono::seconds kSilentServerRetry{4};
constexpr std::chrono::seconds kRejectingServerRetryMax = std::chrono::hours(1);
// A name or a proxy can move to another server, while an open connection stays with the old one.
constexpr std::chrono::seconds kServerReconnectInterval{30};

bool MayNameSeveralServers(const StoreUrl& url) {
  return url.hosts.size() > 1 || (url.hosts.size() == 1 && !ParseIp(url.hosts.front().name));
}

bool IsIpv6Place(const ServerPlace& place) { return place.address.find(':') != std::string::npos; }

bool IsOneServer(const StoreUrl& url, const std::vector<ServerPlace>& places) {
  return url.hosts.size() == 1 &&
         (places.size() == 1 ||
          (places.size() == 2 && IsIpv6Place(places[0]) != IsIpv6Place(places[1])));
}

bool HasEveryHost(const StoreUrl& url, const std::vector<ServerPlace>& places) {
  return std::ranges::all_of(url.hosts, [&places](const StoreHost& host) {
    return std::ranges::find(places, host.name, &ServerPlace::host) != places.end();
  });
}

// Many such failures can lock the account, or make MySQL block this host. DB_TLS_FAILED can also
// mean an outage behind a proxy.
bool IsLoginOrCertificateRejected(const absl::Status& status) {
  return absl::IsUnauthenticated(status) && ErrorCode(status) != codes::kDbTlsFailed;
}

std::string ServerPlaceText(const ServerPlace& place) {
  const std::string address =
      absl::StrCat(IsIpv6Place(place) ? "[" + place.address + "]" : place.address, ":", place.port);
  return place.host == place.address ? address : absl::StrCat(place.host, " (", address, ")");
}

}  // namespace

std::vector<ServerPlace> WithUnresolvedPlaces(std::vector<ServerPlace> found,
                                              const std::vector<ServerPlace>& earlier) {
  std::set<std::string> resolved;
  for (const ServerPlace& place : found) resolved.insert(place.host);
  for (const ServerPlace& place : earlier) {
    if (!resolved.contains(place.host)) found.push_back(place);
  }
  return found;
}

struct ServerWatch::Server {
  enum class Answer : uint8_t { kNone, kSilent, kReadOnly, kOwn, kOtherWritable };

  bool IsAwaited() const { return is_asked && answer != Answer::kSilent && answer != Answer::kOwn; }

  ServerPlace place;
  std::string own_epoch;
  // The watch's mutex guards these six.
  Answer answer = Answer::kNone;
  std::string identity{};  // with kOwn
  bool is_asked = false;
  bool has_failed = false;  // the last question got no answer
  SqlTime next_question{};
  std::chrono::seconds retry = kSilentServerRetry;
  // These belong to the running question.
  std::shared_ptr<Database> database{};
  std::unique_ptr<SqlConnection> connection{};
  SqlTime reconnect_at{};
};

ServerWatch::ServerWatch(std::string url, StoreOptions options)
    : url_text_(std::move(url)),
      url_(ParseStoreUrl(url_text_).value_or(StoreUrl())),
      options_(std::move(options)) {}

ServerWatch::~ServerWatch() { Stop(); }

void ServerWatch::SetEpoch(const std::string& epoch) {
  const MutexLock lock(mutex_);
  if (!MayNameSeveralServers(url_) || epoch == epoch_) return;
  epoch_ = epoch;
  servers_.clear();
  has_servers_ = false;
  StartRound();
}

void ServerWatch::Refresh() {
  const MutexLock lock(mutex_);
  if (!epoch_.empty() && SqlTime::clock::now() >= round_end_ + kServerAnswerLifetime) StartRound();
}

bool ServerWatch::IsPending() const {
  const MutexLock lock(mutex_);
  return (is_looking_up_ && !has_servers_) || IsRoundOpen();
}

std::vector<std::string> ServerWatch::ListConflicting() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> writable;
  bool has_other = false;
  std::set<std::string_view> own;  // a clone can have the same epoch
  for (const std::shared_ptr<Server>& server : servers_) {
    const bool is_other = server->answer == Server::Answer::kOtherWritable;
    const bool is_own = server->answer == Server::Answer::kOwn;
    if (is_other || is_own) writable.push_back(ServerPlaceText(server->place));
    if (is_own) own.insert(server->identity);
    has_other |= is_other;
  }
  return has_other || own.size() > 1 ? writable : std::vector<std::string>();
}

void ServerWatch::Disconnect() {
  const MutexLock lock(mutex_);
  epoch_.clear();
  servers_.clear();
}

void ServerWatch::Stop() {
  Disconnect();
  stop_.request_stop();
  threads_.Join();
}

bool ServerWatch::IsRoundOpen() const { return SqlTime::clock::now() < round_end_; }

// If the system grants no thread, the next round tries again.
void ServerWatch::StartRound() {
  const SqlTime now = SqlTime::clock::now();
  round_end_ = now + kServerAnswerTime;
  if (!is_looking_up_ && (!has_servers_ || now >= next_look_up_)) {
    is_looking_up_ = threads_.Post([this] { LookUp(); });
  }
  AskDueServers();
}

void ServerWatch::AskDueServers() {
  for (const std::shared_ptr<Server>& server : servers_) {
    if (server->is_asked || SqlTime::clock::now() < server->next_question) continue;
    server->is_asked = threads_.Post([this, server] { Ask(*server); });
  }
  EndRoundIfAnswered();
}

void ServerWatch::EndRoundIfAnswered() {
  if (IsRoundOpen() && std::ranges::none_of(servers_, &Server::IsAwaited)) {
    round_end_ = SqlTime::clock::now();
  }
}

void ServerWatch::LookUp() {
  const LookUpScope scope(/*is_first=*/false, stop_.get_token());
  const absl::StatusOr<std::vector<ServerPlace>> found =
      ServerPlacesOf(url_, SqlTime::clock::now() + kServerAnswerTime);
  {
    const MutexLock lock(mutex_);
    is_looking_up_ = false;
    if (epoch_.empty()) return;
    const SqlTime now = SqlTime::clock::now();
    const bool has_all = found.ok() && HasEveryHost(url_, *found);
    next_look_up_ = now + (has_all ? kServerReconnectInterval : kSilentServerRetry);
    if (found.ok()) {
      places_ = IsOneServer(url_, *found) ? std::vector<ServerPlace>()
                                          : WithUnresolvedPlaces(*found, places_);
    }
    const std::vector<std::shared_ptr<Server>> known = std::exchange(servers_, {});
    for (const ServerPlace& place : places_) {
      const auto old = std::ranges::find(known, place, &Server::place);
      servers_.push_back(old != known.end() ? *old
                                            : std::make_shared<Server>(Server{place, epoch_}));
    }
    if (!std::exchange(has_servers_, true)) round_end_ = now + kServerAnswerTime;
    AskDueServers();
  }
  on_answer_();
}

void ServerWatch::Ask(Server& server) {
  using Answer = Server::Answer;
  const absl::StatusOr<std::string> identity = ReadIdentity(server);
  const Answer answer = !identity.ok()                                 ? Answer::kSilent
                        : identity->empty()                            ? Answer::kReadOnly
                        : IsEpochOfServer(server.own_epoch, *identity) ? Answer::kOwn
                                                                       : Answer::kOtherWritable;
  // A primary's connections are scarce, and some ways to demote it affect only new sessions.
  if (answer != Answer::kReadOnly) server.connection.reset();
  {
    const MutexLock lock(mutex_);
    const bool had_failed = std::exchange(server.has_failed, answer == Answer::kSilent);
    // One timeout or refused connection does not show that a writable server is down.
    const bool was_writable =
        server.answer == Answer::kOtherWritable || server.answer == Answer::kOwn;
    const bool stays_writable = was_writable && server.has_failed && !had_failed;
    if (!stays_writable) server.answer = answer;
    server.is_asked = false;
    const SqlTime now = SqlTime::clock::now();
    server.retry = IsLoginOrCertificateRejected(identity.status())
                       ? std::min(2 * server.retry, kRejectingServerRetryMax)
                       : kSilentServerRetry;
    if (answer == Answer::kSilent) server.next_question = now + server.retry;
    if (answer == Answer::kOwn) {
      server.identity = *identity;
      server.next_question = now + kServerReconnectInterval;
    }
    EndRoundIfAnswered();
  }
  on_answer_();
}

absl::StatusOr<std::string> ServerWatch::ReadIdentity(Server& server) const {
  const SqlTime begun = SqlTime::clock::now();
  if (server.connection != nullptr && begun < server.reconnect_at) {
    absl::StatusOr<std::string> identity =
        ReadWritableServer(*server.connection, begun + kServerAnswerTime);
    // A server that has restarted or ended the session may be writable by now.
    if (identity.ok() || absl::IsDeadlineExceeded(identity.status())) return identity;
  }
  server.connection.reset();
  if (server.database == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(server.database, OpenDatabase(url_text_, options_));
  }
  const OnePlaceScope scope(server.place);
  SOTTO_ASSIGN_OR_RETURN(server.connection, server.database->Connect(begun + kServerAnswerTime));
  server.reconnect_at = begun + kServerReconnectInterval;
  return ReadWritableServer(*server.connection, SqlTime::clock::now() + kServerAnswerTime);
}

}  // namespace sotto
