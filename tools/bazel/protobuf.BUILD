# Debian's protobuf as the repository that Bazel's own proto rules expect.
load("@rules_cc//cc:defs.bzl", "cc_library")

package(default_visibility = ["//visibility:public"])

cc_library(
    name = "protobuf",
    linkopts = ["-lprotobuf"],
)

genrule(
    name = "protoc_link",
    outs = ["protoc"],
    cmd = "ln -s /usr/bin/protoc $@",
    executable = 1,
)

proto_lang_toolchain(
    name = "cc_toolchain",
    blacklisted_protos = [],
    command_line = "--cpp_out=$(OUT)",
    runtime = ":protobuf",
)
