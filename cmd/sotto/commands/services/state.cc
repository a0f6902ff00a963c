// sotto state: reads the members' documents and changes this node's.
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/payload.h"
#include "cmd/sotto/commands/services/state_call.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/follow.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/older_daemons.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

using Clock = std::chrono::steady_clock;

// No argument can contain a NUL byte, so this differs from an empty value.
constexpr std::string_view kNoValue("\0", 1);

struct StateFlags {
  std::string key;  // or the prefix
  std::vector<std::string> keys;
  std::string value{kNoValue};
  std::string file;
  // A list, because that kind of flag ignores SOTTO_MEMBER, which sottod sets for handlers.
  std::vector<std::string> member;
  int64_t if_version = -1;
  int64_t count = 0;
  bool end_with_daemon = false;
};

// The values by member and key.
using StateRows = std::map<std::pair<std::string, std::string>, std::string>;

absl::StatusOr<api::StateRequest> StateRequestOf(const StateFlags& flags) {
  if (flags.member.size() > 1) return UsageStatus("--member can be given only once");
  return api::StateRequest{flags.key, flags.member.empty() ? "" : flags.member.front()};
}

api::Map<std::string> ValuesOf(const api::Map<std::string>& text,
                               const api::Map<std::string>& base64) {
  return api::DecodeStateValues(text, base64).value_or(text);
}

StateRows RowsOf(const std::vector<api::MemberDocument>& documents) {
  StateRows rows;
  for (const api::MemberDocument& document : documents) {
    for (auto& [key, value] : ValuesOf(document.values, document.values_base64)) {
      rows[{document.member, key}] = std::move(value);
    }
  }
  return rows;
}

// As in the API, `value` is null for bytes that are not UTF-8.
boost::json::object RowJson(const std::string& member, const std::string& key,
                            const std::string* value) {
  boost::json::object row{{"member", member}, {"key", key}, {"value", nullptr}};
  if (value == nullptr) return row;
  if (ValidUtf8(*value) == *value) {
    row["value"] = *value;
  } else {
    row["value_base64"] = absl::Base64Escape(*value);
  }
  return row;
}

absl::StatusOr<api::Response<std::vector<api::MemberDocument>>> FetchState(
    Context& context, const StateFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const api::StateRequest request, StateRequestOf(flags));
  return CallStateRoute(context, api::kGetState, request);
}

absl::StatusOr<int> PrintStateKeys(Context& context, const StateFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto response, FetchState(context, flags));
  if (context.format() == Format::kJson) return PrintList(context, response.json, {});
  boost::json::array rows;
  std::vector<std::string> values;
  for (const auto& [name, value] : RowsOf(response.data)) {
    rows.push_back(RowJson(name.first, name.second, &value));
    values.push_back(value);
  }
  ListView view;
  view.fields = {
      {.name = "MEMBER", .text = JsonCells(rows, "member")},
      {.name = "KEY", .text = JsonCells(rows, "key")},
      {.name = "VALUE", .text = [&values](size_t row) { return values[row]; }, .cut = true}};
  view.empty = flags.key.empty() ? "No keys. Add one with `sotto state set KEY VALUE`."
                                 : "No key starts with \"" + Escape(flags.key) + "\".";
  if (!flags.member.empty() && flags.member.front() != response.observer) {
    view.empty = "No live member named \"" + Escape(flags.member.front()) + "\" has " +
                 (flags.key.empty() ? "keys." : "such a key.");
  }
  for (const api::MemberDocument& document : response.data) {
    if (!document.self || context.format() != Format::kWide) continue;
    view.footer.push_back(absl::StrCat("This node's state has version ", document.version, "."));
  }
  return PrintList(context, LocalEnvelope("sotto.state_keys/1", rows), view);
}

absl::StatusOr<int> GetStateKey(Context& context, const StateFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto response, FetchState(context, flags));
  const std::string& member = flags.member.empty() ? response.observer : flags.member.front();
  const StateRows rows = RowsOf(response.data);
  const auto found = rows.find({member, flags.key});
  if (found == rows.end()) {
    return context.Fail(CodedError(absl::StatusCode::kNotFound, codes::kStateKeyUnknown,
                                   member + " has no key \"" + flags.key + "\""));
  }
  const std::string& value = found->second;
  boost::json::object row = RowJson(member, flags.key, &value);
  for (const api::MemberDocument& document : response.data) {
    if (document.member == member) row["version"] = document.version;
  }
  return PrintOne(context, LocalEnvelope("sotto.state_key/1", row), [&](std::ostream& out) {
    out << (context.streams().out_is_terminal ? Escape(value) + "\n" : value);
  });
}

absl::StatusOr<int> UpdateState(Context& context, const StateFlags& flags,
                                api::StateUpdateRequest request, const std::string& done) {
  if (flags.if_version >= 0) request.if_version = static_cast<uint64_t>(flags.if_version);
  SOTTO_ASSIGN_OR_RETURN(auto response, CallStateRoute(context, api::kPostState, request));
  for (const std::string& key : response.data.taken_over) {
    context.err() << "warning: an application had set " << Escape(key)
                  << ", and can no longer change it. To give it back, run `sotto state unset "
                  << Escape(key) << "`.\n";
  }
  // Scripts count the lines of this output.
  if (context.format() == Format::kTsv) response.json.at("data").as_object().erase("taken_over");
  return PrintDone(
      context, response,
      absl::StrCat(done, ". This node's state has version ", response.data.version, "."));
}

absl::StatusOr<int> SetStateKey(Context& context, const StateFlags& flags) {
  const bool has_value = flags.value != kNoValue;
  if (has_value != flags.file.empty()) {
    return context.Fail(
        UsageStatus("pass the value either as an argument or with --file",
                    "Separate the key and the value with a space: sotto state set KEY VALUE"));
  }
  const absl::StatusOr<std::string> value =
      ReadPayload(context, has_value ? flags.value : "", flags.file);
  if (ErrorCode(value.status()) == codes::kPayloadTooLong) {
    return context.Fail(CodedError(absl::StatusCode::kInvalidArgument, codes::kStateTooLarge,
                                   "the value is larger than 16 KiB"));
  }
  if (!value.ok()) return context.Fail(value.status());
  // JSON's escapes could make a valid value exceed the limit of a request.
  return UpdateState(context, flags, {.set_base64 = {{flags.key, absl::Base64Escape(*value)}}},
                     "Set " + flags.key);
}

// Prints the keys that exist, then each change. After a reconnect it prints only the differences.
class StateWatcher {
 public:
  StateWatcher(Context& context, int64_t count) : context_(context), count_(count) {}

  bool OnEvent(const api::StreamEvent& event) {
    const std::optional<boost::json::value> json = api::ParseJson(event.data);
    if (!json) return true;
    if (event.event == "snapshot") {
      Replace(RowsOf(api::ReadResponse(api::kGetStateStream, *json).data));
    } else if (event.event == "change") {
      Apply(api::FromJson<api::DocumentChange>(*json));
    }
    has_events_ = true;
    context_.out().flush();
    return !IsDone() && static_cast<bool>(context_.out());
  }

  // Whether an event has arrived since the last call.
  bool TakeHasEvents() { return std::exchange(has_events_, false); }

 private:
  bool IsDone() const { return count_ > 0 && printed_ >= count_; }

  void Replace(StateRows rows) {
    for (const auto& [name, value] : rows_) {
      if (!rows.contains(name)) Print(name.first, name.second, nullptr);
    }
    for (const auto& [name, value] : rows) {
      const auto old = rows_.find(name);
      if (old == rows_.end() || old->second != value) Print(name.first, name.second, &value);
    }
    rows_ = std::move(rows);
  }

  void Apply(const api::DocumentChange& change) {
    for (const std::string& key : change.unset) {
      Print(change.member, key, nullptr);
      rows_.erase({change.member, key});
    }
    for (const auto& [key, value] : ValuesOf(change.set, change.set_base64)) {
      Print(change.member, key, &value);
      rows_[{change.member, key}] = value;
    }
  }

  // A null `value` means that the key is gone.
  void Print(const std::string& member, const std::string& key, const std::string* value) {
    if (IsDone()) return;
    ++printed_;
    const char* const event = value != nullptr ? "set" : "unset";
    std::ostream& out = context_.out();
    if (context_.prints_json()) {
      boost::json::object row = RowJson(member, key, value);
      row["event"] = event;
      out << JsonLine(row) << '\n';
    } else if (context_.format() == Format::kTsv) {
      out << event << '\t' << EscapeTsv(member) << '\t' << EscapeTsv(key) << '\t'
          << (value != nullptr ? EscapeTsv(*value) : "") << '\n';
    } else {
      out << Escape(absl::StrCat(member, " ", event, " ", key, value ? " = " + *value : ""))
          << '\n';
    }
  }

  Context& context_;
  const int64_t count_;
  int64_t printed_ = 0;
  bool has_events_ = false;
  StateRows rows_;
};

absl::StatusOr<int> WatchState(Context& context, const StateFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const api::StateRequest request, StateRequestOf(flags));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  StateWatcher watcher(context, flags.count);
  ApiClient::StreamHandler handler;
  handler.on_event = [&watcher](const api::StreamEvent& event) { return watcher.OnEvent(event); };
  handler.on_tick = [&context] { return !context.ReaderGone(); };
  const std::chrono::duration<double> patience(context.TimeoutOr(FollowOptions::kAwaySeconds));
  std::optional<Clock::time_point> lost;
  while (!context.ReaderGone()) {
    const absl::Status status =
        client.Watch(api::kGetStateStream, {request.prefix, request.member}, handler);
    if (status.ok()) return kExitOk;
    if (flags.end_with_daemon || !MayPass(status)) return api::ExplainOldDaemon(status);
    if (watcher.TakeHasEvents() || (!lost && ErrorCode(status) == codes::kStateNotReady)) {
      lost = Clock::now();
      context.Note("note: " + std::string(status.message()) + "; trying again");
    }
    if (!lost || Clock::now() - *lost > patience) return status;
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
  return kExitOk;
}

void AddStateWrites(Verb& verb, const std::shared_ptr<StateFlags>& flags) {
  Context& context = verb.context();
  const auto add_if_version = [&flags](Verb& sub) {
    sub.Number("--if-version", &flags->if_version, 0, std::numeric_limits<int64_t>::max(), "N",
               "Change nothing unless this node's state has version N");
  };
  Verb set = verb.Sub("set", "Set a key in this node's state");
  set.Word("KEY", &flags->key, true, "Key to set")
      .Word("VALUE", &flags->value, false, "Value of at most 16 KiB, or - for standard input")
      .Text("--file", &flags->file, "FILE", "Read the value from this file")
      .Example("sotto state set app/version 1.4.2", "Publish a value")
      .Example("sotto state set app/routes --file routes.json", "Publish a file's content")
      .RunWith(SetStateKey, flags);
  add_if_version(set);
  Verb unset = verb.Sub("unset", "Remove keys from this node's state");
  unset.Words("KEY", &flags->keys, 1, 512, "Key to remove")
      .Example("sotto state unset app/version", "Remove one key")
      .Run([&context, flags] {
        return UpdateState(context, *flags, {.unset = flags->keys},
                           "Unset " + JoinWords(flags->keys));
      });
  add_if_version(unset);
}

}  // namespace

void AddState(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<StateFlags>();
  const auto list = [&context, flags] { return PrintStateKeys(context, *flags); };
  Verb verb = root.Sub("state", "Read the members' key-value state, or change this node's");
  verb.Details(
          "Each member owns one set of keys, at most 64 KiB in total. All members can read it, and "
          "only the owner can change it. It survives restarts, and is hidden while its owner is "
          "dead or has left.")
      .Example("sotto state set app/version 1.4.2", "Publish a value")
      .Example("sotto state ls app/", "List the keys of all members that start with app/")
      .Run(list);
  verb.Sub("ls", "List the keys of all live members (same as `sotto state`)")
      .Word("PREFIX", &flags->key, false, "List only the keys that start with this text")
      .ListOfWords("--member", &flags->member, "MEMBER", "List only this member's keys")
      .Example("sotto state ls app/", "List the keys that start with app/")
      .Run(list);
  verb.Sub("get", "Print the value of one key")
      .Details("A pipe or file receives the exact bytes, without an added newline.")
      .Word("KEY", &flags->key, true, "Key to read")
      .ListOfWords("--member", &flags->member, "MEMBER", "Owner of the key (default: this node)")
      .Example("sotto state get app/version --member gw-2", "Read a value of gw-2")
      .RunWith(GetStateKey, flags);
  AddStateWrites(verb, flags);
  Verb watch = verb.Sub("watch", "Print the current keys, then each change");
  watch.Word("PREFIX", &flags->key, false, "Watch only the keys that start with this text")
      .ListOfWords("--member", &flags->member, "MEMBER", "Watch only this member's keys")
      .Number("-c,--count", &flags->count, 0, 1'000'000'000, "N",
              "Exit after N lines (default: no limit)")
      .Example("sotto state watch app/ -o jsonl", "Follow the keys that start with app/")
      .RunWith(WatchState, flags);
  AddEndWithDaemon(watch, &flags->end_with_daemon);
}

}  // namespace sotto::cli
