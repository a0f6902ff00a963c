#!/usr/bin/env python3
"""A cache in front of a shared store. Run one on each node: a write on any node invalidates all.

    cache.py DIRECTORY [SOCKET]     reads "get KEY" and "set KEY VALUE" from standard input

The example uses the directory in place of a shared database.
"""

import contextlib
import hashlib
import os
import pathlib
import sys
import threading
import time
from collections.abc import Iterator

from sotto_client import Client, SottoError

TOPIC = "cache"
# No invalidation crosses a partition, so an entry can be stale for this long.
MAX_AGE_S = 60


class Cache:
    """Safe to share between threads, and to create before a server forks its workers."""

    def __init__(self, sotto: Client, store: pathlib.Path) -> None:
        self._sotto, self._store = sotto, store
        self._locks: dict[int, threading.Lock] = {}  # by process, because fork() copies a held lock
        self._pid = 0
        self._values: dict[str, tuple[str, float]] = {}  # with the time of expiry
        self._is_subscribed = False
        with self._locked():  # starts the subscription
            pass

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        """Subscribes at the first use in each process. A child inherits values, but no thread."""
        with self._locks.setdefault(os.getpid(), threading.Lock()):
            if self._pid != os.getpid():
                self._pid, self._values, self._is_subscribed = os.getpid(), {}, False
                threading.Thread(target=self._follow, daemon=True).start()
            yield

    def get(self, key: str) -> tuple[str, bool]:
        """Returns the value, and whether it came from the cache."""
        # The lock covers the read, so that an invalidation cannot come between it and the insert.
        with self._locked():
            value, expiry = self._values.get(key, ("", 0.0))
            if time.monotonic() < expiry:
                return value, True
            value = self._path(key).read_text() if self._path(key).exists() else ""
            if self._is_subscribed:
                self._values[key] = value, time.monotonic() + MAX_AGE_S
            return value, False

    def set(self, key: str, value: str) -> None:
        """Writes the store first, so that a node which reloads the key gets the new value."""
        staged = self._store / f"staged-{os.urandom(8).hex()}"
        staged.write_text(value)
        staged.replace(self._path(key))
        with self._locked():
            self._values.pop(key, None)
        self._sotto.publish(TOPIC, key)

    def _path(self, key: str) -> pathlib.Path:
        return self._store / hashlib.sha256(key.encode()).hexdigest()

    def _follow(self) -> None:
        while True:
            try:
                for item in self._sotto.subscribe(TOPIC):
                    with self._locked():
                        if item.kind == "message":
                            self._values.pop(item.payload.decode(errors="replace"), None)
                        elif item.kind == "ready":
                            self._values.clear()
                            self._is_subscribed = True
                        else:  # a gap: any key may have changed
                            self._values.clear()
                            self._is_subscribed &= item.reason != "disconnected"
            except SottoError as error:  # reads go to the store until sottod is back
                print(error, file=sys.stderr)
                time.sleep(1)


def main() -> None:
    sotto = Client(sys.argv[2]) if len(sys.argv) > 2 else Client()
    cache = Cache(sotto, pathlib.Path(sys.argv[1]))
    for line in sys.stdin:
        try:
            match line.split():
                case ["get", key]:
                    value, is_hit = cache.get(key)
                    print("hit" if is_hit else "miss", value, flush=True)
                case ["set", key, value]:
                    cache.set(key, value)
                    print("ok", flush=True)
                case _:
                    print("error: expected get KEY or set KEY VALUE", flush=True)
        except SottoError as error:
            print("error: stored, but other caches may be stale:", error, flush=True)


if __name__ == "__main__":
    main()
