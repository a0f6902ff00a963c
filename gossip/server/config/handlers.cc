#include "gossip/server/config/handlers.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <limits>
#include <memory>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/edit_distance.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/schema.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"
#include "store/files/file_judge.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kTriggerBytesMax = 200;

// What may stand alone; names of user events and queries follow their word.
constexpr std::string_view kWords[] = {
    "*",
    "member_*",
    "member_joined",
    "member_returned",
    "member_suspected",
    "member_refuted",
    "member_died",
    "member_left",
    "member_forgotten",
    "member_updated",
    "member_reaped",
    "node_*",
    "node_announced",
    "node_accused",
    "node_isolated",
    "node_minority",
    "node_reconnected",
    "node_paused",
    "node_name_conflict",
    "node_key_trouble",
    "node_sends_refused",
    "node_clock_suspect",
    "node_events_missed",
    "user_event",
    "query",
};

absl::Status CheckProgramFolder(const std::string& folder, std::optional<uid_t> also_owner) {
  struct stat info {};
  if (stat(folder.c_str(), &info) != 0) {
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnreadable,
                      absl::StrCat(folder, ": cannot be accessed: ", std::strerror(errno)));
  }
  const bool others_write = (info.st_mode & 022) != 0 && (info.st_mode & S_ISVTX) == 0;
  if (IsTrustedOwner(info.st_uid, {.also_owner = also_owner}) && !others_write)
    return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kFolderWritable,
      absl::StrCat(folder,
                   ": other users could replace the handler program in this directory (owner uid ",
                   info.st_uid, ", mode ", ModeText(info.st_mode), ")"));
}

// The triggers that mean the same as a serf event, in quotes. Empty for any other name.
std::string SerfEquivalents(std::string_view trigger) {
  constexpr std::pair<std::string_view, std::string_view> kEquivalents[] = {
      {"member-join", R"("member_joined" and "member_returned")"},
      {"member-leave", R"("member_left" and "member_forgotten")"},
      {"member-failed", R"("member_died")"},
      {"member-update", R"("member_updated")"},
      {"member-reap", R"("member_reaped")"},
      {"user", R"("user_event")"}};
  if (trigger.starts_with("user:")) return R"("user_event:NAME")";
  std::string name(trigger);
  std::ranges::replace(name, '_', '-');
  for (const auto& [serf, own] : kEquivalents) {
    if (name == serf) return std::string(own);
  }
  return "";
}

}  // namespace

absl::Status CheckTrigger(std::string_view trigger) {
  if (std::ranges::count(kWords, trigger) > 0) return absl::OkStatus();
  for (const std::string_view prefix : {"user_event:", "query:"}) {
    if (trigger.starts_with(prefix) && trigger.size() > prefix.size() &&
        trigger.size() <= kTriggerBytesMax) {
      return absl::OkStatus();
    }
  }
  std::string_view best;
  size_t best_distance = 1 + trigger.size() / 4;
  for (const std::string_view word : kWords) {
    // "died" is meant as "member_died".
    const size_t bar = word.find('_');
    const std::string_view tail = bar == std::string_view::npos ? word : word.substr(bar + 1);
    const size_t distance =
        std::min(EditDistance(trigger, word), tail == "*" ? 99 : EditDistance(trigger, tail));
    if (distance < best_distance) {
      best = word;
      best_distance = distance;
    }
  }
  const std::string shown(trigger.substr(0, kTriggerBytesMax));
  std::string message = absl::StrCat("unknown event \"", absl::Utf8SafeCHexEscape(shown), "\"");
  if (const std::string equivalents = SerfEquivalents(trigger); !equivalents.empty()) {
    absl::StrAppend(&message, "; for this serf event, use ", equivalents);
  } else if (best.empty()) {
    absl::StrAppend(
        &message,
        "; expected an event such as \"member_died\", \"user_event:NAME\", \"query:NAME\"");
  } else {
    absl::StrAppend(&message, "; did you mean \"", std::string(best), "\"?");
  }
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kConfigOutOfRange, message);
}

bool TriggerMatches(std::string_view trigger, std::string_view what) {
  const bool is_query = what.starts_with("query:");
  if (trigger == "*") return !is_query;
  if (trigger == "query") return is_query;
  if (trigger == "user_event") return what.starts_with("user_event:");
  return MatchesGlob(trigger, what);
}

absl::StatusOr<std::string> ResolveProgram(const std::string& path,
                                           std::optional<uid_t> also_owner) {
  const std::unique_ptr<char, decltype(&std::free)> real(realpath(path.c_str(), nullptr),
                                                         &std::free);
  struct stat info {};
  if (real == nullptr || stat(real.get(), &info) != 0) {
    const int error = errno;
    if (error == ENOENT || error == ENOTDIR) {
      return CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                        absl::StrCat(path, ": the program does not exist"));
    }
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnreadable,
                      absl::StrCat(path, ": cannot be accessed: ", std::strerror(error)));
  }
  if (!S_ISREG(info.st_mode)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kFileNotRegular,
                      absl::StrCat(path, ": the program is not a regular file"));
  }
  if (!IsTrustedOwner(info.st_uid, {.also_owner = also_owner})) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kFileWrongOwner,
                      absl::StrCat(path, ": the program is owned by uid ", info.st_uid,
                                   ", but must be owned by uid ", geteuid(), " or root"));
  }
  if ((info.st_mode & 022) != 0) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kFileWritable,
                      absl::StrCat(path, ": the program is writable by other users (",
                                   ModeText(info.st_mode), "); run chmod go-w ", path));
  }
  if (access(real.get(), X_OK) != 0) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kHandlerNotExecutable,
                      absl::StrCat(path, ": this user may not execute the program (",
                                   ModeText(info.st_mode), "); run chmod +x ", path));
  }
  SOTTO_RETURN_IF_ERROR(CheckProgramFolder(FolderOf(real.get()), also_owner));
  if (path != real.get()) SOTTO_RETURN_IF_ERROR(CheckProgramFolder(FolderOf(path), also_owner));
  return std::string(real.get());
}

absl::Status CheckProgram(const std::string& path, std::optional<uid_t> also_owner) {
  return ResolveProgram(path, also_owner).status();
}

absl::Status CheckScriptStart(const std::string& path) {
  std::array<char, 256> buffer;  // the kernel reads no more
  const Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  const ssize_t size = file.ok() ? read(file.get(), buffer.data(), buffer.size()) : -1;
  if (size < 0) return absl::OkStatus();
  const std::string_view start(buffer.data(), static_cast<size_t>(size));
  const auto fault = [&path](const char* text) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kHandlerNotStarted,
                        absl::StrCat(path, ": ", text));
  };
  if (start.starts_with("\xef\xbb\xbf") || start.starts_with("\xff\xfe")) {
    return fault(
        "the script begins with a byte order mark instead of a #! line. Save it as UTF-8 "
        "without that mark");
  }
  if (start.contains('\0')) return absl::OkStatus();  // a binary
  if (!start.starts_with("#!")) {
    return fault(
        "the script has no #! line. Make its first line name the interpreter, such as "
        "#!/bin/sh");
  }
  if (!start.substr(0, start.find('\n')).ends_with('\r')) return absl::OkStatus();
  return fault("the script has CRLF line ends. Convert them to LF, for example with dos2unix");
}

std::string ToToml(const std::vector<HandlerConfig>& handlers) {
  std::vector<std::string> tables;
  for (const HandlerConfig& handler : handlers) {
    tables.push_back(absl::StrCat("{ on = ", ToToml(Value(handler.on)),
                                  ", run = ", ToToml(Value(handler.run)),
                                  ", timeout = ", QuoteToml(ToText(handler.timeout)),
                                  handler.queue ? absl::StrCat(", queue = ", *handler.queue) : "",
                                  ", batch = ", handler.batch ? "true" : "false",
                                  handler.history ? ", history = true" : "", " }"));
  }
  return absl::StrCat("[", absl::StrJoin(tables, ", "), "]");
}

}  // namespace sotto
