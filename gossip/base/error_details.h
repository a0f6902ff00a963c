// Attaches data to an error, so that no caller has to search its message. WithContext keeps it.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_BASE_ERROR_DETAILS_H_
#define SOTTO_GOSSIP_BASE_ERROR_DETAILS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace sotto {

enum class ErrorDetail : uint8_t {
  kSystemError,  // the operating system's text for a failed connection
  kPeerKey,      // the id of the cluster key that the peer encrypts with
  kTlsSetting,   // the setting whose certificate, private key or revocation list is unusable
};

absl::Status WithDetail(absl::Status status, ErrorDetail detail, std::string_view value);
// Empty if the status does not have this detail.
std::string DetailOf(const absl::Status& status, ErrorDetail detail);

// A CodedError whose message says what to do. It is shown without the general advice for its code.
absl::Status AdvisedError(absl::StatusCode kind, std::string_view code, std::string_view message);
bool HasOwnAdvice(const absl::Status& status);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_ERROR_DETAILS_H_
