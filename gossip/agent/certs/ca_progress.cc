#include "gossip/agent/certs/ca_progress.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/substitute.h"
#include "crypto/pki/ca_rotation.h"
#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/keys/unmet.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::pair<CaStep, const char*> kAdvice[] = {
    {CaStep::kRenewing, findings::kAdviceForRenewing},
    {CaStep::kStoring, findings::kAdviceForStoring},
    {CaStep::kNeedsKey, findings::kAdviceForNeedsKey},
    {CaStep::kEarlierRelease, findings::kAdviceForEarlierRelease},
    {CaStep::kDown, findings::kAdviceForDown},
    {CaStep::kMustRejoin, findings::kAdviceForMustRejoin},
};

std::string HostAdviceOf(const CaStatus& status) {
  std::string text;
  for (const auto& [step, advice] : kAdvice) {
    const std::vector<std::string> names = HostsAt(status, step);
    if (names.empty()) continue;
    absl::StrAppend(&text, ". ", absl::Substitute(advice, NameList(names), names.front()));
  }
  return text;
}

}  // namespace

std::vector<CaStatus::Host> CaSteps(const TrustStore& trust, const CaHosts& hosts) {
  const std::string newest = CaFingerprint(*NewestCa(trust));
  const bool is_rotating = IsRotatingCa(trust);
  std::vector<CaStatus::Host> steps;
  for (const auto& [name, host] : hosts) {
    CaStatus::Host step{name, host.ca};
    if (step.ca == newest && !(is_rotating && host.lacks_capabilities)) {
      step.step = CaStep::kDone;
    } else if (!host.is_live) {
      step.step = IsLockedOut(trust, name) ? CaStep::kLockedOut : CaStep::kDown;
    } else if (is_rotating) {
      step.step = host.lacks_capabilities ? CaStep::kEarlierRelease : CaStep::kRenewing;
    }
    steps.push_back(std::move(step));
  }
  return steps;
}

std::vector<std::string> HostsAt(const CaStatus& status, CaStep step) {
  std::vector<std::string> names;
  for (const CaStatus::Host& host : status.hosts) {
    if (host.step == step) names.push_back(host.name);
  }
  return names;
}

std::vector<HealthNote> CaNotes(const CaStatus& status) {
  std::vector<HealthNote> notes;
  if (!status.problem.ok()) {
    const auto& finding = status.phase == CaPhase::kResetting ? findings::kCaResetFailed
                                                              : findings::kCaRotationFailed;
    notes.push_back(finding.Note(Describe(status.problem)));
    notes.back().error = ErrorCode(status.problem);
  }
  if (status.phase == CaPhase::kRotating) {
    const std::string advice = HostAdviceOf(status);
    notes.push_back(
        findings::kCaRotating.Note(advice.empty() ? findings::kAdviceForRotation : advice));
  } else if (status.phase == CaPhase::kRetiring) {
    notes.push_back(
        findings::kCaRetiring.Note(absl::StrJoin(HostsAt(status, CaStep::kStoring), ", ")));
  } else if (status.phase == CaPhase::kRejoining) {
    CaStatus rejoining = status;
    std::erase_if(rejoining.hosts,
                  [](const CaStatus::Host& host) { return host.step != CaStep::kMustRejoin; });
    notes.push_back(findings::kCaRejoinPending.Note(HostAdviceOf(rejoining)));
  }
  return notes;
}

}  // namespace sotto
