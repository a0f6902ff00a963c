// The standard library's converter between UTF-8 and UTF-16 (char16_t) or UTF-32 (char32_t).
//
// It is deprecated without a replacement, and any other converter would be a new dependency.
// Threads: any; it has no state.
#ifndef SOTTO_GOSSIP_BASE_CODECVT_INTERNAL_H_
#define SOTTO_GOSSIP_BASE_CODECVT_INTERNAL_H_

#include <cwchar>
#include <locale>

namespace sotto::internal {

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
// The base class has no public destructor.
template <typename Unit>
struct Utf8Converter final : std::codecvt<Unit, char, std::mbstate_t> {};
#pragma GCC diagnostic pop

}  // namespace sotto::internal

#endif  // SOTTO_GOSSIP_BASE_CODECVT_INTERNAL_H_
