#include "sotto/set_hash.h"

#include "gossip/protocol/siphash.h"

namespace sotto {
namespace {

uint64_t DeriveKey(std::string_view cluster, uint64_t number) {
  SipHash hash(number, 0x736f74746f2d7365);
  hash.Update(cluster);
  return hash.Finish();
}

uint64_t HashElement(const uint64_t (&key)[2], std::string_view name, const Hash256& statement) {
  SipHash hash(key[0], key[1]);
  // The length first: no two pairs of name and hash are the same bytes.
  hash.Update(static_cast<uint8_t>(name.size()));
  hash.Update(name);
  for (const uint8_t byte : statement.bytes) hash.Update(byte);
  return hash.Finish();
}

}  // namespace

SetHasher::SetHasher(std::string_view cluster)
    : key_low_{DeriveKey(cluster, 1), DeriveKey(cluster, 2)},
      key_high_{DeriveKey(cluster, 3), DeriveKey(cluster, 4)} {}

void SetHasher::Add(std::string_view name, const Hash256& statement) {
  const SetHash element = Element(name, statement);
  value_.low += element.low;
  value_.high += element.high;
}

void SetHasher::Remove(std::string_view name, const Hash256& statement) {
  const SetHash element = Element(name, statement);
  value_.low -= element.low;
  value_.high -= element.high;
}

SetHash SetHasher::Element(std::string_view name, const Hash256& statement) const {
  return {HashElement(key_low_, name, statement), HashElement(key_high_, name, statement)};
}

}  // namespace sotto
