// The setting sync.tls.members: which certificates without a sotto URI belong to the cluster.
//
// A pattern is "dns:" or "uri:" and one subject alternative name, which is compared byte for byte.
// "{name}" stands for the node's name. Without it, all nodes share one identity.
// Threads: a plain value.
#ifndef SOTTO_CRYPTO_PKI_MEMBER_PATTERN_H_
#define SOTTO_CRYPTO_PKI_MEMBER_PATTERN_H_

#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace sotto {

class MemberPattern {
 public:
  // The empty text gives a pattern that matches nothing. INVALID_ARGUMENT OPTIONS_INVALID.
  static absl::StatusOr<MemberPattern> Parse(std::string_view text);

  bool empty() const { return prefix_.empty(); }
  bool is_shared() const { return !empty() && !has_name_; }
  std::string Text() const;

  // The node name that a certificate with these `names` has. They are written like a pattern.
  // A shared identity gets the name that it claims. PERMISSION_DENIED CERT_NO_IDENTITY.
  absl::StatusOr<std::string> NodeNameOf(std::span<const std::string> names,
                                         std::string_view claimed) const;

 private:
  std::string prefix_, suffix_;  // around "{name}"
  bool has_name_ = false;
};

// False for an invalid pattern.
bool IsSharedIdentity(std::string_view pattern);

// A pattern under which `names` identify `node`, with "{name}" if possible. Empty if none exists.
MemberPattern SuggestPattern(std::span<const std::string> names, std::string_view node);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_MEMBER_PATTERN_H_
