#include "cmd/sotto/commands/run_program.h"

#include <fcntl.h>
#include <sys/wait.h>

#include "gossip/base/descriptor.h"
#include "gossip/base/subprocess.h"

namespace sotto::cli {

int RunProgram(const std::vector<std::string>& words, const std::string& output) {
  Descriptor out, err;
  if (!output.empty()) {
    out = Descriptor(open(output.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    err = Descriptor(open("/dev/null", O_WRONLY | O_CLOEXEC));
    if (!out.ok() || !err.ok()) return -1;
  }
  const StartedSubprocess child = StartSubprocess(
      {.argv = words, .search_path = true, .stdout_fd = out.get(), .stderr_fd = err.get()});
  if (child.error != 0) return -1;
  const int status = WaitForSubprocess(child.pid);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

}  // namespace sotto::cli
