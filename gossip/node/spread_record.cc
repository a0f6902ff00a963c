#include "gossip/node/spread_record.h"

#include <algorithm>
#include <map>
#include <stop_token>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/protocol/events/answer_pace.h"
#include "sotto/event.h"
#include "sotto/said.h"

namespace sotto {
namespace {

// Leaves room in one datagram for the query's name, the names of the node and a signature.
constexpr size_t kLinesBytesMax = 700;

std::vector<std::string> LiveMembers(const Node& node) {
  std::vector<std::string> names;
  const std::shared_ptr<const NodeView> view = node.View();
  const TrustStoreRef trust = node.Trust();
  const std::map<std::string, CertificateRef> certificates = node.MemberCertificates();
  for (const MemberInfo& member : view->members) {
    // An evicted host stays in the member list for a moment, and this node no longer hears it.
    const auto used = certificates.find(member.name);
    const int64_t admitted_ms = used == certificates.end() ? 0 : AdmittedMs(*used->second);
    const int64_t until_ms = trust->evictions().UntilMs(member.name);
    const bool is_evicted = until_ms != 0 && admitted_ms <= until_ms;
    if (IsLiving(member.state) && !is_evicted) names.push_back(member.name);
  }
  return names;
}

}  // namespace

absl::StatusOr<RecordSpread> SpreadRecord(Node& node, std::string_view lines,
                                          std::chrono::milliseconds timeout, ExtraTime extra) {
  if (!lines.empty()) SOTTO_RETURN_IF_ERROR(node.MergeRecord(lines));
  QueryParams ask;
  ask.name = std::string(kEvictedQueryName);
  if (lines.size() <= kLinesBytesMax) ask.payload = std::string(lines);
  absl::StrAppend(&ask.payload, std::string(kRecordDigestPrefix), node.Trust()->record().Digest());
  ask.timeout = timeout;
  const std::vector<std::string> asked = LiveMembers(node);
  std::map<std::string, std::string> answers;
  std::stop_source all_answered;
  const auto on_answer = [&](const QueryReply& reply) {
    answers[reply.from] = reply.payload;
    if (answers.size() < asked.size()) return;
    const auto has_answered = [&](const std::string& name) { return answers.contains(name); };
    if (std::all_of(asked.begin(), asked.end(), has_answered)) all_answered.request_stop();
  };
  // The lines are merged even if the query cannot be sent. Every member then counts as pending.
  AskAndWait(node, std::move(ask), on_answer, all_answered.get_token(), extra).IgnoreError();
  return ClassifyRecordAnswers(LiveMembers(node), answers);
}

RecordSpread ClassifyRecordAnswers(const std::vector<std::string>& members,
                                   const std::map<std::string, std::string>& answers) {
  RecordSpread spread;
  for (const std::string& name : members) {
    const auto answer = answers.find(name);
    if (answer == answers.end()) {
      spread.pending.push_back(name);
    } else if (answer->second == kEvictedAnswer) {
      spread.stored.push_back(name);
    } else if (answer->second == kRecordUnwritableAnswer) {
      spread.unwritable.push_back(name);
    } else {
      spread.pending.push_back(name);
      if (answer->second.empty()) spread.differing.push_back(name);
    }
  }
  return spread;
}

bool FetchesRecordFromSender(const std::string& member, const QueryId& query, size_t live_members) {
  constexpr size_t kDirectFetches = 128;
  if (live_members <= kUnpacedMembersMax) return true;
  return PrefixOf(Sha256(absl::StrCat(member, " ", PrefixOf(query)))) % live_members <
         kDirectFetches;
}

}  // namespace sotto
