"""Lets a target use a precompiled header of targets.bzl, if the build selects clang.

CLANG is None for an embedder, for Bazel 5 and later, and on a system without that clang.
"""

load("@sotto_system//:found.bzl", "CLANG")

def _if_selected(values):
    return select({"//tools/clang:selected": values, "//conditions:default": []}) if CLANG else []

def precompiled_copts(name):
    """For a target that has precompiled_deps, and no optimisation flag of its own."""
    header = "$(BINDIR)/tools/clang/%s.pch" % name

    # The last flag names the header in the dependency file. Bazel ignores any input that it omits.
    return _if_selected(["-include-pch", header, "-Xclang", "-module-file-deps"])

def precompiled_deps(name):
    return _if_selected(["//tools/clang:" + name])
