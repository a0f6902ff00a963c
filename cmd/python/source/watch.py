"""Lets sottod notice that a publisher has exited without closing."""

import contextlib
import json
import os
import socket
import threading
import time
import weakref

from .connection import _Connection, _retry
from .results import SottoError

_WATCH_CHECK_S = 1.0  # an idle or refused publisher asks to be watched again after this long
_WATCH_ANSWER_S = 0.1  # a hung sottod must not delay publish(); it still gets the request
_WATCHES: weakref.WeakSet["_Watch"] = weakref.WeakSet()
_FORK_LOCK = threading.RLock()  # keeps a fork from copying a socket that the child cannot find


class _Watch:
    """A connection whose end makes sottod report a gap for `topic`, or for all if that is empty.

    One thread at a time may use it. A failure is no error, because publishing works without it.
    """

    def __init__(self, path: str | os.PathLike[str] | None, topic: str) -> None:
        self._path, self._connection = path, _Connection(path, timeout=0)
        self._request = json.dumps({"topic": topic} if topic else {}).encode()
        self._id = ""  # from sottod's answer
        self._due = 0.0  # of the next attempt
        self.is_at_limit = False  # sottod runs, and has no room for another watch
        with _FORK_LOCK:
            _WATCHES.add(self)

    def is_due(self) -> bool:
        """Whether the connection is closed, and sottod has not refused it lately."""
        return self._connection.socket is None and time.monotonic() >= self._due

    def keep_open(self) -> None:
        """Connects if that is due."""
        self._receive(0)
        if not self.is_due():
            return
        try:
            with _FORK_LOCK:
                self._connection.send("POST", "/v1/publishers", self._request)
        except OSError:
            self.is_at_limit = False
            self.cut()
        self._receive(_WATCH_ANSWER_S)

    def say_goodbye(self, timeout: float) -> None:
        """Ends the watch without a gap, if sottod answers in time."""
        deadline = time.monotonic() + timeout
        self._receive(timeout)
        if self._id:
            left, body = max(0.0, deadline - time.monotonic()), json.dumps({"id": self._id})
            with (contextlib.suppress(SottoError),
                  contextlib.closing(_Connection(self._path, left)) as other):
                _retry(lambda: other.request("POST", "/v1/publishers/close", body.encode()),
                       ("API_BUSY",), left)
        self.cut()

    def cut(self) -> None:
        """Closes the connection. In a forked child, that leaves the parent's connection open."""
        self._id = ""
        if (connected := self._connection.socket) and self._connection.pid == os.getpid():
            with contextlib.suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)
        self._connection.close()

    def _receive(self, timeout: float) -> None:
        """Reads what has arrived. It waits up to `timeout` for the id, if that is missing."""
        connection, deadline = self._connection, time.monotonic() + timeout
        try:
            while connected := connection.socket:
                wait = 0.0 if self._id else max(0.0, deadline - time.monotonic())
                if connected.gettimeout() != wait:
                    connected.settimeout(wait)
                connection.receive()
                if self._id:
                    connection.body.clear()  # only comments follow
                elif connection.is_accepted and b"\n\n" in connection.body:
                    self._id = connection.take_event()[2]["data"]["id"]
                    self.is_at_limit = False
        except (BlockingIOError, TimeoutError):
            pass
        except SottoError as error:
            self.is_at_limit = error._is_lasting
            if error._is_lasting or error.code != "API_BUSY":
                self._due = time.monotonic() + _WATCH_CHECK_S
            self.cut()
        except (OSError, ValueError, KeyError, TypeError):
            self.is_at_limit = False
            self.cut()
