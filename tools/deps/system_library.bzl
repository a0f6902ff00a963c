"""The rules for a library that the system provides. tools/bazel/search.bzl finds it."""

load("@rules_cc//cc:defs.bzl", "cc_library")
load("@sotto_system//:found.bzl", "CHOSEN", "SEARCH_PATHS")

def system_library(name, found_as = None, only_tests = False, deps = [], **kwargs):
    """A cc_library without sources.

    Args:
      name: the library.
      found_as: its keys in search.bzl, if they differ from the name.
      only_tests: the programs build without it.
      deps: its dependencies, apart from the search paths.
      **kwargs: passed to cc_library.
    """
    check = "@sotto_test_check//:passed" if only_tests else "@sotto_build_check//:passed"

    # An embedder needs only some libraries, and its toolchain may have other search paths.
    is_embedded = Label("//tools/deps:system_library.bzl").workspace_root
    data = [] if is_embedded else [check]
    paths = [SEARCH_PATHS[key] for key in found_as or [name] if key in SEARCH_PATHS]
    cc_library(name = name, data = data, deps = deps + paths, **kwargs)

def _missing_library_impl(context):
    fail(context.attr.error)

_missing_library = rule(implementation = _missing_library_impl, attrs = {"error": attr.string()})

def replaceable_library(name, error = None, **kwargs):
    """A label flag whose default is the system's library, unless a module has chosen another.

    Args:
      name: the flag.
      error: set if the system lacks the library. A build that uses the default fails with it.
      **kwargs: passed to system_library.
    """
    default = "system_" + name
    if error:
        _missing_library(name = default, error = error)
    else:
        system_library(name = default, found_as = [name], **kwargs)
    native.label_flag(name = name, build_setting_default = CHOSEN.get(name, ":" + default))
