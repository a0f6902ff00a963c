// sotto members: who is in the cluster as this node sees it; once, or live.
#include <chrono>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/follow.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

using Clock = std::chrono::steady_clock;

struct MembersFlags {
  bool watch = false;
  bool all = false;
  std::string columns;
  std::vector<std::string> filters;
  std::string name;
  bool end_with_daemon = false;
};

absl::StatusOr<MemberList> FetchMembers(const ApiClient& client, const MembersFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(auto envelope, client.Call(api::kGetMembers, {.all = flags.all}));
  SOTTO_RETURN_IF_ERROR(FilterMembers(flags.filters, &envelope));
  return envelope;
}

// A name that nobody has: the nearest one that somebody has.
absl::Status WithNearest(const ApiClient& client, const std::string& name, absl::Status status) {
  if (ErrorCode(status) != codes::kMemberUnknown) return status;
  const auto envelope = client.Call(api::kGetMembers, {.all = true});
  if (!envelope.ok()) return status;
  std::vector<std::string> names;
  for (const api::Member& row : envelope->data) {
    names.push_back(row.name);
  }
  const std::string near = Nearest(name, names);
  return near.empty() ? status : WithAdvice(status, {.what = "did you mean \"" + near + "\"?"});
}

absl::StatusOr<int> ShowMember(Context& context, const MembersFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckMemberWord(flags.name));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  const auto envelope = client.Call(api::kGetMember, {.name = flags.name});
  if (!envelope.ok()) return context.Fail(WithNearest(client, flags.name, envelope.status()));
  return PrintOne(context, *envelope, [&](std::ostream& out) { PrintMember(envelope->data, out); });
}

// Live: the table drawn anew on a terminal; elsewhere one line for each change; with JSON the whole
// answer on one line after each change.
class Watch {
 public:
  Watch(Context& context, const ApiClient& client, const MembersFlags& flags)
      : context_(context), client_(client), flags_(flags) {}

  int Run() {
    ApiClient::StreamHandler handler;
    handler.on_event = [this](const api::StreamEvent& event) { return OnEvent(event); };
    handler.on_tick = [this] { return OnTick(); };
    const FollowOptions options{.end_with_daemon = flags_.end_with_daemon};
    const absl::Status status = Follow(context_, client_, options, handler);
    if (!failure_.ok()) return context_.Fail(failure_);
    return status.ok() ? exit_ : context_.Fail(status);
  }

 private:
  bool OnEvent(const api::StreamEvent& event) {
    if (event.event == "snapshot" || event.event == "resync") return Draw();
    if (live_ || json_) {
      // A burst of changes is drawn once, at its end.
      dirty_ = true;
      return Clock::now() - drawn_ < std::chrono::milliseconds(200) || Draw();
    }
    const auto change = api::ParseJson(event.data);
    if (!change) return true;
    context_.out() << EventLine(api::FromJson<api::Event>(*change)) << '\n';
    context_.out().flush();
    return static_cast<bool>(context_.out());
  }

  bool OnTick() {
    // Ages grow although nothing changes.
    const bool stale = live_ && Clock::now() - drawn_ > std::chrono::seconds(1);
    return !(dirty_ || stale) || Draw();
  }

  bool Draw() {
    dirty_ = false;
    drawn_ = Clock::now();
    const auto envelope = FetchMembers(client_, flags_);
    if (MayPass(envelope.status())) {  // then the stream ends as well, or a later look succeeds
      dirty_ = true;
      return true;
    }
    if (!envelope.ok()) {
      failure_ = envelope.status();
      return false;
    }
    if (json_) {
      context_.out() << JsonLine(envelope->json) << '\n';
    } else {
      if (live_) context_.out() << "\x1b[H\x1b[2J";
      exit_ = PrintList(context_, envelope->json, MembersView(*envelope, flags_.columns));
      if (exit_ == kExitUsage) return false;
    }
    context_.out().flush();
    return static_cast<bool>(context_.out());
  }

  Context& context_;
  const ApiClient& client_;
  const MembersFlags& flags_;
  const bool json_ = context_.prints_json();
  const bool live_ = context_.prints_table() && context_.streams().out_is_terminal;
  bool dirty_ = false;
  Clock::time_point drawn_;
  int exit_ = kExitOk;
  absl::Status failure_;
};

absl::StatusOr<int> ListMembers(Context& context, const MembersFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  if (flags.watch) return Watch(context, client, flags).Run();
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, FetchMembers(client, flags));
  return PrintList(context, envelope.json, MembersView(envelope, flags.columns));
}

void AddListFlags(Verb& verb, MembersFlags* flags) {
  verb.Switch("-w,--watch", &flags->watch, "Keep running and show changes as they happen")
      .Switch("--all", &flags->all,
              "Also list members that were removed with sotto forget, or have been gone for a long "
              "time")
      .List("--filter", &flags->filters, "KEY=VALUE",
            "List only matching members, such as state=dead, name=gw-1 or tag.role=gateway; can be "
            "repeated")
      .Text("--columns", &flags->columns, "A,B",
            "Columns to show, in order, such as node,address,state");
  AddEndWithDaemon(verb, &flags->end_with_daemon);
}

}  // namespace

void AddMembers(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<MembersFlags>();
  Verb verb = root.Sub("members", "List the cluster's members as this node sees them");
  const auto list = [&context, flags] { return ListMembers(context, *flags); };
  AddListFlags(verb, flags.get());
  verb.Example("sotto members -w", "Show the member list and keep it up to date")
      .Example("sotto members --filter state=suspect,dead", "List only suspect and dead members")
      .Example("sotto members -o tsv --columns node,state",
               "Print names and states as tab-separated values")
      .Run(list);
  Verb ls = verb.Sub("ls", "List the members (same as `sotto members`)");
  AddListFlags(ls, flags.get());
  ls.Example("sotto members ls -o wide",
             "Also show each member's incarnation, boot ID and certificate")
      .Run(list);
  Verb show = verb.Sub("show", "Show the details of one member");
  show.Word("MEMBER", &flags->name, true, "Name of the member")
      .Example("sotto members show gw-3",
               "Show the addresses, tags and certificate of gw-3, and which members suspected it")
      .RunWith(ShowMember, flags);
}

}  // namespace sotto::cli
