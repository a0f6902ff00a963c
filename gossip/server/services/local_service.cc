#include "gossip/server/services/local_service.h"

#include <utility>

namespace sotto {
namespace {

bool HasProbe(const ServiceConfig& service) {
  return service.check && service.KindOfCheck() != CheckKind::kTtl;
}

}  // namespace

void LocalService::Define(ServiceConfig next) {
  const bool is_same_backend =
      next.name == config.name && next.address == config.address && next.port == config.port;
  if (!is_same_backend) failure = ServiceReason::kStarting;
  if (!is_same_backend || next.check != config.check) {
    streak = 0;
    detail.clear();
  }
  if (!next.check) failure = ServiceReason::kNone;
  if (!is_same_backend || !HasProbe(next)) is_rechecking = false;
  config = std::move(next);
  if (IsFromConfig()) owner.reset();
}

void LocalService::EndDrain() {
  if (!std::exchange(draining, false) || !config.check) return;
  if (HasProbe(config) && failure != ServiceReason::kNone && !is_rechecking) return;
  failure = ServiceReason::kStarting;
  detail.clear();
  is_rechecking = HasProbe(config);  // nobody waits for a report
  ++rechecks;
}

void LocalService::Count(ServiceReason result) {
  if (!config.check) return;
  const bool passes = failure == ServiceReason::kNone;
  const bool agrees = passes == (result == ServiceReason::kNone);
  const int64_t fall = std::exchange(is_restored, false) ? 1 : config.check->Fall();
  const int64_t rise = std::exchange(is_rechecking, false) ? 1 : config.check->Rise();
  if (!agrees && ++streak < (passes ? fall : rise)) return;
  streak = 0;
  failure = result;
}

void LocalService::SetProgramRecord(const Service& record) {
  program_record = record;
  config.name = record.name;
  config.id = record.id;
  config.address = record.address;
  config.port = record.port;
  config.weight = record.weight;
  config.labels = record.labels;
  config.tags = record.tags;
  failure = record.reason == ServiceReason::kNone ? ServiceReason::kReported : record.reason;
  if (record.status != ServiceStatus::kFailing) failure = ServiceReason::kNone;
}

Service LocalService::Record() const {
  if (program_record && !draining) return *program_record;
  Service record = RecordOf(config);
  if (draining) {
    record.status = ServiceStatus::kDraining;
  } else if (failure != ServiceReason::kNone) {
    record.status = ServiceStatus::kFailing;
    record.reason = failure;
  }
  return record;
}

}  // namespace sotto
