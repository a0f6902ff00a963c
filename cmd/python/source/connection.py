"""HTTP on sottod's socket, and which failures can pass."""

import contextlib
import grp
import json
import os
import re
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any

from .results import SottoError

SILENCE_S = 35.0  # read timeout of a stream; sottod sends a comment every 15 s
_DEFAULT_SOCKETS = ("/run/sotto/admin.sock", "/run/sotto-app/app.sock")
PASSING = ("DAEMON_UNREACHABLE", "DAEMON_GONE", "DAEMON_TIMEOUT", "API_BUSY",
           "STATE_NOT_READY")  # transient errors while sottod restarts
_CONTENT_LENGTH = re.compile(rb"\ncontent-length: *(\d+)")


class _Connection(contextlib.AbstractContextManager["_Connection"]):
    """HTTP over a Unix socket. http.client is too slow for publishing, and cannot resume a read.

    An exception in a `with` block closes the connection. An I/O or parse error becomes SottoError.
    """

    def __init__(self, path: str | os.PathLike[str] | None, timeout: float) -> None:
        self._given_path, self._path, self._timeout = path, "", timeout
        self.socket: socket.socket | None = None
        self.pid = os.getpid()  # only this process may use the socket

    def __reduce__(self) -> tuple[type, tuple[object, ...]]:
        return type(self), (self._given_path, self._timeout)

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if error is not None:
            self.close()
            if isinstance(error, (OSError, ValueError, KeyError)):
                raise _explain(error, self._path, self._timeout or SILENCE_S) from error

    def close(self) -> None:
        closing, self.socket = self.socket, None
        if closing is not None:
            closing.close()

    __del__ = close

    def send(self, method: str, target: str, body: bytes = b"") -> None:
        """Sends a request, and connects first if necessary."""
        self.head, self.body = b"", bytearray()  # of the response, as far as it has arrived
        self.is_accepted = self.is_complete = False
        self._size: int | None = None
        if self.socket is None or self.pid != os.getpid():
            self.close()
            self._path, self.pid = _socket_path(self._given_path), os.getpid()
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.settimeout(self._timeout)
            self.socket.connect(self._path)
        head = f"{method} {target} HTTP/1.1\r\nHost: sotto\r\nContent-Length: {len(body)}\r\n\r\n"
        try:
            self.socket.sendall(head.encode() + body, socket.MSG_NOSIGNAL)
        except (BrokenPipeError, ConnectionResetError):
            if not self.socket.recv(1, socket.MSG_PEEK):  # a refusal can precede the request's end
                raise

    def receive(self) -> None:
        """Reads the next part of the response. An error response is raised once it is complete."""
        if self.is_complete or self.socket is None or self.pid != os.getpid():
            raise ConnectionAbortedError("the stream has ended")
        chunk = self.socket.recv(1 << 16 if self.head else 4096)
        if not chunk and (not self.head or self._size is not None):
            raise ConnectionAbortedError("the response is incomplete")
        self.body += chunk
        if not self.head and (end := self.body.find(b"\r\n\r\n")) >= 0:
            self.head, self.body = self.body[:end].lower(), self.body[end + 4:]
            self.is_accepted = self.head.startswith((b"http/1.1 200", b"http/1.0 200"))
            if length := _CONTENT_LENGTH.search(self.head):
                self._size = int(length[1])
        self.is_complete = not chunk if self._size is None else len(self.body) >= self._size
        if self.is_complete and not self.is_accepted:
            error = self.read_json()
            failure = SottoError(error["code"], error["detail"], error["title"], error["fix"] or "")
            failure._status = int(self.head[9:12])
            failure._is_lasting = b"\nsotto-limit:" in self.head
            raise failure

    def request(self, method: str, target: str, body: bytes) -> None:
        """Waits until sottod accepts the request. After API_BUSY, it is safe to repeat."""
        with self:
            self.send(method, target, body)
            while not self.is_accepted:
                self.receive()

    def read_json(self, keep_open: bool = False) -> Any:
        with self:
            while not self.is_complete:
                self.receive()
            if not keep_open:
                self.close()
            return json.loads(self.body[:self._size])

    def read_events(self) -> Iterator[tuple[str, int, Any]]:
        """Yields the type, id and data of server-sent events. Their end raises DAEMON_GONE."""
        with self:
            while True:
                while b"\n\n" not in self.body:
                    self.receive()
                if (event := self.take_event())[2] is not None:
                    yield event

    def take_event(self) -> tuple[str, int, Any]:
        """Removes the first event, which must be complete. The data of a comment is None."""
        end = self.body.index(b"\n\n")
        event = dict(re.findall(r"^(\w+): (.*)", self.body[:end].decode(), re.MULTILINE))
        del self.body[:end + 2]
        data = json.loads(event["data"]) if "data" in event else None
        return event.get("event", ""), int(event.get("id", 0)), data


def _retry(attempt: Callable[[], object], codes: tuple[str, ...], seconds: float) -> None:
    deadline, pause, pid = time.monotonic() + seconds, 0.0, os.getpid()
    while True:
        try:
            attempt()
            return
        except SottoError as error:
            if error.code not in codes or error._is_lasting or time.monotonic() >= deadline:
                raise
            time.sleep(pause)
            if os.getpid() != pid:  # gevent continues the parent's call in a child
                raise
        pause = min(pause * 2 + 0.001, 0.1)


def _explain(error: Exception, path: str, timeout: float) -> SottoError:
    match error:
        # systemd creates the directory for sottod's own group, and sottod then changes that.
        case PermissionError() if path == _DEFAULT_SOCKETS[1] and _is_in_app_group():
            why = "the node is starting, or admin.app_group is not sotto-app"
        case FileNotFoundError() | ConnectionRefusedError():
            why = "the node is not running or uses a different admin.socket"
        case PermissionError():
            return SottoError("DAEMON_FORBIDDEN", f"permission denied for {path}",
                              "only root, the node's user and members of admin.group have access",
                              "add this user to admin.group, or for an application to sotto-app")
        case BlockingIOError() | BrokenPipeError() | ConnectionResetError():  # nothing was read
            return SottoError("API_BUSY", "the node did not accept the connection",
                              "too many clients are connected", "retry")
        case TimeoutError():
            return SottoError("DAEMON_TIMEOUT", f"the node did not respond within {timeout:g} s",
                              "the node is hung or the host is overloaded", "sotto status")
        case OSError():
            return SottoError("DAEMON_GONE", f"the connection was closed: {error}",
                              "the node was stopped or restarted", "retry")
        case _:
            return SottoError("API_BAD_ANSWER", f"invalid API response from {path}: {error}",
                              "another program is listening on the socket", "ss -xlp")
    return SottoError("DAEMON_UNREACHABLE", f"cannot connect to the node at {path}", why,
                      "sotto status")


def _socket_path(given: str | os.PathLike[str] | None) -> str:
    if given is not None:
        return os.fspath(given)
    usable = (path for path in _DEFAULT_SOCKETS if os.access(path, os.W_OK))
    return next(usable, "") or _DEFAULT_SOCKETS[1 if _is_in_app_group() else 0]


def _is_in_app_group() -> bool:
    with contextlib.suppress(KeyError):
        return grp.getgrnam("sotto-app").gr_gid in (os.getegid(), *os.getgroups())
    return False
