// Lets another thread end this thread's waits for a database server.
//
// Threads: a scope belongs to the thread that creates it. Errors: an interrupted call times out.
#ifndef SOTTO_STORE_SQL_INTERRUPT_H_
#define SOTTO_STORE_SQL_INTERRUPT_H_

#include <functional>
#include <stop_token>

namespace sotto {

// After a stop request, the calls in this scope fail at once, and their connections are unusable.
class SqlInterruptScope {
 public:
  explicit SqlInterruptScope(std::stop_token stop);
  ~SqlInterruptScope();
  SqlInterruptScope(const SqlInterruptScope&) = delete;
  SqlInterruptScope& operator=(const SqlInterruptScope&) = delete;
};

// For the drivers, during a wait. A stop request of the thread's scope shuts the socket down, which
// ends any wait for it. The socket must stay open for as long as this object exists.
class InterruptibleSocket {
 public:
  explicit InterruptibleSocket(int socket);

  bool is_interrupted() const { return stop_.stop_requested(); }

 private:
  const std::stop_token stop_;
  const std::stop_callback<std::function<void()>> shut_down_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_INTERRUPT_H_
