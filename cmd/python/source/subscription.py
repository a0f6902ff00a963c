"""Reads a topic, also across restarts of sottod."""

import collections
import contextlib
import math
import os
import selectors
import socket
import threading
import time
from collections.abc import Iterator

from .connection import PASSING, SILENCE_S, _Connection
from .results import SottoError, TopicItem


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
        if error.code == "API_BUSY" and not error._is_lasting:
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
