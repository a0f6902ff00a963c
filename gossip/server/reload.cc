#include "gossip/server/reload.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/own_address.h"
#include "gossip/server/config/services/service_findings.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::string_view kLevel = "log.level";
constexpr std::string_view kTags = "node.tags";
constexpr std::string_view kHandlers = "handler";
constexpr std::string_view kServices = "service";
constexpr std::string_view kMembers = "sync.tls.members";
constexpr std::string_view kKek = "encryption.kek";
constexpr std::string_view kKekActive = "encryption.kek_active";
constexpr std::string_view kAcceptPlain = "encryption.accept_plain_update";

struct TlsPart {
  std::string_view key;
  WipedText TlsFiles::*text;
};
constexpr TlsPart kTlsParts[] = {{"sync.tls.ca", &TlsFiles::ca_pem},
                                 {"sync.tls.cert", &TlsFiles::cert_pem},
                                 {"sync.tls.key", &TlsFiles::key_pem},
                                 {"sync.tls.crl", &TlsFiles::crl_pem}};

std::set<std::string> ChangedKeys(const ConfigResult& before, const ConfigResult& after) {
  std::set<std::string> keys;
  for (const ConfigChange& change : ConfigDiff(before, after)) keys.insert(change.key);
  return keys;
}

bool IsApplied(std::string_view key) {
  return key == kLevel || key == kTags || key == kHandlers || key == kKek || key == kKekActive ||
         key == kAcceptPlain || key == kServices || key == kMembers ||
         std::any_of(std::begin(kTlsParts), std::end(kTlsParts),
                     [&](const TlsPart& part) { return part.key == key; });
}

const ConfigValue& ValueOf(const ConfigResult& loaded, const std::string& key) {
  return *std::find_if(loaded.values.begin(), loaded.values.end(),
                       [&](const ConfigValue& value) { return value.key == key; });
}

// Whether an unchanged setting selects another address than at the start, and a restart is not the
// remedy: sottod follows "auto" and interface names by itself, and cannot start without an address.
bool IsAutomaticChange(const std::string& key, const ConfigResult& started,
                       const ConfigResult& next, const ConfigSources& sources) {
  if (ValueOf(started, key).value != ValueOf(next, key).value) return false;
  if (ValueOf(next, key).chosen.empty()) return true;
  const Config::Gossip written = LoadConfig(sources).config.gossip;
  const HostView host = LookAtThisHost();
  const auto is_host_name = [&host](const std::string& text) {
    const absl::StatusOr<OwnAddress> own = ParseOwnAddress(text, kDefaultPort);
    return own.ok() && !own->address.is_ip && !ChooseLocal({own->address, false}, host).has_value();
  };
  return std::ranges::none_of(key == "gossip.bind" ? written.bind : written.advertise,
                              is_host_name);
}

// A key that was renewed lies under the old name: the keys count, not the paths.
bool AreSameKeks(const KekRingRef& a, const KekRingRef& b) {
  if (a == nullptr || b == nullptr) return a == b;
  return std::equal(a->keks().begin(), a->keks().end(), b->keks().begin(), b->keks().end(),
                    [](const KekRef& x, const KekRef& y) { return x->id() == y->id(); });
}

}  // namespace

Reloader::Reloader(ConfigSources sources, ConfigResult started, TlsFiles files, KekRingRef keks,
                   ReloadTarget* target)
    : sources_(std::move(sources)),
      started_(started),
      current_(std::move(started)),
      files_(std::move(files)),
      keks_(std::move(keks)),
      target_(target) {}

void Reloader::SetFilesInUse(const TlsFiles& files) { files_ = files; }

absl::Status Reloader::ApplyOrUndo(const Changes& changes, const TlsFiles& files,
                                   const Config& next) {
  if (changes.tls) SOTTO_RETURN_IF_ERROR(target_->ApplyTls(files));
  const std::vector<Tag> old_tags = target_->OperatorTags();
  absl::Status status =
      changes.tags ? target_->ApplyTags(target_->WithStoredTags(next.node.tags)) : absl::OkStatus();
  // Services come last, because removing one also deletes its health and its drain flag.
  if (status.ok() && changes.services) {
    status = target_->ApplyServices(next.services);
    if (!status.ok() && changes.tags) status.Update(target_->ApplyTags(old_tags));
  }
  if (!status.ok() && changes.tls) SOTTO_RETURN_IF_ERROR(target_->ApplyTls(files_));
  return status;
}

absl::StatusOr<ReloadSummary> Reloader::Run() {
  ConfigResult next = ReloadNodeConfig(sources_);
  if (!next.ok()) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kReloadFailed,
                      std::string(next.status().message()));
  }
  if (PolicyOf(next.config).shares_identity != PolicyOf(started_.config).shares_identity) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kReloadFailed,
                        "sync.tls.members: a change to or from a shared identity needs a restart");
  }
  SOTTO_ASSIGN_OR_RETURN(TlsFiles files, ReadTlsFiles(next.config));
  absl::StatusOr<KekRingRef> keks = target_->ReadKeks(next.config);
  if (!keks.ok()) return WithContext(keks.status(), kKek);
  for (const HandlerConfig& handler : next.config.handlers) {
    const absl::Status program = CheckProgram(handler.run.front());
    if (!program.ok()) return WithContext(program, handler.origin);
  }
  for (const ConfigFinding& finding : CheckServicesOnHost(next.config.services)) {
    if (finding.level != FindingLevel::kError) continue;
    return CodedError(absl::StatusCode::kFailedPrecondition, finding.code, ToString(finding));
  }

  ReloadSummary summary;
  const std::set<std::string> changed = ChangedKeys(current_, next);
  const auto note = [&](std::string_view key, bool is_changed) {
    (is_changed ? summary.applied : summary.unchanged).emplace_back(key);
    return is_changed;
  };
  const bool level = note(kLevel, changed.contains(std::string(kLevel)));
  const bool tags = note(kTags, changed.contains(std::string(kTags)));
  const bool handlers = note(kHandlers, changed.contains(std::string(kHandlers)));
  const bool services = changed.contains(std::string(kServices));
  if (services || !next.config.services.empty()) note(kServices, services);
  bool tls = changed.contains(std::string(kMembers)) && note(kMembers, true);
  for (const TlsPart& part : kTlsParts) {
    // A renewed certificate lies under the old name: the bytes count, not the path.
    const bool differs = files.*part.text != files_.*part.text;
    tls = note(part.key, differs || changed.contains(std::string(part.key))) || tls;
  }
  const bool kek =
      note(kKek, changed.contains(std::string(kKek)) || changed.contains(std::string(kKekActive)) ||
                     changed.contains(std::string(kAcceptPlain)) || !AreSameKeks(keks_, *keks));
  for (const std::string& key : ChangedKeys(started_, next)) {
    if (IsApplied(key) || IsAutomaticChange(key, started_, next, sources_)) continue;
    summary.needs_restart.push_back(key);
  }

  SOTTO_RETURN_IF_ERROR(ApplyOrUndo({tls, services, tags}, files, next.config));
  if (kek) target_->ApplyKeks(next.config, *keks);
  keks_ = *std::move(keks);
  if (handlers) target_->ApplyHandlers(next.config.handlers);
  if (level) target_->ApplyLogLevel(next.config.log.level);
  files_ = std::move(files);
  current_ = std::move(next);
  return summary;
}

}  // namespace sotto
