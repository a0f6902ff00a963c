# For Debian's Bazel 4. Current versions read MODULE.bazel instead (docs/building.md).
workspace(name = "sotto")

load("//tools/bazel:repositories.bzl", "sotto_repositories")
load("//tools/bazel:system.bzl", "system_check")
load("//tools/bazel:toolchains.bzl", "toolchain_repositories")

# The libraries and the rules come from Debian's packages; `tools/setup` installs them.
sotto_repositories()

toolchain_repositories()

system_check(name = "sotto_build_check")

system_check(
    name = "sotto_test_check",
    tests = True,
)
