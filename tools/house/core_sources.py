"""Which files make up the pure core: the closure of //gossip/protocol, read from the BUILD files.

A BUILD file of ours is plain enough to be run as Python with its rules stubbed, so no Bazel server
is needed, and the tests can point this at a tree of their own.
"""

import glob as _glob
import os

ROOT_TARGET = "//gossip/protocol"


class _Quiet(dict):
    """Rules we do not care about are functions that do nothing."""

    def __missing__(self, name):
        if name.isupper() or name.startswith("SOTTO_"):
            return []
        return lambda *args, **kwargs: []


def _targets_of(root, package, found_units=None):
    found = {}
    folder = os.path.join(root, package)

    def glob(patterns, exclude=(), **_):
        names = set()
        for pattern in patterns:
            names.update(_glob.glob(os.path.join(folder, pattern), recursive=True))
        for pattern in exclude:
            names.difference_update(_glob.glob(os.path.join(folder, pattern), recursive=True))
        # As in Bazel, a glob stops at a directory with its own BUILD file.
        inner = tuple(os.path.dirname(build) + "/" for build in
                      _glob.glob(os.path.join(folder, "*/**/BUILD.bazel"), recursive=True))
        return sorted(os.path.relpath(name, folder) for name in names if not name.startswith(inner))

    def cc_library(name, srcs=(), hdrs=(), deps=(), **_):
        found[name] = (list(srcs) + list(hdrs), list(deps))

    def sotto_library(name, files=("**/*.cc", "**/*.h"), exclude=(), deps=(), units=(), **_):
        rest = glob(files, exclude)
        cc_library(name, srcs=rest, deps=deps)
        if found_units is not None:
            for matches in map(glob, [*units, ["**"]]):
                found_units.append([f"{package}/{file}" for file in rest if file in matches])
                rest = [file for file in rest if file not in matches]

    def sotto_program(name, deps):
        cc_library(name, srcs=["main.cc"], deps=deps)

    scope = _Quiet(cc_library=cc_library, cc_binary=cc_library, sotto_proto_library=cc_library,
                   sotto_library=sotto_library, sotto_program=sotto_program, glob=glob,
                   load=lambda *a, **k: None, package=lambda *a, **k: None,
                   select=lambda choices: [])
    path = os.path.join(folder, "BUILD.bazel")
    with open(path, encoding="utf-8") as file:
        exec(compile(file.read(), path, "exec"), scope)  # pylint: disable=exec-used
    return found


def unity_units(root, package):
    """The files of each unit that tools/library.bzl compiles for the package."""
    units = []
    _targets_of(root, package, units)
    return units


def public_headers(root):
    """Maps each public header, as it is included, to its target in //gossip/include."""
    return {header: name for name, (headers, _) in _targets_of(root, "gossip/include").items()
            for header in headers}


def _absolute(label, package):
    if label.startswith(":"):
        return package, label[1:]
    assert label.startswith("//"), label
    path, _, name = label[2:].partition(":")
    return path, name or os.path.basename(path)


def core_closure(root, target=ROOT_TARGET):
    """(files relative to root, outside labels) of `target` and all it depends on in this tree.

    Outside labels are those of //tools/deps: third parties.
    """
    packages = {}
    files, outside, todo, seen = set(), set(), [_absolute(target, "")], set()
    while todo:
        package, name = todo.pop()
        if (package, name) in seen:
            continue
        seen.add((package, name))
        if package == "tools/deps":
            outside.add(f"//{package}:{name}")
            continue
        if package not in packages:
            packages[package] = _targets_of(root, package)
        if name not in packages[package]:
            raise KeyError(f"//{package}:{name} is not a cc_library")
        sources, deps = packages[package][name]
        files.update(os.path.join(package, source) for source in sources)
        todo.extend(_absolute(dep, package) for dep in deps)
    return sorted(files), sorted(outside)
