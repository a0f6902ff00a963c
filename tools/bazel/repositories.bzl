"""Defines the repositories that a workspace needs to use sotto: Debian's packages and small parts
of sotto's own tree. Nothing is downloaded (docs/internals/decisions/0038-cmake-and-bzlmod.md).

    load("@sotto//tools/bazel:repositories.bzl", "sotto_repositories")

    sotto_repositories()
"""

load(":system.bzl", "system_libraries", "system_protobuf")

_DEBIAN = {
    "bazel_skylib": "/usr/share/bazel/tools/skylib",
    "platforms": "/usr/share/bazel/platforms",
    "rules_java": "/usr/share/bazel/rules/java",
    "rules_proto": "/usr/share/bazel/rules/proto",
}

def _part_impl(context):
    here = context.path(Label("//tools/bazel:BUILD.bazel")).dirname
    for entry in here.get_child(context.name).readdir():
        context.symlink(entry, entry.basename)

_part = repository_rule(
    implementation = _part_impl,
    doc = "The folder beside this file that has the repository's name.",
    local = True,
)

def sotto_repositories():
    """Defines the repositories, except those that the workspace has already defined."""
    there = native.existing_rules()
    for name, path in _DEBIAN.items():
        if name not in there:
            native.local_repository(name = name, path = path)
    for name in ("rules_cc", "remote_coverage_tools"):
        if name not in there:
            _part(name = name)
    if "sotto_system" not in there:
        system_libraries(name = "sotto_system")
    if "com_google_protobuf" not in there:
        system_protobuf(name = "com_google_protobuf", toolchain = True)
