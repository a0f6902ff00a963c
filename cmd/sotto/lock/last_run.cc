#include "cmd/sotto/lock/last_run.h"

#include <poll.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/state/last_run_key.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

// Jobs whose lock names change must not fill the member's state.
constexpr size_t kRunRecordsMax = 100;
constexpr Duration kRunRecordAgeMax = Duration::Seconds(int64_t{4} * 86'400);  // over half of 7d
constexpr Duration kRunRecordRetryPause = Duration::Millis(100);
constexpr Duration kRunRecordWriteTime = Duration::Seconds(5);

using MemberDocuments = std::vector<api::MemberDocument>;

// Repeats the call until `give_up` while `may_pass` accepts its error.
template <typename R>
absl::StatusOr<api::Response<typename R::Data>> CallUntil(Instant give_up, api::ApiClient& client,
                                                          const R& route,
                                                          const typename R::Request& request,
                                                          bool (*may_pass)(const absl::Status&)) {
  for (;;) {
    client.set_timeout_s(static_cast<double>(std::max<int64_t>((give_up - BootNow()).millis(), 1)) /
                         1000);
    auto answer = client.Call(route, request);
    if (answer.ok() || !may_pass(answer.status()) || BootNow() + kRunRecordRetryPause >= give_up) {
      return answer;
    }
    poll(nullptr, 0, static_cast<int>(kRunRecordRetryPause.millis()));
  }
}

// A timer often starts its job just after a boot, while the node still fetches the others' state.
bool IsStateStarting(const absl::Status& status) {
  return ErrorCode(status) == codes::kStateNotReady;
}

bool IsDaemonRestarting(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return code == codes::kDaemonUnreachable || code == codes::kDaemonGone;
}

// The keys to delete from this member's records before it sets `new_key`.
api::Strings SurplusRunKeys(const MemberDocuments& documents, const std::string& new_key,
                            int64_t now_unix_ms) {
  std::vector<std::pair<int64_t, std::string>> newest_first;
  for (const api::MemberDocument& document : documents) {
    if (!document.self) continue;
    for (const auto& [key, value] : document.values) {
      if (key != new_key) newest_first.emplace_back(ParseUtc(value).value_or(0), key);
    }
  }
  std::ranges::sort(newest_first, std::greater());
  api::Strings surplus;
  size_t kept = 1;
  for (const auto& [began_unix_ms, key] : newest_first) {
    const bool is_recent = std::abs(now_unix_ms - began_unix_ms) < kRunRecordAgeMax.millis();
    if (is_recent && kept < kRunRecordsMax) {
      ++kept;
    } else {
      surplus.push_back(key);
    }
  }
  return surplus;
}

}  // namespace

bool HasAlreadyRun(api::ApiClient client, const ScheduledRun& run, Duration timeout) {
  const std::string wanted = absl::StrCat(std::string(kLastRunKeyPrefix), run.lock);
  const auto records = CallUntil(BootNow() + timeout, client, api::kGetState,
                                 {.prefix = wanted, .all = true}, IsStateStarting);
  if (!records.ok()) return false;
  for (const api::MemberDocument& document : records->data) {
    for (const auto& [key, value] : document.values) {
      const std::optional<int64_t> began_unix_ms = key == wanted ? ParseUtc(value) : std::nullopt;
      // A record can be in the future, because this host's clock may be the slow one.
      if (began_unix_ms && std::abs(run.began_unix_ms - *began_unix_ms) < run.period.millis() / 2) {
        return true;
      }
    }
  }
  return false;
}

absl::Status RecordRun(api::ApiClient client, const ScheduledRun& run) {
  const std::string prefix(kLastRunKeyPrefix);
  const std::string key = prefix + run.lock;
  const Instant give_up = BootNow() + kRunRecordWriteTime;
  api::StateUpdateRequest update{.set = {{key, FormatUtc(run.began_unix_ms)}}};
  // A starting node accepts writes before it answers reads. The next run then cleans up.
  const auto records =
      CallUntil(give_up, client, api::kGetState, {.prefix = prefix}, IsDaemonRestarting);
  if (records.ok()) update.unset = SurplusRunKeys(records->data, key, run.began_unix_ms);
  // A slow read must leave time for the write.
  const Instant write_end = std::max(give_up, BootNow() + Duration::Seconds(2));
  return CallUntil(write_end, client, api::kPostState, update, IsDaemonRestarting).status();
}

}  // namespace sotto::cli
