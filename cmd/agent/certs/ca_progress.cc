#include "cmd/agent/certs/ca_progress.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "crypto/pki/ca_rotation.h"
#include "gossip/base/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kPendingNamesMax = 5;

struct Advice {
  CaStep step;
  const char* text;  // HOSTS and NAME are replaced
};

constexpr Advice kAdvice[] = {
    {CaStep::kRenewing,
     "No new certificate yet: HOSTS. If this lasts, run sotto doctor there and check that an "
     "issuer with the new CA's key is up"},
    {CaStep::kStoring, "Not yet stored by: HOSTS. If this lasts, run sotto doctor there"},
    {CaStep::kNeedsKey,
     "No new CA key yet: HOSTS. If this lasts, run sotto issuer add NAME on another issuer"},
    {CaStep::kEarlierRelease, "Running an earlier release: HOSTS. Upgrade sotto there"},
    {CaStep::kDown,
     "Down: HOSTS. Start each host, or run sotto ca rotate --yes-lock-out NAME on an issuer"},
    {CaStep::kMustRejoin,
     "Not rejoined: HOSTS. Run sotto invite NAME here and sotto join TOKEN --new-ca there. For a "
     "stolen host, run sotto evict with its name"},
};

std::string AdviceFor(const CaStatus& status) {
  std::string text;
  for (const Advice& advice : kAdvice) {
    std::vector<std::string> names = HostsAt(status, advice.step);
    if (names.empty()) continue;
    const size_t more = names.size() - std::min(names.size(), kPendingNamesMax);
    names.resize(names.size() - more);
    const std::string hosts =
        absl::StrJoin(names, ", ") + (more > 0 ? absl::StrCat(" and ", more, " more") : "");
    const bool is_one = names.size() == 1 && advice.step != CaStep::kMustRejoin;
    absl::StrAppend(&text, ". ",
                    absl::StrReplaceAll(advice.text, {{"HOSTS", hosts},
                                                      {"NAME", is_one ? names.front() : "NAME"}}));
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
    if (step.ca == newest && !(is_rotating && host.is_live && host.is_earlier_release)) {
      step.step = CaStep::kDone;
    } else if (!host.is_live) {
      step.step = IsLockedOut(trust, name) ? CaStep::kLockedOut : CaStep::kDown;
    } else if (is_rotating) {
      step.step = host.is_earlier_release ? CaStep::kEarlierRelease : CaStep::kRenewing;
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
    notes.push_back({codes::kCaRotationFailed,
                     status.phase == CaPhase::kResetting ? NoteLevel::kRed : NoteLevel::kYellow,
                     absl::StrCat("this host cannot continue to replace the CA, and keeps trying: ",
                                  Describe(status.problem))});
  }
  if (status.phase == CaPhase::kRotating) {
    const std::string advice = AdviceFor(status);
    notes.push_back({codes::kCaRotationPending, NoteLevel::kYellow,
                     "the CA is being replaced, and the old CA is still trusted" +
                         (advice.empty() ? ". Run sotto ca status on an issuer" : advice)});
  } else if (status.phase == CaPhase::kRetiring) {
    notes.push_back({codes::kCaRotationPending, NoteLevel::kYellow,
                     "the old CA is retired on this host. Not yet stored by: " +
                         absl::StrJoin(HostsAt(status, CaStep::kStoring), ", ") +
                         ". If this lasts, run sotto doctor there"});
  } else if (status.phase == CaPhase::kRejoining) {
    CaStatus rejoining = status;
    std::erase_if(rejoining.hosts,
                  [](const CaStatus::Host& host) { return host.step != CaStep::kMustRejoin; });
    notes.push_back({codes::kCaRejoinPending, NoteLevel::kYellow,
                     "some hosts still trust the compromised CA" + AdviceFor(rejoining)});
  }
  return notes;
}

}  // namespace sotto
