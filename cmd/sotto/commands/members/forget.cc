// sotto forget: strike a member that is gone for good.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

Complaint FailureOf(const absl::Status& status, const std::string& name,
                    const std::vector<std::string>& known) {
  Complaint complaint = ComplaintOf(status);
  const std::string near = complaint.code == codes::kMemberUnknown ? Nearest(name, known) : "";
  if (!near.empty()) complaint.Add("what", "did you mean \"" + near + "\"?");
  return complaint;
}

// `local_only`: hosts outside the member list. A member did not confirm that it forgot them.
std::string ForgetOutcome(const std::vector<std::string>& listed,
                          const std::vector<std::string>& local_only) {
  std::string text;
  if (!listed.empty()) {
    text = JoinWords(listed) +
           (listed.size() == 1
                ? " was removed from the member list. It can return while its certificate is valid."
                : " were removed from the member list. They can return while their certificates "
                  "are valid.");
  }
  if (local_only.empty()) return text;
  return text + (text.empty() ? "" : " ") + "This node no longer waits for " +
         JoinWords(local_only) + ". Not every member confirmed it. " +
         "A program that embeds a bare Node never does, and needs no action. " +
         "Run the same command on any other node that still waits.";
}

// One unknown name does not stop the others. Only the first thing that is printed becomes the JSON
// document, so the result comes before the failures, and it decides the exit code.
int ForgetEach(Context& context, const ApiClient& client, const std::vector<std::string>& names,
               const std::vector<std::string>& known) {
  std::vector<std::string> done, listed, local_only;
  std::vector<Complaint> failures;
  boost::json::array failed;
  boost::json::value result;
  for (const std::string& name : names) {
    const auto envelope = client.Call(api::kPostForget, {.name = name});
    if (envelope.ok()) {
      if (done.empty()) result = envelope->json;
      done.push_back(name);
      const bool is_listed = std::ranges::find(known, name) != known.end();
      (is_listed || envelope->data.announced ? listed : local_only).push_back(name);
      continue;
    }
    const Complaint failure = FailureOf(envelope.status(), name, known);
    failed.push_back(boost::json::object{{"name", name}, {"code", failure.code}});
    const bool is_final = failure.exit == kExitUnreachable;
    failures.insert(is_final ? failures.begin() : failures.end(), failure);
    if (is_final) break;
  }
  if (boost::json::object* envelope = result.if_object(); envelope && names.size() > 1) {
    (*envelope)["complete"] = failures.empty();
    (*envelope)["data"] = {{"name", done.front()},
                           {"names", boost::json::array(done.begin(), done.end())},
                           {"failed", failed}};
  }
  if (!local_only.empty()) {
    result.at("data").as_object()["local_only"] =
        boost::json::array(local_only.begin(), local_only.end());
  }
  const int exit = done.empty() ? failures.front().exit
                                : PrintDone(context, result, ForgetOutcome(listed, local_only));
  context.out().flush();
  for (const Complaint& failure : failures) context.Fail(failure);
  return done.empty() || failures.empty() ? exit : kExitPartial;
}

absl::StatusOr<int> RunForget(Context& context, const std::vector<std::string>& words) {
  std::vector<std::string> names;
  for (const std::string& word : words) {
    SOTTO_RETURN_IF_ERROR(CheckMemberWord(word));
    if (std::ranges::find(names, word) == names.end()) names.push_back(word);
  }
  // The database may be far away.
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kQueryTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto members, client.Call(api::kGetMembers, {.all = true}));
  std::vector<std::string> known, alive;
  for (const api::Member& row : members.data) {
    known.push_back(row.name);
    const bool is_named = std::ranges::find(names, known.back()) != names.end();
    if (is_named && row.state == "alive") alive.push_back(known.back());
  }
  const std::string question =
      JoinWords(alive) +
      (alive.size() == 1
           ? " is alive, so it will reappear in the member list. Forget it anyway?"
           : " are alive, so they will reappear in the member list. Forget them anyway?");
  if (!alive.empty() && !context.Confirm(question)) return context.Fail(context.NotConfirmed());
  return ForgetEach(context, client, names, known);
}

}  // namespace

void AddForget(Verb& root) {
  const auto names = std::make_shared<std::vector<std::string>>();
  Verb verb = root.Sub("forget", "Remove a permanently stopped member from the member list")
                  .Details("The member can still rejoin. To prevent that, use `sotto evict`.");
  verb.Words("MEMBER", names.get(), 1, 0, "Names of the members")
      .Example("sotto forget gw-6", "Remove gw-6 from the member list on every node")
      .Example("sotto forget web-1 web-2 web-3", "Remove several members")
      .RunWith(RunForget, names);
}

}  // namespace sotto::cli
