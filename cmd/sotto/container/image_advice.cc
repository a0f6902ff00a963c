#include "cmd/sotto/container/image_advice.h"

#include <algorithm>
#include <initializer_list>

#include "gossip/base/error_codes.h"

namespace sotto::cli {

std::string_view AdviceForImage(std::string_view code) {
  const auto is_among = [code](std::initializer_list<std::string_view> list) {
    return std::ranges::find(list, code) != list.end();
  };
  if (is_among({codes::kAdminFolderUnsafe, codes::kAdminFolderUnusable, codes::kAdminGroupShutOut,
                codes::kAdminSocketUnusable, codes::kDbUnreadable, codes::kFileNotRegular,
                codes::kFileUnreadable, codes::kFileUnwritable, codes::kFileWritable,
                codes::kFileWrongOwner, codes::kFolderUnwritable, codes::kFolderWritable,
                codes::kHandlerNotExecutable, codes::kSecretReadable, codes::kStateUnreadable,
                codes::kStateUnwritable})) {
    return "Check that the path is on a volume that the container's user can use. To repair files, "
           "mount the volume in a container that has a shell.";
  }
  if (is_among({codes::kDaemonForbidden, codes::kNeedsRoot, codes::kNotPermitted})) {
    return "Run the command in the container of `sotto run`, as its user. An application needs "
           "admin.app_socket and the group in admin.app_group: see docs/kubernetes.md.";
  }
  if (is_among({codes::kDaemonGone, codes::kDaemonTimeout, codes::kDaemonUnreachable, codes::kLeft,
                codes::kNodeUnresponsive, codes::kRestartNeeded, codes::kStartFailed,
                codes::kStateInUse})) {
    return "Read the log of the container of `sotto run`. Restart that container if necessary.";
  }
  return {};
}

}  // namespace sotto::cli
