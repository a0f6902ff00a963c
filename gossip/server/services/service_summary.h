// The numbers and findings about this node's service instances.
//
// Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_SUMMARY_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_SUMMARY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "gossip/server/services/local_service.h"
#include "sotto/health_note.h"

namespace sotto {

struct ServiceSummary {
  size_t passing = 0, failing = 0, draining = 0;
  uint64_t checks_passed = 0, checks_failed = 0;
  std::vector<HealthNote> notes;  // without check output, because the read-only socket shows them
  std::map<std::string, AppUser> owners;  // by instance id
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_SERVICE_SUMMARY_H_
