#include "gossip/server/evidence_text.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace sotto {
namespace {

std::string RelaysText(const Evidence& evidence) {
  if (evidence.relays_asked == 0) return "no indirect probes";
  const int mute = evidence.relays_asked - evidence.relays_nacked;
  std::vector<std::string> parts = {absl::StrCat(
      evidence.relays_asked, evidence.relays_asked == 1 ? " indirect probe" : " indirect probes")};
  if (evidence.relays_nacked > 0) {
    parts.push_back(absl::StrCat(evidence.relays_nacked, " failed"));
  }
  if (mute > 0) parts.push_back(absl::StrCat(mute, " with no report"));
  return absl::StrJoin(parts, ", ");
}

std::string_view StreamText(Evidence::Stream stream) {
  return stream == Evidence::Stream::kFailed ? "no reply over TCP" : "TCP not tried";
}

}  // namespace

std::string EvidenceText(const Accuser& accuser) {
  if (!accuser.evidence) return "no details reported";
  const Evidence& evidence = *accuser.evidence;
  std::vector<std::string> parts = {
      evidence.direct_failed ? "no reply to a UDP ping" : "not pinged directly",
      RelaysText(evidence), std::string(StreamText(evidence.stream)),
      absl::StrFormat("last heard %.1f s earlier",
                      static_cast<double>(evidence.silent_for.nanos()) / 1e9)};
  if (evidence.health_score > 0) {
    parts.push_back(absl::StrCat(accuser.name, " was itself running slowly (local health score ",
                                 evidence.health_score, " of 8)"));
  }
  return absl::StrJoin(parts, "; ");
}

std::string LastEvidence(const std::vector<SuspicionCase>& cases) {
  if (cases.empty() || cases.back().accusers.empty()) return "";
  const Accuser& accuser = cases.back().accusers.back();
  return accuser.evidence ? accuser.name + " reports: " + EvidenceText(accuser) : "";
}

}  // namespace sotto
