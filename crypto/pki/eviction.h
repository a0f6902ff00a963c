// Who was thrown out of a cluster for good: lines that its authority has signed, that each member
// passes on, and that never end.
//
// A line names a member and a moment. It revokes every certificate of that name whose host was let
// in no later; that moment stands in the serial number, and a renewal keeps it. So the line covers
// what an issuer signs that has not heard of it, and the name is free for another host at once.
// Threads: plain values.
#ifndef SOTTO_CRYPTO_PKI_EVICTION_H_
#define SOTTO_CRYPTO_PKI_EVICTION_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

class Certificate;
class Credentials;

// When the host of a certificate was let in, in Unix milliseconds; 0: its serial number does not
// say so.
int64_t AdmittedMs(const Certificate& certificate);

// The line that throws out `name`, of all admissions up to `until_ms`. INTERNAL: the authority's
// key can sign none.
absl::StatusOr<std::string> SignEviction(const Credentials& authority, std::string_view cluster,
                                         std::string_view name, int64_t until_ms);

class Evictions {
 public:
  // So many names. Further ones are passed over.
  static constexpr size_t kMax = 4'096;

  // Takes the lines of `text` that say more than this does, and that one of `authorities` has
  // signed for `cluster`; others are passed over. Whether there was one.
  bool Add(std::string_view text, std::string_view cluster,
           std::span<const std::shared_ptr<const Certificate>> authorities);
  // Up to when hosts of this name are out, in Unix milliseconds; 0: none is.
  int64_t UntilMs(std::string_view name) const;
  // Whether this says no less than the lines of `text` do, of which there is one at least.
  bool Covers(std::string_view text) const;
  size_t size() const { return lines_.size(); }
  std::vector<std::string> Names() const;
  // The signed line for this name; empty if it is not evicted.
  std::string LineOf(std::string_view name) const;
  // A line each, sorted by name.
  std::string Text() const;
  // Of the names and their moments; never 0.
  uint64_t Digest() const;

 private:
  struct Line {
    int64_t until_ms = 0;
    std::string signature;  // base64
  };
  std::map<std::string, Line, std::less<>> lines_;
};

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_EVICTION_H_
