// The list of evicted hosts. The CA signs each line, and members relay it. Lines never expire.
//
// A line has a member name and a time. It revokes all certificates of that name whose host was
// admitted at or before that time. The serial number holds the admission time, and renewal keeps
// it. So a line also covers renewals by an issuer that has not received it, and a new host can
// reuse the name immediately. Threads: plain values.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_EVICTION_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_EVICTION_H_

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

// When the certificate's host was admitted, in Unix milliseconds. Returns 0 if the serial number
// holds no time.
int64_t AdmittedMs(const Certificate& certificate);

// Signs a line that evicts all hosts admitted as `name` up to `until_ms`.
// Errors: INTERNAL if the CA key cannot sign.
absl::StatusOr<std::string> SignEviction(const Credentials& authority, std::string_view cluster,
                                         std::string_view name, int64_t until_ms);

class Evictions {
 public:
  // The maximum number of names. Further names are ignored.
  static constexpr size_t kMax = 4'096;

  // Adds the lines of `text` that have a new name or a later time, if one of `authorities` signed
  // them for `cluster`. Ignores other lines. Returns whether any line was added.
  bool Add(std::string_view text, std::string_view cluster,
           std::span<const std::shared_ptr<const Certificate>> authorities);
  // Hosts admitted as `name` up to this time (Unix milliseconds) are evicted. 0 if none is.
  int64_t UntilMs(std::string_view name) const;
  // Whether `text` has at least one eviction, and this list covers all of them.
  bool Covers(std::string_view text) const;
  size_t size() const { return lines_.size(); }
  std::vector<std::string> Names() const;
  // The signed line for this name; empty if it is not evicted.
  std::string LineOf(std::string_view name) const;
  // One line per name, sorted by name.
  std::string Text() const;
  // A hash of the names and their times. It is never 0.
  uint64_t Digest() const;

 private:
  struct Line {
    int64_t until_ms = 0;
    std::string signature;  // base64
  };
  std::map<std::string, Line, std::less<>> lines_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_EVICTION_H_
