// sotto query: asks members, and prints what they answer as it comes.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <set>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/commands/members/payload.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct QueryFlags {
  std::string name;
  std::string payload;
  std::string file;
  std::vector<std::string> nodes;
  std::vector<std::string> tags;
  int64_t relays = 0;
  bool no_ack = false;
};

// The tags of --tag, or what is wrong with one.
absl::StatusOr<api::Map<std::string>> TagsOf(const std::vector<std::string>& words) {
  api::Map<std::string> tags;
  for (const std::string& word : words) {
    const size_t equals = word.find('=');
    if (equals == 0 || equals == std::string::npos) {
      return UsageStatus("--tag expects KEY=GLOB, got \"" + word + "\"");
    }
    tags.emplace_back(word.substr(0, equals), word.substr(equals + 1));
  }
  return tags;
}

class Asking {
 public:
  explicit Asking(Context& context) : context_(context) {}

  bool OnPiece(const api::StreamEvent& event) {
    const std::optional<json::value> value = api::ParseJson(event.data);
    if (!value) return true;
    if (event.event == "summary") {
      summary_ = api::ReadResponse(api::kPostQuery, *value);
      return false;
    }
    if (event.event == "reply") Print(*value);
    return static_cast<bool>(context_.out());
  }

  // The end: the summary, and the exit code.
  int Finish(const std::string& name) {
    const api::QuerySummary& data = summary_.data;
    const uint64_t expected = data.expected;
    const uint64_t unhandled = std::min<uint64_t>(data.unhandled.size(), data.answered);
    const uint64_t answered = data.answered - unhandled;
    PrintSummary(data, expected, answered);
    if (answered == expected && expected > 0) return kExitOk;
    if (answered > 0) return kExitPartial;
    Complaint complaint{kExitDeadline,
                        codes::kQueryUnanswered,
                        expected == 0
                            ? "no member matches --node and --tag for the query \"" + name + "\""
                            : "no member answered the query \"" + name + "\" (" +
                                  std::to_string(expected) + " asked)",
                        {}};
    if (unhandled > 0) {
      complaint.Add("state", "Nothing handles this query on " + Plural(unhandled, "member") + ".");
      complaint.Add("do", "Check the query's name, or add a handler for \"query:" + name + "\".");
    }
    if (data.acked > unhandled) {
      complaint.Add("state", std::to_string(data.acked - unhandled) +
                                 " of them received the query but sent no answer.");
      complaint.Add("do",
                    "Check the handler or the application that answers this query on those "
                    "members. If it is slow, use a longer --timeout.");
    }
    if (data.acked > 0 && data.acked >= expected) return context_.Fail(complaint);
    return context_.Fail(complaint.Add("do",
                                       "Run `sotto members` to see which members are alive, and "
                                       "`sotto reach` to find blocked links."));
  }

  bool ended() const { return !summary_.json.is_null(); }

 private:
  void Print(const json::value& raw) {
    const auto reply = api::FromJson<api::QueryReply>(raw);
    const std::string& from = reply.from;
    const bool ack = reply.ack;
    (ack ? acked_ : answered_).insert(from);
    const char* const kind = ack ? "ack" : (reply.unhandled ? "unhandled" : "answer");
    switch (context_.format()) {
      case Format::kJson:
        replies_.push_back(raw);
        break;
      case Format::kJsonl:
        context_.out() << JsonLine(raw) << '\n';
        break;
      case Format::kTsv:
        context_.out() << EscapeTsv(from) << '\t' << kind << '\t'
                       << EscapeTsv(api::DecodePayload(reply.content)) << '\n';
        break;
      case Format::kTable:
      case Format::kWide: {
        std::string text = ShownPayload(reply.content);
        if (text.empty()) text = " (empty answer)";
        if (!ack && !reply.unhandled) context_.out() << Escape(from + text) << '\n';
        if (ack && context_.format() == Format::kWide) {
          context_.out() << Escape(from) << " received the query\n";
        }
        break;
      }
    }
    context_.out().flush();
  }

  void PrintSummary(const api::QuerySummary& data, uint64_t expected, uint64_t answered) {
    if (context_.format() == Format::kJson) {
      json::value whole = summary_.json;
      whole.as_object()["data"].as_object()["replies"] = replies_;
      context_.out() << JsonPretty(whole) << '\n';
    } else if (context_.format() == Format::kJsonl) {
      context_.out() << JsonLine(summary_.json) << '\n';
    } else if (context_.format() != Format::kTsv && expected > 0) {
      std::string text = std::to_string(answered) + " of " + Plural(expected, "member") +
                         " answered, " + std::to_string(data.acked) + " confirmed receipt";
      if (!data.unhandled.empty()) text += "; no handler on: " + JoinWords(data.unhandled);
      std::vector<std::string> heard_only;
      for (const std::string& name : acked_) {
        if (!answered_.contains(name)) heard_only.push_back(name);
      }
      if (!heard_only.empty()) text += "; received but not answered by: " + JoinWords(heard_only);
      const std::string silent = JoinWords(data.silent);
      if (!silent.empty()) text += "; no response from: " + silent;
      context_.Note(text);
    }
  }

  Context& context_;
  json::array replies_;
  std::set<std::string> acked_, answered_;
  api::Response<api::QuerySummary> summary_;
};

absl::StatusOr<int> RunQuery(Context& context, const QueryFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto payload, ReadPayload(context, flags.payload, flags.file));
  SOTTO_ASSIGN_OR_RETURN(const auto tags, TagsOf(flags.tags));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  api::QueryRequest body{.name = flags.name,
                         .names = flags.nodes,
                         .tags = tags,
                         .acks = !flags.no_ack,
                         .relays = flags.relays,
                         .content = RequestPayloadOf(payload)};
  if (context.flags().timeout_s > 0) body.timeout_s = context.flags().timeout_s;
  Asking asking(context);
  ApiClient::StreamHandler handler;
  handler.on_event = [&asking](const api::StreamEvent& event) { return asking.OnPiece(event); };
  handler.on_tick = [&context] { return !context.ReaderGone(); };
  SOTTO_RETURN_IF_ERROR(client.Query(body, handler));
  if (context.ReaderGone()) return kExitOk;
  return asking.ended() ? asking.Finish(flags.name) : kExitFailed;
}

}  // namespace

void AddQuery(Verb& root) {
  const auto flags = std::make_shared<QueryFlags>();
  Verb verb =
      root.Sub("query", "Send a query to members and print their answers")
          .Details(
              "The exit status is 0 if all queried members answered, 3 if only some did, "
              "and 6 if none did. A handler's empty output is an answer. A member without a "
              "handler or an application for the query has not answered, so use --node or "
              "--tag to ask only the members that have one.");
  verb.Word("NAME", &flags->name, true,
            "Name of the query; a handler for \"query:NAME\" or an application answers it")
      .Word("PAYLOAD", &flags->payload, false,
            "Data to send, up to about 1 KiB; - reads standard input")
      .Text("--file", &flags->file, "FILE", "Read the payload from FILE")
      .ListOfWords("--node", &flags->nodes, "GLOB",
                   "Query only members whose name matches GLOB; can be repeated")
      .ListOfWords("--tag", &flags->tags, "KEY=GLOB",
                   "Query only members with a matching tag; if repeated, all tags must match")
      .Number("--relay", &flags->relays, 0, 5, "K",
              "Also send each answer through K other members, in case of packet loss (default: 0)")
      .Switch("--no-ack", &flags->no_ack,
              "Do not ask members to confirm receipt, which saves traffic")
      .Example("sotto query load", "Run the \"query:load\" handler on every member")
      .Example("sotto query load --node 'gw-*' --tag zone=fra1-*",
               "Query only the members that match a name and a tag")
      .Example("sotto query version -o jsonl --timeout 2s",
               "Print each answer as a JSON line, then a summary")
      .RunWith(RunQuery, flags);
}

}  // namespace sotto::cli
