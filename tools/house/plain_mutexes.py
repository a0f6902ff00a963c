"""Finds plain mutexes and locks in the agent and the server. clang checks only the annotated ones.
"""

import os
import re
from collections.abc import Iterator

_CHECKED = ("gossip/agent/", "gossip/server/")
# These sources are in lint_exempt.txt. They and their headers keep their plain mutexes.
_OLDER = ("gossip/agent/hosts/discovery_keeper", "gossip/server/event_ring",
          "gossip/server/handlers/handler_runner", "gossip/server/log/log",
          "gossip/server/node_backend")

_PLAIN = re.compile(r"\bstd::(?:\w*mutex|lock_guard|(?:unique|scoped|shared)_lock)\b")


def check(path: str, code: str) -> Iterator[tuple[int, str]]:
    """`code` is C++ without its comments and literals."""
    if not path.startswith(_CHECKED) or os.path.splitext(path)[0] in _OLDER:
        return
    for match in _PLAIN.finditer(code):
        yield (code.count("\n", 0, match.start()) + 1,
               f"{match[0]}: use Mutex and MutexLock from gossip/base/mutex.h")
