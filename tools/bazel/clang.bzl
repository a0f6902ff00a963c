"""The repositories for unoptimised builds with clang (tools/clang/BUILD.bazel).

They need Bazel 4, and only a build that selects clang fetches them.
"""

load("@bazel_tools//tools/cpp:cc_configure.bzl", "cc_autoconf_impl")
load(":search.bzl", "SEARCH_VARIABLES", "find_clang")

def _clang_toolchain_impl(context):
    cc_autoconf_impl(context, {"gcc": find_clang(context)})

    # clang reports the std::aligned_storage inside Debian's Beast. GCC still checks sotto's code.
    flags = "cxx_flags = ["
    build = context.read("BUILD").replace(flags, flags + '"-Wno-deprecated-declarations", ')

    # lld links three times as fast as gold, which Bazel selects.
    lld = context.path(find_clang(context)).dirname.get_child("ld.lld")
    if lld.exists:
        build = build.replace("-fuse-ld=/usr/bin/ld.gold", "-fuse-ld=%s" % lld)
    context.file("BUILD", build)

_clang_toolchain = repository_rule(
    implementation = _clang_toolchain_impl,
    doc = "Defines `toolchain`, as Bazel does for the default compiler.",
    environ = SEARCH_VARIABLES,
    local = True,  # so that a restart finds lld
)

_INPUTS = """
filegroup(
    name = "inputs",
    srcs = glob(["system/**"]),
    visibility = ["//visibility:public"],
)
"""

def _header_inputs_impl(context):
    clang = find_clang(context)
    header = context.path(context.attr.header)

    # With -MG, a missing header is left to the build, whose error names the package.
    result = context.execute([clang, "-std=c++23", "-xc++", "-M", "-MG", header])
    words = result.stdout.replace("\n", " ").split(" ") + [clang]
    paths = [context.path(word) for word in words if word.startswith("/") and word != str(header)]
    for path in depset([str(path.realpath) for path in paths if path.exists]).to_list():
        context.symlink(path, "system" + path)
    context.file("BUILD.bazel", _INPUTS)

_header_inputs = repository_rule(
    implementation = _header_inputs_impl,
    doc = "Links to clang and to each system file that `header` reads, so that Bazel tracks them.",
    attrs = {"header": attr.label()},
    environ = SEARCH_VARIABLES,
    local = True,
)

def clang_repositories():
    """The tests have their own repository, because GoogleTest can be installed later."""
    _clang_toolchain(name = "sotto_clang")
    for name in ["base", "test"]:
        header = "//tools/clang:%s_internal.h" % name
        _header_inputs(name = "sotto_%s_header" % name, header = header)
