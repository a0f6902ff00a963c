"""A client for sottod's admin API. It needs only Python 3.11, so you can copy this file.

    from sotto_client import Client, SottoError

    sotto = Client()
    print([member["name"] for member in sotto.members() if member["state"] == "alive"])
    for event in sotto.watch():
        print(event["member"], event["event"])          # gw-3 suspected

Responses are the dictionaries of docs/reference/api.md. The types below list the main keys.
A Client is safe to share between threads and across fork(). It keeps its publishing connections.
"""

import atexit
import base64
import contextlib
import functools
import grp
import http.client
import json
import os
import socket
import threading
import time
import urllib.parse
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, NotRequired, TypedDict, cast

SILENCE_S = 35.0  # read timeout of a stream; sottod sends a comment every 15 s
_DEFAULT_SOCKETS = ("/run/sotto/admin.sock", "/run/sotto-app/app.sock")
PASSING = ("DAEMON_UNREACHABLE", "DAEMON_GONE", "DAEMON_TIMEOUT", "API_BUSY",
           "STATE_NOT_READY", "TOPICS_EXHAUSTED")  # transient errors while sottod restarts
_LOCK_BUSY = ("LOCK_HELD", "LOCK_NO_MAJORITY", "LOCK_LIMIT", "LOCK_NOT_ELIGIBLE", "API_BUSY",
              "DAEMON_TIMEOUT", "DAEMON_GONE")
_CALL_ERRORS = (OSError, http.client.HTTPException, ValueError, KeyError)
_MESSAGE_BYTES_MAX = 1 << 20
_BATCH_BYTES = 128 << 10


class Member(TypedDict):
    """One entry of the list that members() returns."""
    name: str
    self: bool             # true for the node that the client is connected to
    state: str             # alive, suspect, dead, left
    since_s: float
    addresses: list[str]   # "10.0.4.13:7950"
    tags: dict[str, str]
    rtt_s: float | None
    boot_id: str           # changes at every restart


class Event(TypedDict):
    """A membership or user event. `sotto explain events` lists the event types."""
    seq: int
    t: str                 # "2026-11-21T13:58:02.114Z"
    event: str
    member: str
    by: list[str]
    detail: str
    name: NotRequired[str]            # this key and those below are set for user events only
    payload_base64: NotRequired[str]
    replayed: NotRequired[bool]       # sent before this node or the sender last started


class Instance(TypedDict):
    """An instance of a service, on any member."""
    service: str
    id: str
    member: str
    address: str           # an IP address
    port: int
    weight: int
    labels: dict[str, str]
    status: str            # passing, failing, draining
    reason: str | None     # why it is failing
    served: bool           # it passes, and its member is alive or suspect
    tags: list[str]        # free text; sottod 0.2.0 omits it


class StateChange(NamedTuple):
    """A key that was set, or that is gone."""
    member: str
    key: str
    value: bytes | None    # None: the key was unset, or its member died or left


class _TopicFields(NamedTuple):
    kind: str              # "message"; "gap": messages may be missing; "ready": subscribed
    sender: str = ""       # empty for "ready", and for a gap that has no single sender
    payload: bytes = b""   # of a message
    reason: str = ""       # of a gap


class TopicItem(_TopicFields):
    """What subscribe() yields. It unpacks into the four fields above."""
    topic = ""             # of a message in a subscription to a prefix


class Answers(NamedTuple):
    """The result of a query."""
    answers: dict[str, bytes]  # responses by member name
    silent: list[str]          # queried members that did not respond in time


class SottoError(Exception):
    """A failed call, with its error `code`, description (`what`), cause (`why`) and fix (`do`)."""

    def __init__(self, code: str, what: str, why: str = "", do: str = "") -> None:
        super().__init__(f"{code}: {what}")
        self.code, self.what, self.why, self.do = code, what, why, do


class _Piece(NamedTuple):
    """One event of a text/event-stream."""
    event: str
    number: int
    data: Any


def _error_of(body: bytes) -> SottoError:
    problem = json.loads(body)
    return SottoError(problem["code"], problem["detail"], problem["title"], problem["fix"] or "")


def _not_accepted() -> SottoError:
    return SottoError("API_BUSY", "sottod did not accept the connection",
                      "too many clients are connected", "retry")


class _Interrupt:
    """Lets one thread end another thread's read."""

    def __init__(self) -> None:
        self.is_set = False
        self._lock = threading.RLock()
        self._socket: socket.socket | None = None
        self._pid = os.getpid()

    def watch(self, connected: socket.socket | None) -> None:
        """Replaces the socket that set() shuts down."""
        with self._lock:
            if self._socket is not None:
                self._socket.close()
            self._socket = None if connected is None else connected.dup()
            self._pid = os.getpid()
            if self.is_set and connected is not None:
                raise ConnectionAbortedError("the subscription was closed")

    def set(self) -> None:
        """Ends the current read. A forked child leaves its parent's connection open."""
        with self._lock, contextlib.suppress(OSError):
            self.is_set = True
            if self._socket is not None and self._pid == os.getpid():
                self._socket.shutdown(socket.SHUT_RDWR)


class _Connection(http.client.HTTPConnection):
    """HTTP over a Unix socket."""

    def __init__(self, path: str, timeout: float, interrupt: _Interrupt | None) -> None:
        super().__init__("sotto", timeout=timeout)
        self._path, self._interrupt = path, interrupt

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)
        if self._interrupt is not None:
            self._interrupt.watch(self.sock)

    def send_when_accepted(self, method: str, path: str, body: Any) -> http.client.HTTPResponse:
        """Returns a successful response. Retries until the timeout while sottod is too busy.

        A request is repeated only if sottod has not acted on it.
        """
        is_raw = isinstance(body, bytes)
        data = body if body is None or is_raw else json.dumps(body).encode()
        headers = {"Content-Type": "application/octet-stream" if is_raw else "application/json"}
        deadline = time.monotonic() + cast(float, self.timeout)
        pause = 0.01
        while True:
            try:
                self.request(method, path, data, headers)
            except (BlockingIOError, BrokenPipeError, ConnectionResetError):
                # The connection queue is full, or sottod closed a connection that was still idle.
                error = _not_accepted()
                # sottod refuses a body that is too large before it has read it.
                with contextlib.suppress(OSError, http.client.HTTPException):
                    if (refusal := self.getresponse()).status == 413:
                        error = _error_of(refusal.read())
            else:
                answer = self.getresponse()
                if answer.status == 200:
                    return answer
                error = _error_of(answer.read())
            if error.code != "API_BUSY" or time.monotonic() + pause > deadline:
                raise error
            self.close()
            time.sleep(pause)
            pause = min(pause * 2, 0.25)


class _PublishConnections:
    """Posts on kept connections. http.client would take most of the time of a small publish."""

    def __init__(self) -> None:
        self._idle: list[tuple[int, socket.socket]] = []  # with the process that opened each

    def __del__(self) -> None:
        for _, connection in self._idle:
            connection.close()

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return type(self), ()

    def post(self, path: str, target: str, body: bytes, timeout: float) -> None:
        """Repeats the request until the timeout, but only if sottod has not acted on it."""
        request = b"POST %b HTTP/1.1\r\nHost: sotto\r\nContent-Length: %d\r\n\r\n%b" % (
            target.encode(), len(body), body)
        deadline, pause = time.monotonic() + timeout, 0.0
        while error := self._post_once(path, request, timeout):
            if error.code != "API_BUSY" or time.monotonic() + pause > deadline:
                raise error
            time.sleep(pause)
            pause = min(pause * 2 + 0.001, 0.25)

    def _take_idle(self) -> socket.socket | None:
        try:
            while (idle := self._idle.pop())[0] != os.getpid():
                idle[1].close()
        except IndexError:
            return None
        return idle[1]

    def _post_once(self, path: str, request: bytes, timeout: float) -> SottoError | None:
        idle = self._take_idle()
        connection, is_kept = idle or socket.socket(socket.AF_UNIX), False
        try:
            if idle is None:
                connection.settimeout(timeout)
                connection.connect(path)
            try:
                connection.sendall(request, socket.MSG_NOSIGNAL)
                is_sent = True
            except BrokenPipeError:  # sottod may have refused the request before its end
                is_sent = False
            if not (response := _read_response(connection)):
                if is_sent:
                    raise ConnectionAbortedError("sottod did not confirm the messages")
                return _not_accepted()
            head, body = response
            if not head.startswith(b"http/1.1 200"):
                return _error_of(body)
            is_kept = b"connection: close" not in head
            return None
        except (BlockingIOError, ConnectionResetError):
            # The connection queue is full, or sottod closed the connection with the request unread.
            return _not_accepted()
        finally:
            if is_kept:
                self._idle.append((os.getpid(), connection))
            else:
                connection.close()


class Publisher:
    """Queues the messages of one topic, and a thread sends them in order and in batches.

    Use Client.publisher() to get one. If a batch fails, the queued messages are dropped, and the
    next call raises the error. Threads can share a publisher. A forked child needs its own.
    """

    def __init__(self, post: Callable[[bytes], None], patience: float) -> None:
        self._post, self._patience = post, patience
        self._pid = os.getpid()
        self._changed = threading.Condition()
        self._queue: list[bytes] = []
        self._room = _MESSAGE_BYTES_MAX  # approximate, because publish() takes no lock
        self._is_sending = False  # the thread will look at the queue again, and nothing has failed
        self._taken = self._finished = 0  # counts of messages
        self._error: SottoError | None = None
        self._is_closed = self._has_ended = False
        threading.Thread(target=self._send_batches, daemon=True).start()
        atexit.register(self.close)
        _OPEN_PUBLISHERS.add(self)

    def __enter__(self) -> "Publisher":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def publish(self, payload: str | bytes) -> None:
        """Queues a message of up to 1 MiB. It waits only while the queue is full."""
        # The formatting copies a buffer that the caller may reuse.
        payload = payload.encode() if isinstance(payload, str) else b"%b" % payload
        self._room -= len(payload) + 16
        if self._room < 0 or not self._is_sending:
            if len(payload) > _MESSAGE_BYTES_MAX:
                raise _too_large(payload)
            self._check_open()
            with self._changed:
                self._changed.wait_for(
                    lambda: self._room >= 0 or not self._queue or self._is_closed)
                self._raise_error()
        self._queue.append(payload)
        if not self._is_sending:
            with self._changed:
                self._check_open()
                self._is_sending = self._error is None and bool(self._queue)
                self._changed.notify_all()

    def flush(self) -> None:
        """Waits until sottod has accepted the messages that were queued before the call."""
        if os.getpid() != self._pid:
            return
        with self._changed:
            queued = self._taken + len(self._queue)
            self._changed.wait_for(lambda: self._finished >= queued or self._has_ended)
            self._raise_error()

    def close(self) -> None:
        """Flushes the queue and ends the thread. This also happens when Python exits normally."""
        if os.getpid() != self._pid:
            return
        atexit.unregister(self.close)
        _OPEN_PUBLISHERS.discard(self)
        with self._changed:
            self._is_closed, self._is_sending = True, False
            self._changed.notify_all()
        self.flush()

    def _raise_error(self) -> None:
        error, self._error = self._error, None
        if error is not None:
            raise error

    def _check_open(self) -> None:
        if self._is_closed or os.getpid() != self._pid:
            raise ValueError("this publisher is closed, or belongs to the parent process")

    def _take(self) -> list[bytes]:
        taken = self._queue[:]
        del self._queue[:len(taken)]
        self._taken += len(taken)
        self._room = _MESSAGE_BYTES_MAX
        return taken

    def _send_batches(self) -> None:
        while not self._has_ended:
            with self._changed:
                self._is_sending = False
                self._changed.wait_for(lambda: self._queue or self._is_closed)
                self._is_sending = self._error is None and not self._is_closed
                payloads = self._take()
                self._changed.notify_all()
            error = next(filter(None, map(self._send, _batches(payloads))), None)
            with self._changed:
                if error is not None:
                    self._error, self._is_sending = error, False
                    self._take()
                self._finished, self._has_ended = self._taken, not payloads
                self._changed.notify_all()

    def _send(self, batch: bytes) -> SottoError | None:
        deadline = time.monotonic() + self._patience
        while True:
            try:
                self._post(batch)
                return None
            except SottoError as error:
                if error.code != "DAEMON_UNREACHABLE" or time.monotonic() >= deadline:
                    return error
            time.sleep(0.1)


def _disable_inherited_publishers() -> None:
    for publisher in _OPEN_PUBLISHERS:
        publisher._is_sending = False  # pylint: disable=protected-access


_OPEN_PUBLISHERS: set[Publisher] = set()
os.register_at_fork(after_in_child=_disable_inherited_publishers)


class Subscription(Iterator[TopicItem]):
    """The iterator that Client.subscribe() returns."""

    def __init__(self, items: Generator[TopicItem, None, None], interrupt: _Interrupt) -> None:
        self._items, self._interrupt = items, interrupt

    def __next__(self) -> TopicItem:
        try:
            item = next(self._items)
            if not self._interrupt.is_set:
                return item
        except (SottoError, ValueError):
            if not self._interrupt.is_set:
                raise
        self.close()
        raise StopIteration

    def __enter__(self) -> "Subscription":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iteration. Any thread can call it."""
        self._interrupt.set()
        with contextlib.suppress(ValueError):  # another thread runs the generator, and closes it
            self._items.close()


class Lease:
    """A held lock. A thread renews it. Use Client.lock() to get one.

    The lease belongs to the process that acquired it. In a forked child, it is not valid and
    release() does nothing.
    """

    def __init__(self, client: "Client", granted: Any, sent: float, ttl: float) -> None:
        self.token: int = granted["token"]  # give it to the resource with each write
        self._client, self._ttl = client, ttl
        self._handle: str = granted["handle"]
        self._deadline: float = sent + granted["valid_s"]
        self._pid = os.getpid()
        self._lock = threading.Lock()
        self._is_released = threading.Event()
        threading.Thread(target=self._renew, args=(sent,), daemon=True).start()

    def remaining(self) -> float:
        """Returns for how many seconds the lease is valid. Once it is 0, it stays 0."""
        if os.getpid() != self._pid:  # checked first, because a fork can copy a locked mutex
            return 0.0
        with self._lock:
            return 0.0 if self._is_released.is_set() else max(0.0, self._deadline - _uptime())

    def valid(self) -> bool:
        """Whether the lease is held at this moment. Call it before each action."""
        return self.remaining() > 0

    def release(self) -> None:
        """Lets another holder start. If sottod cannot be reached, the lease expires instead."""
        if os.getpid() != self._pid:
            return
        self._is_released.set()
        with contextlib.suppress(SottoError):
            self._client.call("POST", "/v1/leases/release", {"handle": self._handle})

    def _renew(self, renewed: float) -> None:
        while not self._is_released.wait(max(0.05, renewed + self._ttl / 5 - _uptime())):
            sent = _uptime()
            if not self.valid():
                return
            try:
                body = {"handle": self._handle}
                data = self._client.call("POST", "/v1/leases/renew", body)["data"]
                with self._lock:
                    if _uptime() < self._deadline:
                        self._handle, self._deadline = data["handle"], sent + data["valid_s"]
                        renewed = sent
            except SottoError as error:
                if error.code == "LOCK_LOST":
                    self._is_released.set()


class Client:
    """Connects to the socket at `path`. Every method can raise SottoError.

    The default is the admin socket, or the application socket if this user may use only that.
    """

    def __init__(self, path: str | os.PathLike[str] | None = None, timeout: float = 5.0) -> None:
        self._given_path, self._timeout = path, timeout
        self._connections = _PublishConnections()

    @property
    def _path(self) -> str:
        if self._given_path is not None:
            return os.fspath(self._given_path)
        usable = (path for path in _DEFAULT_SOCKETS if os.access(path, os.W_OK))
        return next(usable, "") or _DEFAULT_SOCKETS[1 if _is_in_app_group() else 0]

    def members(self, everyone: bool = False) -> list[Member]:
        """Returns the members. `everyone` includes those that died or left long ago."""
        return cast(list[Member], self.call("GET", f"/v1/members?all={int(everyone)}")["data"])

    def events(self, since: int | None = None, limit: int = 50) -> list[Event]:
        """Returns events starting at sequence number `since`, or the latest events by default."""
        start = "" if since is None else f"since={since}&"
        return cast(list[Event], self.call("GET", f"/v1/events?{start}limit={limit}")["data"])

    def watch(self, since: int | None = None, patience: float = 30.0) -> Iterator[Event]:
        """Yields events as they occur, starting at sequence number `since` or, by default, now.

        If sottod restarts, this method tries to reconnect for `patience` seconds. If events were
        missed, it yields a "resync" event. Call members() then to get the current state.
        An "events_missed" event means that some user events did not reach this node.
        """
        boot_id = ""
        ended = float("-inf")  # when the last stream closed; the first connect is not retried
        while True:
            is_missing = False
            try:
                start = "" if since is None else f"?since={since}"
                for piece in self._stream("GET", f"/v1/stream{start}", timeout=SILENCE_S):
                    ended = float("inf")
                    if piece.event == "event":
                        since = piece.number + 1
                        yield cast(Event, piece.data)
                    elif piece.event == "resync":
                        is_missing = True
                    elif piece.event == "snapshot":
                        since = piece.number + 1
                        now = next(row["boot_id"] for row in piece.data["data"] if row["self"])
                        is_new = boot_id not in ("", now)
                        boot_id = now
                        if is_new or is_missing:
                            yield {"seq": piece.number, "t": piece.data["as_of"], "event": "resync",
                                   "member": piece.data["observer"], "by": [],
                                   "detail": "some events were missed"}
                        if is_new:  # a restarted sottod numbers its events from 1
                            since = 1
                            break
                else:
                    raise SottoError("DAEMON_GONE", "sottod closed the event stream", do="retry")
            except SottoError as error:
                ended = min(ended, time.monotonic())
                if error.code not in PASSING or time.monotonic() - ended > patience:
                    raise
            time.sleep(0.1)

    def say(self, name: str, payload: str | bytes = b"") -> None:
        """Broadcasts a user event to all members."""
        self.call("POST", "/v1/event", {"name": name, "payload_base64": _base64(payload)})

    def query(self, name: str, payload: str | bytes = b"", names: str | Iterable[str] = (),
              tags: Mapping[str, str] | None = None, timeout: float = 5.0) -> Answers:
        """Queries the members that match the globs in `names` and `tags`, or all by default."""
        body = {"name": name, "payload_base64": _base64(payload), "names": _names(names),
                "tags": dict(tags or {}), "timeout_s": timeout}
        answers: dict[str, bytes] = {}
        for piece in self._stream("POST", "/v1/query", body, timeout + self._timeout):
            if piece.event == "summary":
                return Answers(answers, piece.data["data"]["silent"])
            if not piece.data["ack"]:
                answers[piece.data["from"]] = base64.b64decode(piece.data["payload_base64"])
        raise SottoError("DAEMON_GONE", "sottod closed the connection before the query finished")

    def publish(self, topic: str, payload: str | bytes) -> None:
        """Publishes a message of up to 1 MiB. It waits while a subscribing member is behind."""
        self._post_batch(_topic_path(topic), *_batches([payload]))

    def publish_all(self, topic: str, payloads: Iterable[str | bytes]) -> None:
        """Publishes the messages in order, in batches. That is much faster than publish().

        A batch is sent when it is full or `payloads` ends. After an error, the earlier batches
        have been published.
        """
        if isinstance(payloads, (str, bytes)):
            raise TypeError("publish_all() takes several messages; use publish() for one")
        for batch in _batches(payloads):
            self._post_batch(_topic_path(topic), batch)

    def publisher(self, topic: str, patience: float = 30.0) -> Publisher:
        """Returns a publisher that batches by itself. It waits `patience` seconds for a restart."""
        path = _topic_path(topic)
        self._post_batch(path, b"")  # checks the name and the socket
        return Publisher(lambda batch: self._post_batch(path, batch), patience)

    def _post_batch(self, path: str, batch: bytes) -> None:
        timeout = max(self._timeout, SILENCE_S)
        try:
            self._connections.post(self._path, path + "?batch=1", batch, timeout)
        except _CALL_ERRORS as error:
            raise self._explain(error, timeout) from error

    def subscribe(self, topic: str, patience: float = 30.0, prefix: bool = False) -> Subscription:
        """Yields each sender's messages in order and once, or a gap in place of missed ones.

        The subscription starts with the first next(), and ends when the iterator is closed. If
        sottod restarts, it yields the gap "disconnected", and tries to reconnect for `patience`
        seconds. Then it yields the gap "reconnected", and "ready" again.
        With `prefix`, it covers every topic that starts with `topic`; see TopicItem.topic.
        """
        interrupt = _Interrupt()
        target = _topic_path(topic) + ("?prefix=1" if prefix else "")
        return Subscription(self._follow_topic(target, patience, interrupt), interrupt)

    def _follow_topic(self, target: str, patience: float,
                      interrupt: _Interrupt) -> Generator[TopicItem, None, None]:
        lost: float | None = None
        while not interrupt.is_set:
            is_open = False
            try:
                with self._open("GET", target, None, SILENCE_S, interrupt) as answer:
                    is_open = True
                    if lost is not None:
                        yield TopicItem("gap", reason="reconnected")
                    yield from _topic_items(answer)
                raise SottoError("DAEMON_GONE", "sottod closed the subscription", do="retry")
            except SottoError as error:
                if is_open:
                    yield TopicItem("gap", reason="disconnected")
                    lost = time.monotonic()
                if lost is None or error.code not in PASSING or time.monotonic() - lost > patience:
                    raise
            time.sleep(0.1)

    def tags(self) -> dict[str, str]:
        """Returns this node's tags."""
        return cast(dict[str, str], self.call("GET", "/v1/tags")["data"])

    def set_tags(self, tags: Mapping[str, str],
                 unset: str | Iterable[str] = (), persist: bool = False) -> dict[str, str]:
        """Sets `tags` and removes the keys in `unset`. Returns all of this node's tags.

        Without `persist`, the change ends when sottod restarts.
        """
        body: dict[str, object] = {"set": dict(tags), "unset": _names(unset)}
        if persist:  # releases before 0.4.0 do not know the field
            body["persist"] = True
        return cast(dict[str, str], self.call("POST", "/v1/tags", body)["data"])

    def state(self, prefix: str = "", member: str = "") -> dict[str, dict[str, bytes]]:
        """Returns the keys that start with `prefix`, by member. It always includes this node."""
        rows = self.call("GET", _target("/v1/state", prefix=prefix, member=member))["data"]
        return {row["member"]: _values(row["values"], row["values_base64"]) for row in rows}

    def own_state(self) -> tuple[dict[str, bytes], int]:
        """Returns this node's keys and their version, for set_state(if_version=...)."""
        name = self.call("GET", "/v1/version")["observer"]
        row = self.call("GET", _target("/v1/state", member=name))["data"][0]
        return _values(row["values"], row["values_base64"]), row["version"]

    def set_state(self, values: Mapping[str, str | bytes], unset: str | Iterable[str] = (),
                  if_version: int | None = None) -> int:
        """Changes this node's keys atomically. Returns the new version once it is stored."""
        body: dict[str, Any] = {
            "set_base64": {key: _base64(value) for key, value in values.items()},
            "unset": _names(unset)}
        if if_version is not None:
            body["if_version"] = if_version
        return cast(int, self.call("POST", "/v1/state", body)["data"]["version"])

    def watch_state(self, prefix: str = "", patience: float = 30.0) -> Iterator[StateChange]:
        """Yields the current keys, then each change. It reconnects for `patience` seconds."""
        known: dict[tuple[str, str], bytes] = {}
        for piece in self._follow(_target("/v1/state/stream", prefix=prefix), patience):
            changes: dict[tuple[str, str], bytes | None] = {}
            if piece.event == "snapshot":
                changes = dict.fromkeys(known)
                for row in piece.data["data"]:
                    for key, data in _values(row["values"], row["values_base64"]).items():
                        changes[row["member"], key] = data
            elif piece.event == "change":
                row = piece.data
                changes = {(row["member"], key): None for key in row["unset"]}
                for key, data in _values(row["set"], row["set_base64"]).items():
                    changes[row["member"], key] = data
            for name, value in changes.items():
                if known.pop(name, None) != value:
                    yield StateChange(name[0], name[1], value)
                if value is not None:
                    known[name] = value

    def services(self, name: str = "", everything: bool = False, tag: str = "") -> list[Instance]:
        """Returns the served instances. `everything` adds failing, drained and dead ones."""
        target = _target("/v1/services", name=name, all=int(everything), **_tagged(tag))
        return cast(list[Instance], self.call("GET", target)["data"])

    def watch_services(self, name: str = "", everything: bool = False,
                       patience: float = 30.0, tag: str = "") -> Iterator[list[Instance]]:
        """Yields the list of services() now and after each change, also across restarts."""
        last = None
        target = _target("/v1/services/stream", name=name, all=int(everything), **_tagged(tag))
        for piece in self._follow(target, patience):
            if piece.event == "snapshot" and json.dumps(piece.data["data"]) != last:
                last = json.dumps(piece.data["data"])
                yield cast(list[Instance], piece.data["data"])

    def local_services(self) -> list[dict[str, Any]]:
        """Returns this node's instances with the result of their last check."""
        return cast(list[dict[str, Any]], self.call("GET", "/v1/services/local")["data"])

    def add_service(self, name: str, port: int, **fields: Any) -> None:
        """Offers a service. `fields` are id, address, weight, labels, tags and check."""
        self.call("POST", "/v1/services", {"name": name, "port": port, **fields})

    def remove_service(self, instance_id: str) -> None:
        """Removes an instance that add_service() created."""
        self.call("POST", "/v1/services/remove", {"id": instance_id})

    def drain(self, instance_id: str, draining: bool = True) -> None:
        """Stops serving an instance of this node, or serves it again."""
        self.call("POST", f"/v1/services/{'drain' if draining else 'undrain'}", {"id": instance_id})

    def report(self, instance_id: str, healthy: bool = True) -> None:
        """Reports the health of an instance that has a TTL check."""
        self.call("POST", f"/v1/services/{'pass' if healthy else 'fail'}", {"id": instance_id})

    def owners(self, service: str, key: str, count: int = 1, minimum: int = 1,
               tag: str = "") -> list[Instance]:
        """Returns up to `count` owners of `key`, the best first. Ownership is not exclusive."""
        target = _target("/v1/owner", service=service, key=key, n=count, min=minimum,
                         **_tagged(tag))
        return cast(list[Instance], self.call("GET", target)["data"]["owners"])

    @contextlib.contextmanager
    def lock(self, name: str, ttl: float = 10.0, wait: float | None = None) -> Iterator[Lease]:
        """Waits up to `wait` seconds (None: no limit) for the lock. Releases it after the block.

        Nothing interrupts the block if the lease is lost: check Lease.valid() before each action.
        """
        give_up, is_waiting = float("inf") if wait is None else _uptime() + wait, False
        while True:
            sent = _uptime()
            body = {"name": name, "ttl_s": ttl, "wait_s": min(1.0, max(0.0, give_up - sent))}
            try:
                with self._open("POST", "/v1/leases/acquire", body, self._timeout + ttl) as answer:
                    granted = json.load(answer)["data"]
                break
            except SottoError as error:
                # Once it waits, it also waits through restarts of sottod and through repairs.
                is_waiting = is_waiting or error.code in _LOCK_BUSY
                if not is_waiting or _uptime() >= give_up:
                    raise
                time.sleep(0 if error.code == "LOCK_HELD" else 0.2)
        lease = Lease(self, granted, sent, ttl)
        try:
            yield lease
        finally:
            lease.release()

    def leases(self) -> dict[str, Any]:
        """Returns the "state" of the voters, the "voters" and the held "leases"."""
        return cast(dict[str, Any], self.call("GET", "/v1/leases")["data"])

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Calls any endpoint in docs/reference/api.md and returns the complete JSON response."""
        with self._open(method, path, body, self._timeout) as answer:
            return json.load(answer)

    def _follow(self, path: str, patience: float) -> Iterator[_Piece]:
        """Reads a stream that begins with a snapshot, and reopens it after a restart."""
        ended: float | None = None
        while True:
            try:
                for piece in self._stream("GET", path):
                    ended = float("inf")
                    yield piece
                raise SottoError("DAEMON_GONE", "sottod closed the stream", do="retry")
            except SottoError as error:
                if ended is None and error.code != "STATE_NOT_READY":
                    raise
                ended = min(float("inf") if ended is None else ended, time.monotonic())
                if error.code not in PASSING or time.monotonic() - ended > patience:
                    raise
            time.sleep(0.1)

    def _stream(self, method: str, path: str, body: Any = None,
                timeout: float = SILENCE_S) -> Iterator[_Piece]:
        with self._open(method, path, body, timeout) as answer:
            fields: dict[str, str] = {}
            for line in answer:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    fields[name] = value
                elif "data" in fields:
                    yield _Piece(fields.get("event", ""), int(fields.get("id", 0)),
                                 json.loads(fields["data"]))
                    fields = {}

    @contextlib.contextmanager
    def _open(self, method: str, path: str, body: Any, timeout: float,
              interrupt: _Interrupt | None = None) -> Iterator[http.client.HTTPResponse]:
        connection = _Connection(self._path, timeout, interrupt)
        try:
            yield connection.send_when_accepted(method, path, body)
        except _CALL_ERRORS as error:
            raise self._explain(error, timeout) from error
        finally:
            connection.close()
            if interrupt is not None:
                interrupt.watch(None)

    def _explain(self, error: Exception, timeout: float) -> SottoError:
        if isinstance(error, PermissionError):
            # systemd creates the directory for sottod's own group, and sottod then changes that.
            if self._path == _DEFAULT_SOCKETS[1] and _is_in_app_group():
                return SottoError("DAEMON_UNREACHABLE", f"cannot connect to sottod at {self._path}",
                                  "sottod is starting, or admin.app_group is not sotto-app",
                                  "systemctl status sottod")
            return SottoError("DAEMON_FORBIDDEN", f"permission denied for {self._path}",
                              "only root, sottod's user and members of admin.group have access",
                              "run as sottod's user, or add this user to admin.group; an "
                              "application needs only the group sotto-app")
        if isinstance(error, (FileNotFoundError, ConnectionRefusedError)):
            return SottoError("DAEMON_UNREACHABLE", f"cannot connect to sottod at {self._path}",
                              "sottod is not running or uses a different admin.socket",
                              "systemctl status sottod")
        if isinstance(error, TimeoutError):
            return SottoError("DAEMON_TIMEOUT", f"sottod did not respond within {timeout:g} s",
                              "sottod is hung, or the host is overloaded",
                              "systemctl status sottod")
        if isinstance(error, (OSError, http.client.HTTPException)):
            return SottoError("DAEMON_GONE", f"the connection was closed: {error}",
                              "sottod was stopped or restarted", "retry")
        return SottoError("API_BAD_ANSWER", f"invalid API response from {self._path}: {error}",
                          "another program is listening on the socket", "ss -xlp")


def _is_in_app_group() -> bool:
    try:
        return grp.getgrnam("sotto-app").gr_gid in (os.getegid(), *os.getgroups())
    except KeyError:
        return False


def _uptime() -> float:
    """Unlike time.monotonic(), this clock keeps counting while the host is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _names(names: str | Iterable[str]) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def _target(path: str, **query: str | int) -> str:
    return f"{path}?{urllib.parse.urlencode(query, quote_via=urllib.parse.quote)}"


def _tagged(tag: str) -> dict[str, str]:
    """sottod 0.2.0 refuses the parameter, even if it is empty."""
    return {"tag": tag} if tag else {}


@functools.lru_cache(maxsize=1024)
def _topic_path(topic: str) -> str:
    return f"/v1/topics/{urllib.parse.quote(topic, safe='')}"


def _read_response(connection: socket.socket) -> tuple[bytes, bytes] | None:
    """Returns the head in lower case and the body, or None if the connection ends first."""
    received = b""
    while chunk := connection.recv(8192):
        received += chunk
        head, separator, body = received.partition(b"\r\n\r\n")
        head = head.lower()
        if separator and len(body) >= int(head.partition(b"content-length:")[2].split(b"\r")[0]):
            return head, body
    return None


def _too_large(data: bytes) -> SottoError:
    return SottoError("MESSAGE_TOO_LARGE", f"a message has {len(data)} bytes",
                      "the limit is 1 MiB", "split the message, or send a reference")


def _batches(payloads: Iterable[str | bytes]) -> Iterator[bytes]:
    batch = bytearray()
    for payload in payloads:
        data = payload.encode() if isinstance(payload, str) else payload
        if len(data) > _MESSAGE_BYTES_MAX:
            raise _too_large(data)
        batch += b"%d\n%b\n" % (len(data), data)
        if len(batch) >= _BATCH_BYTES:
            yield bytes(batch)
            batch.clear()
    if batch:
        yield bytes(batch)


def _topic_items(answer: http.client.HTTPResponse) -> Iterator[TopicItem]:
    """Reads frames until the stream ends. A frame that was cut off is dropped."""
    while (line := answer.readline()).endswith(b"\n"):
        kind, _, rest = line[:-1].decode().partition(" ")
        sender, _, last = rest.partition(" ")
        if kind == "message":
            topic, _, size = last.rpartition(" ")
            if len(data := answer.read(int(size) + 1)) <= int(size):
                return
            message = TopicItem(kind, sender, data[:-1])
            if topic:
                message.topic = topic
            yield message
        elif kind in ("gap", "ready"):
            yield TopicItem(kind, "" if sender == "*" else sender, reason=last)


def _values(text: Mapping[str, str], encoded: Mapping[str, str]) -> dict[str, bytes]:
    return ({key: value.encode() for key, value in text.items()}
            | {key: base64.b64decode(value) for key, value in encoded.items()})


def _base64(payload: str | bytes) -> str:
    data = payload.encode() if isinstance(payload, str) else payload
    return base64.b64encode(data).decode()
