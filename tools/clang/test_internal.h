// The system headers that every test reads. targets.bzl compiles them after those of the base.
#ifndef SOTTO_TOOLS_CLANG_TEST_INTERNAL_H_
#define SOTTO_TOOLS_CLANG_TEST_INTERNAL_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

// As in base_internal.h, these functions only make clang store common instantiations.
namespace sotto_precompiled {

template <typename T>
void UseMatchers(const T& value) {
  const std::vector<T> list = {value};
  EXPECT_EQ(value, value);
  EXPECT_NE(value, value);
  EXPECT_EQ(list, list);
  EXPECT_THAT(list, testing::IsEmpty());
  EXPECT_THAT(list, testing::SizeIs(1));
  EXPECT_THAT(list, testing::ElementsAre(value));
  EXPECT_THAT(list, testing::UnorderedElementsAre(value));
  EXPECT_THAT(list, testing::Contains(value));
}

inline void UseTestTemplates(const std::string& text) {
  UseMatchers(text);
  UseMatchers(int{});
  UseMatchers(uint64_t{});
  EXPECT_THAT(text, testing::Not(testing::HasSubstr("")));
  EXPECT_THAT(text, testing::AllOf(testing::HasSubstr(""), testing::StartsWith("")));
}

}  // namespace sotto_precompiled

#endif  // SOTTO_TOOLS_CLANG_TEST_INTERNAL_H_
