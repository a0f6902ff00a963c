#include "gossip/agent/groups/member_rule_option.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/enroll/replacement.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// The subject is "OPTION@ISSUER", so that other options can use the same kind.
constexpr char kOptionKind[] = "option";
constexpr std::string_view kMemberAllowPrefix = "member-allow@";
// Release 0.4.0 numbered the option's rules from 1. Every other version is a time in milliseconds.
constexpr int64_t kCountedRuleVersionMax = 1'000'000;
// How long a restarted issuer waits for a member, which may have a newer record.
constexpr Duration kNewerRecordWait = Duration::Seconds(10);

struct StoredOption {
  std::string value() const { return fields.is_removed() ? "" : fields.last_value(); }

  int64_t version = 0;  // 0: the issuer has stored nothing
  invite::MemberAllow fields;
};

// By issuer.
std::map<std::string, StoredOption> StoredOptions(const ClusterRecord& record) {
  std::map<std::string, StoredOption> options;
  for (const RecordEntry& entry : record.Entries(kOptionKind)) {
    StoredOption option{entry.version, {}};
    if (entry.subject.starts_with(kMemberAllowPrefix) && option.fields.ParseFromString(entry.value))
      options[entry.subject.substr(kMemberAllowPrefix.size())] = std::move(option);
  }
  return options;
}

// The current rule, spelled as a value of the option. Its version is 0 if there never was a rule.
GroupEntry MemberSecretRule(const ClusterRecord& record) {
  GroupEntry rule = FindGroupEntry(record, kPresharedMembersGroup).value_or(GroupEntry());
  if (rule.allow.empty()) rule.allow = MemberRuleOption::kUnlimited;
  return rule;
}

std::string CanonicalOptionValue(const std::string& value) {
  std::string error;
  const std::optional<GroupRule> rule = GroupRule::Parse(value, &error);
  return rule ? rule->Text() : value;
}

}  // namespace

MemberRuleOption::MemberRuleOption(CertContext context, const Roster* roster,
                                   const std::string& value, SetRule set_rule)
    : context_(std::move(context)),
      value_(CanonicalOptionValue(value)),
      set_rule_(std::move(set_rule)),
      knew_hosts_(!roster->Down().empty() || !roster->Get()->gone.empty()) {}

bool MemberRuleOption::IsDue() {
  if (!env_.IsResponsive() || context_.is_evicted()) return false;
  const TrustStoreRef trust = env_.Trust();
  if (std::ranges::count(Issuers(trust->record()), context_.name, &IssuerEntry::name) == 0)
    return false;
  const StoredOption own = StoredOptions(trust->record())[context_.name];
  return !is_decided_ || own.version == 0 || own.value() != value_;
}

bool MemberRuleOption::Step() {
  const absl::StatusOr<Issuer> issuer = context_.OpenIssuer();
  is_pending_ =
      issuer.ok() && !is_decided_ && !value_.empty() && HasChanged(env_.Trust()->record());
  if (!issuer.ok()) return false;
  const bool is_alone = IsAlone(*env_.View());
  if (is_alone && knew_hosts_ && env_.Now() - started_ < kNewerRecordWait) return true;
  absl::Status status = is_decided_ ? absl::OkStatus() : Apply();
  is_decided_ = status.ok();
  is_pending_ = false;
  if (is_decided_) Store(*issuer).IgnoreError();  // IsDue stays true
  const MutexLock lock(mutex_);
  problem_ = std::move(status);
  return false;
}

bool MemberRuleOption::HasChanged(const ClusterRecord& record) const {
  const int64_t rule_version = MemberSecretRule(record).version;
  if (rule_version == 0) return true;
  const std::map<std::string, StoredOption> options = StoredOptions(record);
  const auto own = options.find(context_.name);
  // After an upgrade from 0.4.0, the rule itself is the former value.
  if (own == options.end()) return options.empty() && rule_version <= kCountedRuleVersionMax;
  const auto has_applied_it = [&](const auto& other) {
    return other.second.version > own->second.version && other.second.value() == value_ &&
           other.second.fields.was_applied();
  };
  return own->second.value() != value_ && std::ranges::none_of(options, has_applied_it);
}

absl::Status MemberRuleOption::Apply() {
  const TrustStoreRef trust = env_.Trust();
  if (value_.empty() || !HasChanged(trust->record())) return absl::OkStatus();
  const GroupEntry rule = MemberSecretRule(trust->record());
  if (tried_version_ < 0) tried_version_ = rule.version;
  // A retry must not replace a rule that a command has set in the meantime.
  if (rule.allow != value_ && rule.version == tried_version_) {
    SOTTO_RETURN_IF_ERROR(set_rule_(value_ == kUnlimited ? "" : value_));
  }
  was_applied_ = true;
  return absl::OkStatus();
}

absl::Status MemberRuleOption::Store(const Issuer& issuer) {
  std::map<std::string, StoredOption> options = StoredOptions(env_.Trust()->record());
  StoredOption own = options[context_.name];
  if (own.version != 0 && own.value() == value_) return absl::OkStatus();
  for (const auto& [name, other] : options) {
    own.version = std::max(own.version, std::min<int64_t>(other.version, INT64_MAX - 1) + 1);
  }
  if (!value_.empty()) own.fields.set_last_value(value_);
  own.fields.set_is_removed(value_.empty());
  own.fields.set_was_applied(was_applied_);
  const RecordEntry entry{kOptionKind, std::string(kMemberAllowPrefix) + context_.name, own.version,
                          own.fields.SerializeAsString()};
  SOTTO_ASSIGN_OR_RETURN(const std::string line, issuer.SignEntry(context_.cluster, entry));
  return PublishLines(env_, line);
}

void MemberRuleOption::AddNotes(std::vector<HealthNote>* notes) const {
  if (const MutexLock lock(mutex_); !problem_.ok()) {
    notes->push_back(findings::kMemberRuleNotApplied.Note(kVariable, problem_.message()));
    return;
  }
  const TrustStoreRef trust = env_.Trust();
  const GroupEntry rule = MemberSecretRule(trust->record());
  const std::map<std::string, StoredOption> options = StoredOptions(trust->record());
  const auto own = options.find(context_.name);
  if (own == options.end() || own->second.value() != value_ || rule.allow == value_) return;
  const auto had_rule = [&](const auto& one) {
    return one.second.fields.last_value() == rule.allow;
  };
  if (!value_.empty()) {
    notes->push_back(
        findings::kMemberRuleDiffers.Note(kPresharedMembersGroup, rule.allow, kVariable, value_));
  } else if (rule.allow != kUnlimited &&
             (rule.version <= kCountedRuleVersionMax || std::ranges::any_of(options, had_rule))) {
    notes->push_back(
        findings::kMemberRuleRemoved.Note(kPresharedMembersGroup, rule.allow, kVariable));
  }
}

}  // namespace sotto
