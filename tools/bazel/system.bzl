"""The repositories that describe the system's libraries. WORKSPACE and MODULE.bazel share them."""

load(
    ":search.bzl",
    "IS_EMBEDDED",
    "SEARCH_VARIABLES",
    "find_clang",
    "find_commands",
    "find_directories",
    "find_missing",
    "find_protoc",
    "find_python",
    "pkg_config",
)

# The parts of Abseil that sotto may use. pkg-config adds the libraries that these need, which
# change with each release.
_ABSEIL_MODULES = [
    "absl_cord",
    "absl_flat_hash_map",
    "absl_status",
    "absl_statusor",
    "absl_str_format",
    "absl_strings",
    "absl_time",
]

_MISSING = """sotto cannot be built, because these dependencies were not found:
  %s
Install them with their development files, or add the directory of their .pc files to
PKG_CONFIG_PATH. Then run `bazel shutdown`. On Debian, run `tools/setup check` instead.
See sotto's docs/building.md, which also says how to select a compiler."""

_NO_ABSEIL = """sotto needs Abseil, but pkg-config is missing or does not find it.
Select your own Abseil with --@sotto//tools/deps:absl=LABEL. Or install both (Debian: libabsl-dev
and pkgconf), and run `bazel shutdown`. See sotto's docs/library-build.md."""

_FOUND = """\
ABSEIL_ERROR = %r
ABSEIL_LINKOPTS = %r
CHOSEN = %r
CLANG = %r
COMPILERS = %r
PYTHON = %r
SEARCH_PATHS = %r
"""

_BUILD_START = """\
load("@rules_cc//cc:defs.bzl", "cc_library")

package(default_visibility = ["//visibility:public"])
"""

_SEARCH_PATHS = """
cc_library(
    name = %r,
    includes = %r,
    linkopts = %r,
    textual_hdrs = glob(%r, allow_empty = True),
)
"""

_PROTOBUF = """
cc_library(
    name = "protobuf",
    linkopts = ["-lprotobuf"],
)

genrule(
    name = "protoc_link",
    outs = ["protoc"],
    cmd = %r,
    executable = True,
)
"""

_PROTO_TOOLCHAIN = """
proto_lang_toolchain(
    name = "cc_toolchain",
    blacklisted_protos = [],
    command_line = "--cpp_out=$(OUT)",
    runtime = ":protobuf",
)
"""

def describe_missing(missing, other_lines = []):
    """The error message for a result of find_missing."""
    return _MISSING % "\n  ".join(other_lines + [
        "%s (Debian 12: %s)%s" % (one.name, one.package, ", for tests" if one.only_tests else "")
        for one in missing
    ])

def _escape(path):
    return str(path).replace(" ", "\\ ")

def _define_search_paths(context):
    """Writes a target for each library outside the default directories, and returns their keys."""
    links, targets = {}, {}
    for key, found in find_directories(context).items():
        # Bazel rejects absolute include paths, so the repository links to each directory.
        includes = [links.setdefault(d, "include/%d" % len(links)) for d in found.include_dirs]
        linkopts = []
        for directory in found.library_dirs:
            linkopts += ["-L" + _escape(directory), "-Wl,-rpath," + _escape(directory)]
        if includes or linkopts:
            targets[key] = _SEARCH_PATHS % (key, includes, linkopts, [i + "/**" for i in includes])
    for directory, link in links.items():
        context.symlink(directory, link)
    context.file("BUILD.bazel", _BUILD_START + "".join(targets.values()))
    return struct(keys = list(targets), has_includes = bool(links))

def _system_libraries_impl(context):
    flags = pkg_config(context, "--static", "--libs-only-l", *_ABSEIL_MODULES)

    # From version 22, protobuf's generated code calls Abseil too.
    protobuf_flags = pkg_config(context, "--static", "--libs-only-l", "protobuf")

    # An embedder may replace both libraries, but a repository rule cannot read build flags.
    if not IS_EMBEDDED and not (flags and protobuf_flags):
        fail(describe_missing(find_missing(context), ["the .pc files of Abseil or protobuf"]))
    abseil = sorted({flag: True for flag in flags + protobuf_flags if flag.startswith("-labsl_")})
    search_paths = _define_search_paths(context)

    # Only headers in the default directories are precompiled.
    clang = None if search_paths.has_includes else find_clang(context)

    # Only sotto's own tests need Python.
    python = None if IS_EMBEDDED else find_python(context)[0]

    # A dependency on another repository lengthens every compile command, so it is added on demand.
    context.file("found.bzl", _FOUND % (
        None if flags else _NO_ABSEIL,
        abseil,
        context.attr.chosen,
        clang,
        find_commands(context),
        _escape(python or "python3"),
        {key: "@sotto_system//:" + key for key in search_paths.keys},
    ))

system_libraries = repository_rule(
    implementation = _system_libraries_impl,
    doc = "Defines found.bzl, with the constants that _FOUND lists.",
    attrs = {"chosen": attr.string_dict(doc = "Maps a flag of tools/deps to another default.")},
    environ = SEARCH_VARIABLES,
    local = True,
)

def _system_check_impl(context):
    # No target of an embedder needs the check, but `bazel vendor` fetches every repository.
    missing = [] if IS_EMBEDDED else find_missing(context)
    if any([context.attr.tests or not one.only_tests for one in missing]):
        fail(describe_missing(missing))
    context.file("BUILD.bazel", _BUILD_START + 'filegroup(name = "passed")\n')

# Bazel fetches a repository only for a target that needs it.
# The programs therefore build without the test libraries.
system_check = repository_rule(
    implementation = _system_check_impl,
    doc = "Defines the empty target `passed`, or fails with a list of all missing dependencies.",
    attrs = {"tests": attr.bool(doc = "Also require what only the tests need.")},
    environ = SEARCH_VARIABLES,
    local = True,
)

def _system_protobuf_impl(context):
    protoc = find_protoc(context)

    # Without protoc, a target that only links the library must still build.
    command = "ln -s %s $@" % _escape(protoc) if protoc else (
        "protoc=$$(command -v protoc) || { echo 'protoc is not on PATH' >&2; exit 1; }; " +
        'ln -s "$$protoc" $@'
    )
    toolchain = _PROTO_TOOLCHAIN if context.attr.toolchain else ""
    context.file("BUILD.bazel", _BUILD_START + _PROTOBUF % command + toolchain)

system_protobuf = repository_rule(
    implementation = _system_protobuf_impl,
    doc = "The system's protobuf, with the target names of com_google_protobuf.",
    attrs = {"toolchain": attr.bool(doc = "Serve the built-in proto rules, which Bazel 9 lacks.")},
    environ = SEARCH_VARIABLES,
    local = True,
)
