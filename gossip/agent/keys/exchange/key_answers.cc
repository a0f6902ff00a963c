#include "gossip/agent/keys/exchange/key_answers.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <utility>

namespace sotto {
namespace {

std::optional<uint64_t> GenerationHere(const KeyRows& rows, KeyId id) {
  const KeyRow* row = rows.FindLive(id);
  return row == nullptr ? std::nullopt : std::optional(row->generation);
}

}  // namespace

KeyAnswers FreshAnswers(KeyAnswers answers, int64_t now_ms) {
  std::erase_if(answers, [now_ms](const auto& answer) {
    return std::abs(now_ms - answer.second.at_ms) >= kKeyAnswerFreshMs;
  });
  return answers;
}

std::vector<LivingMember> WithAnswers(const std::vector<std::string>& living, const KeyRows& rows,
                                      const KeyAnswers& fresh, const std::string& self,
                                      uint64_t own) {
  std::vector<LivingMember> out;
  out.reserve(living.size());
  for (const std::string& name : living) {
    LivingMember member{name, std::nullopt};
    const auto answer = fresh.find(name);
    if (name == self) {
      member.held = own;
    } else if (answer != fresh.end()) {
      const KeyClaim& claim = answer->second.claim;
      member.held = GenerationHere(rows, claim.held_id);
      member.sealing = GenerationHere(rows, claim.sealing_id);
      // Its newest key may be unknown here. It also holds the stored key that it encrypts with.
      if (claim.held >= claim.sealing) member.held = std::max(member.held, member.sealing);
    }
    out.push_back(std::move(member));
  }
  return out;
}

std::vector<KeyMember> RecordsFrom(const KeyAnswers& answers, const ClusterRows& rows,
                                   const std::string& self) {
  std::vector<KeyMember> records;
  for (const auto& [name, answer] : answers) {
    const std::optional<uint64_t> held = GenerationHere(rows, answer.claim.held_id);
    const KeyMember* row = rows.FindMember(name);
    if (name == self || !held || row == nullptr) continue;
    KeyMember record{name, held, GenerationHere(rows, answer.claim.sealing_id),
                     answer.claim.trouble, answer.at_ms};
    const bool says_it_already = row->held == record.held && row->sealing == record.sealing &&
                                 row->trouble == record.trouble;
    if (!says_it_already) records.push_back(std::move(record));
  }
  return records;
}

void AddClaim(const KeyClaim& claim, const KeyRows& rows, KeyHolderView* holder) {
  holder->trouble = claim.trouble;
  holder->held_id = claim.held_id;
  holder->sealing_id = claim.sealing_id;
  const auto here = [&rows](KeyId id, uint64_t told) -> uint64_t {
    return GenerationHere(rows, id).value_or(rows.keys.empty() ? told : 0);
  };
  const auto raise = [](std::optional<uint64_t>* known, uint64_t told) {
    if (told > known->value_or(0)) *known = told;
  };
  const uint64_t sealing = here(claim.sealing_id, claim.sealing);
  raise(&holder->sealing, sealing);
  // The member's newest key may be unknown here, but it holds at least its active key.
  raise(&holder->held, std::max(sealing, here(claim.held_id, claim.held)));
}

}  // namespace sotto
