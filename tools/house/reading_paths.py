"""Checks that each reading path of the manual's index stays short and ends with the checklist."""

import os
import re
from collections.abc import Callable, Iterator

PATH = "docs/README.md"
TITLES = ("Hosts", "Embedded replicas")
CHECKLIST = "docs/production.md"
WORDS_MAX = 12000


def _pages(section: str) -> list[str]:
    """The pages that the items of a numbered list link to."""
    items = "\n".join(re.findall(r"^\d+\. .*", section, re.M))
    return [os.path.normpath(os.path.join(os.path.dirname(PATH), name))
            for name in re.findall(r"\]\(([^)#]+\.md)", items)]


def check(text: str, exists: Callable[[str], bool],
          read: Callable[[str], str]) -> Iterator[tuple[int, str]]:
    for title in TITLES:
        section = re.search(rf"^## {title}\n(.*?)(?=^## |\Z)", text, re.M | re.S)
        if not section:
            yield 1, f'the reading path "{title}" is missing'
            continue
        line = text.count("\n", 0, section.start()) + 1
        pages = _pages(section[1])
        if pages[-1:] != [CHECKLIST]:
            yield line, f'the reading path "{title}" must end with {CHECKLIST}'
        # doc_links reports a missing page.
        words = sum(len(read(page).split()) for page in pages if exists(page))
        if words > WORDS_MAX:
            yield line, (f'the reading path "{title}" has {words} words; shorten its pages to '
                         f"{WORDS_MAX}, or move details to docs/reference/")
