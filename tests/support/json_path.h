// Finds a value in a JSON document by its dotted path.
#ifndef SOTTO_TESTS_SUPPORT_JSON_PATH_H_
#define SOTTO_TESTS_SUPPORT_JSON_PATH_H_

#include <boost/json/value.hpp>
#include <cstddef>
#include <string_view>

namespace sotto {

// The value at "key.id" below an object; null if there is none.
inline const boost::json::value* At(const boost::json::value& value, std::string_view path) {
  const boost::json::value* at = &value;
  while (at != nullptr && !path.empty()) {
    const size_t dot = path.find('.');
    const boost::json::object* object = at->if_object();
    if (object == nullptr) return nullptr;
    const std::string_view word = path.substr(0, dot);
    at = object->if_contains(boost::json::string_view(word.data(), word.size()));
    path = dot == std::string_view::npos ? std::string_view() : path.substr(dot + 1);
  }
  return at;
}

}  // namespace sotto

#endif  // SOTTO_TESTS_SUPPORT_JSON_PATH_H_
