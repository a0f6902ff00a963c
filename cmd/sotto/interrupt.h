// Ctrl-C (SIGINT) and SIGTERM as something that a long command looks at, instead of an end in the
// middle of a line. With the default constructor, a second signal ends the process, and an ignored
// signal stays ignored.
//
// Threads: each signal has at most one of these at a time in the process.
#ifndef SOTTO_CMD_SOTTO_INTERRUPT_H_
#define SOTTO_CMD_SOTTO_INTERRUPT_H_

#include <signal.h>

#include <map>
#include <vector>

namespace sotto::cli {

class Interrupt {
 public:
  Interrupt() : Interrupt({SIGINT, SIGTERM}, static_cast<int>(SA_RESETHAND | SA_RESTART), false) {}
  // Catches other signals, with the `flags` of sigaction.
  Interrupt(const std::vector<int>& signals, int flags, bool catches_ignored);
  ~Interrupt();
  Interrupt(const Interrupt&) = delete;
  Interrupt& operator=(const Interrupt&) = delete;

  bool raised() const;
  // Like raised(), but it also forgets the signal. Do not combine it with Sleep().
  bool Take();
  // Waits; false as soon as it is raised.
  bool Sleep(double seconds);

 private:
  const int event_;
  std::map<int, struct sigaction> before_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_INTERRUPT_H_
