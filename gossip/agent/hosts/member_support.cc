#include "gossip/agent/hosts/member_support.h"

#include <array>
#include <charconv>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/findings/releases.h"
#include "gossip/agent/keys/unmet.h"

namespace sotto {
namespace {

using ReleaseNumber = std::array<uint32_t, 3>;

// Reads MAJOR.MINOR.PATCH, and ignores a suffix such as "+1f0c5a2".
std::optional<ReleaseNumber> ParseReleaseNumber(std::string_view text) {
  ReleaseNumber release{};
  for (size_t i = 0; i < release.size(); ++i) {
    if (i > 0) {
      if (!text.starts_with('.')) return std::nullopt;
      text.remove_prefix(1);
    }
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), release[i]);
    if (error != std::errc()) return std::nullopt;
    text.remove_prefix(static_cast<size_t>(end - text.data()));
  }
  return release;
}

}  // namespace

MemberSupport SupportOf(const MemberInfo& member) {
  if (member.claims->addresses.empty()) return MemberSupport::kSupported;
  if (!HasRequiredCapabilities(member)) return MemberSupport::kLacksCapabilities;
  const std::optional<ReleaseNumber> release = ParseReleaseNumber(member.claims->software);
  const bool is_old = release && release < ParseReleaseNumber(kOldestSupportedRelease);
  return is_old ? MemberSupport::kOldVersion : MemberSupport::kSupported;
}

std::vector<std::string> MembersLackingCapabilities(const NodeView& view) {
  return NamesOfLive(view, [](const MemberInfo& member) {
    return SupportOf(member) == MemberSupport::kLacksCapabilities;
  });
}

std::optional<HealthNote> FindUnsupportedMembers(const std::vector<const MemberInfo*>& live) {
  std::vector<std::string> names, with_versions, lacking;
  for (const MemberInfo* member : live) {
    const MemberSupport support = SupportOf(*member);
    if (support == MemberSupport::kSupported) continue;
    if (support == MemberSupport::kLacksCapabilities) lacking.push_back(member->name);
    const std::string& version = member->claims->software;
    names.push_back(member->name);
    with_versions.push_back(
        absl::StrCat(member->name, " (", version.empty() ? "unknown version" : version, ")"));
  }
  if (names.empty()) return std::nullopt;
  const std::string list = NameList(with_versions);
  if (lacking.empty()) return findings::kOldVersion.NoteAbout(names, list, kOldestSupportedRelease);
  return findings::kCapabilitiesMissing.NoteAbout(names, list, kOldestSupportedRelease,
                                                  NameList(lacking));
}

}  // namespace sotto
