#include "gossip/server/handlers/api_responders.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/api/client/duration_text.h"
#include "gossip/server/api/json_text.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

std::string PendingQueryEvent(const std::string& id, const ReceivedQuery& query) {
  const int64_t expires_ms = UnixMillis() + (query.deadline - SteadyNow()).millis();
  const api::PendingQuery shown{id, query.from, query.name, api::EncodePayload(query.payload),
                                api::FormatUtc(expires_ms)};
  return ServerEvent("query", api::JsonLine(api::ToJson(shown)));
}

absl::Status CheckResponderName(const std::string& name) {
  if (IsInternalName(name)) {
    return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kSaidNameReserved,
                        absl::StrCat("only sotto answers the queries whose names begin with ",
                                     std::string(kInternalPrefix), ". Use another name"));
  }
  if (!IsValidSaidName(name)) {
    return AdvisedError(
        absl::StatusCode::kInvalidArgument, codes::kQueryInvalid,
        absl::StrCat("a query name is invalid. Give exact names, not globs, with 1 to ",
                     kSaidNameBytesMax,
                     " characters from [A-Za-z0-9._:/-] and a letter or a digit first"));
  }
  return absl::OkStatus();
}

}  // namespace

// The server destroys it when the connection ends.
class ApiResponders::Stream final : public HttpStream {
 public:
  Stream(ApiResponders* owner, std::vector<std::string> names, bool is_application,
         std::string first_event)
      : owner_(owner),
        names_(std::move(names)),
        is_application_(is_application),
        first_event_(std::move(first_event)) {
    const MutexLock lock(owner_->mutex_);
    owner_->streams_.insert(this);
  }
  ~Stream() override {
    const MutexLock lock(owner_->mutex_);
    owner_->streams_.erase(this);
  }

  bool Wants(const std::string& name) const { return std::ranges::count(names_, name) > 0; }
  bool is_application() const { return is_application_; }

  // Needs the owner's mutex. A client that stops reading keeps no ended query in memory.
  void Add(const std::shared_ptr<const Pending>& pending) {
    std::erase_if(unsent_, [](const auto& one) { return one.expired(); });
    unsent_.push_back(pending);
  }

  std::string Take() override {
    const MutexLock lock(owner_->mutex_);
    std::string out = std::exchange(first_event_, {});
    for (const auto& one : std::exchange(unsent_, {})) {
      const std::shared_ptr<const Pending> pending = one.lock();
      if (pending != nullptr && SteadyNow() < pending->query.deadline) out += pending->event;
    }
    return out;
  }
  State state() const override { return State::kOpen; }

 private:
  ApiResponders* const owner_;
  const std::vector<std::string> names_;
  const bool is_application_;
  std::string first_event_;
  std::vector<std::weak_ptr<const Pending>> unsent_;
};

void ApiResponders::SetListener(std::function<void()> wake) {
  const MutexLock lock(mutex_);
  wake_ = std::move(wake);
}

absl::StatusOr<std::shared_ptr<HttpStream>> ApiResponders::Open(
    const std::vector<std::string>& names, bool is_application, std::string first_event) {
  for (const std::string& name : names) SOTTO_RETURN_IF_ERROR(CheckResponderName(name));
  return std::make_shared<Stream>(this, names, is_application, std::move(first_event));
}

std::vector<ApiResponders::Stream*> ApiResponders::ReceiversOf(const std::string& name) const {
  std::vector<Stream*> of_operator, of_applications;
  for (Stream* stream : streams_) {
    if (!stream->Wants(name)) continue;
    (stream->is_application() ? of_applications : of_operator).push_back(stream);
  }
  return of_operator.empty() ? of_applications : of_operator;
}

bool ApiResponders::Offer(const ReceivedQuery& query) {
  const MutexLock lock(mutex_);
  std::erase_if(pending_,
                [now = SteadyNow()](const auto& one) { return one.second->query.deadline <= now; });
  const std::vector<Stream*> receivers = ReceiversOf(query.name);
  if (receivers.empty() || !wake_) return false;
  const absl::StatusOr<uint64_t> number = RandomSeed64();
  if (!number.ok()) return false;
  const std::string id = absl::StrCat(absl::Hex(*number, absl::kZeroPad16));
  const auto pending =
      std::make_shared<const Pending>(Pending{query, PendingQueryEvent(id, query)});
  pending_[id] = pending;
  for (Stream* stream : receivers) stream->Add(pending);
  wake_();
  return true;
}

absl::Status ApiResponders::Answer(Node& node, const std::string& id, std::string_view payload) {
  QueryId query;
  {
    const MutexLock lock(mutex_);
    const auto found = pending_.find(id);
    if (found == pending_.end()) {
      return CodedError(absl::StatusCode::kNotFound, codes::kQueryUnknown,
                        "no pending query has this id: the query was already answered or has "
                        "expired, or the node has restarted");
    }
    query = found->second->query.id;
  }
  // The node accepts one answer before the deadline. One that is too large does not count.
  SOTTO_RETURN_IF_ERROR(node.Answer(query, payload));
  const MutexLock lock(mutex_);
  pending_.erase(id);
  return absl::OkStatus();
}

}  // namespace sotto
