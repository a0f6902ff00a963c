// sotto tags: what this node says of itself.
#include <memory>
#include <ostream>
#include <set>
#include <string>
#include <vector>

#include "cmd/api/client/api_client.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/error_codes.h"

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

int ListTags(Context& context) {
  const auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  const auto envelope = client->Call(api::kGetTags);
  if (!envelope.ok()) return context.Fail(envelope.status());
  return PrintTags(context, *envelope);
}

int ChangeTags(Context& context, const api::TagsRequest& body) {
  const auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  const auto before = client->Call(api::kGetTags);
  auto envelope = client->Call(api::kPostTags, body);
  // The keys in `data` are the tags, so this field goes into the envelope.
  if (envelope.ok())
    envelope->json.as_object()["changed"] = !before.ok() || before->data != envelope->data;
  if (!envelope.ok()) return context.Fail(envelope.status());
  return PrintTags(context, *envelope);
}

int SetTags(Context& context, const std::vector<std::string>& words) {
  api::TagsRequest request;
  std::set<std::string> keys;
  for (const std::string& word : words) {
    const size_t equals = word.find('=');
    if (equals == std::string::npos || equals == 0 || !keys.insert(word.substr(0, equals)).second) {
      const bool twice = equals != std::string::npos && equals != 0;
      Complaint complaint{kExitUsage,
                          codes::kUsage,
                          twice ? "\"" + word.substr(0, equals) + "\" is given twice"
                                : "expected a tag as KEY=VALUE, got \"" + word + "\"",
                          {}};
      return context.Fail(complaint.Add("do", "sotto tags set role=gateway"));
    }
    request.set.emplace_back(word.substr(0, equals), word.substr(equals + 1));
  }
  return ChangeTags(context, request);
}

int UnsetTags(Context& context, const std::vector<std::string>& keys) {
  return ChangeTags(context, {.unset = keys});
}

}  // namespace

void AddTags(Verb& root) {
  Context& context = root.context();
  const auto words = std::make_shared<std::vector<std::string>>();
  Verb verb = root.Sub("tags", "Show or change this node's tags")
                  .Details(
                      "Tags are KEY=VALUE labels that all members can see. Changes last until "
                      "sottod restarts. To keep a tag, set it in the configuration file.");
  verb.Example("sotto tags set role=gateway zone=fra1-a", "Set two tags on this node")
      .Example("sotto tags unset zone", "Remove the tag zone")
      .Run([&context] { return ListTags(context); });
  verb.Sub("ls", "List this node's tags (same as `sotto tags`)")
      .Example("sotto tags ls", "Print one KEY=VALUE per line")
      .Run([&context] { return ListTags(context); });
  verb.Sub("set", "Add or change tags until sottod restarts")
      .Example("sotto tags set role=gateway zone=fra1-a", "Set two tags on this node")
      .Words("TAG", words.get(), 1, 64, "Tag to add or change, as KEY=VALUE")
      .Run([&context, words] { return SetTags(context, *words); });
  verb.Sub("unset", "Remove tags until sottod restarts")
      .Example("sotto tags unset zone", "Remove the tag zone")
      .Words("KEY", words.get(), 1, 64, "Key of the tag to remove")
      .Run([&context, words] { return UnsetTags(context, *words); });
}

}  // namespace sotto::cli
