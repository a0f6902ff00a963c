"""The rule for a library that the system provides. tools/bazel/search.bzl finds it."""

load("@rules_cc//cc:defs.bzl", "cc_library")
load("@sotto_system//:found.bzl", "SEARCH_PATHS")

def system_library(name, only_tests = False, **kwargs):
    """A cc_library without sources.

    Args:
      name: the library.
      only_tests: the programs build without it.
      **kwargs: passed to cc_library.
    """
    check = "@sotto_test_check//:passed" if only_tests else "@sotto_build_check//:passed"

    # An embedder needs only some libraries, and its toolchain may have other search paths.
    is_embedded = Label("//tools/deps:system_library.bzl").workspace_root
    cc_library(name = name, data = [] if is_embedded else [check], deps = SEARCH_PATHS, **kwargs)
