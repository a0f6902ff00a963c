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

absl::StatusOr<int> ChangeTags(Context& context, const api::TagsRequest& body) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostTags, body));
  const int exit = PrintTags(context, envelope);
  if (!body.persist) {
    context.Note(
        "This change is temporary: it ends when the node restarts. Add --persist to keep it.");
  }
  return exit;
}

absl::StatusOr<int> SetTags(Context& context, const std::vector<std::string>& words, bool persist) {
  constexpr char kExample[] = "sotto tags set role=gateway";
  api::TagsRequest request{.persist = persist};
  std::set<std::string> keys;
  for (const std::string& word : words) {
    const size_t equals = word.find('=');
    if (equals == std::string::npos || equals == 0) {
      return context.FailUsage("expected a tag as KEY=VALUE, got \"" + word + "\"", kExample);
    }
    const std::string key = word.substr(0, equals);
    if (!keys.insert(key).second)
      return context.FailUsage("\"" + key + "\" is given twice", kExample);
    request.set.emplace_back(key, word.substr(equals + 1));
  }
  return ChangeTags(context, request);
}

absl::StatusOr<int> UnsetTags(Context& context, const std::vector<std::string>& keys,
                              bool persist) {
  return ChangeTags(context, {.unset = keys, .persist = persist});
}

}  // namespace

void AddTags(Verb& root) {
  const auto words = std::make_shared<std::vector<std::string>>();
  const auto persist = std::make_shared<bool>(false);
  const std::string persist_help = "Keep the change when the node restarts";
  Verb verb = root.Sub("tags", "Show or change this node's tags")
                  .Details(
                      "Tags are KEY=VALUE labels that all members can see. A change is temporary "
                      "unless it has --persist. It then survives restarts, and overrides node.tags "
                      "until you change the same key there.");
  verb.Example("sotto tags set --persist role=gateway zone=fra1-a", "Set two tags on this node")
      .Example("sotto tags unset --persist zone", "Remove the tag zone")
      .RunWith(ListTags);
  verb.Sub("ls", "List this node's tags (same as `sotto tags`)")
      .Example("sotto tags ls", "Print one KEY=VALUE per line")
      .RunWith(ListTags);
  verb.Sub("set", "Add or change tags")
      .Example("sotto tags set --persist role=gateway zone=fra1-a", "Set two tags on this node")
      .Words("TAG", words.get(), 1, 64, "Tag to add or change, as KEY=VALUE")
      .Switch("--persist", persist.get(), persist_help)
      .RunWith(SetTags, words, persist);
  verb.Sub("unset", "Remove tags")
      .Example("sotto tags unset --persist zone", "Remove the tag zone")
      .Words("KEY", words.get(), 1, 64, "Key of the tag to remove")
      .Switch("--persist", persist.get(), persist_help)
      .RunWith(UnsetTags, words, persist);
}

}  // namespace sotto::cli
