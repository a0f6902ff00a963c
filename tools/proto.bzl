"""The rule for sotto's protobuf messages.

It runs protoc itself. Under bzlmod, Bazel's own proto rules would build protobuf and a second
Abseil from source, and those cannot be mixed with the system's Abseil.
"""

load("@rules_cc//cc:defs.bzl", "cc_library")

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
        copts = [] if root == "." else ["-w", "-fexceptions"],  # see copts.bzl
        linkstatic = True,  # see library.bzl
        deps = ["//tools/deps:protobuf"],
    )
