"""Finds file-local names that reach other sources of one compile unit (tools/library.bzl).

The compiler rejects most of them, but it takes two functions for overloads. A call could then
reach the other file's function.
"""

import functools
import glob
import os
import pathlib
import re
from typing import Iterable, Iterator

from house import core_sources, lint_batches, lint_cache

PRODUCT = ("cmd", "crypto", "gossip", "store")


def _units() -> Iterator[list[str]]:
    for top in PRODUCT:
        for build in sorted(glob.glob(f"{top}/**/BUILD.bazel", recursive=True)):
            package = os.path.dirname(build)
            for unit in core_sources.unity_units(".", package):  # type: ignore[no-untyped-call]
                yield [path for path in unit if path.endswith(".cc")]


@functools.cache
def _declared_names(header: pathlib.Path) -> set[str]:
    return lint_batches.defined_names(header.read_text("utf-8"))


def _check_unit(sources: list[str]) -> Iterator[tuple[str, str]]:
    owners: dict[str, str] = {}
    for path in sources:
        text = pathlib.Path(path).read_text("utf-8")
        shared = {name for header in lint_cache.with_includes(path) - {path}
                  for name in _declared_names(pathlib.Path(header).absolute())}
        for name in sorted(shared & owners.keys()):
            # Within a directory, a source may overload a function of its neighbours on purpose.
            is_foreign = os.path.dirname(owners[name]) != os.path.dirname(path)
            if is_foreign and re.search(rf"(?<![.:>\w]){name}\b", text):
                yield owners[name], f"its {name} hides the one that {path} uses; rename it"
        for name in sorted(lint_batches.file_local_names(text)):
            if (owner := owners.setdefault(name, path)) != path:
                yield path, f"{owner} also defines {name}; share it or rename one"


def check(paths: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yields (path, message) for each clash in the units of these files."""
    wanted = set(paths)
    for unit in _units():
        if wanted.intersection(unit):
            yield from _check_unit(unit)
