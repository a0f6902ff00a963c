# For Debian's Bazel 4. Current versions read MODULE.bazel instead (docs/building.md).
workspace(name = "sotto")

load("//tools/bazel:clang.bzl", "clang_repositories")
load("//tools/bazel:repositories.bzl", "sotto_repositories")
load("//tools/bazel:system.bzl", "system_check")

# Everything comes from Debian's packages; `tools/setup` installs them.
sotto_repositories()

clang_repositories()

system_check(name = "sotto_build_check")

system_check(
    name = "sotto_test_check",
    tests = True,
)
