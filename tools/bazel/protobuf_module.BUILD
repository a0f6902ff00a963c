# The system's protobuf for MODULE.bazel. Bazel 9 lacks the toolchain rule of protobuf.BUILD.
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
