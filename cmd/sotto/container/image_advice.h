// Adapts the advice of an error to the release image, which has no shell, sudo or systemd.
//
// Threads: pure function. Errors: none.
#ifndef SOTTO_CMD_SOTTO_CONTAINER_IMAGE_ADVICE_H_
#define SOTTO_CMD_SOTTO_CONTAINER_IMAGE_ADVICE_H_

#include <string_view>

namespace sotto::cli {

// Empty if the usual advice for this error code applies.
std::string_view AdviceForImage(std::string_view code);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_CONTAINER_IMAGE_ADVICE_H_
