// SipHash-2-4 (Aumasson and Bernstein, 2012), for the set hash and for placement.
//
// Ownership: a value. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_SIPHASH_H_
#define SOTTO_GOSSIP_PROTOCOL_SIPHASH_H_

#include <bit>
#include <cstdint>
#include <string_view>

namespace sotto {

// Incremental SipHash-2-4.
class SipHash {
 public:
  SipHash(uint64_t k0, uint64_t k1)
      : v0_(k0 ^ 0x736f6d6570736575),
        v1_(k1 ^ 0x646f72616e646f6d),
        v2_(k0 ^ 0x6c7967656e657261),
        v3_(k1 ^ 0x7465646279746573) {}

  void Update(uint8_t byte) {
    pending_ |= uint64_t{byte} << (8 * (length_ % 8));
    if (++length_ % 8 == 0) Compress();
  }

  void Update(std::string_view text) {
    for (const char c : text) Update(static_cast<uint8_t>(c));
  }

  uint64_t Finish() {
    pending_ |= (length_ & 255) << 56;
    Compress();
    v2_ ^= 255;
    for (int i = 0; i < 4; ++i) Round();
    return v0_ ^ v1_ ^ v2_ ^ v3_;
  }

 private:
  void Compress() {
    v3_ ^= pending_;
    Round();
    Round();
    v0_ ^= pending_;
    pending_ = 0;
  }

  void Round() {
    v0_ += v1_;
    v1_ = std::rotl(v1_, 13) ^ v0_;
    v0_ = std::rotl(v0_, 32);
    v2_ += v3_;
    v3_ = std::rotl(v3_, 16) ^ v2_;
    v0_ += v3_;
    v3_ = std::rotl(v3_, 21) ^ v0_;
    v2_ += v1_;
    v1_ = std::rotl(v1_, 17) ^ v2_;
    v2_ = std::rotl(v2_, 32);
  }

  uint64_t v0_, v1_, v2_, v3_;
  uint64_t pending_ = 0;
  uint64_t length_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SIPHASH_H_
