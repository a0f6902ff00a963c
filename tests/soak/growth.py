"""Samples the resources of a daemon, and decides whether they grow."""

import contextlib
import os
import pathlib
from collections.abc import Sequence
from typing import NamedTuple


class Usage(NamedTuple):
    memory_kib: int  # private, including swap
    descriptors: int
    threads: int
    files: int
    files_kib: int


# The heap and SQLite grow in steps. Connections and the threads of a pool start on demand.
TOLERANCE = Usage(memory_kib=256, descriptors=4, threads=3, files=0, files_kib=32)


def sample(pid: int, directory: pathlib.Path) -> Usage:
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    status = {words[0]: words[1] for words in map(str.split, lines) if len(words) > 1}
    sizes = []
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a temporary file was renamed
            sizes.append(path.stat().st_size)
    return Usage(int(status["RssAnon:"]) + int(status["VmSwap:"]),
                 len(os.listdir(f"/proc/{pid}/fd")), int(status["Threads:"]),
                 len(sizes), sum(sizes) // 1024)


def baseline(samples: Sequence[Usage]) -> Usage:
    """The minimum of each resource. A leak raises it, and work in progress does not."""
    return Usage(*(min(column) for column in zip(*samples)))


def findings(samples: Sequence[Usage]) -> list[str]:
    """Compares the fourth sixth of a run with the last. Bounded buffers fill in the first half."""
    middle, window = len(samples) // 2, max(len(samples) // 6, 1)
    early, late = baseline(samples[middle:middle + window]), baseline(samples[-window:])
    return [f"{name} grew from {before} to {after}, and the tolerance is {tolerance}"
            for name, before, after, tolerance in zip(Usage._fields, early, late, TOLERANCE)
            if after - before > tolerance]
