"""Groups the targets of the Bazel Central Registry for sotto's flags (docs/library-build.md).

The labels are strings, so they refer to the caller's repositories. sotto itself has no bazel_dep
on these modules.
"""

load("@rules_cc//cc:defs.bzl", "cc_library")

_ABSEIL = [
    "//absl/algorithm:container",
    "//absl/base:core_headers",
    "//absl/cleanup:cleanup",
    "//absl/log:globals",
    "//absl/status:status",
    "//absl/status:statusor",
    "//absl/strings:cord",
    "//absl/strings:str_format",
    "//absl/strings:strings",
    "//absl/time:time",
]

# The programs also include Boost.Algorithm, which the registry's Asio depends on.
_BOOST = ["@boost.asio", "@boost.beast"]

def sotto_abseil(name, repository = "@abseil-cpp"):
    """The parts of Abseil that sotto includes, for --@sotto//tools/deps:absl."""
    deps = [repository + target for target in _ABSEIL]
    cc_library(name = name, deps = deps, visibility = ["//visibility:public"])

def sotto_boost(name):
    """The parts of Boost that sotto includes, except JSON, for --@sotto//tools/deps:boost."""
    cc_library(name = name, deps = _BOOST, visibility = ["//visibility:public"])
