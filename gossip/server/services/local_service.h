// What sottod knows about one of its own service instances: the definition, the health and the
// drain flag. It has no clock and no I/O.
//
// Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_LOCAL_SERVICE_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_LOCAL_SERVICE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "gossip/server/config/services/service_config.h"
#include "sotto/service.h"

namespace sotto {

// The user id of an application, or nullopt for an operator.
using AppUser = std::optional<int64_t>;

struct LocalService {
  ServiceConfig config;
  // As the program that embeds the server offered it. Such an instance is never stored.
  std::optional<Service> program_record = std::nullopt;

  ServiceReason failure = ServiceReason::kStarting;  // kNone: the check passes
  bool draining = false;
  uint64_t drains = 0;  // counts the drain requests, so that an undrain can notice a later one
  int64_t streak = 0;   // consecutive results that contradict the present health
  std::string detail;   // of the last check
  // The health comes from before a restart, so the first failure ends it.
  bool is_restored = false;
  Duration ttl_left;             // carries a TTL over a restart; zero otherwise
  AppUser owner = std::nullopt;  // the user that added it
  // It passed when its drain ended. The result of one new check decides whether it is served.
  bool is_rechecking = false;
  uint64_t rechecks = 0;  // counts the rechecks, so that the registry can discard an older result

  bool Admits(AppUser user) const { return !user || user == owner; }
  bool IsFromConfig() const { return !config.origin.empty(); }
  bool IsFromApplication() const { return owner || program_record; }
  // The embedding program can also drain its instance itself.
  bool ShowsAsDraining() const {
    return draining || (program_record && program_record->status == ServiceStatus::kDraining);
  }
  // Takes the definition and the health from the embedding program.
  void SetProgramRecord(const Service& record);
  // Replaces the definition. The health is kept if clients would reach the same backend.
  void Define(ServiceConfig next);
  // The backend may have restarted during the drain, so a passing probe needs a recheck. A TTL
  // check starts again, and needs a new report.
  void EndDrain();
  // Counts a result against the check's `rise` or `fall`. kNone is a success.
  void Count(ServiceReason result);
  // What the other members receive.
  Service Record() const;
};

// By id.
using LocalServices = std::map<std::string, LocalService>;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_LOCAL_SERVICE_H_
