#include "cmd/sotto/commands/keys/kek_holders.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "sotto/coded_error.h"

namespace sotto::cli {

std::optional<KekHolders> KekHolders::Ask(const Context& context, const std::string& cluster) {
  const auto client = context.Client();
  if (!client.ok()) return std::nullopt;
  const auto status = ApiKeyCalls(*client).Look(/*ask=*/true);
  if (!status.ok() || status->cluster != cluster) return std::nullopt;
  KekHolders out;
  for (const KeyHolder& member : status->members) {
    if (member.living) {
      out.living_.push_back(member);
    } else if (member.in_store && IsKnown(member)) {
      out.absent_.push_back(member.name);
    }
  }
  return out;
}

std::vector<std::string> KekHolders::NamesOf(const KekId& kek, bool having) const {
  std::vector<std::string> names;
  for (const KeyHolder& member : living_) {
    if (!member.keks) continue;
    const bool has = std::ranges::count(*member.keks, ToString(kek)) > 0;
    if (has == having) names.push_back(member.name);
  }
  return names;
}

std::vector<std::string> KekHolders::Having(const KekId& kek) const { return NamesOf(kek, true); }
std::vector<std::string> KekHolders::Lacking(const KekId& kek) const { return NamesOf(kek, false); }

std::vector<std::string> KekHolders::Silent() const {
  std::vector<std::string> names;
  for (const KeyHolder& member : living_) {
    if (!member.keks) names.push_back(member.name);
  }
  return names;
}

absl::Status KekHolders::Check(const std::vector<KekId>& keks,
                               const std::vector<std::string>& skip) const {
  std::set<std::string> stops;
  std::vector<std::string> reasons;
  const auto note = [&](std::vector<std::string> names, const std::string& what) {
    for (const std::string& name : skip) std::erase(names, name);
    stops.insert(names.begin(), names.end());
    for (const std::string& name : names) reasons.push_back(absl::StrCat(name, " ", what));
  };
  for (const KekId& kek : keks) {
    note(Lacking(kek), "has not loaded KEK " + ToString(kek));
  }
  note(Silent(), "did not report which KEKs it has loaded");
  if (stops.empty()) return absl::OkStatus();
  stops.insert(skip.begin(), skip.end());
  const std::string again =
      "sotto kek rekey" + RepeatFlag("--skip", std::vector(stops.begin(), stops.end()));
  return WithAdvice(
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kKekNotLoaded,
                 absl::StrCat("re-encrypting the stored keys would lock out live members: ",
                              absl::StrJoin(reasons, "; "))),
      {.state = "Nothing was changed.",
       .fix = "On those members, add the KEK next to the old one and run `sotto reload`. Then run "
              "this command again.\n"
              "To continue without those members: " +
              again});
}

}  // namespace sotto::cli
