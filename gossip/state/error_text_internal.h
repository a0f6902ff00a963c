// Quotes the caller's text in the error messages of gossip/state.
//
// Ownership: values. Threads: a pure function. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_ERROR_TEXT_INTERNAL_H_
#define SOTTO_GOSSIP_STATE_ERROR_TEXT_INTERNAL_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "gossip/base/escape.h"

namespace sotto::internal {

inline std::string QuotedExcerpt(std::string_view text) {
  constexpr size_t kShownBytes = 64;
  std::string quoted = "\"";
  quoted += Escape(text.substr(0, kShownBytes));
  return quoted.append(text.size() > kShownBytes ? "...\"" : "\"");
}

}  // namespace sotto::internal

#endif  // SOTTO_GOSSIP_STATE_ERROR_TEXT_INTERNAL_H_
