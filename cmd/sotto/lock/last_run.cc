#include "cmd/sotto/lock/last_run.h"

#include <poll.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <span>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cmd/sotto/output/text.h"
#include "crypto/sha256.h"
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
constexpr size_t kJobHashDigits = 12;
// Arguments can hold a secret, and every member can read the state.
constexpr size_t kArgumentsHashDigits = 6;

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

// The first hexadecimal digits of the words' SHA-256.
std::string HashOfWords(std::span<const std::string> words, size_t digits) {
  std::string text;
  for (const std::string& word : words) text.append(word).push_back('\0');
  return absl::BytesToHexString(Sha256Bytes(text)).substr(0, digits);
}

struct RunKeys {
  std::string lock;
  std::string job_prefix;  // of the job's key with any arguments
  std::string job;
};

RunKeys RunKeysOf(const ScheduledRun& run) {
  const std::array job = {absl::StrCat(run.period.millis()),
                          std::filesystem::path(run.command.front()).filename().string()};
  RunKeys keys{.lock = std::string(kLastRunKeyPrefix) + run.lock};
  keys.job_prefix = absl::StrCat(keys.lock, "/", HashOfWords(job, kJobHashDigits), "/");
  keys.job = keys.job_prefix + HashOfWords(std::span(run.command).subspan(1), kArgumentsHashDigits);
  return keys;
}

// COMPAT(0.10.0): it writes only the lock's key, so its run may have been of any job.
bool IsRunOfUnknownJob(const api::MemberDocument& document, const RunKeys& keys,
                       const std::string& time) {
  return std::ranges::none_of(document.values, [&](const auto& entry) {
    return entry.first.starts_with(keys.lock + "/") && entry.second == time;
  });
}

// The keys to delete from this member's records before it sets `new_keys`. The two keys of a run
// stay or go together, because the lock's key alone would skip every job.
api::Strings SurplusRunKeys(const MemberDocuments& documents, const RunKeys& new_keys,
                            int64_t now_unix_ms) {
  api::Strings surplus;
  std::map<std::pair<int64_t, std::string_view>, api::Strings, std::greater<>> newest_first;
  for (const api::MemberDocument& document : documents) {
    if (!document.self) continue;
    for (const auto& [key, value] : document.values) {
      if (key == new_keys.lock || key == new_keys.job) continue;
      const int64_t began_unix_ms = ParseUtc(value).value_or(0);
      const bool is_recent = std::abs(now_unix_ms - began_unix_ms) < kRunRecordAgeMax.millis();
      if (is_recent && !key.starts_with(new_keys.job_prefix)) {
        newest_first[{began_unix_ms, LockOfLastRunKey(key)}].push_back(key);
      } else {
        surplus.push_back(key);
      }
    }
  }
  size_t runs = 1;
  for (const auto& [run, keys] : newest_first) {
    if (++runs > kRunRecordsMax) surplus.insert(surplus.end(), keys.begin(), keys.end());
  }
  return surplus;
}

}  // namespace

std::optional<RecordedRun> FindRecordedRun(api::ApiClient client, const ScheduledRun& run,
                                           Duration timeout) {
  const RunKeys keys = RunKeysOf(run);
  const auto records = CallUntil(BootNow() + timeout, client, api::kGetState,
                                 {.prefix = keys.lock, .all = true}, IsStateStarting);
  if (!records.ok()) return std::nullopt;
  std::optional<RecordedRun> with_other_arguments;
  for (const api::MemberDocument& document : records->data) {
    for (const auto& [key, value] : document.values) {
      const std::optional<int64_t> began = ParseUtc(value);
      // A record can be in the future, because this host's clock may be the slow one.
      if (!began || std::abs(run.began_unix_ms - *began) >= run.period.millis() / 2) continue;
      if (key == keys.job || (key == keys.lock && IsRunOfUnknownJob(document, keys, value))) {
        return RecordedRun{document.member, *began};
      }
      if (key.starts_with(keys.job_prefix)) with_other_arguments = {document.member, *began, true};
    }
  }
  return with_other_arguments;
}

absl::Status RecordRun(api::ApiClient client, const ScheduledRun& run) {
  const RunKeys keys = RunKeysOf(run);
  const std::string time = FormatUtc(run.began_unix_ms);
  const Instant give_up = BootNow() + kRunRecordWriteTime;
  api::StateUpdateRequest update{.set = {{keys.lock, time}, {keys.job, time}}};
  // A starting node accepts writes before it answers reads. The next run then cleans up.
  const auto records = CallUntil(give_up, client, api::kGetState,
                                 {.prefix = std::string(kLastRunKeyPrefix)}, IsDaemonRestarting);
  if (records.ok()) update.unset = SurplusRunKeys(records->data, keys, run.began_unix_ms);
  // A slow read must leave time for the write.
  const Instant write_end = std::max(give_up, BootNow() + Duration::Seconds(2));
  return CallUntil(write_end, client, api::kPostState, update, IsDaemonRestarting).status();
}

}  // namespace sotto::cli
