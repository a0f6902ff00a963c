// Recognizes one of sotto's own callables inside a LogSink, without RTTI and without calling it.
//
// std::function::target cannot do this. libc++ omits it without RTTI, and crashes in it if only the
// callable was compiled without RTTI. So SinkMark copies the LogSink, and looks where the copy of
// the callable went. A lambda that wraps the callable has it in a second LogSink, and is unmarked.
// With an unknown layout of std::function, every sink is unmarked, and is simply called.
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_LOG_SINK_MARK_H_
#define SOTTO_GOSSIP_SERVER_LOG_SINK_MARK_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <new>
#include <optional>
#include <utility>

#include "sotto/log.h"

namespace sotto {

// The first base class of a marked callable. That callable must be no larger than two pointers, and
// its copy constructor must not throw, because libc++ would otherwise store it elsewhere.
class SinkMark {
 public:
  SinkMark() = default;
  SinkMark(const SinkMark& /*other*/) noexcept { last_copy_ = AddressOf(this); }
  SinkMark& operator=(const SinkMark&) = default;

  // Returns a copy of `sink`, or nothing if its callable is marked.
  static std::optional<LogSink> CopyIfUnmarked(const LogSink& sink) {
    // The zeros keep a stale address out of the bytes that the copy leaves unused.
    alignas(LogSink) std::array<std::byte, sizeof(LogSink)> bytes{};
    last_copy_ = 0;
    LogSink* const copy = new (bytes.data()) LogSink(sink);
    std::optional<LogSink> result;
    if (last_copy_ == 0 || !Holds(bytes.data(), last_copy_)) result = std::move(*copy);
    std::destroy_at(copy);
    return result;
  }

 private:
  static uintptr_t AddressOf(const void* object) { return reinterpret_cast<uintptr_t>(object); }

  // A std::function either contains its callable (libc++), or starts with a pointer to it
  // (libstdc++, and libc++ with ABI version 2).
  static bool Holds(const std::byte* sink, uintptr_t callable) {
    if (callable >= AddressOf(sink) && callable < AddressOf(sink) + sizeof(LogSink)) return true;
    uintptr_t first_word = 0;
    std::memcpy(&first_word, sink, sizeof first_word);
    return first_word == callable;
  }

  static inline thread_local uintptr_t last_copy_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LOG_SINK_MARK_H_
