#include "gossip/agent/eviction/self_eviction.h"

#include <algorithm>
#include <cstdlib>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "sotto/coded_error.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// Stands for the unreadable content of a damaged file, which is left in place.
constexpr char kDamaged[] = "damaged";

}  // namespace

// The body is the admission, then one line "MEMBER UNIX_MS" for each rejection.
SelfEviction::SelfEviction(const std::string& state_dir, std::string admission)
    : admission_(std::move(admission)) {
  const absl::StatusOr<std::string> body = StateDirectory(state_dir).Read(StateFile::kRevoked);
  if (ErrorCode(body.status()) == codes::kFileMissing) return;
  stored_text_ = body.value_or(kDamaged);
  is_evicted_ = is_file_damaged_ = !body.ok();
  const std::vector<std::string> lines = absl::StrSplit(stored_text_, '\n');
  if (!body.ok() || lines.front() != admission_) return;
  for (const std::string& line : lines) {
    const std::pair<std::string, std::string> words = absl::StrSplit(line, ' ');
    int64_t unix_ms = 0;
    if (absl::SimpleAtoi(words.second, &unix_ms)) rejections_[words.first] = {unix_ms, 0};
  }
  is_evicted_ = !rejections_.empty();
}

void SelfEviction::SetAdmission(std::string admission, int64_t now_unix_ms) {
  if (admission == admission_) return;
  admission_ = std::move(admission);
  admitted_unix_ms_ = now_unix_ms;
  rejections_.clear();
  is_evicted_ = is_file_damaged_ = false;
}

void SelfEviction::Update(const NodeView& view, const std::vector<Refusal>& refusals,
                          const Evictions& evictions, int64_t now_unix_ms) {
  const auto is_recent = [&](int64_t unix_ms) {
    return std::abs(now_unix_ms - unix_ms) <= kRejectionMs;
  };
  for (const Refusal& refusal : refusals) {
    // The peer is an address unless TLS has authenticated it.
    const bool is_member = IsValidMemberName(refusal.peer);
    if (refusal.code == codes::kTlsRefusedRevoked && is_member && is_recent(refusal.unix_ms)) {
      if (std::max(evictions.UntilMs(refusal.peer), admitted_unix_ms_) >= refusal.unix_ms) continue;
      const auto [known, is_new] = rejections_.try_emplace(refusal.peer);
      if (is_new) known->second.first_unix_ms = refusal.unix_ms;
      known->second.last_unix_ms = refusal.unix_ms;
    }
  }
  if (rejections_.empty() && !is_file_damaged_) {
    is_evicted_ = false;
    return;
  }
  std::set<std::string> accepting;
  for (const MemberInfo& member : view.members) {
    const bool is_alive = member.state == MemberState::kAlive && !view.standing.isolated;
    if (is_alive && !member.is_self) accepting.insert(member.name);
  }
  std::erase_if(rejections_, [&](const auto& rejection) {
    const auto& [member, times] = rejection;
    if (evictions.UntilMs(member) >= times.first_unix_ms) return true;
    return !is_recent(times.last_unix_ms) && (!is_evicted_ || accepting.contains(member));
  });
  std::erase_if(accepting, [&](const std::string& member) { return IsRejectedBy(member); });
  is_file_damaged_ = is_file_damaged_ && accepting.empty() && rejections_.empty();
  is_evicted_ = is_file_damaged_ || rejections_.size() > accepting.size();
}

std::vector<std::string> SelfEviction::RejectedBy() const {
  std::vector<std::string> members;
  for (const auto& [member, times] : rejections_) members.push_back(member);
  return members;
}

std::string SelfEviction::Text() const {
  if (is_file_damaged_) return kDamaged;
  if (!is_evicted_) return {};
  std::string text = admission_ + "\n";
  for (const auto& [member, times] : rejections_) {
    absl::StrAppend(&text, member, " ", times.first_unix_ms, "\n");
  }
  return text;
}

absl::Status SelfEviction::Store(const std::string& state_dir, const std::string& text) {
  const StateDirectory directory(state_dir);
  return text.empty() ? directory.Remove(StateFile::kRevoked)
                      : directory.Write(StateFile::kRevoked, text);
}

}  // namespace sotto
