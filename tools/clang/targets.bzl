"""Selects the compiler, and precompiles the system headers for clang.

Embedders must not load this file, because their rules_cc may lack these paths.
"""

load("@rules_cc//cc/common:cc_common.bzl", "cc_common")
load("@rules_cc//cc/common:cc_info.bzl", "CcInfo")
load("@sotto_system//:found.bzl", "CLANG")

def _precompiled_header_impl(ctx):
    toolchain = ctx.attr._cc_toolchain[cc_common.CcToolchainInfo]
    features = cc_common.configure_features(
        ctx = ctx,
        cc_toolchain = toolchain,
        requested_features = ctx.features,
        unsupported_features = ctx.disabled_features,
    )
    variables = cc_common.create_compile_variables(
        cc_toolchain = toolchain,
        feature_configuration = features,
        user_compile_flags = ctx.fragments.cpp.copts + ctx.fragments.cpp.cxxopts,
        preprocessor_defines = ctx.attr._asio[CcInfo].compilation_context.defines,
        use_pic = True,
    )
    action = {"feature_configuration": features, "action_name": "c++-compile"}
    flags = cc_common.get_memory_inefficient_command_line(variables = variables, **action)
    output = ctx.actions.declare_file(ctx.label.name + ".pch")
    headers = " ".join([file.path for file in ctx.files.headers])

    # The headers go to standard input, because clang would record their paths in the sandbox.
    # Bazel compares the contents of the inputs, so clang must not compare their times.
    ctx.actions.run_shell(
        command = 'cat %s | "$@" -c -xc++-header - -o %s' % (headers, output.path),
        arguments = [cc_common.get_tool_for_action(**action)] + flags +
                    ["-Wno-cpp", "-fpch-instantiate-templates", "-Xclang", "-fno-pch-timestamp"],
        inputs = depset(ctx.files.headers + ctx.files.inputs, transitive = [toolchain.all_files]),
        outputs = [output],
        mnemonic = "PrecompileHeader",
        use_default_shell_env = True,
    )
    context = cc_common.create_compilation_context(headers = depset([output]))
    return [DefaultInfo(files = depset([output])), CcInfo(compilation_context = context)]

_precompiled_header = rule(
    implementation = _precompiled_header_impl,
    attrs = {
        "headers": attr.label_list(allow_files = [".h"]),
        "inputs": attr.label_list(doc = "The system's files, and a check that they exist."),
        "_asio": attr.label(default = "//tools/deps:asio", doc = "Supplies Asio's settings."),
        "_cc_toolchain": attr.label(default = "@bazel_tools//tools/cpp:current_cc_toolchain"),
    },
    fragments = ["cpp"],
)

def clang_targets():
    """Defines `toolchain`, which .bazelrc names, and the precompiled headers `base` and `test`."""
    default = "@sotto_gcc//:toolchain"
    if not CLANG:
        native.alias(name = "toolchain", actual = default, tags = ["manual"])
        return
    native.config_setting(
        name = "selected",
        values = {"compilation_mode": "fastbuild", "crosstool_top": "//tools/clang:toolchain"},
    )
    native.alias(
        name = "toolchain",
        actual = select({":selected": "@sotto_clang//:toolchain", "//conditions:default": default}),
        tags = ["manual"],
    )
    base = ["@sotto_base_header//:inputs", "@sotto_build_check//:passed"]
    _precompiled_header(
        name = "base",
        headers = ["base_internal.h"],
        inputs = base,
        tags = ["manual"],
    )
    _precompiled_header(
        name = "test",
        headers = ["base_internal.h", "test_internal.h"],
        inputs = base + ["@sotto_test_header//:inputs", "@sotto_test_check//:passed"],
        tags = ["manual"],
    )
