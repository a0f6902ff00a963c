// Log records that report a failure: the fields in `about`, then "code" and "message".
#ifndef SOTTO_GOSSIP_BASE_STATUS_RECORD_H_
#define SOTTO_GOSSIP_BASE_STATUS_RECORD_H_

#include <string>
#include <utility>

#include "absl/status/status.h"
#include "sotto/coded_error.h"
#include "sotto/log.h"

namespace sotto {

inline LogRecord StatusRecord(LogLevel level, std::string event, const absl::Status& status,
                              decltype(LogRecord::fields) about = {}) {
  about.emplace_back("code", ErrorCode(status));
  about.emplace_back("message", std::string(status.message()));
  return {level, std::move(event), std::move(about)};
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_STATUS_RECORD_H_
