"""Finds dead links: in Markdown to a file or a heading, and anywhere to a page of docs/."""

import os
import re
import urllib.parse
from collections.abc import Callable, Iterator

_FENCE = re.compile(r"^ *```.*?^ *```", re.M | re.S)
_LINK = re.compile(r"\]\(([^)\s]+)(?: \"[^\"]*\")?\)|^\[[^\]]+\]: +(\S+)|(?:href|src)=\"([^\"]+)\"")
_PAGE = re.compile(r"(?<![\w./-])docs/[\w/-]+\.md(?:#[\w-]+)?")

Findings = Iterator[tuple[int, str]]


def _without_fences(text: str) -> str:
    return _FENCE.sub(lambda match: "\n" * match[0].count("\n"), text)


def anchors(text: str) -> set[str]:
    """The anchors that GitHub gives the headings of a page, and the explicit ones."""
    prose = _without_fences(text)
    found = set(re.findall(r"<a (?:id|name)=\"([^\"]+)\"", prose))
    for heading in re.findall(r"^#{1,6} +(.*?) *$", prose, re.M):
        heading = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading)
        slug = base = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        repeats = 0
        while slug in found:
            repeats += 1
            slug = f"{base}-{repeats}"
        found.add(slug)
    return found


def _targets(path: str, text: str) -> Iterator[tuple[int, str, str]]:
    """(line, the link as written, the directory that it is relative to)."""
    if not path.endswith(".md"):
        for number, line in enumerate(text.split("\n"), 1):
            yield from ((number, target, "") for target in _PAGE.findall(line))
        return
    for number, line in enumerate(_without_fences(text).split("\n"), 1):
        for match in _LINK.finditer(re.sub(r"`[^`]*`", "``", line)):
            target = match[1] or match[2] or match[3]
            if not re.match(r"[a-z]+:", target):
                yield number, target, os.path.dirname(path)


def check(path: str, text: str, exists: Callable[[str], bool],
          read: Callable[[str], str]) -> Findings:
    for number, target, base in _targets(path, text):
        name, _, anchor = urllib.parse.unquote(target).partition("#")
        place = os.path.normpath(os.path.join(base, name)) if name else path
        if name and not exists(place):
            yield number, f"dead link to {target}: no such file"
        elif anchor and place.endswith(".md"):
            if anchor not in anchors(read(place) if name else text):
                yield number, f"dead link to {target}: no such heading"
