// Texts on their way to somebody who may take them late or never: who reads the log, a disk, the
// service manager. Whoever has something to say never waits for them.
//
// Up to a bound they wait here; beyond it the newest are lost. Lost ones are counted, and the count
// is told in their place once somebody takes texts again.
// Threads: safe. A thread of its own hands the texts over, and ends when there are none. It may
// hang for ever, and then neither the outbox nor the process waits for it.
#ifndef SOTTO_GOSSIP_SERVER_LOG_OUTBOX_H_
#define SOTTO_GOSSIP_SERVER_LOG_OUTBOX_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace sotto {

class Outbox {
 public:
  // Hands one text over; false: it is lost. May block. Called by one thread.
  using Deliver = std::function<bool(const std::string& text)>;

  struct Options {
    size_t bytes_max = size_t{1} << 20;
    // The text that stands for `lost` others; null: their number is not told.
    std::function<std::string(uint64_t lost)> loss_text;
  };

  Outbox(Deliver deliver, Options options);
  // What waits still goes out, as long as the process lives. An idle thread is joined.
  ~Outbox();
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  void Put(std::string text);
  // Waits until everything is out; false if it is not within `limit`.
  bool Flush(std::chrono::milliseconds limit);
  // Lost, and not told yet.
  uint64_t lost() const;

 private:
  struct State;
  static void Run(const std::shared_ptr<State>& state);

  const std::shared_ptr<State> state_;
};

// Lines for a file, a pipe or a terminal. Takes the descriptor over if `owns`.
Outbox::Deliver LinesTo(int fd, bool owns);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LOG_OUTBOX_H_
