// sotto join: joins a cluster with a token, or gives a running node more contacts.
#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/setup/join_host.h"
#include "cmd/sotto/commands/setup/token_text.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/config.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

absl::StatusOr<int> RunJoin(Context& context, const std::vector<std::string>& contacts) {
  api::Strings list;
  for (const std::string& contact : contacts) {
    SOTTO_ASSIGN_OR_RETURN(const auto address, ParseConfigAddress(contact, kDefaultPort));
    list.emplace_back(ToString(address));
  }
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  // The daemon's own deadline lies before ours, so that it can say why nobody answered.
  const double deadline = context.TimeoutOr(10);
  client.set_timeout_s(deadline);
  const api::JoinRequest body{.contacts = std::move(list),
                              .timeout_s = std::min(deadline * 0.8, 60.0)};
  const auto envelope = client.Call(api::kPostJoin, body);
  if (!envelope.ok()) {
    Complaint complaint = ComplaintOf(envelope.status());
    if (complaint.code == codes::kJoinFailed)
      complaint.Add("state", "sottod keeps trying these addresses until it restarts.");
    return context.Fail(complaint);
  }
  const uint64_t answered = envelope->data.answered;
  return PrintDone(context, *envelope,
                   envelope->observer + ": " + Plural(answered, "contact") + " of " +
                       std::to_string(contacts.size()) + " answered");
}

struct JoinFlags : JoinHostFlags {
  std::vector<std::string> words;
  std::string token_file;
};

// Pasted text may surround a token, so an option's second value would be ignored without this.
absl::Status CheckNoSecondValue(const JoinFlags& flags) {
  const bool has_values = !flags.tags.empty() || !flags.bind.empty() || !flags.advertise.empty();
  if (!has_values || !HasWordBesideToken(flags.words)) return absl::OkStatus();
  return UsageStatus("an argument is neither part of the token nor the value of an option",
                     "Repeat --tag, --bind or --advertise for each value: --tag a=b --tag c=d. "
                     "Remove any text around the token");
}

absl::Status CheckStoreOption(const std::string& text) {
  if (text.empty()) return absl::OkStatus();
  const absl::StatusOr<StoreUrl> url = ParseStoreUrl(text);
  if (!url.ok()) return WithContext(url.status(), "--store");
  if (url->dialect != SqlDialect::kSqlite) return absl::OkStatus();
  return UsageStatus("--store needs the URL of a PostgreSQL or MySQL server",
                     "Omit --store to keep the key in an SQLite file");
}

absl::StatusOr<int> Run(Context& context, const JoinFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckNoSecondValue(flags));
  SOTTO_RETURN_IF_ERROR(CheckStoreOption(flags.store_url));
  SOTTO_ASSIGN_OR_RETURN(const auto token, ReadToken(context, flags.words, flags.token_file));
  return token.has_value() ? RunJoinHost(context, *token, flags) : RunJoin(context, flags.words);
}

}  // namespace

void AddJoin(Verb& root) {
  const auto flags = std::make_shared<JoinFlags>();
  Verb verb = root.Sub("join", "Join or rejoin a cluster with a token, or contact more members");
  verb.Details(
          "Without an argument, the token comes from --token-file, the variable SOTTO_TOKEN or "
          "standard input, in that order. Repeating a join that succeeded changes nothing.")
      .Words("TOKEN|ADDR", &flags->words, 0, 0,
             "A token from `sotto init` or `sotto invite`, - for standard input, or host:port "
             "addresses for the running node to contact (default port: 7950)")
      .Text("--token-file", &flags->token_file, "FILE", "Read the token from this file");
  AddHostOptions(verb, flags.get(), "the address that reaches the inviting host");
  verb.Text("--store", &flags->store_url, "URL",
            "This host's URL of the cluster's database (default: the issuer's URL)")
      .Switch("--new-ca", &flags->new_ca,
              "Rejoin a cluster with the same name whose CA this host does not know")
      .Switch(
          "--rejoin", &flags->rejoin,
          "Get a new certificate even if this host is a working member, or with its group token")
      .Example("sotto join sotto1-…", "Join a new host, or rejoin an existing one, as root")
      .Example("sotto join --token-file token --tag role=gateway", "Join from a script")
      .Example("sotto join sotto1-… --new-ca", "Rejoin after a compromised CA was replaced")
      .Example("sotto join gw-2.internal:7950", "Make the running node contact a member")
      .RunWith(Run, flags);
  AddStopLocksFlag(verb, &flags->may_stop_locks);
}

}  // namespace sotto::cli
