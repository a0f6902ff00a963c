"""Finds file-local names that two sources of one unity build share (tools/library.bzl).

The compiler rejects most of them, but it takes two functions for overloads. A call could then
reach the other file's function.
"""

import os
from typing import Iterator

from house import lint_batches

PRODUCT = ("cmd/", "crypto/", "gossip/", "store/")


def check(texts: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Yields (path, message) for each clash."""
    owners: dict[tuple[str, str], str] = {}
    for path, text in texts.items():
        if not path.startswith(PRODUCT) or not path.endswith(".cc") or path.endswith("main.cc"):
            continue
        for name in sorted(lint_batches.file_local_names(text)):
            owner = owners.setdefault((os.path.dirname(path), name), path)
            if owner != path:
                yield path, f"{owner} also defines {name}; share it or rename one"
