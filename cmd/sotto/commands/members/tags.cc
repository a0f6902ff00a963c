// sotto tags: what this node says of itself.
#include <memory>
#include <ostream>
#include <set>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"
#include "cmd/sotto/complaint.h"

namespace sotto::cli {
namespace {

int PrintTags(Context& context, const api::Response<api::Map<std::string>>& envelope) {
  return PrintOne(context, envelope, [&](std::ostream& out) {
    const auto& tags = envelope.data;
    for (const auto& [key, value] : tags) {
      out << Escape(key) << '=' << Escape(value) << '\n';
    }
    if (tags.empty()) out << "This node has no tags.\n";
  });
}

absl::StatusOr<int> ListTags(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetTags));
  return PrintTags(context, envelope);
}

struct TagFlags {
  std::vector<std::string> words;
  bool persist = false;
  bool temporary = false;
};

// By default the change applies before it is stored, so that a full or hung disk cannot block it.
absl::StatusOr<int> ChangeTags(Context& context, api::TagsRequest body, const TagFlags& flags) {
  if (flags.persist && flags.temporary) {
    return context.FailUsage("give either --persist or --temporary", "sotto tags --help");
  }
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  body.persist = flags.persist;
  SOTTO_ASSIGN_OR_RETURN(const auto applied, client.Call(api::kPostTags, body));
  if (flags.persist || flags.temporary) return PrintTags(context, applied);
  body.persist = true;
  const auto stored = client.Call(api::kPostTags, body);
  if (!stored.ok()) {
    Complaint complaint = ComplaintOf(WithContext(
        stored.status(), "the tags are changed, but a restart would undo that"));
    complaint.exit = kExitTryAgain;
    return context.Fail(complaint.Add("do", "Fix the cause, then run the same command again."));
  }
  return PrintTags(context, applied.changed == true ? applied : *stored);
}

absl::StatusOr<int> SetTags(Context& context, const TagFlags& flags) {
  constexpr char kExample[] = "sotto tags set role=gateway";
  api::TagsRequest request;
  std::set<std::string> keys;
  for (const std::string& word : flags.words) {
    const size_t equals = word.find('=');
    if (equals == std::string::npos || equals == 0) {
      return context.FailUsage("expected a tag as KEY=VALUE, got \"" + word + "\"", kExample);
    }
    const std::string key = word.substr(0, equals);
    if (!keys.insert(key).second)
      return context.FailUsage("\"" + key + "\" is given twice", kExample);
    request.set.emplace_back(key, word.substr(equals + 1));
  }
  return ChangeTags(context, request, flags);
}

absl::StatusOr<int> UnsetTags(Context& context, const TagFlags& flags) {
  return ChangeTags(context, {.unset = flags.words}, flags);
}

}  // namespace

void AddTags(Verb& root) {
  const auto flags = std::make_shared<TagFlags>();
  const std::string persist_help = "Change nothing unless the change can be stored";
  const std::string temporary_help = "Keep the change only until the node restarts";
  Verb verb = root.Sub("tags", "Show or change this node's tags")
                  .Details(
                      "Tags are KEY=VALUE labels that all members can see. A change survives "
                      "restarts unless it has --temporary. It overrides node.tags until you change "
                      "the same key there.");
  verb.Example("sotto tags set role=gateway zone=fra1-a", "Set two tags on this node")
      .Example("sotto tags unset zone", "Remove the tag zone")
      .RunWith(ListTags);
  verb.Sub("ls", "List this node's tags (same as `sotto tags`)")
      .Example("sotto tags ls", "Print one KEY=VALUE per line")
      .RunWith(ListTags);
  verb.Sub("set", "Add or change tags")
      .Example("sotto tags set role=gateway zone=fra1-a", "Set two tags on this node")
      .Words("TAG", &flags->words, 1, 64, "Tag to add or change, as KEY=VALUE")
      .Switch("--persist", &flags->persist, persist_help)
      .Switch("--temporary", &flags->temporary, temporary_help)
      .RunWith(SetTags, flags);
  verb.Sub("unset", "Remove tags")
      .Example("sotto tags unset zone", "Remove the tag zone")
      .Words("KEY", &flags->words, 1, 64, "Key of the tag to remove")
      .Switch("--persist", &flags->persist, persist_help)
      .Switch("--temporary", &flags->temporary, temporary_help)
      .RunWith(UnsetTags, flags);
}

}  // namespace sotto::cli
