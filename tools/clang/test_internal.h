// The system headers that every test reads. targets.bzl compiles them after those of the base.
#ifndef SOTTO_TOOLS_CLANG_TEST_INTERNAL_H_
#define SOTTO_TOOLS_CLANG_TEST_INTERNAL_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#endif  // SOTTO_TOOLS_CLANG_TEST_INTERNAL_H_
