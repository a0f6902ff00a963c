// sotto evict: revokes a host's certificates, and waits until the cluster has changed its key.
#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/real_pause.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/cost_prompt.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/rotation/key_calls.h"
#include "cmd/sotto/verb.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/completion.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr double kTimeoutS = 60;
constexpr double kCallTimeoutS = 20;
constexpr double kCheckEveryS = 0.5;

struct EvictFlags {
  std::string name, ca_dir;
  bool keep_key = false;
  bool forgotten = false;
  bool access_removed = false;
  bool may_stop_locks = false;
};

struct Question {
  std::string text;
  bool is_member = false;
  std::string near;  // a member with a similar name; or empty
};

absl::StatusOr<Question> QuestionFor(const ApiClient& client, const std::string& name) {
  SOTTO_ASSIGN_OR_RETURN(const auto members, client.Call(api::kGetMembers, {.all = true}));
  std::vector<std::string> names;
  for (const api::Member& row : members.data) {
    names.push_back(row.name);
    if (names.back() != name) continue;
    return Question{
        name + " is " + row.state + ". Evicting it revokes its certificates permanently. Continue?",
        true, ""};
  }
  const std::string near = Nearest(name, names);
  return Question{"There is no member named " + name +
                      (near.empty() ? "" : " (did you mean \"" + near + "\"?)") +
                      ". Revoke all certificates with that name anyway?",
                  false, near};
}

// A script gets an error for an unknown name, which may be a typing error. A person is asked.
absl::Status Unknown(const std::string& name, const std::string& near) {
  absl::Status status = CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                                   "there is no member named " + name + "; nothing was changed");
  if (!near.empty()) status = WithAdvice(status, {.fix = "did you mean " + near + "?"});
  return WithAdvice(status, {.fix = "to evict a host that is no longer listed: sotto evict " +
                                    name + " --forgotten --yes"});
}

// The lines for the cluster record, signed with a CA directory that the operator keeps.
absl::StatusOr<std::string> SignWith(const EvictFlags& flags, const KeyStatus& keys,
                                     int64_t admitted_ms) {
  Authority authority;
  SOTTO_RETURN_IF_ERROR(LoadAuthority(flags.ca_dir, &authority));
  SOTTO_ASSIGN_OR_RETURN(
      const CredentialsRef pair,
      Credentials::FromPem(authority.pem.certificate_pem, authority.pem.key_pem));
  const int64_t until_ms = std::max(UnixMillis(), admitted_ms);
  std::string lines;
  if (!flags.access_removed) {
    SOTTO_ASSIGN_OR_RETURN(lines, SignEviction(*pair, authority.cluster, flags.name, until_ms));
  }
  // An entry without an order would replace one that ordered a key change.
  if (flags.keep_key) return lines;
  const KeyHolder* member = keys.Find(flags.name);
  const bool shares_store =
      member != nullptr ? member->in_store : !keys.store.url.starts_with("sqlite:");
  // With --access-removed, the entry applies to whichever eviction of the name the members have.
  const Removal removal{flags.name, flags.access_removed ? 1 : until_ms, until_ms,
                        shares_store && !flags.access_removed};
  RecordEntry entry = EntryFor(removal, ClusterRecord());
  entry.version = until_ms;
  SOTTO_ASSIGN_OR_RETURN(const std::string line, SignRecordEntry(*pair, authority.cluster, entry));
  return lines + line;
}

// `admitted_ms` is the date of an admission that the eviction must cover.
absl::StatusOr<api::Response<api::Eviction>> Order(const ApiClient& client, const EvictFlags& flags,
                                                   int64_t admitted_ms = 0) {
  SOTTO_ASSIGN_OR_RETURN(const auto status, client.Call(api::kGetKeyStatus));
  const KeyStatus keys = ReadKeyStatus(status);
  api::EvictRequest body{.name = flags.name, .access_removed = flags.access_removed};
  body.rekey = !flags.keep_key;
  if (!flags.ca_dir.empty()) {
    SOTTO_ASSIGN_OR_RETURN(body.line, SignWith(flags, keys, admitted_ms));
  }
  auto response = client.Call(api::kPostEvict, body);
  SOTTO_RETURN_IF_ERROR(api::ExplainOldDaemon(response.status()));
  return response;
}

// Asks again until every live member has stored the eviction, or the time is up. It repeats the
// order if a member knows an admission that the eviction misses.
api::Response<api::Eviction> AwaitMembers(Context& context, const ApiClient& client,
                                          const EvictFlags& flags,
                                          api::Response<api::Eviction> envelope) {
  RealPause pause;
  const double deadline = pause.Now() + context.TimeoutOr(kTimeoutS);
  for (int round = 0; pause.Now() < deadline; ++round) {
    const EvictionStage stage = JudgeEviction(envelope.data).stage;
    // An unsupported member gets a few chances, since it may be only slow.
    const bool is_done =
        stage >= (round < 2 ? EvictionStage::kDone : EvictionStage::kEarlierRelease);
    if (is_done || !pause.Sleep(kCheckEveryS)) break;
    const int64_t uncovered_ms = flags.access_removed ? 0 : envelope.data.uncovered_unix_ms;
    auto again = uncovered_ms != 0
                     ? Order(client, flags, uncovered_ms)
                     : client.Call(api::kPostEvict, {.name = flags.name, .check = true});
    if (again.ok()) envelope = *std::move(again);
  }
  return envelope;
}

void NoteWhatIsLeft(Context& context, const std::string& name, const api::Eviction& data) {
  const auto note = [&](const std::vector<std::string>& names, const std::string& before,
                        const std::string& after) {
    if (!names.empty()) context.Note(before + JoinWords(names) + after);
  };
  note(data.down, "Down: ", ". A host that is down learns of the eviction when it reconnects.");
  note(data.issuers_down, "Issuers that are down: ",
       ". If one of them admitted " + name +
           " while its clock was ahead, the eviction may miss that host. When they are back, run "
           "`sotto evict " +
           name + " --forgotten`.");
  note(data.earlier_release, "Running an unsupported release: ",
       ". Such a member may not enforce or confirm the eviction of " + name +
           ". If one is an issuer, run `sotto invite --end` on it to revoke its tokens.");
  if (data.ended_invitations > 0) {
    context.Note("Revoked the join token that " + name +
                 " used. Run `sotto invite` for a new one.");
  }
  note(data.admitted_hosts, "The same token also admitted ", ". Check that you trust those hosts.");
  if (data.admitted_hosts_truncated) {
    context.Note("That list is incomplete. Each issuer logs all the hosts as `tokens_revoked`.");
  }
  for (const std::string& setting : data.still_knows) {
    context.Note(name + " still knows the " +
                 (setting == "store.password" ? "database password" : "key-encryption key") + " (" +
                 setting + "). Change it.");
  }
  if (data.has_store_access) {
    context.Note(name + " may still read new keys from the shared database. " +
                 RemoveAccessAdvice(name));
  }
  if (data.was_issuer) {
    context.Note(name + " was an issuer and may still have the CA key, which can admit hosts. " +
                 "If you do not trust it, run `sotto ca rotate --compromised`.");
  }
}

Complaint UnconfirmedComplaint(const EvictFlags& flags, const api::Eviction& data) {
  const std::vector<std::string>& unheard = data.unheard;
  Complaint complaint{
      kExitPartial,
      codes::kEvictionUnconfirmed,
      JoinWords(JudgeEviction(data).waits_for) + " did not confirm the eviction of " + flags.name,
      {}};
  if (const auto& full = data.unwritable; !full.empty()) {
    complaint.Add("what", JoinWords(full) + " blocked " + flags.name +
                              " but cannot save the eviction. Check the disk there");
  }
  if (std::ranges::find_first_of(unheard, data.earlier_release) != unheard.end()) {
    complaint.Add("do",
                  "upgrade the members that run an unsupported release, or add the certificate to "
                  "their sync.tls.crl with `sotto certs revoke " +
                      flags.name + "`");
  }
  if (data.uncovered_unix_ms != 0) {
    complaint.Add("why", flags.name + " was admitted with a date after that of the eviction");
    return complaint.Add("do", "run `sotto evict " + flags.name + " --forgotten` again");
  }
  std::string state = "The eviction is recorded";
  state += flags.keep_key ? ". The members finish it without this command"
                          : ". The members finish it and change the key without this command";
  complaint.Add("state", state);
  return complaint.Add("do", "run `sotto status` on those members");
}

// Without a KEK, the new key replaces the one that the other program reads.
void WarnIfRowIsShared(Context& context, const ApiClient& client) {
  const auto status = client.Call(api::kGetKeyStatus);
  if (!status.ok() || status->data.remark.code != codes::kSystemsShared) return;
  context.Note(
      "The eviction changes the cluster key, which another program may read from the table "
      "Systems. See `sotto explain SYSTEMS_SHARED`.");
}

// An evicted sottod that reads the new key records that in the database, where the members see it.
int CheckAccessIsGone(Context& context, const ApiClient& client, const std::string& name) {
  const auto status = client.Call(api::kGetKeyStatus, {.ask = true});
  if (!status.ok()) return context.Fail(status.status());
  const KeySecurity security = status->data.security.value_or(KeySecurity());
  for (const api::Requirement& unmet : security.unmet) {
    if (unmet.code != codes::kStoreExposed) continue;
    Complaint complaint{
        kExitPartial, unmet.code, "the key was changed, but an evicted host may still read it", {}};
    return context.Fail(complaint.Add("do", unmet.message));
  }
  context.Note("sotto cannot verify that " + name +
               " has lost read access. The members report STORE_EXPOSED if it writes to the "
               "database again.");
  return kExitOk;
}

// After a restore, the key cannot change until every access removal is confirmed again.
int CheckKeyCanChange(Context& context, const ApiClient& client) {
  const auto status = client.Call(api::kGetKeyStatus);
  if (!status.ok() || status->data.store.code != codes::kStoreExposed) return kExitOk;
  Complaint complaint{kExitPartial, codes::kStoreExposed, "the key was not changed yet", {}};
  return context.Fail(complaint.Add("do", status->data.store.message));
}

absl::StatusOr<int> RunEvict(Context& context, const EvictFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckMemberWord(flags.name));
  if (flags.access_removed && flags.keep_key) {
    return context.Fail(Complaint{
        kExitUsage, codes::kUsage, "--access-removed cannot be combined with --keep-key", {}});
  }
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  CostPrompt cost(context);
  cost.OmitVoterWarnings();
  if (!flags.access_removed) {
    SOTTO_ASSIGN_OR_RETURN(const auto question, QuestionFor(client, flags.name));
    if (!question.is_member && context.flags().yes && !flags.forgotten) {
      return Unknown(flags.name, question.near);
    }
    SOTTO_RETURN_IF_ERROR(CheckVoterLoss(context, VoterLoss::kEviction, flags.may_stop_locks, [&] {
      return SurveyVoters(context, client, flags.name);
    }));
    cost.Preview(client, {.evict = flags.name});
    if (!flags.keep_key) WarnIfRowIsShared(context, client);
    if (!context.Confirm(question.text)) return context.Fail(context.NotConfirmed());
  }
  client.set_timeout_s(std::max(kCallTimeoutS, context.TimeoutOr(0)));
  SOTTO_ASSIGN_OR_RETURN(auto envelope, Order(client, flags));
  const api::Warnings warnings = envelope.data.warnings;
  cost.Print(warnings);
  envelope = AwaitMembers(context, client, flags, envelope);
  if (!warnings.empty()) envelope.json.at("data").as_object()["warnings"] = api::ToJson(warnings);
  envelope.json.at("data").as_object()["changed"] = true;  // a repeat also signs a new entry
  const api::Eviction& data = envelope.data;
  const size_t confirmed = data.refused_by.size();
  const size_t live = confirmed + data.unheard.size();
  int exit =
      PrintDone(context, envelope,
                (flags.access_removed ? "Recorded that " + flags.name + " has no database access"
                                      : "Evicted " + flags.name) +
                    ". " + std::to_string(confirmed) + " of " + Plural(live, "live member") +
                    " confirmed it.");
  const EvictionStage stage = JudgeEviction(data).stage;
  const bool may_rotate = !flags.keep_key && stage > EvictionStage::kSpreading;
  if (exit == kExitOk && may_rotate && flags.access_removed) {
    exit = CheckKeyCanChange(context, client);
  }
  if (exit == kExitOk && may_rotate) exit = RotateToNewKey(context);
  if (exit == kExitOk && may_rotate && flags.access_removed) {
    exit = CheckAccessIsGone(context, client, flags.name);
  }
  if (!flags.access_removed) NoteWhatIsLeft(context, flags.name, data);
  if (stage == EvictionStage::kDone) return exit;
  const int partial = context.Fail(UnconfirmedComplaint(flags, data));
  return exit == kExitOk ? partial : exit;
}

}  // namespace

void AddEvict(Verb& root) {
  const auto flags = std::make_shared<EvictFlags>();
  Verb evict = root.Sub("evict", "Remove a host permanently, and change the cluster key");
  evict
      .Word("MEMBER", &flags->name, true,
            "Name of the host to evict. A new host can use the name afterwards")
      .Text(
          "--ca-dir", &flags->ca_dir, "DIR",
          "Sign the eviction with the CA in this directory, if this node does not hold the CA key")
      .Switch("--keep-key", &flags->keep_key, "Do not change the cluster key")
      .Switch("--forgotten", &flags->forgotten,
              "With --yes, evict MEMBER even if it is no longer in the member list")
      .Example("sotto evict gw-6", "Exits 0 once every live member rejects gw-6 and uses a new key")
      .Example("sotto evict gw-6 --access-removed",
               "Run this after you revoke gw-6's database access")
      .RunWith(RunEvict, flags);
  AddStopLocksFlag(evict, &flags->may_stop_locks);
  // This flag has no environment variable, because a leftover one would make a false statement.
  evict.Switch("--access-removed", &flags->access_removed,
               "Record that the evicted host can no longer read the shared database, and "
               "change the key again");
}

}  // namespace sotto::cli
