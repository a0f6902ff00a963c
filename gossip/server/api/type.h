// Run-time descriptions of the admin API's messages. The JSON reader, the writer and the schema
// generator all walk these tables, so none of them is a template.
//
// A message is a struct with `static const Type& Describe()`. Its fields are bool, int64_t,
// uint64_t, double, std::string, other messages, and std::optional, std::vector or Map of those.
// Ownership: all descriptions are constants. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_TYPE_H_
#define SOTTO_GOSSIP_SERVER_API_TYPE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace sotto::api {

// A JSON object with arbitrary keys, in the order of the wire.
template <typename T>
using Map = std::vector<std::pair<std::string, T>>;
using Strings = std::vector<std::string>;

struct Type;
using TypeRef = const Type& (*)();

enum FieldFlag : uint8_t {
  kNullIfEmpty = 1,    // an empty or zero value is null; std::optional does this without the flag
  kOmitIfEmpty = 2,    // an empty or zero value is not written
  kOptional = 4,       // always written, but a client or an older daemon may omit it
  kInline = 8,         // the fields of this message appear directly in the parent
  kInPath = 16,        // the last segment of the request's path
  kAboveMinimum = 32,  // the minimum itself is not allowed
};

// Limits on a value. In a list or map, all but `items_max` and `items_min` apply to each element.
// The server enforces the sizes and ranges of requests. The rest only goes into the schema.
struct Rules {
  std::string_view values;  // the allowed strings, separated by spaces
  std::string_view pattern;
  std::optional<int64_t> minimum, maximum;
  size_t bytes_max = 0;  // 0: no limit
  size_t items_max = 0;  // 0: no limit
  size_t items_min = 0;
  std::string_view complaint;  // replaces the default error text, which follows the field's name
};

inline constexpr std::string_view kTimePattern =
    R"(^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{3})?Z$)";

struct Field {
  std::string_view name;
  TypeRef type = nullptr;
  void* (*address)(void* message) = nullptr;
  int flags = 0;
  Rules rules;

  bool Has(int any_flag) const { return (flags & any_flag) != 0; }
  bool IsRequired() const { return !Has(kOmitIfEmpty | kOptional); }
  const void* In(const void* message) const { return address(const_cast<void*>(message)); }
};

enum class Kind : uint8_t { kBool, kInt, kUint, kDouble, kString, kMaybe, kList, kMap, kMessage };

struct Type {
  Kind kind = Kind::kMessage;

  // For kMessage. A message with a name gets its own definition in the schema.
  std::string_view name;
  std::span<const Field> fields;

  // For kMaybe (std::optional), kList and kMap. Only a map uses the keys.
  TypeRef element = nullptr;
  size_t (*size)(const void* container) = nullptr;
  const void* (*at)(const void* container, size_t index, std::string_view* key) = nullptr;
  void* (*add)(void* container, std::string_view key) = nullptr;
};

namespace internal {

template <typename T>
inline constexpr Kind kKindOf = Kind::kMessage;
template <>
inline constexpr Kind kKindOf<bool> = Kind::kBool;
template <>
inline constexpr Kind kKindOf<int64_t> = Kind::kInt;
template <>
inline constexpr Kind kKindOf<uint64_t> = Kind::kUint;
template <>
inline constexpr Kind kKindOf<double> = Kind::kDouble;
template <>
inline constexpr Kind kKindOf<std::string> = Kind::kString;
template <typename T>
inline constexpr Kind kKindOf<std::optional<T>> = Kind::kMaybe;
template <typename T>
inline constexpr Kind kKindOf<std::vector<T>> = Kind::kList;
template <typename T>
inline constexpr Kind kKindOf<Map<T>> = Kind::kMap;

template <typename T>
size_t SizeOf(const void* container) {
  if constexpr (kKindOf<T> == Kind::kMaybe) {
    return static_cast<const T*>(container)->has_value() ? 1 : 0;
  } else {
    return static_cast<const T*>(container)->size();
  }
}

template <typename T>
const void* ElementAt(const void* container, [[maybe_unused]] size_t index,
                      [[maybe_unused]] std::string_view* key) {
  const T& all = *static_cast<const T*>(container);
  if constexpr (kKindOf<T> == Kind::kMaybe) {
    return &*all;
  } else if constexpr (kKindOf<T> == Kind::kList) {
    return &all[index];
  } else {
    *key = all[index].first;
    return &all[index].second;
  }
}

template <typename T>
void* AddElement(void* container, [[maybe_unused]] std::string_view key) {
  T& all = *static_cast<T*>(container);
  if constexpr (kKindOf<T> == Kind::kMaybe) {
    return &all.emplace();
  } else if constexpr (kKindOf<T> == Kind::kList) {
    return &all.emplace_back();
  } else {
    all.emplace_back().first = key;
    return &all.back().second;
  }
}

}  // namespace internal

template <typename T>
const Type& TypeOf();

namespace internal {

template <typename T>
constexpr Type ContainerType() {
  Type type{.kind = kKindOf<T>, .size = SizeOf<T>, .at = ElementAt<T>, .add = AddElement<T>};
  if constexpr (kKindOf<T> == Kind::kMap) {
    type.element = TypeOf<typename T::value_type::second_type>;
  } else {
    type.element = TypeOf<typename T::value_type>;
  }
  return type;
}

}  // namespace internal

template <typename T>
const Type& TypeOf() {
  if constexpr (internal::kKindOf<T> == Kind::kMessage) {
    return T::Describe();
  } else if constexpr (std::is_arithmetic_v<T> || std::is_same_v<T, std::string>) {
    static constexpr Type kScalar{.kind = internal::kKindOf<T>};
    return kScalar;
  } else {
    static constexpr Type kContainer = internal::ContainerType<T>();
    return kContainer;
  }
}

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_TYPE_H_
