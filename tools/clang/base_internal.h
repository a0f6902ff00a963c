// The system headers that many units read. targets.bzl compiles them once for clang.
#ifndef SOTTO_TOOLS_CLANG_BASE_INTERNAL_H_
#define SOTTO_TOOLS_CLANG_BASE_INTERNAL_H_

#include <google/protobuf/arena.h>
#include <google/protobuf/arenastring.h>
#include <google/protobuf/extension_set.h>
#include <google/protobuf/generated_enum_util.h>
#include <google/protobuf/generated_message_util.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message_lite.h>
#include <google/protobuf/metadata_lite.h>
#include <google/protobuf/repeated_field.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <boost/json.hpp>
#include <charconv>
#include <chrono>
#include <cmath>
#include <compare>
#include <condition_variable>
#include <cstring>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <numeric>
#include <optional>
#include <ostream>
#include <random>
#include <set>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <thread>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"

// Nothing calls these functions. They make clang store the instantiations that most units need.
namespace sotto_precompiled {

template <typename T>
absl::StatusOr<std::vector<T>> UseContainers(const T& value) {
  std::vector<T> list = {value};
  list.push_back(value);
  list.push_back(T{});
  list.insert(list.end(), list.begin(), list.end());
  std::ranges::sort(list);
  std::erase(list, *std::ranges::find(list, value));

  std::set<T> set(list.begin(), list.end());
  set.insert(value);
  set.erase(value);

  std::map<std::string, T> map;
  map[absl::StrJoin(list, "")] = value;
  map = std::map<std::string, T>(map);
  map.erase(map.find(absl::StrJoin(set, "")));

  absl::StatusOr<T> result = std::optional<T>(value).value_or(value);
  result = absl::UnknownError("");
  return list;
}

inline void UseTemplates(boost::asio::io_context& io) {
  UseContainers(std::string()).IgnoreError();
  UseContainers(int64_t{}).IgnoreError();
  UseContainers(uint64_t{}).IgnoreError();
  UseContainers(uint8_t{}).IgnoreError();
  const std::vector<std::string> words = absl::StrSplit("", ' ');
  const std::vector<absl::string_view> views = absl::StrSplit("", ' ');
  boost::asio::steady_timer timer(io);
  timer.expires_after(std::chrono::seconds(1));
  timer.cancel();
}

}  // namespace sotto_precompiled

#endif  // SOTTO_TOOLS_CLANG_BASE_INTERNAL_H_
