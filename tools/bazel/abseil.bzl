"""Asks pkg-config how to link the system's Abseil, whose libraries change with each release.

The result is a Starlark constant and not a cc_library, because a dependency on another repository
would add include paths to every compile command.
"""

# The parts of Abseil that sotto may use. pkg-config adds the libraries that these need.
_MODULES = [
    "absl_cord",
    "absl_flat_hash_map",
    "absl_status",
    "absl_statusor",
    "absl_str_format",
    "absl_strings",
    "absl_time",
    # From version 22, protobuf's generated code calls Abseil too.
    "protobuf",
]

def _system_abseil_impl(context):
    remedy = "On Debian, run `tools/setup build` in sotto's tree. See sotto's docs/building.md."
    program = context.which("pkg-config")
    if not program:
        fail("sotto needs pkg-config to find Abseil, and it is not installed. " + remedy)
    result = context.execute([program, "--static", "--libs-only-l"] + _MODULES)
    if result.return_code != 0:
        fail("pkg-config did not find Abseil and protobuf:\n" + result.stderr + remedy)
    flags = {flag: True for flag in result.stdout.strip().split(" ") if flag.startswith("-labsl_")}
    context.file("BUILD.bazel")
    context.file("flags.bzl", "ABSEIL_LINKOPTS = %r\n" % sorted(flags))

system_abseil = repository_rule(
    implementation = _system_abseil_impl,
    doc = "Defines ABSEIL_LINKOPTS in flags.bzl.",
    environ = ["PKG_CONFIG_PATH"],
    local = True,
)
