// Attaches a cause and a remedy to an error. They replace those on the page of its code.
// WithContext keeps them, and AdviceFor (gossip/server/codes/advice.h) completes them.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_BASE_ERROR_ADVICE_H_
#define SOTTO_GOSSIP_BASE_ERROR_ADVICE_H_

#include <string>

#include "absl/status/status.h"

namespace sotto {

// Each field may be empty or have several lines. Only the CLI shows `tried`, `what` and `state`.
struct ErrorAdvice {
  std::string tried;  // the steps that led to the error
  std::string what;   // more about what happened
  std::string why;    // the cause
  std::string state;  // what the failure has left behind
  std::string fix;    // the remedy, with the label "do"
};

// A field that the status already has gets a further line.
absl::Status WithAdvice(absl::Status status, const ErrorAdvice& advice);
ErrorAdvice AttachedAdvice(const absl::Status& status);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_ERROR_ADVICE_H_
