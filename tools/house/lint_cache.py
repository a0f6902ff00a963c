"""Remembers which inputs passed a check, so an unchanged input is not checked again.

An entry is an empty file in ~/.cache/sotto/passed, named after a hash of the inputs and of the
installed compilers and headers. Deleting the directory is always safe. Without a writable cache,
every check runs.
"""

import contextlib
import functools
import hashlib
import os
import pathlib
import re
from typing import Iterable

_INCLUDE = re.compile(rb'^#include (?:"([^"]+)"|<(sotto/[^>]+)>)', re.M)
_TOOLCHAIN_PACKAGE = re.compile(rb"Package: \S*(clang|llvm|protobuf|protoc|-dev\n)")


@functools.cache
def toolchain_digest(dpkg_status: str = "/var/lib/dpkg/status") -> bytes:
    """A hash of the packages that can change a finding: clang, protoc and all headers."""
    try:
        packages = pathlib.Path(dpkg_status).read_bytes().split(b"\n\n")
    except OSError:
        return b"unreadable"
    return hashlib.sha256(b"".join(filter(_TOOLCHAIN_PACKAGE.match, packages))).digest()


@functools.cache
def _digest(path: str) -> bytes:
    try:
        return hashlib.sha256(pathlib.Path(path).read_bytes()).digest()
    except OSError:
        return b"unreadable"


@functools.cache
def _includes(path: str) -> list[str]:
    """The files of this tree that `path` includes. A generated header stands for its .proto."""
    found: list[str] = []
    for quoted, public in _INCLUDE.findall(pathlib.Path(path).read_bytes()):
        name = (quoted or public).decode().replace(".pb.h", ".proto")
        places = (os.path.dirname(path), "", "gossip/include")
        found += filter(os.path.isfile, (os.path.join(place, name) for place in places))
    return found


def with_includes(source: str) -> set[str]:
    """The source and every file of this tree that it includes, directly or not."""
    seen, todo = set(), [source]
    while todo:
        path = os.path.normpath(todo.pop())
        if path not in seen:
            seen.add(path)
            todo += _includes(path)
    return seen


class Entry:
    """One check on one set of files, with the contents that they have now."""

    def __init__(self, check: str, files: Iterable[str]) -> None:
        key = hashlib.sha256(toolchain_digest() + check.encode())
        for path in sorted(files):
            key.update(b"\0" + path.encode() + b"\0" + _digest(path))
        cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
        self._path = pathlib.Path(cache, "sotto", "passed", key.hexdigest())

    def has_passed(self) -> bool:
        return os.path.exists(self._path)

    def record_pass(self) -> None:
        with contextlib.suppress(OSError):
            self._path.parent.mkdir(parents=True, exist_ok=True)
            self._path.touch()
