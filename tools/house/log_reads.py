"""Finds product code that reads a log record. Records can be renamed or dropped, so a decision must
use a typed event. The rule goes by declarations and names: it misses `auto` with another name.
"""

import re
from collections.abc import Iterator

_PRODUCT = ("cmd/", "crypto/", "gossip/", "store/")
# The log itself, which formats records and limits their rate.
_THE_LOG = ("gossip/base/log.cc", "gossip/include/sotto/log.h", "gossip/server/log/log.cc")

_DECLARATION = re.compile(r"\bLogRecord\b[&*>\s]+(\w+)|\b(\w+) =\s+\w*Record\(")
_WRITE = r"\s*=[^=]|\.(?:emplace_back|push_back|append_range)\("


def check(path: str, code: str) -> Iterator[tuple[int, str]]:
    """`code` is C++ without its comments and literals."""
    if not path.startswith(_PRODUCT) or path in _THE_LOG:
        return
    names = {"record", *(typed or built for typed, built in _DECLARATION.findall(code))}
    record = rf"\b(?:{'|'.join(sorted(names))})(?:\.|->)|&LogRecord::"
    for match in re.finditer(rf"(?:{record})(?:event|fields|level)\b(?!{_WRITE})"
                             r"|\bFormatRecord\(", code):
        yield (code.count("\n", 0, match.start()) + 1,
               "this reads a log record; let its source report a typed event")
