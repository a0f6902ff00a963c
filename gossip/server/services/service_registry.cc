#include "gossip/server/services/service_registry.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/findings/host.h"
#include "gossip/agent/findings/services.h"
#include "gossip/base/duration.h"
#include "gossip/base/error_details.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/server/apps/users.h"
#include "gossip/server/config/services/service_findings.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kDrainSaveTimeout{2};
constexpr size_t kOperatorDrainsMax = 4 * kServicesMax;
// Until its first status, an instance is checked at least this often.
constexpr std::chrono::nanoseconds kStartingInterval = std::chrono::seconds(1);

// An instance of the configuration replaces one from the API with the same id.
void DefineConfigured(const std::vector<ServiceConfig>& configured, LocalServices& services) {
  std::erase_if(services, [&configured](const auto& entry) {
    return entry.second.IsFromConfig() &&
           std::ranges::find(configured, entry.first, &ServiceConfig::id) == configured.end();
  });
  for (const ServiceConfig& service : configured) services[service.id].Define(service);
}

absl::Status OwnedByProgram(const std::string& id) {
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kServiceInConfig,
                      absl::StrCat("the program that runs this node defines the instance ", id,
                                   ". You can drain it, or add an instance with another id"));
}

absl::Status CheckProgramMayChange(const LocalServices& services, const std::string& id) {
  const auto found = services.find(id);
  if (found == services.end() || found->second.program_record) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kServiceInConfig,
                      absl::StrCat("the configuration or the admin API has defined the instance ",
                                   id, ". Remove it there, or choose another id"));
}

absl::Status CheckNotConfigured(const LocalService& service) {
  if (service.program_record) return OwnedByProgram(service.config.id);
  if (!service.IsFromConfig()) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kServiceInConfig,
      absl::StrCat("the instance ", service.config.id, " is defined at ", service.config.origin));
}

absl::Status CheckInstanceOwner(const LocalService& service, AppUser user) {
  if (service.Admits(user)) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
      absl::StrCat("the instance ", service.config.id, " belongs to ",
                   DescribeAppUser(service.owner),
                   ". An application can change only the instances that its user has added. Choose "
                   "another id"));
}

absl::Status UnknownInstance(const std::string& id, const LocalServices& services) {
  std::vector<std::string> ids;
  for (const auto& entry : services) ids.push_back(entry.first);
  return CodedError(
      absl::StatusCode::kNotFound, codes::kServiceUnknown,
      absl::StrCat("this node has no instance with the id \"", Escape(id.substr(0, 64)),
                   "\"; it has ", ids.empty() ? "none" : absl::StrJoin(ids, ", ")));
}

absl::Status ExplainUnsavedDrain(const std::string& subject, const absl::Status& saved) {
  if (saved.ok()) return saved;
  // UNAVAILABLE, because the request was not refused and a repetition can complete it.
  return CodedError(
      absl::StatusCode::kUnavailable, codes::kStateUnwritable,
      absl::StrCat(subject, " is drained, but a restart would undo that until the flag is stored: ",
                   saved.message()));
}

absl::Status DrainedAgain(const std::string& subject) {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kServiceDraining,
                    subject + " was drained again while this request waited for the disk");
}

std::chrono::nanoseconds ToChrono(Duration time) { return std::chrono::nanoseconds(time.nanos()); }

Duration TtlOf(const ServiceConfig& service) {
  return service.check ? service.check->ttl.value_or(Duration()) : Duration();
}

bool IsSameCheck(const ServiceConfig& a, const ServiceConfig& b) {
  return a.check == b.check && a.name == b.name && a.address == b.address && a.port == b.port &&
         a.origin.empty() == b.origin.empty();
}

LogRecord HealthRecord(const ServiceConfig& service, const CheckResult& result) {
  const bool passes = result.reason == ServiceReason::kNone;
  LogRecord record{passes ? LogLevel::kInfo : LogLevel::kWarn,
                   passes ? "service_passing" : "service_failing",
                   {{"service", service.name}, {"id", service.id}, {"message", result.detail}}};
  // Debug bundles remove the field of this name.
  if (!result.error_output.empty()) {
    record.fields.emplace_back("stderr", ValidUtf8(result.error_output));
  }
  return record;
}

// Counts the instances, and makes one finding for each kind of problem.
ServiceSummary Summarize(const LocalServices& services, bool is_host_drained) {
  std::vector<std::string> failing, starting, draining;
  for (const auto& [id, service] : services) {
    if (service.ShowsAsDraining()) {
      draining.push_back(id);
    } else if (service.failure == ServiceReason::kStarting) {
      starting.push_back(id);
    } else if (service.failure != ServiceReason::kNone) {
      failing.push_back(absl::StrCat(id, " (", std::string(ToString(service.failure)), ")"));
    }
  }
  ServiceSummary summary{.failing = failing.size() + starting.size(), .draining = draining.size()};
  summary.passing = services.size() - summary.failing - summary.draining;
  for (const auto& [id, service] : services) summary.owners[id] = service.owner;
  const auto note = [&summary](const FindingCase<1>& finding, const std::vector<std::string>& ids) {
    if (!ids.empty()) summary.notes.push_back(finding.Note(absl::StrJoin(ids, ", ")));
  };
  note(findings::kLocalServiceFailing, failing);
  note(findings::kLocalServiceStarting, starting);
  if (is_host_drained) draining.emplace_back("all new instances (until `undrain --all`)");
  note(findings::kLocalServiceDraining, draining);
  return summary;
}

}  // namespace

ServiceRegistry::ServiceRegistry(const std::string& state_dir,
                                 const std::vector<ServiceConfig>& configured, LogSink log,
                                 HostBoot boot)
    : log_(std::move(log)), file_(state_dir, std::move(boot)) {
  StoredServices stored = file_.Load(log_);
  services_ = std::move(stored.instances);
  is_host_drained_ = stored.is_host_drained;
  operator_drains_ = std::move(stored.operator_drains);
  PruneOperatorDrains();
  for (const auto& entry : services_) stored_ids_.insert(entry.first);
  services_ =
      Edited(services_, [&configured](LocalServices& next) { DefineConfigured(configured, next); });
}

std::vector<Service> ServiceRegistry::FirstOffers(const StateEntries& keys) {
  const MutexLock change(change_mutex_);
  const MutexLock lock(mutex_);
  std::vector<Service> offers;
  StateEntries document = keys;
  for (const bool is_stored : {true, false}) {
    for (const auto& [id, service] : services_) {
      if (stored_ids_.contains(id) != is_stored) continue;
      absl::StatusOr<StateEntries> next = ApplyStateUpdate(document, {.offer = {service.Record()}});
      if (!next.ok()) {
        unpublished_[id] = next.status();
        continue;
      }
      document = *std::move(next);
      offers.push_back(service.Record());
    }
  }
  save_status_ = file_.Save(ServicesToStore());
  return offers;
}

void ServiceRegistry::Begin(Publish publish, const Endpoint& own_address,
                            std::vector<std::string> allowed_networks) {
  const MutexLock lock(mutex_);
  publish_ = std::move(publish);
  own_address_ = own_address;
  allowed_networks_ = std::move(allowed_networks);
  SyncChecks();
  UpdateSummary();
}

// The caller's thread must not wait for the node or the disk, so the worker does the retries.
void ServiceRegistry::Tick() {
  if (!mutex_.try_lock()) return;
  std::erase_if(stopped_checks_, [](const auto& thread) { return thread->has_ended(); });
  SyncChecks();
  if (!save_status_.ok() && !is_stopped_) {
    writer_.MarkChanged();
    writer_.FlushSoon();
  }
  if (!unpublished_.empty() && !is_retry_queued_) {
    is_retry_queued_ = worker_.Post([this] { RetryOffers(); });
  }
  mutex_.unlock();
}

void ServiceRegistry::RetryOffers() {
  const MutexLock lock(mutex_);
  is_retry_queued_ = false;
  for (const auto& [id, service] : services_) {
    if (unpublished_.contains(id)) Offer(service);
  }
  UpdateSummary();
}

void ServiceRegistry::Stop(bool for_restart) {
  std::vector<std::unique_ptr<CheckThread>> threads;
  {
    const MutexLock lock(mutex_);
    if (std::exchange(is_stopped_, true)) return;
    for (const auto& [id, check] : checks_) {
      const std::chrono::nanoseconds left = check.expiry - Clock::now();
      services_[id].ttl_left = std::max(Duration::Nanos(left.count()), Duration::Millis(1));
    }
    SyncChecks();
    threads.swap(stopped_checks_);
  }
  worker_.Join();
  writer_.Await(writer_.last_change());  // a later retry would erase the stored health
  const MutexLock change(change_mutex_);
  SaveNow(/*with_health=*/for_restart).IgnoreError();  // logged
}

absl::Status ServiceRegistry::Configure(const std::vector<ServiceConfig>& configured) {
  const MutexLock change(change_mutex_);
  {
    const MutexLock lock(mutex_);
    for (const ServiceConfig& service : configured) {
      const auto old = services_.find(service.id);
      if (old != services_.end() && old->second.program_record) return OwnedByProgram(service.id);
    }
    SOTTO_RETURN_IF_ERROR(
        Commit([&configured](LocalServices& next) { DefineConfigured(configured, next); }));
  }
  SaveNow().IgnoreError();  // the definitions are in the configuration, and Tick retries
  return absl::OkStatus();
}

absl::Status ServiceRegistry::UpdateFromProgram(StateUpdate update, const Publish& publish) {
  std::set<std::string> ids(update.withdraw.begin(), update.withdraw.end());
  std::set<std::string> removed = ids;
  for (Service& record : update.offer) {
    if (record.id.empty()) record.id = record.name;
    ids.insert(record.id);
    removed.erase(record.id);
  }
  const MutexLock lock(mutex_);
  for (const std::string& id : ids) SOTTO_RETURN_IF_ERROR(CheckProgramMayChange(services_, id));
  LocalServices edited = Edited(services_, [&](LocalServices& next) {
    for (const std::string& id : removed) next.erase(id);
    for (const Service& record : update.offer) next[record.id].SetProgramRecord(record);
  });
  for (Service& record : update.offer) record = edited[record.id].Record();
  SOTTO_RETURN_IF_ERROR(publish(update));
  services_ = std::move(edited);
  for (const std::string& id : ids) unpublished_.erase(id);
  UpdateSummary();
  return absl::OkStatus();
}

absl::StatusOr<LocalService> ServiceRegistry::Add(const ServiceConfig& service, AppUser user) {
  SOTTO_RETURN_IF_ERROR(CheckServiceConfig(service));
  if (const std::optional<Endpoint> ip = ConfiguredCheckAddress(service)) {
    SOTTO_RETURN_IF_ERROR(CheckApiMayProbe(*ip, allowed_networks_));
  }
  const MutexLock change(change_mutex_);
  AppUser owner = user;
  if (const auto old = Find(service.id); old.ok()) {
    SOTTO_RETURN_IF_ERROR(CheckNotConfigured(*old));
    SOTTO_RETURN_IF_ERROR(CheckInstanceOwner(*old, user));
    owner = old->owner;
  }
  StateUpdate all{.offer = {RecordOf(service)}};
  for (const auto& [id, other] : List()) {
    if (id != service.id) all.offer.push_back(other.Record());
  }
  SOTTO_RETURN_IF_ERROR(ApplyStateUpdate({}, all).status());
  SOTTO_RETURN_IF_ERROR(StoreAndCommit([&service, owner](LocalServices& next) {
    if (next[service.id].program_record) return;  // it was offered during the write
    next[service.id].Define(service);
    next[service.id].owner = owner;
  }));
  const MutexLock lock(mutex_);
  const auto added = services_.find(service.id);
  if (added == services_.end() || added->second.program_record) return OwnedByProgram(service.id);
  const auto error = unpublished_.find(service.id);
  if (error == unpublished_.end()) return added->second;
  return WithContext(error->second, service.id + " is stored, but not published yet");
}

absl::StatusOr<LocalService> ServiceRegistry::Remove(const std::string& id, AppUser user) {
  const MutexLock change(change_mutex_);
  SOTTO_ASSIGN_OR_RETURN(LocalService old, Find(id));
  SOTTO_RETURN_IF_ERROR(CheckNotConfigured(old));
  SOTTO_RETURN_IF_ERROR(CheckInstanceOwner(old, user));
  SOTTO_RETURN_IF_ERROR(StoreAndCommit([&id](LocalServices& next) { next.erase(id); }));
  if (const MutexLock lock(mutex_); user || std::erase(operator_drains_, id) == 0) return old;
  SaveNow().IgnoreError();  // it becomes a finding, and Tick retries
  return old;
}

absl::StatusOr<LocalService> ServiceRegistry::SetDraining(const std::string& id, bool draining,
                                                          AppUser user) {
  SOTTO_ASSIGN_OR_RETURN(const LocalService service, Find(id));
  SOTTO_RETURN_IF_ERROR(CheckInstanceOwner(service, user));
  if (draining) return Drain(id, user);
  if (const MutexLock lock(mutex_); user && is_host_drained_) {
    return AdvisedError(
        absl::StatusCode::kFailedPrecondition, codes::kServiceDraining,
        "this host is drained until an operator runs `sotto services undrain --all`");
  }
  if (const MutexLock lock(mutex_); user && IsDrainedByOperator(id)) {
    return AdvisedError(
        absl::StatusCode::kFailedPrecondition, codes::kServiceDraining,
        absl::StrCat(id, " is drained until an operator runs `sotto services undrain ", id, "`"));
  }
  return Undrain(service);
}

absl::Status ServiceRegistry::DrainHost() {
  {
    const MutexLock lock(mutex_);
    SOTTO_RETURN_IF_ERROR(Commit([](LocalServices& next) {
      for (auto& [id, service] : next) {
        service.draining = true;
        ++service.drains;
      }
    }));
    ++drains_;
    is_host_drained_ = true;
  }
  return ExplainUnsavedDrain("this host", SaveWithTimeout());
}

absl::Status ServiceRegistry::UndrainHost() {
  const auto undrain = [](LocalServices& next) {
    for (auto& [id, service] : next) service.EndDrain();
  };
  uint64_t drains_before = 0;
  {
    const MutexLock lock(mutex_);
    drains_before = drains_;
  }
  const MutexLock change(change_mutex_);
  const absl::Status saved = file_.Save({EditedToStore(undrain).instances, false});
  if (!saved.ok()) return WithContext(saved, "the services were not changed");
  absl::Status committed;
  {
    const MutexLock lock(mutex_);
    committed = drains_ == drains_before ? Commit(undrain) : DrainedAgain("an instance");
    if (committed.ok()) {
      is_host_drained_ = false;
      operator_drains_.clear();
    }
  }
  SaveNow().IgnoreError();  // takes a refused change back
  return committed;
}

// The operator needs to drain a host whose disk has failed, so a drain is published first.
absl::StatusOr<LocalService> ServiceRegistry::Drain(const std::string& id, AppUser user) {
  {
    const MutexLock lock(mutex_);
    SOTTO_RETURN_IF_ERROR(Commit([&id, user](LocalServices& next) {
      const auto found = next.find(id);
      if (found == next.end() || !found->second.Admits(user)) return;
      found->second.draining = true;
      ++found->second.drains;
    }));
    ++drains_;
    if (!user && !IsDrainedByOperator(id)) operator_drains_.push_back(id);
    PruneOperatorDrains();
  }
  SOTTO_RETURN_IF_ERROR(ExplainUnsavedDrain(id, SaveWithTimeout()));
  return Find(id);
}

// `service` is the instance as it was when the request arrived.
absl::StatusOr<LocalService> ServiceRegistry::Undrain(const LocalService& service) {
  const std::string& id = service.config.id;
  const MutexLock change(change_mutex_);
  SOTTO_RETURN_IF_ERROR(StoreAndCommit([&](LocalServices& next) {
    const auto found = next.find(id);
    if (found == next.end() || found->second.drains != service.drains ||
        found->second.owner != service.owner) {
      return;
    }
    found->second.EndDrain();
  }));
  SOTTO_ASSIGN_OR_RETURN(LocalService result, Find(id));
  if (!result.draining) return result;
  return DrainedAgain(id);
}

absl::StatusOr<LocalService> ServiceRegistry::Report(const std::string& id, bool passing,
                                                     AppUser user) {
  const MutexLock lock(mutex_);
  const auto found = services_.find(id);
  if (found == services_.end()) return UnknownInstance(id, services_);
  SOTTO_RETURN_IF_ERROR(CheckInstanceOwner(found->second, user));
  const auto check = checks_.find(id);
  if (check == checks_.end() || check->second.config.KindOfCheck() != CheckKind::kTtl) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kServiceNoTtl,
                      "the instance " + id + " has no TTL check");
  }
  check->second.expiry = Clock::now() + ToChrono(TtlOf(check->second.config));
  LocalService& service = services_[id];
  CountResult(service, passing ? CheckResult{ServiceReason::kNone, "success was reported"}
                               : CheckResult{ServiceReason::kReported, "failure was reported"});
  if (const auto error = unpublished_.find(id); error != unpublished_.end()) return error->second;
  return service;
}

LocalServices ServiceRegistry::List() const {
  const MutexLock lock(mutex_);
  LocalServices list = services_;
  for (const auto& [id, error] : unpublished_) {
    list[id].detail = absl::StrCat("not published: ", error.message());
  }
  return list;
}

ServiceSummary ServiceRegistry::Summary() const {
  ServiceSummary summary;
  {
    const MutexLock lock(summary_mutex_);
    summary = summary_;
  }
  file_.AddNotes(&summary.notes);
  return summary;
}

void ServiceRegistry::RecheckLoss() {
  if (!file_.loss_check().IsDue() || is_loss_check_queued_.exchange(true)) return;
  const bool is_posted = worker_.Post([this] {
    is_loss_check_queued_ = false;
    file_.loss_check().Step();
  });
  if (!is_posted) is_loss_check_queued_ = false;
}

StoredServices ServiceRegistry::EditedToStore(const Edit& edit) const {
  const MutexLock lock(mutex_);
  return {Edited(ServicesToStore().instances, edit), is_host_drained_, operator_drains_};
}

absl::Status ServiceRegistry::StoreAndCommit(const Edit& edit) {
  const absl::Status saved = file_.Save(EditedToStore(edit));
  if (!saved.ok()) return WithContext(saved, "the service was not changed");
  absl::Status committed;
  {
    const MutexLock lock(mutex_);
    committed = Commit(edit);
  }
  SaveNow().IgnoreError();  // takes a refused change back; otherwise it usually writes nothing
  return committed;
}

absl::Status ServiceRegistry::SaveNow(bool with_health) {
  absl::Status saved = file_.Save(EditedToStore([](LocalServices&) {}), with_health);
  const MutexLock lock(mutex_);
  if (!saved.ok() && save_status_.ok()) {
    log_(StatusRecord(LogLevel::kWarn, "services_not_stored", saved));
  }
  save_status_ = saved;
  UpdateSummary();
  return saved;
}

absl::Status ServiceRegistry::LockAndSave() {
  const MutexLock change(change_mutex_);
  return SaveNow();
}

// The save continues after the timeout, and the caller's thread is free for other commands.
absl::Status ServiceRegistry::SaveWithTimeout() {
  const uint64_t change = writer_.MarkChanged();
  const bool is_posted = writer_.FlushSoon();
  if (is_posted) {
    if (const auto saved = writer_.ResultOf(change, kDrainSaveTimeout)) return *saved;
  }
  const MutexLock lock(mutex_);
  save_status_ = CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                            is_posted ? "the disk did not complete the write in time"
                                      : "the node cannot start a thread for the write");
  UpdateSummary();  // the next successful save clears the finding, and Tick starts one
  return save_status_;
}

absl::StatusOr<LocalService> ServiceRegistry::Find(const std::string& id) const {
  const LocalServices services = List();
  if (const auto found = services.find(id); found != services.end()) return found->second;
  return UnknownInstance(id, services);
}

ServiceRegistry::Clock::time_point ServiceRegistry::Probe(const ServiceConfig& service,
                                                          const CheckThread& thread) {
  const Clock::time_point start = Clock::now();
  const CheckResult result =
      RunProbe(service, own_address_, thread.stop_signal(), allowed_networks_);
  const MutexLock lock(mutex_);
  if (thread.is_stopped()) return start;
  LocalService& local = services_[service.id];
  CountResult(local, result);
  const auto interval = ToChrono(service.check.value_or(ServiceCheck()).Interval());
  if (local.failure == ServiceReason::kNone) return start + interval;
  // After a reboot or a drain, the backend is often still starting.
  const Clock::duration age = start - checks_[service.id].started;
  const Clock::duration pause = std::max<Clock::duration>(kStartingInterval, age / 10);
  return start + std::min<Clock::duration>(interval, pause);
}

ServiceRegistry::Clock::time_point ServiceRegistry::Expire(const std::string& id, Duration ttl,
                                                           const CheckThread& thread) {
  const MutexLock lock(mutex_);
  const Clock::time_point now = Clock::now();
  if (thread.is_stopped()) return now;
  if (const Clock::time_point expiry = checks_[id].expiry; now < expiry) return expiry;
  LocalService& service = services_[id];
  if (service.failure == ServiceReason::kNone || service.failure == ServiceReason::kStarting) {
    CountResult(service, {ServiceReason::kTtlExpired, "no report within " + ToText(ttl)});
  }
  const Clock::time_point next = now + ToChrono(ttl);  // a new report expires later than this
  const Clock::time_point removal = checks_[id].Removal();
  if (now < removal) return std::min(next, removal);
  const bool is_posted = worker_.Post([this] { RemoveExpired(); });
  return is_posted ? next : std::min(next, now + kStartingInterval);
}

ServiceRegistry::Clock::time_point ServiceRegistry::RunningCheck::Removal() const {
  if (!config.check || !config.check->remove_after) return Clock::time_point::max();
  return expiry + ToChrono(*config.check->remove_after);
}

void ServiceRegistry::RemoveExpired() {
  const MutexLock change(change_mutex_);
  {
    const MutexLock lock(mutex_);
    std::vector<std::string> ids;
    for (const auto& [id, check] : checks_) {
      if (check.Removal() <= Clock::now()) ids.push_back(id);
    }
    for (const std::string& id : ids) {
      // After an error, the check's thread asks again.
      if (!Commit([&id](LocalServices& next) { next.erase(id); }).ok()) continue;
      log_({LogLevel::kInfo, "service_removed", {{"id", id}, {"message", "its TTL has expired"}}});
    }
  }
  SaveNow().IgnoreError();  // it becomes a finding, and Tick retries
}

LocalServices ServiceRegistry::Edited(LocalServices services, const Edit& edit) const {
  edit(services);
  for (auto& [id, service] : services) {
    const bool starts_drained =
        is_host_drained_ || (service.IsFromApplication() && IsDrainedByOperator(id));
    if (starts_drained && !services_.contains(id)) service.draining = true;
  }
  return services;
}

bool ServiceRegistry::IsDrainedByOperator(const std::string& id) const {
  return std::ranges::find(operator_drains_, id) != operator_drains_.end();
}

void ServiceRegistry::PruneOperatorDrains() {
  std::erase_if(operator_drains_,
                [this](const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
                  const auto found = services_.find(id);
                  return found != services_.end() &&
                         !(found->second.IsFromApplication() && found->second.draining);
                });
  if (operator_drains_.size() <= kOperatorDrainsMax) return;
  const auto oldest_removed = std::ranges::find_if(
      operator_drains_, [this](const std::string& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
        return !services_.contains(id);
      });
  if (oldest_removed != operator_drains_.end()) operator_drains_.erase(oldest_removed);
}

absl::Status ServiceRegistry::Commit(const Edit& edit) {
  LocalServices next = Edited(services_, edit);
  StateUpdate update;
  for (const auto& [id, service] : services_) {
    if (!next.contains(id)) update.withdraw.push_back(id);
  }
  for (const auto& [id, service] : next) {
    const auto old = services_.find(id);
    // The recheck publishes its result, so the others never see a healthy instance as failing.
    if (service.is_rechecking && old != services_.end() &&
        old->second.rechecks != service.rechecks) {
      continue;
    }
    const bool is_changed = old == services_.end() || old->second.Record() != service.Record();
    // An instance that does not fit must not block the change of another.
    if (is_changed && !unpublished_.contains(id)) update.offer.push_back(service.Record());
  }
  if (!update.offer.empty() || !update.withdraw.empty()) SOTTO_RETURN_IF_ERROR(publish_(update));
  services_ = std::move(next);
  PruneOperatorDrains();
  for (const std::string& id : update.withdraw) unpublished_.erase(id);
  for (const auto& [id, service] : services_) {
    if (unpublished_.contains(id)) Offer(service);
  }
  SyncChecks();
  UpdateSummary();
  return absl::OkStatus();
}

// A configured instance that did not fit is left out, so that it has no priority at the next start.
StoredServices ServiceRegistry::ServicesToStore() const {
  LocalServices services = services_;
  std::erase_if(services, [this](const auto& entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const auto& [id, service] = entry;
    if (service.program_record) return true;
    return service.IsFromConfig() && !service.draining && unpublished_.contains(id) &&
           !stored_ids_.contains(id);
  });
  return {std::move(services), is_host_drained_, operator_drains_};
}

void ServiceRegistry::CountResult(LocalService& service, const CheckResult& result) {
  ++(result.reason == ServiceReason::kNone ? checks_passed_ : checks_failed_);
  const ServiceReason before = service.failure;
  service.detail = result.detail;
  if (!result.error_output.empty()) service.detail += ": " + result.error_output;
  service.Count(result.reason);
  if (service.failure != before) {
    if (!service.draining) Offer(service);
    log_(HealthRecord(service.config, result));
  }
  UpdateSummary();
}

void ServiceRegistry::Offer(const LocalService& service) {
  const absl::Status status = publish_({.offer = {service.Record()}});
  if (status.ok()) {
    unpublished_.erase(service.config.id);
  } else {
    unpublished_[service.config.id] = status;
  }
}

// Stops the threads of checks that are gone or changed, and starts those that are missing.
// A recheck replaces the thread, which cancels the probe in progress.
void ServiceRegistry::SyncChecks() {
  for (auto check = checks_.begin(); check != checks_.end();) {
    const auto service = services_.find(check->first);
    if (!is_stopped_ && service != services_.end() && check->second.thread->started() &&
        IsSameCheck(service->second.config, check->second.config)) {
      ++check;
      continue;
    }
    check->second.thread->Stop();
    stopped_checks_.push_back(std::move(check->second.thread));
    check = checks_.erase(check);
  }
  for (auto& [id, service] : services_) {
    const ServiceConfig& config = service.config;
    if (is_stopped_ || !config.check) continue;
    RunningCheck& check = checks_[id];
    if (check.thread != nullptr && check.rechecks == service.rechecks) continue;
    check.config = config;
    check.started = Clock::now();
    check.rechecks = service.rechecks;
    const Duration left = std::exchange(service.ttl_left, Duration());
    check.expiry =
        Clock::now() + ToChrono(left > Duration() ? std::min(left, TtlOf(config)) : TtlOf(config));
    const auto step = [this, config](const CheckThread& thread) {
      return config.KindOfCheck() == CheckKind::kTtl ? Expire(config.id, TtlOf(config), thread)
                                                     : Probe(config, thread);
    };
    check.thread = std::make_unique<CheckThread>(step, std::move(check.thread));
    if (!check.thread->started()) {
      CountResult(service, {ServiceReason::kError,
                            "cannot start the check at the limit on threads or open files"});
    }
  }
}

void ServiceRegistry::UpdateSummary() {
  ServiceSummary summary = Summarize(services_, is_host_drained_);
  summary.checks_passed = checks_passed_;
  summary.checks_failed = checks_failed_;
  for (const auto& [id, error] : unpublished_) {
    summary.notes.push_back(findings::kServiceNotPublished.Note(id, error.message()));
  }
  if (!save_status_.ok()) {
    summary.notes.push_back(findings::kServicesNotStored.Note(save_status_.message()));
  }
  const MutexLock lock(summary_mutex_);
  summary_ = std::move(summary);
}

}  // namespace sotto
