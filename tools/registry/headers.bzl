"""Links to the headers of two modules, whose own targets do not fit.

sotto loads libpq at run time, but the module's target would compile and link it. That target would
also put PostgreSQL's internal headers on the include path of every dependent.
The toml++ module exports only a single-file header, and sotto patches a part of the library.
"""

_BUILD = """\
load("@rules_cc//cc:defs.bzl", "cc_library")

[cc_library(
    name = name,
    includes = [name],
    textual_hdrs = glob([name + "/**"]),
    visibility = ["//visibility:public"],
) for name in ["libpq", "tomlplusplus"]]
"""

def _file(context, label):
    context.watch(Label(label))
    return context.path(Label(label))

def _module_headers_impl(context):
    for path in ["interfaces/libpq/libpq-fe.h", "include/postgres_ext.h"]:
        header = _file(context, "@postgres//:src/" + path)
        context.symlink(header, "libpq/postgresql/" + header.basename)

    # Before version 18, PostgreSQL's configure script generates this file.
    context.file("libpq/postgresql/pg_config_ext.h", "#define PG_INT64_TYPE __INT64_TYPE__\n")

    toml = _file(context, "@tomlplusplus//:include/toml++/toml.h")
    context.symlink(toml.dirname, "tomlplusplus/toml++")
    context.file("BUILD.bazel", _BUILD)

module_headers = repository_rule(
    implementation = _module_headers_impl,
    doc = "Defines the header-only targets libpq and tomlplusplus.",
)
