"""Finds product code that searches the text of an error or a finding. Messages can be reworded, so
a decision must use a code or a field. The rule goes by names: it misses a copy with another name.
"""

import re
from collections.abc import Iterator

_PRODUCT = ("cmd/", "crypto/", "gossip/", "store/")
# The detection of older daemons, and the drivers that classify a database's own messages.
_EXEMPT = ("gossip/server/api/client/older_daemons.cc", "store/sql/")
# These only avoid printing another field twice, whatever its wording.
_REPEATS = ("message.find(finding.fix)", "message.starts_with(finding.where ")

_TEXT = r"(?:\bmessage(?:\(\))?|\b(?:note|finding|found)(?:\.|->)text|(?:\.|->)(?:detail|fix))"
_SEARCH = re.compile(
    rf"{_TEXT}\s*\.(?:r?find|contains|(?:starts|ends)(?:_w|W|w)ith|includes|indexOf|match)"
    r"\((?!'\\?.')"
    rf"|\b(?:StrContains|StartsWith|EndsWith|regex_search|regex_match)\w*\([^,;]*{_TEXT}\)?,"
    rf'|{_TEXT} [!=]==? "\w'
    rf'|" (?:not )?in [\w.]*{_TEXT}\b')


def check(path: str, text: str) -> Iterator[tuple[int, str]]:
    is_source = path.endswith((".h", ".cc", ".js", ".py")) and not path.endswith("_test.py")
    if not is_source or not path.startswith(_PRODUCT) or path.startswith(_EXEMPT):
        return
    for match in _SEARCH.finditer(text):
        if not text.startswith(_REPEATS, match.start()):
            yield (text.count("\n", 0, match.start()) + 1,
                   "this searches a message; use its code, a field or an ErrorDetail")
