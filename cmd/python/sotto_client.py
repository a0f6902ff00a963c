"""A client for sottod's admin API. It needs only Python 3.11, so you can copy this file.

docs/reference/python.md is its manual. Responses are the dictionaries of docs/reference/api.md,
and the types below list their main keys. A Client is safe to share between threads and across
fork().
"""

import atexit
import base64
import collections
import contextlib
import functools
import grp
import itertools
import json
import math
import os
import re
import selectors
import socket
import string
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, NotRequired, TypedDict, cast
from urllib.parse import quote, urlencode

SILENCE_S = 35.0  # read timeout of a stream; sottod sends a comment every 15 s
_DEFAULT_SOCKETS = ("/run/sotto/admin.sock", "/run/sotto-app/app.sock")
PASSING = ("DAEMON_UNREACHABLE", "DAEMON_GONE", "DAEMON_TIMEOUT", "API_BUSY",
           "STATE_NOT_READY")  # transient errors while sottod restarts
_LOCK_BUSY = ("LOCK_HELD", "LOCK_NO_MAJORITY", "LOCK_LIMIT", "LOCK_NOT_ELIGIBLE", "API_BUSY",
              "DAEMON_TIMEOUT", "DAEMON_GONE")
_RESTARTING = ("DAEMON_UNREACHABLE", "API_BUSY")  # the request had no effect
_MESSAGE_BYTES_MAX = 1 << 20
_BATCH_BYTES = 128 << 10
_TOPIC_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,127}")
_CONTENT_LENGTH = re.compile(rb"\ncontent-length: *(\d+)")
_EXIT_WAIT_MIN_S = 1.0  # lets a publisher without patience reach a healthy sottod
_OPEN_PUBLISHERS: set["Publisher"] = set()
_quote_topic = functools.lru_cache(maxsize=1024)(functools.partial(quote, safe=""))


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
    tags: list[str]        # free text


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
    _status = 0  # of the HTTP response, if there was one

    def __init__(self, code: str, what: str, why: str = "", do: str = "") -> None:
        super().__init__(f"{code}: {what}")
        self.code, self.what, self.why, self.do = code, what, why, do

    def __reduce__(self) -> tuple[type, tuple[str, ...]]:
        return type(self), (self.code, self.what, self.why, self.do)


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
            raise failure

    def request(self, method: str, target: str, body: bytes) -> None:
        """Waits until sottod accepts the request. After API_BUSY, it is safe to repeat."""
        with self:
            self.send(method, target, body)
            while not self.is_accepted:
                self.receive()

    def read_json(self) -> Any:
        with self:
            while not self.is_complete:
                self.receive()
            self.close()
            return json.loads(self.body[:self._size])

    def read_events(self) -> Iterator[tuple[str, int, Any]]:
        """Yields the type, id and data of server-sent events. Their end raises DAEMON_GONE."""
        with self:
            while True:
                while (end := self.body.find(b"\n\n")) < 0:
                    self.receive()
                event = dict(re.findall(r"^(\w+): (.*)", self.body[:end].decode(), re.MULTILINE))
                del self.body[:end + 2]
                if "data" in event:
                    yield event.get("event", ""), int(event.get("id", 0)), json.loads(event["data"])


class Publisher(contextlib.AbstractContextManager["Publisher"]):
    """What Client.publisher() returns. One thread sends its queue in order and in batches."""

    def __init__(self, post: Callable[[str, bytes], None], topic: str, patience: float) -> None:
        self._post, self._topic, self._patience, self._is_closed = post, topic, patience, False
        self._conditions: dict[int, threading.Condition] = {}  # by process: fork() copies a lock
        self._start()
        _OPEN_PUBLISHERS.add(self)

    def _start(self) -> None:
        self._queue: list[Any] = []  # payloads for the default topic, and (topic, payload) pairs
        self._room = _MESSAGE_BYTES_MAX  # approximate, because publish() takes no lock
        self._is_sending = False  # the thread will look at the queue again, and nothing has failed
        self._taken = self._finished = 0.0  # counts of messages
        self._error: SottoError | None = None
        self._changed = self._conditions.setdefault(os.getpid(), threading.Condition())
        threading.Thread(target=self._run, args=(self._changed, os.getpid()), daemon=True).start()
        self._pid = os.getpid()

    def __exit__(self, *_: object) -> None:
        self.close()

    def publish(self, payload: str | bytes, topic: str | None = None) -> None:
        """Queues a message of up to 1 MiB, even if it then raises an earlier message's error."""
        if type(payload) is not bytes:  # the formatting copies a buffer that the caller may reuse
            payload = payload.encode() if isinstance(payload, str) else b"%b" % payload
        message = payload if topic is None and self._topic else (_checked_topic(topic), payload)
        self._room -= len(payload) + (256 if topic else 16)  # a topic may need its own request
        if self._room < 0 or not self._is_sending:
            _check_size(payload)
            self._check_open()
            with self._conditions.setdefault(os.getpid(), threading.Condition()):
                if os.getpid() != self._pid:
                    self._start()
                self._changed.wait_for(
                    lambda: self._room >= 0 or not self._queue or self._is_closed)
        self._queue.append(message)
        if not self._is_sending:
            with self._changed:
                self._check_open()
                self._is_sending = bool(self._queue)
                self._changed.notify_all()
                self._raise_error()

    def flush(self) -> None:
        """Waits until sottod has accepted the messages that were queued before the call."""
        self._flush(None, and_close=False)

    def close(self) -> None:
        """Flushes the queue and ends the thread. This also happens when Python exits normally."""
        _OPEN_PUBLISHERS.discard(self)
        self._flush(None, and_close=True)

    def _flush(self, timeout: float | None, and_close: bool) -> None:
        self._is_closed |= and_close
        if os.getpid() == self._pid:
            with self._changed:
                self._is_sending = False
                queued = self._taken + len(self._queue)
                self._changed.notify_all()
                if not self._changed.wait_for(lambda: self._finished >= queued, timeout):
                    raise SottoError("DAEMON_TIMEOUT", "sottod did not accept them in time")
                self._raise_error()

    def _raise_error(self) -> None:
        error, self._error = self._error, None
        if error is not None:
            error.add_note("This error is about messages that were queued earlier.")
            raise error

    def _check_open(self) -> None:
        if self._is_closed:
            raise ValueError("this publisher is closed")

    def _take(self) -> list[Any]:
        taken = self._queue[:]
        del self._queue[:len(taken)]
        self._taken, self._room = self._taken + len(taken), _MESSAGE_BYTES_MAX
        return taken

    def _run(self, changed: threading.Condition, pid: int) -> None:
        while os.getpid() == pid:  # with gevent, a child inherits this thread
            with changed:
                self._is_sending, self._finished = False, self._taken
                changed.notify_all()
                changed.wait_for(lambda: self._queue or self._is_closed)
                if os.getpid() != pid:
                    return
                self._is_sending = not (self._error or self._is_closed)
                changed.notify_all()
                if not (messages := self._take()):
                    self._finished = math.inf  # it is closed, so no flush may wait any more
                    return
            for topic, batch in self._split(messages):
                try:
                    if os.getpid() == pid:
                        _retry(lambda: self._post(topic, batch), _RESTARTING, self._patience)
                except SottoError as error:
                    if os.getpid() != pid:
                        return
                    with changed:
                        self._error, self._is_sending = error, False
                        if error.code in (*_RESTARTING, "DAEMON_TIMEOUT"):
                            self._take()  # sottod hangs or stays down, so drop the whole queue
                            break

    def _split(self, messages: list[Any]) -> Iterator[tuple[str, bytes]]:
        for kind, run in itertools.groupby(messages, type):
            if kind is tuple:
                for topic, pairs in itertools.groupby(run, lambda pair: cast(str, pair[0])):
                    yield from ((topic, batch) for batch in _batches(data for _, data in pairs))
            else:
                yield from ((self._topic, batch) for batch in _batches(run))


def _after_fork() -> None:
    for publisher in _OPEN_PUBLISHERS:
        publisher._is_sending = False  # the next publish() notices the new process


def _flush_at_exit(is_final: bool = True) -> None:
    started = time.monotonic()  # the publishers send in parallel, so their waits do not add up
    for publisher in list(_OPEN_PUBLISHERS):
        limit = min(max(publisher._patience, _EXIT_WAIT_MIN_S), threading.TIMEOUT_MAX / 2)
        try:
            publisher._flush(started + limit - time.monotonic(), and_close=is_final)
        except SottoError as error:
            _OPEN_PUBLISHERS.discard(publisher)
            print(f"sotto_client: queued messages may be lost: {error}", file=sys.stderr)


def _flush_multiprocessing_child(after: threading.Thread | None = None) -> None:
    """Such a child may skip atexit. It does wait for its threads, which may still publish."""
    if (module := sys.modules.get("multiprocessing")) is None or module.parent_process() is None:
        return
    if after is not None:
        after.join()  # not on the main thread, whose later exit hooks may have to end it
    for other in set(threading.enumerate()) - {threading.main_thread()}:
        if other.is_alive() and not other.daemon and other.name != "sotto-exit":
            return threading.Thread(target=_flush_multiprocessing_child, args=(other,),
                                    name="sotto-exit", daemon=False).start()
    _flush_at_exit(is_final=False)


os.register_at_fork(after_in_child=_after_fork)
atexit.register(_flush_at_exit)
# No public hook runs in every such child. concurrent.futures uses this one too.
with contextlib.suppress(AttributeError, RuntimeError):
    getattr(threading, "_register_atexit")(_flush_multiprocessing_child)


class Subscription(Iterator[TopicItem], contextlib.AbstractContextManager["Subscription"]):
    """What Client.subscribe() returns. Read it with `for`, `async for` or read()."""

    def __init__(self, connection: _Connection, target: str, patience: float) -> None:
        self._connection, self._target, self._patience = connection, target, patience
        self._pid, self._reader = os.getpid(), threading.Lock()
        self._items: collections.deque[TopicItem] = collections.deque()
        self._error: SottoError | None = None  # raised after the items
        self._due = 0.0  # while connected, the limit of sottod's silence; else the next attempt
        self._trying_since = math.inf
        self._is_streaming = self._has_streamed = self._is_closed = False

    def __exit__(self, *_: object) -> None:
        self.close()

    def __next__(self) -> TopicItem:
        if (item := self.read()) is None:
            raise StopIteration
        return item

    def read(self, timeout: float | None = None) -> TopicItem | None:
        """Returns the next item, or None after close(). A TimeoutError loses no message."""
        if item := self._pop():
            return item
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        with self._reading():
            while not (item := self._poll()) and not self._is_closed:
                if (now := time.monotonic()) >= deadline:
                    raise TimeoutError("the subscription received nothing in time")
                # eventlet removes poll(), and epoll would take a second descriptor.
                with getattr(selectors, "PollSelector", selectors.DefaultSelector)() as selector:
                    if connected := self._connection.socket:
                        selector.register(connected, selectors.EVENT_READ)
                    selector.select(min(deadline, self._due) - now)
            return item

    def __aiter__(self) -> "Subscription":
        return self

    async def __anext__(self) -> TopicItem:
        import asyncio  # here, because it is slow to import
        if item := self._pop():
            return item
        with self._reading():
            await asyncio.sleep(0)  # a busy topic must not starve other tasks
            while not (item := self._poll()):
                if self._is_closed:
                    raise StopAsyncIteration
                loop, woken = asyncio.get_running_loop(), asyncio.Event()
                with contextlib.ExitStack() as waits:
                    waits.callback(loop.call_later(self._due - time.monotonic(), woken.set).cancel)
                    if connected := self._connection.socket:
                        loop.add_reader(connected.fileno(), woken.set)
                        waits.callback(loop.remove_reader, connected.fileno())
                    await woken.wait()
            return item

    def close(self) -> None:
        """Ends the iteration. Any thread can call it."""
        self._is_closed = True
        if (connected := self._connection.socket) and self._pid == os.getpid():
            with contextlib.suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)
        if not self._reader.locked():  # otherwise, the reader wakes up and closes it
            self._connection.close()

    @contextlib.contextmanager
    def _reading(self) -> Iterator[None]:
        if self._reader.locked():
            raise ValueError("another thread or task is already reading this subscription")
        with self._reader:
            yield
        if self._is_closed:
            self._connection.close()

    def _pop(self) -> TopicItem | None:
        if self._pid != os.getpid():  # a forked child leaves the connection and items to its parent
            self._pid, self._reader, self._trying_since = os.getpid(), threading.Lock(), math.inf
            self._items.clear()
            self._connection.close()
            self._is_streaming, self._due = self._has_streamed, 0.0
        return self._items.popleft() if self._items and not self._is_closed else None

    def _poll(self) -> TopicItem | None:
        """Returns the next item if that needs no waiting."""
        while not (item := self._pop()) and not self._is_closed:
            if self._is_streaming and self._connection.socket is None:
                self._is_streaming, self._due = False, time.monotonic() + 0.1
                return TopicItem("gap", reason="disconnected")
            if self._error is not None:
                self._is_closed = True
                raise self._error
            try:
                with self._connection:
                    if not self._receive(self._connection, time.monotonic()):
                        break
            except SottoError as error:
                self._due = time.monotonic() + 0.1
                if max(0.0, time.monotonic() - self._trying_since) >= self._patience_for(error):
                    self._error = error
        return item

    def _patience_for(self, error: SottoError) -> float:
        if error.code == "API_BUSY" and b"\nsotto-limit:" not in self._connection.head:
            return max(SILENCE_S, self._patience if self._has_streamed else 0)
        return self._patience if self._has_streamed and error.code in PASSING else 0

    def _receive(self, connection: _Connection, now: float) -> bool:
        """Connects if that is due, and reads without blocking. Returns whether input arrived."""
        if connection.socket is None:
            if now < self._due:
                return False
            self._due, self._trying_since = now + SILENCE_S, min(self._trying_since, now)
            connection.send("GET", self._target)
        try:
            connection.receive()
        except BlockingIOError:
            if now < self._due:
                return False
            raise TimeoutError from None
        self._due = now + SILENCE_S
        if connection.is_accepted:
            if self._has_streamed and not self._is_streaming:
                self._items.append(TopicItem("gap", reason="reconnected"))
            self._is_streaming, self._has_streamed, self._trying_since = True, True, math.inf
            self._items.extend(_take_frames(connection.body))
        return True


class Lease:
    """What Client.lock() yields. A thread renews it. It is not valid in a forked child."""

    def __init__(self, client: "Client", granted: Any, sent: float, ttl: float) -> None:
        self.token: int = granted["token"]  # give it to the resource with each write
        self._client, self._ttl, self._pid = client, ttl, os.getpid()
        self._handle: str = granted["handle"]
        self._deadline: float = sent + granted["valid_s"]
        self._lock, self._is_released = threading.Lock(), threading.Event()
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
                data = self._client._post("/v1/leases/renew", handle=self._handle)
                with self._lock:
                    if _uptime() < self._deadline:
                        self._handle, self._deadline = data["handle"], sent + data["valid_s"]
                        renewed = sent
            except SottoError as error:
                if error.code == "LOCK_LOST":
                    self._is_released.set()


class Client:
    """Connects to `path`, or to this user's default socket. Every method can raise SottoError."""

    def __init__(self, path: str | os.PathLike[str] | None = None, timeout: float = 5.0) -> None:
        self._path, self._timeout = path, timeout
        self._idle: list[_Connection] = []  # kept for publishing

    def members(self, everyone: bool = False) -> list[Member]:
        """Returns the members. `everyone` includes those that died or left long ago."""
        return cast(list[Member], self._get("/v1/members", all=int(everyone)))

    def events(self, since: int | None = None, limit: int = 50) -> list[Event]:
        """Returns events starting at sequence number `since`, or the latest events by default."""
        return cast(list[Event], self._get("/v1/events", since=since, limit=limit))

    def watch(self, since: int | None = None, patience: float = 30.0) -> Iterator[Event]:
        """Yields events from number `since` or from now on, and "resync" if some were missed."""
        boot_id, is_missing = "", False
        while True:
            for kind, number, data in self._follow(lambda: _target("/v1/stream", since=since),
                                                   patience, is_patient=bool(boot_id)):
                is_missing |= kind == "resync"
                if kind == "event":
                    since = number + 1
                    yield cast(Event, data)
                elif kind == "snapshot":
                    now = next(row["boot_id"] for row in data["data"] if row["self"])
                    is_new = boot_id not in ("", now)
                    if is_new or is_missing:
                        yield {"seq": number, "t": data["as_of"], "event": "resync", "by": [],
                               "member": data["observer"], "detail": "some events were missed"}
                    boot_id, since, is_missing = now, number + 1, False
                    if is_new:  # a restarted sottod numbers its events from 1
                        since = 1
                        break

    def say(self, name: str, payload: str | bytes = b"") -> None:
        """Broadcasts a user event to all members."""
        self.call("POST", "/v1/event", {"name": name, "payload_base64": _base64(payload)})

    def query(self, name: str, payload: str | bytes = b"", names: str | Iterable[str] = (),
              tags: Mapping[str, str] | None = None, timeout: float = 5.0) -> Answers:
        """Queries the members that match the globs in `names` and `tags`, or all by default."""
        body = {"name": name, "payload_base64": _base64(payload), "names": _names(names),
                "tags": dict(tags or {}), "timeout_s": timeout}
        answers: dict[str, bytes] = {}
        connection = self._open("POST", "/v1/query", body, timeout + self._timeout)
        for kind, _, data in connection.read_events():
            if kind == "summary":
                break
            if not data["ack"]:
                answers[data["from"]] = base64.b64decode(data["payload_base64"])
        return Answers(answers, data["data"]["silent"])

    def publish(self, topic: str, payload: str | bytes) -> None:
        """Publishes a message of up to 1 MiB. It waits while a subscribing member is behind."""
        self._post_batch(topic, *_batches([payload]))

    def publish_all(self, topic: str, payloads: Iterable[str | bytes]) -> None:
        """Publishes the messages in order, in batches. That is much faster than publish()."""
        if isinstance(payloads, (str, bytes)):
            raise TypeError("publish_all() takes several messages; use publish() for one")
        for batch in _batches(payloads):
            self._post_batch(topic, batch)

    def publisher(self, topic: str | None = None, patience: float = 30.0) -> Publisher:
        """Returns a queue with the default `topic`. It waits `patience` seconds for a restart."""
        if topic is not None:
            self._post_batch(topic, b"")  # checks the name and the socket
        return Publisher(self._post_batch, topic or "", patience)

    def _post_batch(self, topic: str, batch: bytes) -> None:
        target, timeout = f"/v1/topics/{_quote_topic(topic)}?batch=1", max(self._timeout, SILENCE_S)
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = _Connection(self._path, timeout)
        _retry(lambda: connection.request("POST", target, batch), ("API_BUSY",), timeout)
        if connection.is_complete and connection.head.find(b"connection: close") < 0:
            self._idle.append(connection)

    def subscribe(self, topic: str, patience: float = 30.0, prefix: bool = False) -> Subscription:
        """Yields each sender's messages in order and once, or a gap in place of missed ones."""
        target = f"/v1/topics/{_quote_topic(topic)}" + ("?prefix=1" if prefix else "")
        return Subscription(_Connection(self._path, timeout=0), target, patience)

    def tags(self) -> dict[str, str]:
        """Returns this node's tags."""
        return cast(dict[str, str], self._get("/v1/tags"))

    def set_tags(self, tags: Mapping[str, str],
                 unset: str | Iterable[str] = (), persist: bool = False) -> dict[str, str]:
        """Changes this node's tags, until a restart unless `persist` is set. Returns them all."""
        return cast(dict[str, str], self._post("/v1/tags", set=dict(tags), unset=_names(unset),
                                               persist=True if persist else None))

    def state(self, prefix: str = "", member: str = "") -> dict[str, dict[str, bytes]]:
        """Returns the keys that start with `prefix`, by member. It always includes this node."""
        rows = self._get("/v1/state", prefix=prefix, member=member)
        return {row["member"]: _values(row) for row in rows}

    def own_state(self) -> tuple[dict[str, bytes], int]:
        """Returns this node's keys and their version, for set_state(if_version=...)."""
        row = self._get("/v1/state", member=self.call("GET", "/v1/version")["observer"])[0]
        return _values(row), row["version"]

    def set_state(self, values: Mapping[str, str | bytes], unset: str | Iterable[str] = (),
                  if_version: int | None = None) -> int:
        """Changes this node's keys atomically. Returns the new version once it is stored."""
        row = self._post("/v1/state", unset=_names(unset), if_version=if_version,
                         set_base64={key: _base64(value) for key, value in values.items()})
        return cast(int, row["version"])

    def watch_state(self, prefix: str = "", patience: float = 30.0) -> Iterator[StateChange]:
        """Yields the current keys, then each change. It reconnects for `patience` seconds."""
        known: dict[tuple[str, str], bytes] = {}
        target = _target("/v1/state/stream", prefix=prefix)
        for kind, _, data in self._follow(lambda: target, patience):
            changes: dict[tuple[str, str], bytes | None] = {}
            if kind == "snapshot":
                changes = dict.fromkeys(known)
                for row in data["data"]:
                    changes |= {(row["member"], key): new for key, new in _values(row).items()}
            elif kind == "change":
                values = dict.fromkeys(data["unset"]) | _values(data, "set")
                changes = {(data["member"], key): new for key, new in values.items()}
            for name, value in changes.items():
                if known.pop(name, None) != value:
                    yield StateChange(name[0], name[1], value)
                if value is not None:
                    known[name] = value

    def services(self, name: str = "", everything: bool = False, tag: str = "") -> list[Instance]:
        """Returns the served instances. `everything` adds failing, drained and dead ones."""
        rows = self._get("/v1/services", name=name, all=int(everything), tag=tag or None)
        return cast(list[Instance], rows)

    def watch_services(self, name: str = "", everything: bool = False,
                       patience: float = 30.0, tag: str = "") -> Iterator[list[Instance]]:
        """Yields the list of services() now and after each change, also across restarts."""
        last = None
        target = _target("/v1/services/stream", name=name, all=int(everything), tag=tag or None)
        for kind, _, data in self._follow(lambda: target, patience):
            if kind == "snapshot" and json.dumps(data["data"]) != last:
                last = json.dumps(data["data"])
                yield cast(list[Instance], data["data"])

    def local_services(self) -> list[dict[str, Any]]:
        """Returns this node's instances with the result of their last check."""
        return cast(list[dict[str, Any]], self._get("/v1/services/local"))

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
        return cast(list[Instance], self._get("/v1/owner", service=service, key=key, n=count,
                                              min=minimum, tag=tag or None)["owners"])

    @contextlib.contextmanager
    def lock(self, name: str, ttl: float = 10.0, wait: float | None = None) -> Iterator[Lease]:
        """Waits up to `wait` seconds for the lock. Check Lease.valid() before each action.
        If the database shows no live holder but a lease may be valid, as after its restart, the
        call waits for the outcome. That takes one TTL, and at most 65 s beyond `wait`."""
        give_up, is_waiting = math.inf if wait is None else _uptime() + wait, False
        while True:
            sent = _uptime()
            body = {"name": name, "ttl_s": ttl, "wait_s": min(1.0, max(0.0, give_up - sent))}
            try:
                connection = self._open("POST", "/v1/leases/acquire", body, self._timeout + ttl)
                lease = Lease(self, connection.read_json()["data"], sent, ttl)
                break
            except SottoError as error:
                # Once it waits, it also waits through restarts of sottod and through repairs.
                is_waiting = is_waiting or error.code in _LOCK_BUSY
                is_held, late_s = error.code == "LOCK_HELD", _uptime() - give_up
                if not is_waiting or late_s >= (65 if is_held and error._status == 503 else 0):
                    raise
                time.sleep(0.5 if late_s >= 0 else 0 if is_held else 0.2)
        try:
            yield lease
        finally:
            lease.release()

    def leases(self) -> dict[str, Any]:
        """Returns the "state" of the voters, the "voters" and the held "leases"."""
        return cast(dict[str, Any], self._get("/v1/leases"))

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Calls any endpoint in docs/reference/api.md and returns the complete JSON response."""
        return self._open(method, path, body, self._timeout).read_json()

    def _get(self, path: str, **query: str | int | None) -> Any:
        return self.call("GET", _target(path, **query))["data"]

    def _post(self, path: str, **fields: object) -> Any:
        given = {name: value for name, value in fields.items() if value is not None}
        return self.call("POST", path, given)["data"]

    def _open(self, method: str, path: str, body: Any, timeout: float) -> _Connection:
        if not isinstance(body, bytes):
            body = b"" if body is None else json.dumps(body).encode()
        connection, target = _Connection(self._path, timeout), quote(path, safe=string.punctuation)
        _retry(lambda: connection.request(method, target, body), ("API_BUSY",), timeout)
        return connection

    def _follow(self, target: Callable[[], str], patience: float,
                is_patient: bool = False) -> Iterator[tuple[str, int, Any]]:
        """Reads an event stream. Once sottod has answered, it reconnects after a restart."""
        deadline = math.inf
        while True:
            try:
                for event in self._open("GET", target(), None, SILENCE_S).read_events():
                    is_patient, deadline = True, math.inf
                    yield event
            except SottoError as error:
                is_patient |= error.code == "STATE_NOT_READY"
                deadline = min(deadline, time.monotonic() + patience)
                if not is_patient or error.code not in PASSING or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)


def _retry(attempt: Callable[[], None], codes: tuple[str, ...], seconds: float) -> None:
    deadline, pause, pid = time.monotonic() + seconds, 0.0, os.getpid()
    while True:
        try:
            return attempt()
        except SottoError as error:
            if error.code not in codes or time.monotonic() >= deadline:
                raise
            time.sleep(pause)
            if os.getpid() != pid:  # gevent continues the parent's call in a child
                raise
        pause = min(pause * 2 + 0.001, 0.1)


def _explain(error: Exception, path: str, timeout: float) -> SottoError:
    match error:
        # systemd creates the directory for sottod's own group, and sottod then changes that.
        case PermissionError() if path == _DEFAULT_SOCKETS[1] and _is_in_app_group():
            why = "sottod is starting, or admin.app_group is not sotto-app"
        case FileNotFoundError() | ConnectionRefusedError():
            why = "sottod is not running or uses a different admin.socket"
        case PermissionError():
            return SottoError("DAEMON_FORBIDDEN", f"permission denied for {path}",
                              "only root, sottod's user and members of admin.group have access",
                              "add this user to admin.group, or for an application to sotto-app")
        case BlockingIOError() | BrokenPipeError() | ConnectionResetError():  # nothing was read
            return SottoError("API_BUSY", "sottod did not accept the connection",
                              "too many clients are connected", "retry")
        case TimeoutError():
            return SottoError("DAEMON_TIMEOUT", f"sottod did not respond within {timeout:g} s",
                              "sottod is hung or the host is overloaded", "sotto status")
        case OSError():
            return SottoError("DAEMON_GONE", f"the connection was closed: {error}",
                              "sottod was stopped or restarted", "retry")
        case _:
            return SottoError("API_BAD_ANSWER", f"invalid API response from {path}: {error}",
                              "another program is listening on the socket", "ss -xlp")
    return SottoError("DAEMON_UNREACHABLE", f"cannot connect to sottod at {path}", why,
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


def _uptime() -> float:
    """Unlike time.monotonic(), this clock keeps counting while the host is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _names(names: str | Iterable[str]) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def _target(path: str, **query: str | int | None) -> str:
    """Omits parameters that are None."""
    given = {name: value for name, value in query.items() if value is not None}
    return f"{path}?{urlencode(given, quote_via=quote)}".rstrip("?")


def _checked_topic(topic: str | None) -> str:
    if topic is None:
        raise TypeError("this publisher has no default topic; use publish(payload, topic=...)")
    if not _TOPIC_NAME.fullmatch(topic):
        raise SottoError("TOPIC_INVALID", f"{topic[:140]!r} is not a valid topic name",
                         "a name has up to 128 characters from A-Za-z0-9._:/-, and starts with a "
                         "letter or a digit", "use another name")
    return topic


def _check_size(data: bytes) -> None:
    if len(data) > _MESSAGE_BYTES_MAX:
        raise SottoError("MESSAGE_TOO_LARGE", f"a message has {len(data)} bytes",
                         "the limit is 1 MiB", "split the message, or send a reference")


def _batches(payloads: Iterable[str | bytes]) -> Iterator[bytes]:
    batch = bytearray()
    for each in payloads:  # the type() test is the fast path
        data = each if type(each) is bytes or not isinstance(each, str) else each.encode()
        batch += b"%d\n%b\n" % (len(data), data)
        if len(batch) >= _BATCH_BYTES:
            _check_size(data)
            yield bytes(batch)
            batch.clear()
    if batch:
        yield bytes(batch)


def _take_frames(received: bytearray) -> Iterator[TopicItem]:
    """Removes the complete frames from `received`."""
    while end := received.find(b"\n") + 1:
        kind, _, rest = received[:end - 1].decode().partition(" ")
        sender, _, last = rest.partition(" ")
        if kind == "message":
            topic, _, size = last.rpartition(" ")
            start, end = end, end + max(0, int(size)) + 1
            if end > len(received):
                break
            message = TopicItem(kind, sender, bytes(received[start:end - 1]))
            if topic:
                message.topic = topic
            yield message
        elif kind in ("gap", "ready"):
            yield TopicItem(kind, "" if sender == "*" else sender, reason=last)
        del received[:end]


def _values(row: Any, field: str = "values") -> dict[str, bytes]:
    return ({key: value.encode() for key, value in row[field].items()}
            | {key: base64.b64decode(value) for key, value in row[f"{field}_base64"].items()})


def _base64(payload: str | bytes) -> str:
    return base64.b64encode(payload.encode() if isinstance(payload, str) else payload).decode()
