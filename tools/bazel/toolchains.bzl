"""The repositories of the compilers, which tools/clang/targets.bzl selects from.

They need Bazel 4, and only a build that selects one fetches it.
"""

load("@bazel_tools//tools/cpp:cc_configure.bzl", "cc_autoconf_impl")
load(
    ":search.bzl",
    "LLVM",
    "SEARCH_VARIABLES",
    "find_clang",
    "find_commands",
    "find_compiler",
    "find_missing",
    "is_current",
)
load(":system.bzl", "describe_missing")

def _default_toolchain_impl(context):
    compiler = find_compiler(context)

    # Bazel would keep a toolchain with the old compiler after tools/setup has installed a new one.
    if not is_current(context, compiler):
        fail(describe_missing(find_missing(context)))
    cc_autoconf_impl(context, {"gcc": compiler if "/" in compiler else context.which(compiler)})

    # Users install optimised programs, and a service cannot read a compiler in a home directory.
    commands = find_commands(context)
    if compiler == "%s/gcc" % commands:
        flags = "opt_link_flags = ["
        static = '"@%s/static.flags", ' % commands
        context.file("BUILD", context.read("BUILD").replace(flags, flags + static))

_default_toolchain = repository_rule(
    implementation = _default_toolchain_impl,
    doc = "Defines `toolchain` for GCC 16, or for the compiler that CC names.",
    environ = SEARCH_VARIABLES,
    local = True,
)

def _clang_toolchain_impl(context):
    clang = find_clang(context)
    if not clang:
        fail("This build needs clang 22 and GCC 16. Run `tools/setup`, and do not set CC.")
    cc_autoconf_impl(context, {"gcc": clang})

    # clang reports the std::aligned_storage inside Debian's Beast. GCC still checks sotto's code.
    flags = "cxx_flags = ["
    build = context.read("BUILD").replace(flags, flags + '"-Wno-deprecated-declarations", ')

    # The map lists all of /usr/include, so each newly installed header would recompile everything.
    build = build.replace('module_map = ":module.modulemap"', "module_map = None")

    # lld links three times as fast as gold, which Bazel selects.
    if context.path(LLVM + "/ld.lld").exists:
        build = build.replace("-fuse-ld=/usr/bin/ld.gold", "-fuse-ld=%s/ld.lld" % LLVM)
    context.file("BUILD", build)

_clang_toolchain = repository_rule(
    implementation = _clang_toolchain_impl,
    doc = "Defines `toolchain` for clang with GCC's C++ library.",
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
    words = result.stdout.replace("\n", " ").split(" ") + [LLVM + "/clang"]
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

def toolchain_repositories():
    """The tests' header has its own repository, because GoogleTest can be installed later."""
    _default_toolchain(name = "sotto_gcc")
    _clang_toolchain(name = "sotto_clang")
    for name in ["base", "test"]:
        header = "//tools/clang:%s_internal.h" % name
        _header_inputs(name = "sotto_%s_header" % name, header = header)
