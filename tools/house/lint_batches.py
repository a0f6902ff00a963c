"""Which sources clang-tidy can read as one file. Nearly all of its time goes into the headers,
which the sources of a folder share."""

import os
import re

SOURCES_MAX = 20

# As clang-format writes it, what a namespace defines begins in the first column.
_DEFINITION = re.compile(
    r"^(?!namespace|TEST|INSTANTIATE)\w[^(={\[\n]*?[ *&](\w+)(?: final)?(?:[({\[;]| [={:])", re.M)


def defined_names(text: str) -> set[str]:
    """A good guess: one that is missed costs time, since its batch is then split and read again."""
    return set(_DEFINITION.findall(text))


def batches(texts: dict[str, str]) -> list[list[str]]:
    """The paths in groups, each of one folder and with no name defined twice."""
    names = {path: defined_names(text) for path, text in texts.items()}

    def fits(path: str, batch: list[str]) -> bool:
        return (len(batch) < SOURCES_MAX and os.path.dirname(path) == os.path.dirname(batch[0])
                and all(names[path].isdisjoint(names[other]) for other in batch))

    made: list[list[str]] = []
    for path in texts:
        if batch := next((batch for batch in made if fits(path, batch)), None):
            batch.append(path)
        else:
            made.append([path])
    return made
