// sotto join: joins a cluster with a token, or gives a running node more contacts.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <vector>

#include "cmd/config/address.h"
#include "cmd/config/config.h"
#include "cmd/invite/token.h"
#include "cmd/sotto/api_client.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/join_host.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {
namespace {

int RunJoin(Context& context, const std::vector<std::string>& contacts) {
  boost::json::array list;
  for (const std::string& contact : contacts) {
    const auto address = ParseConfigAddress(contact, kDefaultPort);
    if (!address.ok()) return context.Fail(address.status());
    list.emplace_back(ToString(*address));
  }
  auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  // The daemon's own deadline lies before ours, so that it can say why nobody answered.
  const double deadline = context.TimeoutOr(10);
  client->set_timeout_s(deadline);
  const boost::json::object body{{"contacts", std::move(list)},
                                 {"timeout_s", std::min(deadline * 0.8, 60.0)}};
  const auto envelope = client->Post("/v1/join", body);
  if (!envelope.ok()) {
    Complaint complaint = ComplaintOf(envelope.status());
    if (complaint.code == "JOIN_FAILED")
      complaint.Add("state", "sottod keeps trying these addresses until it restarts.");
    return context.Fail(complaint);
  }
  const uint64_t answered = CountOf(Member(Member(*envelope, "data"), "answered"));
  return PrintDone(context, *envelope,
                   TextOf(Member(*envelope, "observer")) + ": " + Plural(answered, "contact") +
                       " of " + std::to_string(contacts.size()) + " answered");
}

// No host name: too long for one, and no address either.
bool IsNoHost(const std::string& word) {
  constexpr size_t kHostLabelMax = 63;
  return word.size() > kHostLabelMax && word.find_first_of(".:[") == std::string::npos;
}

// The token that the words are, also one that was broken by the paste or has lost its beginning: a
// secret is no name to look up. Empty: they are contacts.
std::string TokenIn(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += word;
  std::string begin = text.substr(0, kTokenPrefix.size());
  std::transform(begin.begin(), begin.end(), begin.begin(),
                 [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; });
  const bool is_marked = begin == kTokenPrefix && text.find_first_of(".:[") == std::string::npos;
  return is_marked || std::any_of(words.begin(), words.end(), IsNoHost) ? text : "";
}

}  // namespace

void AddJoin(Verb& root) {
  Context& context = root.context();
  const auto words = std::make_shared<std::vector<std::string>>();
  const auto host = std::make_shared<JoinHostFlags>();
  Verb verb = root.Sub("join", "Join or rejoin a cluster with a token, or contact more members");
  verb.Words("TOKEN|ADDR", words.get(), 1, 64,
             "A token from `sotto init` or `sotto invite`, or host:port addresses for the running "
             "node to contact (default port: 7950)")
      .Text("--name", &host->name, "NAME", "Name of the new node (default: the hostname)")
      .Text("--bind", &host->bind, "ADDR",
            "Address for the new node to listen on, UDP and TCP (default: the local address that "
            "reaches the inviting host, port 7950)")
      .Text("--password-file", &host->password_file, "FILE",
            "File with the database password, if the cluster uses a database server")
      .Text("--dir", &host->dir, "DIR", "Keep all files in DIR and run without systemd")
      .Switch("--no-start", &host->no_start, "Write the files, but do not start sottod")
      .Switch("--new-ca", &host->new_ca,
              "Rejoin a cluster with the same name whose CA this host does not know")
      .Example("sotto join sotto1-…", "Join a new host, or rejoin an existing one, as root")
      .Example("sotto join sotto1-… --new-ca", "Rejoin after a compromised CA was replaced")
      .Example("sotto join gw-2.internal:7950", "Make the running node contact a member")
      .Run([&context, words, host] {
        const std::string token = TokenIn(*words);
        return token.empty() ? RunJoin(context, *words) : RunJoinHost(context, token, *host);
      });
}

}  // namespace sotto::cli
