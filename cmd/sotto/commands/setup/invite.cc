// sotto invite: creates, lists and revokes join tokens.
#include <cmath>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/setup/group_rules.h"
#include "cmd/sotto/commands/setup/invitation.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/cost_prompt.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/duration.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/config.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr int64_t kDayS = 86'400;

struct InviteFlags {
  std::string name, group, valid, revoke, host_group;
  int64_t hosts = 0;  // 0: not given
  double ephemeral_s = 0;
  std::vector<std::string> addresses, allow;
  bool list = false, end = false, revoke_all = false;
  bool rules = false, no_token = false, unlimited = false, no_group = false;

  std::string Rule() const { return absl::StrJoin(allow, ","); }
};

absl::Status InviteUsage(const std::string& message) {
  return UsageStatus(message, "sotto invite --help");
}

absl::StatusOr<int64_t> ValidSeconds(const InviteFlags& flags) {
  if (flags.valid.empty()) {
    if (flags.group.empty()) return 3'600;
    return InviteUsage(std::string("--group needs --valid, such as --valid 365d") +
                       (flags.allow.empty() ? "" : ", or --no-token to change only the rule"));
  }
  const absl::StatusOr<Duration> time = ParseDuration(flags.valid, BareNumber::kSeconds);
  if (!time.ok()) return InviteUsage("--valid: " + std::string(time.status().message()));
  const auto seconds = static_cast<int64_t>(std::ceil(ToSeconds(*time)));
  if (seconds >= 1 && seconds <= (flags.group.empty() ? 7 : 36'500) * kDayS) return seconds;
  return InviteUsage("--valid: expected a duration above 0 and at most 7d, or 36500d with --group");
}

absl::StatusOr<api::InviteRequest> BodyOf(const InviteFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const int64_t valid_s, ValidSeconds(flags));
  api::InviteRequest body{
      .uses = flags.hosts == 0 ? 1 : flags.hosts, .valid_s = valid_s, .name = flags.name};
  if (!flags.group.empty()) {
    if (flags.hosts != 0 || !flags.name.empty()) {
      return InviteUsage(
          "a group token admits any number of hosts, so it takes no --hosts and no NAME");
    }
    body.uses.reset();
    body.group = flags.group;
    if (!flags.allow.empty()) body.allow = flags.Rule();
  }
  if (flags.no_group || !flags.host_group.empty()) body.host_group = flags.host_group;
  if (flags.ephemeral_s > 0) {
    if (flags.group.empty()) return InviteUsage("--ephemeral needs --group");
    body.ephemeral_s = static_cast<int64_t>(std::ceil(flags.ephemeral_s));
  }

  for (const std::string& text : flags.addresses) {
    SOTTO_ASSIGN_OR_RETURN(const ConfigAddress address, ParseConfigAddress(text, kDefaultPort));
    body.addresses.push_back(ToString(address));
  }

  return body;
}

absl::StatusOr<int> Create(Context& context, const InviteFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const api::InviteRequest body, BodyOf(flags));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kQueryTimeoutS));
  CostPrompt cost(context);
  if (!ConfirmGroupRule(cost, client, flags.group, flags.Rule())) {
    return context.Fail(context.NotConfirmed());
  }
  const auto response = client.Call(api::kPostInvite, body);
  SOTTO_RETURN_IF_ERROR(api::ExplainOldDaemon(response.status()));
  const auto& envelope = *response;
  const api::Invitation& data = envelope.data;
  cost.Print(data.warnings);
  const int exit =
      PrintOne(context, envelope, [&](std::ostream& out) { out << JoinLine(data.token) << '\n'; });
  if (const auto status = client.Call(api::kGetStatus); status.ok()) {
    const std::string hint = JoinDatabaseHint(status->data.store.url);
    if (!hint.empty()) context.Note(hint);
  }
  const std::string lifetime = HumanDuration(static_cast<double>(body.valid_s.value_or(0)));
  if (!flags.group.empty()) {
    context.Note("Run this on each host of the group " + flags.group + ". The token is valid for " +
                 lifetime +
                 " at every issuer. Keep it secret. To revoke it: sotto invite --revoke " +
                 data.id);
    if (!data.allow.empty()) context.Note(DescribeGroupRule(flags.group, data.allow));
    return exit;
  }
  const auto count = static_cast<uint64_t>(body.uses.value_or(0));
  const std::string hosts = count == 1 ? "the new host" : "each new host";
  context.Note("Run this on " + (flags.name.empty() ? hosts : flags.name) +
               ". The token is valid for " + Plural(count, "host") + " and " + lifetime +
               ". Keep it secret.");
  return exit;
}

Field Column(const char* title, const RowText& raw, bool wide = false) {
  const auto text = [raw](size_t row) { return raw(row).empty() ? "-" : raw(row); };
  return {.name = title, .text = text, .raw = raw, .wide = wide};
}

absl::StatusOr<int> List(Context& context, const ApiClient& client) {
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetTokens));
  const std::vector<api::Token>& rows = envelope.data;
  Field ephemeral = Column("EPHEMERAL", Cells(rows, &api::Token::ephemeral_s));
  ephemeral.text = Cells(rows, [](const api::Token& row) {
    return row.ephemeral_s ? HumanDuration(static_cast<double>(*row.ephemeral_s)) : "-";
  });
  ListView view;
  view.fields = {Column("ID", Cells(rows, &api::Token::id)),
                 Column("STATE", Cells(rows, &api::Token::state)),
                 Column("GROUP", Cells(rows, &api::Token::group)),
                 Column("NAME", Cells(rows, &api::Token::name)),
                 Column("HOSTS", Cells(rows, &api::Token::hosts)),
                 Column("LIMIT", Cells(rows, &api::Token::uses)),
                 ephemeral,
                 Column("EXPIRES", Cells(rows, &api::Token::expires)),
                 Column("CREATED", Cells(rows, &api::Token::created), true),
                 Column("ISSUER", Cells(rows, &api::Token::created_by), true),
                 Column("ADDRESS", Cells(rows, &api::Token::address), true)};
  view.empty = "This issuer has no join tokens.";
  return PrintList(context, envelope.json, view);
}

int ExitOfRevocation(Context& context, const std::vector<std::string>& unconfirmed, int exit) {
  if (unconfirmed.empty()) return exit;
  context.Note("Not confirmed by " + JoinWords(unconfirmed) +
               ". An issuer can accept a revoked group token until it reconnects. Run the command "
               "again to check.");
  return kExitPartial;
}

absl::StatusOr<int> Revoke(Context& context, const ApiClient& client, const std::string& text) {
  const absl::StatusOr<InviteToken> token = ParseToken(text);
  const std::string id = token.ok() ? TokenIdOf(*token) : text;
  if (id.size() != kTokenIdDigits) {
    return InviteUsage("--revoke: expected a token, or an id from `sotto invite --list`");
  }
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostTokenRevoke, {.id = id}));
  const int exit =
      PrintDone(context, envelope, "Revoked the token " + id + ". Its hosts remain members.");
  return ExitOfRevocation(context, envelope.data.unconfirmed, exit);
}

absl::StatusOr<int> RevokeAll(Context& context, const ApiClient& client) {
  SOTTO_ASSIGN_OR_RETURN(auto envelope, client.Call(api::kPostInviteEnd));
  const api::Strings issuers =
      envelope.data.unconfirmed.value_or(api::Strings{"the other issuers"});
  const bool is_confirmed = issuers.empty();
  if (!is_confirmed) envelope.json.as_object()["complete"] = false;
  const int exit =
      PrintDone(context, envelope,
                "Revoked " + Plural(envelope.data.ended, "join token") +
                    (is_confirmed ? ". No token from this host is valid any more." : "."));
  return ExitOfRevocation(context, issuers, exit);
}

absl::Status CheckRuleFlags(const InviteFlags& flags) {
  if (flags.allow.empty() && !flags.no_token && !flags.unlimited) return absl::OkStatus();
  if (flags.group.empty()) return InviteUsage("--allow, --no-token and --unlimited need --group");
  if (flags.allow.empty() != flags.unlimited) {
    return InviteUsage("use exactly one of --allow and --unlimited");
  }
  const bool has_token_terms = !flags.name.empty() || !flags.valid.empty() || flags.hosts != 0 ||
                               flags.ephemeral_s > 0 || !flags.addresses.empty();
  if (has_token_terms && (flags.no_token || flags.unlimited)) {
    return InviteUsage(
        "--no-token and --unlimited create no token, so they take no NAME, --valid, --hosts, "
        "--ephemeral or --issuer-address");
  }
  return flags.unlimited ? absl::OkStatus() : CheckRuleOption("--allow", flags.Rule());
}

absl::Status CheckHostGroupFlags(const InviteFlags& flags) {
  if (flags.host_group.empty() && !flags.no_group) return absl::OkStatus();
  if (flags.name.empty()) return InviteUsage("--host-group and --no-group need a NAME");
  if (flags.host_group.empty() == flags.no_group) return absl::OkStatus();
  return InviteUsage("use only one of --host-group and --no-group");
}

absl::StatusOr<int> RunInvite(Context& context, const InviteFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckHostGroupFlags(flags));
  SOTTO_RETURN_IF_ERROR(CheckRuleFlags(flags));
  const bool revoke_all = flags.end || flags.revoke_all;
  const int actions = (flags.list ? 1 : 0) + (flags.rules ? 1 : 0) + (revoke_all ? 1 : 0) +
                      (flags.revoke.empty() ? 0 : 1);
  if (actions == 0 && !flags.no_token && !flags.unlimited) return Create(context, flags);
  if (actions > (flags.group.empty() ? 1 : 0)) {
    return InviteUsage("use only one of --group, --list, --rules, --revoke and --revoke-all");
  }
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  if (flags.list) return List(context, client);
  if (flags.rules) return ListGroupRules(context, client);
  client.set_timeout_s(context.TimeoutOr(kQueryTimeoutS));
  if (actions == 0) {
    return SetGroupRule(context, client, {flags.group, flags.Rule(), flags.unlimited});
  }
  return revoke_all ? RevokeAll(context, client) : Revoke(context, client, flags.revoke);
}

}  // namespace

void AddInvite(Verb& root) {
  const auto flags = std::make_shared<InviteFlags>();
  root.Sub("invite", "Create a token that lets a host join or rejoin the cluster")
      .Word("NAME", &flags->name, false,
            "Restrict the token to this node name; it can replace or rejoin an existing member")
      .Text("--host-group", &flags->host_group, "GROUP",
            "With NAME: the limited group of the replaced host")
      .Switch("--no-group", &flags->no_group, "With NAME: the replaced host is in no limited group")
      .Number("--hosts", &flags->hosts, 1, 1'000, "N",
              "Number of hosts that can use the token (default: 1)")
      .Text("--valid", &flags->valid, "TIME",
            "Lifetime of the token, at most 7d, or 36500d with --group (default: 1h)")
      .Text("--group", &flags->group, "GROUP",
            "Create an autoscaling token, for any number of hosts and any issuer")
      .Seconds("--ephemeral", &flags->ephemeral_s,
               "With --group: forget a dead or departed host after this, at most 1d")
      .ListOfWords(
          "--allow", &flags->allow, "RULE",
          "With --group: limit all its hosts to these names, such as service:web,lock:web-*")
      .Switch("--no-token", &flags->no_token, "With --allow: only replace the group's rule")
      .Switch("--unlimited", &flags->unlimited, "With --group: lift its limit, and create no token")
      .Switch("--rules", &flags->rules, "List the rules of the limited groups")
      .List("--issuer-address", &flags->addresses, "ADDR",
            "Where hosts find an issuer: a DNS name or IP (default: as advertised)")
      .Switch("--list", &flags->list, "List this issuer's tokens and all group tokens")
      .Text("--revoke", &flags->revoke, "ID", "Revoke one token")
      .Switch("--revoke-all", &flags->revoke_all,
              "Revoke this issuer's tokens and all group tokens")
      .Switch("--end", &flags->end, "Same as --revoke-all")
      .Example("sotto invite", "Print the command to run on a new host")
      .Example("sotto invite --hosts 20 --valid 1d", "Create one token for 20 hosts")
      .Example("sotto invite gw-2", "Let gw-2 rejoin, or replace it with a new host")
      .Example("sotto invite --group web --valid 365d --ephemeral 10m",
               "Create an autoscaling token")
      .Example("sotto invite --group web --valid 365d --allow service:web",
               "Create a token for hosts that may only offer web")
      .Example("sotto invite --revoke-all", "Revoke the tokens after one has leaked")
      .RunWith(RunInvite, flags);
}

}  // namespace sotto::cli
