"""The rule for sotto's protobuf messages.

It runs protoc itself. Under bzlmod, Bazel's own proto rules would build protobuf and a second
Abseil from source, and those cannot be mixed with the system's Abseil.
"""

load("@rules_cc//cc:defs.bzl", "cc_library")
load("//tools/clang:precompiled.bzl", "precompiled_copts", "precompiled_deps")

_GENERATE = """
$(location //tools/deps:protoc) -I{root} --cpp_out=$(BINDIR)/{root} $(SRCS)
cd $(RULEDIR)
cat {sources} >{name}.cc
rm {sources}
"""

def sotto_proto_library(name, srcs):
    """A cc_library of the code that protoc generates, compiled as one unit.

    Args:
      name: the library.
      srcs: .proto files of this package that import no others.
    """
    stems = [src[:-len(".proto")] for src in srcs]
    headers = [stem + ".pb.h" for stem in stems]
    root = Label("//tools:proto.bzl").workspace_root or "."
    native.genrule(
        name = name + "_source",
        srcs = srcs,
        outs = [name + ".cc"] + headers,
        cmd = _GENERATE.format(
            name = name,
            root = root,
            sources = " ".join([stem + ".pb.cc" for stem in stems]),
        ),
        tools = ["//tools/deps:protoc"],
        visibility = ["//visibility:private"],
    )
    cc_library(
        name = name,
        srcs = [name + ".cc"],
        hdrs = headers,
        # copts.bzl explains an embedder's flags.
        copts = precompiled_copts("base") if root == "." else ["-w", "-fexceptions"],
        linkstatic = True,  # see library.bzl
        deps = ["//tools/deps:protobuf"] + precompiled_deps("base"),
    )
