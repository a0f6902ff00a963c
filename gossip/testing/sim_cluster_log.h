// The lines of a SimCluster's report: faults, notes, and what the application saw.
//
// Ownership: the SimCluster owns it, and others may hold a weak pointer.
// Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LOG_H_
#define SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LOG_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "gossip/testing/world.h"

namespace sotto::testing {

class SimLog : public std::enable_shared_from_this<SimLog> {
 public:
  explicit SimLog(const sim::World& world) : world_(world) {}

  // Each kind has its own limit, so that one kind cannot push out another.
  void AddFault(const std::string& text);
  void AddNote(const std::string& text);
  void AddRoutine(const std::string& text);
  void AddFailure(const std::string& reason);
  // Events with the same heading share a line for a second, or until the next fault or note.
  // The line lists each item once.
  void AddEvent(const std::string& heading, const std::string& item);

  // The short timeline shows the faults of `action` after `label`. Without a label, it omits them.
  void LabelFaults(std::optional<std::string> label, const std::function<void()>& action);

  // Everything but the routine lines, in order.
  std::string Timeline(bool is_short) const;
  std::string RoutineLines() const;
  std::string NowText() const;

  void NoteException(std::string_view what) {
    if (first_exception_.empty()) first_exception_ = what;
  }
  const std::string& first_exception() const { return first_exception_; }
  // The reason for a failure after a callback has thrown.
  std::string DescribeException() const;

 private:
  struct Line {
    std::string time;
    std::optional<std::string> label;
    std::string text;
  };
  using Lines = std::map<uint64_t, Line>;  // by line number
  struct OpenLine {
    uint64_t number = 0;
    Instant until = Instant::FromNanos(0);
    std::set<std::string> items;
  };

  void Add(Lines& lines, size_t limit, std::optional<std::string> label, const std::string& text);

  const sim::World& world_;
  Lines faults_;
  Lines notes_;
  Lines events_;
  Lines routine_lines_;
  uint64_t next_line_ = 0;
  std::optional<std::string> fault_label_ = "";
  std::map<std::string, OpenLine> open_lines_;  // by heading
  std::string first_exception_;
};

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_TESTING_SIM_CLUSTER_LOG_H_
