"""The rule for sotto's protobuf messages.

It runs protoc itself. Under bzlmod, Bazel's own proto rules would build protobuf and a second
Abseil from source, and those cannot be mixed with the system's Abseil.
"""

load("@rules_cc//cc:defs.bzl", "cc_library")
load("@sotto_system//:found.bzl", "SEARCH_PATHS")

def sotto_proto_library(name, src):
    """A cc_library of the code that protoc generates.

    Args:
      name: the library.
      src: a .proto file of this package that imports no other.
    """
    stem = src[:-len(".proto")]
    root = Label("//tools:proto.bzl").workspace_root or "."
    native.genrule(
        name = name + "_source",
        srcs = [src],
        outs = [stem + ".pb.cc", stem + ".pb.h"],
        cmd = "$(location @com_google_protobuf//:protoc) -I%s --cpp_out=$(BINDIR)/%s $<" % (
            root,
            root,
        ),
        tools = ["@com_google_protobuf//:protoc"],
        visibility = ["//visibility:private"],
    )
    cc_library(
        name = name,
        srcs = [stem + ".pb.cc"],
        hdrs = [stem + ".pb.h"],
        deps = ["@com_google_protobuf//:protobuf"] + SEARCH_PATHS,
    )
