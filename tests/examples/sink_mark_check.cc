// Checks SinkMark with the compiler's std::function. It links no library, so current_libraries.py
// can run it with libc++. The exit code is the number of wrong answers.
#include <iostream>
#include <memory>

#include "gossip/server/log/sink_mark.h"

namespace {

struct Marked : sotto::SinkMark {
  void operator()(const sotto::LogRecord& /*record*/) const {}
  std::shared_ptr<int> state;
};

int Check(const char* name, const sotto::LogSink& sink, bool is_marked) {
  if (sotto::SinkMark::CopyIfUnmarked(sink).has_value() != is_marked) return 0;
  std::cerr << "SinkMark is wrong about " << name << "\n";
  return 1;
}

}  // namespace

int main() {
  const sotto::LogSink stored = Marked();
  const auto wrapper = [stored](const sotto::LogRecord& record) { stored(record); };
  const auto own = [](const sotto::LogRecord& /*record*/) {};
  return Check("a marked sink", stored, true) + Check("a wrapper", wrapper, false) +
         Check("a lambda", own, false) + Check("a null sink", nullptr, false);
}
