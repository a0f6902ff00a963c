#include "cmd/agent/keys/exchange/key_holders.h"

#include <algorithm>
#include <optional>

namespace sotto {

void AddClaim(const KeyClaim& claim, const KeyRows& rows, KeyHolderView* holder) {
  holder->trouble = claim.trouble;
  holder->held_id = claim.held_id;
  holder->sealing_id = claim.sealing_id;
  const auto here = [&rows](KeyId id, uint64_t told) -> uint64_t {
    const KeyRow* row = rows.FindLive(id);
    return row != nullptr ? row->generation : rows.keys.empty() ? told : 0;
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
