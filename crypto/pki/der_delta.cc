// A delta is a series of steps. Each step has these fields:
//   1 byte   the number of literal bytes, followed by those bytes
//   1 byte   the number of bytes to copy from the base
//   2 bytes  their offset in the base, big-endian
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "crypto/pki/der_delta_internal.h"
#include "gossip/base/check.h"

namespace sotto::internal {
namespace {

constexpr size_t kDeltaRunMax = UINT8_MAX;
constexpr size_t kDeltaCopyMin = 6;  // a shorter copy saves almost nothing
constexpr size_t kDeltaSlotBits = 11;

// Hashes the kDeltaCopyMin bytes at `at`.
size_t DeltaSlotOf(std::string_view bytes, size_t at) {
  // Two whole loads are several times faster than one partial load.
  uint32_t low = 0;
  uint16_t high = 0;
  static_assert(sizeof low + sizeof high == kDeltaCopyMin);
  std::memcpy(&low, &bytes[at], sizeof low);
  std::memcpy(&high, &bytes[at + sizeof low], sizeof high);
  const uint64_t word = uint64_t{high} << 32 | low;
  return static_cast<size_t>(word * 0x9e3779b97f4a7c15 >> (64 - kDeltaSlotBits));
}

size_t CommonPrefixSize(std::string_view one, std::string_view other) {
  const auto ends = std::mismatch(one.begin(), one.end(), other.begin(), other.end());
  return static_cast<size_t>(ends.first - one.begin());
}

void AppendDeltaStep(std::string_view literal, size_t copy_size, size_t copy_offset,
                     std::string& delta) {
  delta += static_cast<char>(literal.size());
  delta += literal;
  delta += static_cast<char>(copy_size);
  delta += static_cast<char>(copy_offset >> 8);
  delta += static_cast<char>(copy_offset);
}

}  // namespace

std::string MakeDelta(std::string_view base, std::string_view der) {
  SOTTO_CHECK(base.size() <= UINT16_MAX);
  std::array<uint16_t, size_t{1} << kDeltaSlotBits> offsets{};
  for (size_t at = 0; at + kDeltaCopyMin <= base.size(); ++at) {
    offsets[DeltaSlotOf(base, at)] = static_cast<uint16_t>(at);
  }
  std::string delta;
  delta.reserve(der.size());
  size_t literal_size = 0;
  while (literal_size < der.size()) {
    const std::string_view rest = der.substr(literal_size, kDeltaRunMax);
    const size_t offset = rest.size() >= kDeltaCopyMin ? offsets[DeltaSlotOf(rest, 0)] : 0;
    const size_t copy_size = CommonPrefixSize(rest, base.substr(offset));
    if (copy_size < kDeltaCopyMin && literal_size < kDeltaRunMax) {
      ++literal_size;
      continue;
    }
    AppendDeltaStep(der.substr(0, literal_size), copy_size, offset, delta);
    der.remove_prefix(literal_size + copy_size);
    literal_size = 0;
  }
  if (!der.empty()) AppendDeltaStep(der, 0, 0, delta);
  delta.shrink_to_fit();
  return delta;
}

std::string ApplyDelta(std::string_view base, std::string_view delta) {
  const auto take_number = [&delta] {
    const size_t number = static_cast<uint8_t>(delta.front());
    delta.remove_prefix(1);
    return number;
  };
  std::string der;
  der.reserve(base.size() + kDeltaCopyMin);  // signatures differ in length by a few bytes
  while (!delta.empty()) {
    const size_t literal_size = take_number();
    der += delta.substr(0, literal_size);
    delta.remove_prefix(literal_size);
    const size_t copy_size = take_number();
    const size_t offset_high = take_number();
    der += base.substr(offset_high << 8 | take_number(), copy_size);
  }
  return der;
}

}  // namespace sotto::internal
