#include "crypto/pki/member_pattern.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"

namespace sotto {
namespace {

constexpr char kNameField[] = "{name}";
constexpr size_t kNameFieldBytes = sizeof kNameField - 1;

absl::Status InvalidPattern(std::string_view why) {
  return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kOptionsInvalid,
                      std::string(why) +
                          ". Write a pattern such as dns:{name}.shop.corp.example or "
                          "uri:spiffe://corp.example/shop/{name}");
}

absl::Status NoMemberName(std::string_view why) {
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kCertNoIdentity, why);
}

}  // namespace

absl::StatusOr<MemberPattern> MemberPattern::Parse(std::string_view text) {
  MemberPattern pattern;
  if (text.empty()) return pattern;
  if ((!text.starts_with("dns:") && !text.starts_with("uri:")) || text.size() == 4) {
    return InvalidPattern("the pattern must be dns: or uri: and a name");
  }
  if (text.starts_with("uri:sotto:")) return InvalidPattern("a sotto URI needs no pattern");
  const size_t field = text.find(kNameField);
  pattern.has_name_ = field != std::string_view::npos;
  pattern.prefix_ = text.substr(0, field);
  if (pattern.has_name_) pattern.suffix_ = text.substr(field + kNameFieldBytes);
  const auto is_literal = [](char c) {
    return absl::ascii_isgraph(static_cast<unsigned char>(c)) && c != '*' && c != '{' && c != '}';
  };
  if (!std::ranges::all_of(pattern.prefix_ + pattern.suffix_, is_literal)) {
    return InvalidPattern(
        "the pattern may contain {name} once, and no wildcard, space or other placeholder");
  }
  return pattern;
}

std::string MemberPattern::Text() const {
  return prefix_ + (has_name_ ? kNameField : "") + suffix_;
}

absl::StatusOr<std::string> MemberPattern::NodeNameOf(std::span<const std::string> names,
                                                      std::string_view claimed) const {
  if (empty())
    return NoMemberName("the certificate has no sotto URI, and no sync.tls.members is set");
  std::set<std::string> found;
  for (std::string_view name : names) {
    if (!has_name_ && name == prefix_) return std::string(claimed);
    if (!has_name_ || !name.starts_with(prefix_)) continue;
    name.remove_prefix(prefix_.size());
    if (!name.ends_with(suffix_)) continue;
    name.remove_suffix(suffix_.size());
    // With a dot, the name could reach into another team's subdomain.
    if (!IsValidMemberName(name) || name.find('.') != std::string_view::npos) continue;
    // A CA ignores the case of a DNS name, so an evicted host could return in capitals.
    const bool has_capital = std::ranges::any_of(name, absl::ascii_isupper);
    if (!has_capital || !prefix_.starts_with("dns:")) found.emplace(name);
  }
  if (found.size() == 1) return *found.begin();
  if (found.empty()) {
    return NoMemberName("no DNS name or URI of the certificate matches sync.tls.members, " +
                        Text());
  }
  return NoMemberName(absl::StrCat("sync.tls.members matches several nodes in the certificate: ",
                                   absl::StrJoin(found, ", ")));
}

bool IsSharedIdentity(std::string_view pattern) {
  return MemberPattern::Parse(pattern).value_or(MemberPattern()).is_shared();
}

MemberPattern SuggestPattern(std::span<const std::string> names, std::string_view node) {
  std::vector<std::string> candidates;
  for (const std::string& name : names) {
    const size_t at = name.starts_with("dns:") ? name.find(node, 4) : name.rfind(node);
    if (at == std::string::npos || at == 0) continue;
    const bool is_word = name[at - 1] == ':' || name[at - 1] == '/';
    const char next = name[at + node.size()];
    if (!is_word || (next != '\0' && next != '.' && next != '/')) continue;
    candidates.push_back(std::string(name).replace(at, node.size(), kNameField));
  }
  candidates.insert(candidates.end(), names.begin(), names.end());
  // A pattern with a name, and then a longer one, admits fewer certificates.
  std::ranges::stable_sort(candidates, std::ranges::greater(), [](const std::string& text) {
    return std::pair(text.find(kNameField) != std::string::npos, text.size());
  });
  for (const std::string& text : candidates) {
    // Any team of the company can get a certificate with such a name.
    const bool is_one_label = text.starts_with("dns:") && text.find('.') == std::string::npos;
    if (is_one_label || text.starts_with("dns:localhost")) continue;
    MemberPattern pattern = MemberPattern::Parse(text).value_or(MemberPattern());
    if (pattern.NodeNameOf(names, node).value_or("") == node) return pattern;
  }
  return {};
}

}  // namespace sotto
