// WipedText overwrites its bytes, and otherwise behaves as a string.
#include "crypto/wiped_text.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <new>
#include <string>
#include <string_view>

namespace sotto {
namespace {

// A short text is stored inside the object, so the test can read it after the destructor.
TEST(WipedTextTest, TheDestructorOverwritesTheText) {
  alignas(WipedText) std::array<char, sizeof(WipedText)> memory{};
  const auto has_secret = [&memory] {
    const volatile char* bytes = memory.data();
    return std::count(bytes, bytes + memory.size(), '#') >= 12;
  };
  const auto* text = new (memory.data()) WipedText(12, '#');
  ASSERT_TRUE(has_secret());
  text->~WipedText();
  EXPECT_FALSE(has_secret());
}

TEST(WipedTextTest, AnAssignmentKeepsItsSource) {
  const WipedText source(100, 'a');
  WipedText text = std::string("former");
  text = source;
  EXPECT_EQ(std::string_view(text), std::string(100, 'a'));
  EXPECT_EQ(std::string_view(source), std::string(100, 'a'));
}

}  // namespace
}  // namespace sotto
