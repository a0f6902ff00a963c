"""Checks that the files, functions, tests and sizes in the review guide still exist or hold."""

import os
import re
from collections.abc import Callable, Iterator
from glob import glob

PATH = "docs/internals/review-guide.md"
WORDS_MAX = 1200
SIZE_FACTOR = 1.5  # by which a line count may be too high or too low

Read = Callable[[str], str]


def _source_of(name: str) -> str:
    """The file behind a path, a model's name or a test's Bazel label."""
    if name.startswith("//"):
        return name[2:].replace(":", "/") + ".cc"
    return name if "/" in name else f"tests/models/{name}"


def _cell_problems(cell: str, read: Read) -> Iterator[str]:
    """A cell has files, or one file or test target followed by a name that it must define."""
    if not re.fullmatch(r"( *`[^`]+`,?)+ *", cell):
        return
    place, code = "", ""
    for name in re.findall(r"`([^`]+)`", cell):
        if re.fullmatch(r"[\w:]+", name):
            definition = (rf"^TEST(_[FP])?\(\w+,\s+{name}\)" if place.startswith("//")
                          else rf"^\w[^;(\n]*\b{name}\([^;{{]*\{{")
            if not re.search(definition, code, re.M):
                yield f"{place} does not define {name}"
        elif not name.endswith("/"):
            place, code = name, read(_source_of(name))
            if name.startswith("//"):
                read(name[2:].partition(":")[0] + "/BUILD.bazel")
        elif not os.path.isdir(name):
            yield f"{name} does not exist"


def _size_problems(files: str, stated: str, read: Read) -> Iterator[str]:
    paths = [path for name in re.findall(r"`([^`]+)`", files)
             for path in (glob(f"{name}*.cc") if name.endswith("/") else [name])]
    lines = sum(read(path).count("\n") for path in paths)
    if not lines / SIZE_FACTOR <= int(stated.replace(",", "")) <= lines * SIZE_FACTOR:
        yield f"these files have {lines} lines, not {stated}"


def check(text: str, read: Read) -> Iterator[tuple[int, str]]:
    if (words := len(text.split())) > WORDS_MAX:
        yield 1, f"the page has {words} words; shorten it to {WORDS_MAX}"
    for number, line in enumerate(text.split("\n"), 1):
        if not line.startswith("|"):
            continue
        cells = [cell.strip() for cell in line.strip("| ").split("|")]
        try:
            found = [problem for cell in cells for problem in _cell_problems(cell, read)]
            if re.fullmatch(r"[\d,]+", cells[-1]):
                found += _size_problems(cells[-2], cells[-1], read)
        except OSError as error:
            found = [f"{error.filename} does not exist"]
        yield from ((number, f"{problem}; update this page") for problem in found)
