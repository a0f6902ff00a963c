// The system headers that every test reads. targets.bzl compiles them after those of base.h.
#ifndef SOTTO_TOOLS_CLANG_TEST_H_
#define SOTTO_TOOLS_CLANG_TEST_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#endif  // SOTTO_TOOLS_CLANG_TEST_H_
