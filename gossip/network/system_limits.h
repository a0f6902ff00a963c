// Turns the exceptions for the system's limits on threads and open files into statuses. Asio throws
// when the first socket, timer or signal set of an io_context cannot get its descriptors.
//
// Threads: as plain functions. Errors: UNAVAILABLE PROCESS_START_FAILED.
#ifndef SOTTO_GOSSIP_NETWORK_SYSTEM_LIMITS_H_
#define SOTTO_GOSSIP_NETWORK_SYSTEM_LIMITS_H_

#include <boost/system/system_error.hpp>
#include <cerrno>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/status/status.h"
#include "gossip/base/start_thread.h"

namespace sotto {

inline absl::Status FileLimitError() {
  return AdvisedError(absl::StatusCode::kUnavailable, codes::kProcessStartFailed,
                      "cannot create a file descriptor, because there are too many open files. "
                      "Raise the limit on open files (LimitNOFILE or `ulimit -n`)");
}

// Returns the result of `start`, which is a Status or a StatusOr, or the error for the limit.
template <typename Start>
auto CatchSystemLimits(Start start) -> decltype(start()) {
  const auto is_file_limit = [](int error) { return error == EMFILE || error == ENFILE; };
  try {
    std::optional<decltype(start())> result;
    const absl::Status threads = CatchThreadLimit([&] { result.emplace(start()); });
    if (!result) return threads;
    return *std::move(result);
  } catch (const boost::system::system_error& error) {
    if (!is_file_limit(error.code().value())) throw;
  } catch (const std::system_error& error) {
    if (!is_file_limit(error.code().value())) throw;
  }
  return FileLimitError();
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NETWORK_SYSTEM_LIMITS_H_
