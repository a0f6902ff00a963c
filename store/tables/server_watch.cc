#include "store/tables/server_watch.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/sql/interrupt.h"
#include "store/tables/lease_rows.h"

namespace sotto {
namespace {

constexpr Duration kServerAnswerTime = Duration::Seconds(2);
// Any grant may use an answer for this long after its arrival, so a slow standby blocks no lock.
constexpr Duration kServerAnswerGrace = Duration::Seconds(1);
constexpr Duration kSilentServerRetry = Duration::Seconds(4);
constexpr Duration kRejectingServerRetryMax = Duration::Hours(1);
// A name or a proxy can move to another server, while an open connection stays with the old one.
constexpr Duration kServerReconnectInterval = Duration::Seconds(30);

SqlTime ServerAnswerDeadline() {
  return SqlTime::clock::now() + std::chrono::milliseconds(kServerAnswerTime.millis());
}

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

  bool IsDue(Instant now) const {
    return !asked_at && now >= next_question && now >= answered_at + kServerAnswerGrace;
  }
  // Whether a grant needs a recent answer of this server.
  bool IsAwaited(Instant now) const {
    if (answer == Answer::kSilent || answer == Answer::kOwn) return false;
    return asked_at ? now < *asked_at + kServerAnswerTime : now >= next_question;
  }
  Duration AnswerAge(Instant now) const {
    if (!IsAwaited(now)) return {};
    if (answer == Answer::kNone) return Duration::Max();
    return now < answered_at + kServerAnswerGrace ? Duration() : now - answer_sent_at;
  }
  void SetAnswer(Answer next, Instant now) {
    answer = next;
    answer_sent_at = sent_at;
    answered_at = now;
  }

  ServerPlace place;
  std::string own_epoch;
  // The watch's mutex guards these eight.
  Answer answer = Answer::kNone;
  Instant answer_sent_at{};  // of its question
  Instant answered_at{};
  std::string identity{};             // with kOwn
  std::optional<Instant> asked_at{};  // set while a question runs
  bool has_failed = false;            // the last question got no answer
  Instant next_question{};
  Duration retry = kSilentServerRetry;
  // These belong to the running question.
  std::shared_ptr<Database> database{};
  std::unique_ptr<SqlConnection> connection{};
  Instant reconnect_at{};
  Instant sent_at{};  // of the last statement
};

ServerWatch::ServerWatch(std::string url, StoreOptions options, std::function<Instant()> now)
    : url_text_(std::move(url)),
      url_(ParseStoreUrl(url_text_).value_or(StoreUrl())),
      options_(std::move(options)),
      now_(std::move(now)) {}

ServerWatch::~ServerWatch() { Stop(); }

void ServerWatch::SetEpoch(const std::string& epoch) {
  const MutexLock lock(mutex_);
  if (!MayNameSeveralServers(url_) || epoch == epoch_) return;
  epoch_ = epoch;
  servers_.clear();
  has_servers_ = false;
  StartQuestions();
}

void ServerWatch::Refresh() {
  const MutexLock lock(mutex_);
  if (!epoch_.empty()) StartQuestions();
}

bool ServerWatch::IsPending() const {
  const MutexLock lock(mutex_);
  const auto is_pending = [now = now_()](const std::shared_ptr<Server>& server) {
    return server->asked_at && server->IsAwaited(now);
  };
  return (is_looking_up_ && !has_servers_) || std::ranges::any_of(servers_, is_pending);
}

Duration ServerWatch::AnswerAge() const {
  const MutexLock lock(mutex_);
  if (is_looking_up_ && !has_servers_) return Duration::Max();
  Duration age;
  for (const std::shared_ptr<Server>& server : servers_) {
    age = std::max(age, server->AnswerAge(now_()));
  }
  return age;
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

// If the system grants no thread, a later call tries again.
void ServerWatch::StartQuestions() {
  if (!is_looking_up_ && (!has_servers_ || now_() >= next_look_up_)) {
    is_looking_up_ = threads_.Post([this] { LookUp(); });
  }
  AskDueServers();
}

void ServerWatch::AskDueServers() {
  const Instant now = now_();
  for (const std::shared_ptr<Server>& server : servers_) {
    if (!server->IsDue(now)) continue;
    if (threads_.Post([this, server] { Ask(*server); })) {
      server->asked_at = now;
    } else {
      server->next_question = now + kServerAnswerGrace;
    }
  }
}

void ServerWatch::LookUp() {
  const LookUpScope scope(/*is_first=*/false, stop_.get_token());
  const absl::StatusOr<std::vector<ServerPlace>> found =
      ServerPlacesOf(url_, ServerAnswerDeadline());
  {
    const MutexLock lock(mutex_);
    is_looking_up_ = false;
    if (epoch_.empty()) return;
    const bool has_all = found.ok() && HasEveryHost(url_, *found);
    next_look_up_ = now_() + (has_all ? kServerReconnectInterval : kSilentServerRetry);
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
    has_servers_ = true;
    AskDueServers();
  }
  on_answer_();
}

void ServerWatch::Ask(Server& server) {
  using Answer = Server::Answer;
  const SqlInterruptScope interrupt(stop_.get_token());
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
    const Instant now = now_();
    if (!stays_writable) server.SetAnswer(answer, now);
    server.asked_at.reset();
    server.retry = IsLoginOrCertificateRejected(identity.status())
                       ? std::min(server.retry * 2, kRejectingServerRetryMax)
                       : kSilentServerRetry;
    if (answer == Answer::kSilent) server.next_question = now + server.retry;
    if (answer == Answer::kOwn) {
      server.identity = *identity;
      server.next_question = now + kServerReconnectInterval;
    }
  }
  on_answer_();
}

void ServerWatch::NoteReadOnlyBeforeReconnecting(Server& server) {
  {
    const MutexLock lock(mutex_);
    server.SetAnswer(Server::Answer::kReadOnly, now_());
    server.asked_at = server.answered_at;
  }
  on_answer_();
}

absl::StatusOr<std::string> ServerWatch::ReadOverConnection(Server& server) const {
  server.sent_at = now_();
  return ReadWritableServer(*server.connection, ServerAnswerDeadline());
}

absl::StatusOr<std::string> ServerWatch::ReadIdentity(Server& server) {
  const Instant begun = now_();
  if (server.connection != nullptr) {
    absl::StatusOr<std::string> identity = ReadOverConnection(server);
    if (identity.ok() && identity->empty() && begun >= server.reconnect_at) {
      // A far server's handshake takes seconds, and the last answer must not expire meanwhile.
      NoteReadOnlyBeforeReconnecting(server);
    } else if (identity.ok() || absl::IsDeadlineExceeded(identity.status())) {
      return identity;
    }
    // After another error, the server may have restarted, and be writable by now.
  }
  server.connection.reset();
  if (server.database == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(server.database, OpenDatabase(url_text_, options_));
  }
  const OnePlaceScope scope(server.place);
  SOTTO_ASSIGN_OR_RETURN(server.connection, server.database->Connect(ServerAnswerDeadline()));
  server.reconnect_at = begun + kServerReconnectInterval;
  return ReadOverConnection(server);
}

}  // namespace sotto
