"""Checks that the protocol page has every label with which the code derives a key or signs.

A label is a string literal that contains "sotto/1 ", or one that an HKDF call names, directly or
through a constant of the same file. The page must have it in quotes or backticks.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from glob import glob

PAGE = "docs/internals/protocol.md"
PRODUCT = ("cmd", "crypto", "gossip", "store")

_LITERAL = r'"(?:[^"\\\n]|\\.)*"'
# Comments and character literals match too, so that a quote in them starts no string.
_TOKEN = re.compile(rf"//[^\n]*|/\*.*?\*/|'(?:[^'\\\n]|\\.)'|{_LITERAL}", re.S)
_HKDF_CALL = re.compile(rf'\bHkdf\w*\((?:{_LITERAL}|[^";{{]|\{{\}})*')


def _hkdf_spans(text: str) -> Iterator[range]:
    """The positions of each HKDF call, and of the constants that it names."""
    for call in _HKDF_CALL.finditer(text):
        yield range(*call.span())
        for name in re.findall(r"\bk[A-Z]\w*", call[0]):
            if constant := re.search(rf"\b{name}(\[\])?\s*=\s*{_LITERAL}", text):
                yield range(*constant.span())


def labels_in(text: str) -> Iterator[tuple[int, str]]:
    """Yields (line, label). A label has no trailing separator."""
    if "Hkdf" not in text and "sotto/" not in text:
        return
    spans = list(_hkdf_spans(text))
    for token in _TOKEN.finditer(text):
        if not token[0].startswith('"'):
            continue
        if re.search(r"\bsotto/\d+ ", token[0]) or any(token.start() in span for span in spans):
            if label := re.sub(r"(\\[n0]| )+$", "", token[0][1:-1]):
                yield text.count("\n", 0, token.start()) + 1, label


def _is_source(path: str) -> bool:
    return path.endswith((".cc", ".h")) and path.partition("/")[0] in PRODUCT


def check(paths: Iterable[str], read: Callable[[str], str]) -> Iterator[tuple[str, int, str]]:
    """Yields (path, line, message). If the page is among the paths, it checks all sources."""
    wanted = set(paths)
    if PAGE in wanted:
        wanted.update(path for top in PRODUCT for path in glob(f"{top}/**", recursive=True))
    for path in sorted(filter(_is_source, wanted)):
        for line, label in labels_in(read(path)):
            if not re.search(rf'(["`]){re.escape(label)} ?\1', read(PAGE)):
                yield path, line, f'{PAGE} lacks the label "{label}"; describe its use there'
