"""The queueing publisher, and what happens to it at a fork or an exit."""

import atexit
import contextlib
import logging
import math
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any

from .batches import (_MESSAGE_BYTES_MAX, _batches, _batches_by_topic, _check_size, _checked_topic,
                      _mixed_batch)
from .connection import _retry
from .results import SottoError
from .watch import _FORK_LOCK, _WATCHES, _WATCH_CHECK_S, _Watch

if TYPE_CHECKING:
    from .client import Client

_RESTARTING = ("DAEMON_UNREACHABLE", "API_BUSY")  # the request had no effect
_EXIT_WAIT_MIN_S = 1.0  # lets a publisher without patience reach a healthy sottod
_OPEN_PUBLISHERS: set["Publisher"] = set()


class Publisher(contextlib.AbstractContextManager["Publisher"]):
    """What Client.publisher() returns. One thread sends its queue in order and in batches."""

    def __init__(self, client: "Client", topic: str, patience: float) -> None:
        self._client, self._topic, self._patience, self._is_closed = client, topic, patience, False
        self._conditions: dict[int, threading.Condition] = {}  # by process: fork() copies a lock
        self._start()
        _OPEN_PUBLISHERS.add(self)
        with self._changed:
            self._watch(topic)

    def _start(self) -> None:
        self._queue: list[Any] = []  # payloads for the default topic, and (topic, payload) pairs
        self._room = _MESSAGE_BYTES_MAX  # approximate, because publish() takes no lock
        self._is_sending = False  # the thread will look at the queue again, and nothing has failed
        self._watches: dict[str, _Watch] = {}  # by topic; "" stands for all
        self._has_dropped = False
        self._taken = self._finished = 0.0  # counts of messages
        self._lost_alone = 0.0  # the number of the last error's message, if it had only one
        self._error: SottoError | None = None  # for the next flush
        self._unlogged: SottoError | None = None  # for the next publish()
        self._changed = self._conditions.setdefault(os.getpid(), threading.Condition())
        threading.Thread(target=self._run, args=(self._changed, os.getpid()), daemon=True).start()
        self._pid = os.getpid()

    def __exit__(self, *_: object) -> None:
        self.close()

    def publish(self, payload: str | bytes, topic: str | None = None) -> None:
        """Queues a message of up to 1 MiB. It only logs the error of an earlier message."""
        if type(payload) is not bytes:  # the formatting copies a buffer that the caller may reuse
            payload = payload.encode() if isinstance(payload, str) else b"%b" % payload
        message = payload if topic is None and self._topic else (_checked_topic(topic), payload)
        is_new_topic = topic is not None and "" not in self._watches and topic != self._topic
        self._room -= len(payload) + (256 if topic else 16)  # a topic may need its own request
        if self._room < 0 or not self._is_sending:
            _check_size(payload)
            self._check_open()
            with self._conditions.setdefault(os.getpid(), threading.Condition()):
                if os.getpid() != self._pid:
                    self._start()
                self._changed.wait_for(
                    lambda: self._room >= 0 or not self._queue or self._is_closed)
        taken = self._taken
        self._queue.append(message)
        if is_new_topic or not self._is_sending:
            self._start_sending(self._topic if topic in (None, self._topic) else "", taken)

    def _start_sending(self, watched_topic: str, taken: float) -> None:
        """`taken` is the count from before the caller queued its message."""
        with self._changed:
            self._check_open()
            self._watch(watched_topic)
            self._is_sending = bool(self._queue) and not self._lacks_watch()
            self._changed.notify_all()
            unlogged, self._unlogged = [self._unlogged], None
            own, for_flush = None, self._error
            if self._is_at_limit():  # nobody would report the loss of a queued message
                queued = self._taken + len(self._queue)
                self._changed.wait_for(lambda: self._finished >= queued or not self._is_at_limit())
                if self._lost_alone == queued == taken + 1 and self._unlogged:
                    own, self._error = self._unlogged, for_flush
                else:  # the error may be about another thread's message
                    unlogged.append(self._unlogged)
                self._unlogged = None
        for earlier in filter(None, unlogged):  # unlocked, because a log handler may publish
            logging.getLogger("sotto_client").warning("earlier messages may be lost: %s", earlier)
        if own:
            raise own

    def flush(self) -> None:
        """Waits until sottod has accepted the messages that were queued before the call."""
        self._flush(math.inf)

    def close(self) -> None:
        """Flushes the queue and ends the thread. This also happens when Python exits normally."""
        _OPEN_PUBLISHERS.discard(self)
        self._is_closed = True
        self._flush_and_end_watches(math.inf)

    def _flush_and_end_watches(self, deadline: float) -> None:
        """If the publisher is still open, the next publish() is watched again."""
        if os.getpid() != self._pid:
            return
        try:
            self._flush(deadline)
        finally:
            with self._changed:
                watches, self._watches, self._is_sending = self._watches, {}, False
                is_sent = self._finished >= self._taken + len(self._queue)
            for watch in watches.values():
                if is_sent and not self._has_dropped:
                    watch.say_goodbye(min(self._client._timeout, deadline - time.monotonic()))
                else:
                    watch.cut()

    def _watch(self, topic: str) -> None:
        """Has sottod watch this process for `topic`. The caller holds the lock."""
        self._keep_watches_open()
        if topic not in self._watches and "" not in self._watches:
            watch = _Watch(self._client._path, topic)
            watch.keep_open()
            self._watches[topic] = watch

    def _keep_watches_open(self) -> None:
        """The caller holds the lock."""
        for watch in self._watches.values():
            watch.keep_open()
        if self._lacks_watch():
            self._is_sending = False  # each publish() now looks after the watch itself
            self._changed.notify_all()

    def _lacks_watch(self) -> bool:
        return any(watch.is_at_limit or watch.is_due() for watch in self._watches.values())

    def _is_at_limit(self) -> bool:
        return any(watch.is_at_limit for watch in self._watches.values())

    def _flush(self, deadline: float) -> None:
        timeout = None if deadline == math.inf else deadline - time.monotonic()
        if os.getpid() == self._pid:
            with self._changed:
                self._is_sending = False
                queued = self._taken + len(self._queue)
                self._changed.notify_all()
                if not self._changed.wait_for(lambda: self._finished >= queued, timeout):
                    raise SottoError("DAEMON_TIMEOUT", "the node did not accept them in time")
                self._raise_error()

    def _raise_error(self) -> None:
        error, self._error, self._unlogged = self._error, None, None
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
                self._await_work(changed, pid)
                self._is_sending = not (self._unlogged or self._is_closed or self._lacks_watch())
                changed.notify_all()
                if not (messages := self._take()):
                    self._finished = math.inf  # it is closed, so no flush may wait any more
                    return
            for request in self._requests(messages):
                try:
                    if os.getpid() != pid:
                        return
                    _retry(request, _RESTARTING, self._patience)
                except SottoError as error:
                    if os.getpid() != pid:
                        return
                    with changed:
                        self._error = self._unlogged = error
                        self._is_sending, self._has_dropped = False, True
                        for watch in self._watches.values():
                            watch.cut()  # the gap must not wait for the publisher's end
                        self._keep_watches_open()
                        self._lost_alone = self._taken if len(messages) == 1 else 0
                        if error.code in (*_RESTARTING, "DAEMON_TIMEOUT"):
                            if self._take():  # sottod hangs or stays down, so drop the whole queue
                                self._lost_alone = 0
                            break

    def _await_work(self, changed: threading.Condition, pid: int) -> None:
        """In a child it waits forever, because gevent logs an error if an inherited thread ends."""
        while not changed.wait_for(lambda: os.getpid() == pid and (self._queue or self._is_closed),
                                   _WATCH_CHECK_S if os.getpid() == pid else None):
            if os.getpid() == pid:
                self._keep_watches_open()

    def _requests(self, messages: list[Any]) -> Iterator[Callable[[], object]]:
        """Each request must succeed or be given up before the next one is taken."""
        if tuple not in map(type, messages):
            yield from (partial(self._post, self._topic, batch) for batch in _batches(messages))
            return
        unsent: list[Any] = [each if type(each) is tuple else (self._topic, each)
                             for each in messages]
        refused: list[tuple[str, bytes]] = []
        if any(topic != unsent[0][0] for topic, _ in unsent):
            while unsent:
                yield partial(self._post_mixed, unsent, refused)
        yield from (partial(self._post, *each) for each in _batches_by_topic(refused or unsent))

    def _post_mixed(self, unsent: list[tuple[str, bytes]],
                    refused: list[tuple[str, bytes]]) -> None:
        """Removes the messages that are published or lost from the start of `unsent`.

        A refusal moves all to `refused`. A request for each topic then finds the ones at fault.
        """
        batch, count = _mixed_batch(unsent)
        try:
            del unsent[:self._post(unsent[0][0], batch, is_mixed=True)]
        except SottoError as error:
            if error.code in _RESTARTING:
                raise
            if not error._status:
                del unsent[:count]  # sottod may have published them
                raise
            refused += unsent
            unsent.clear()

    def _post(self, topic: str, batch: bytes, is_mixed: bool = False) -> int:
        with self._changed:
            self._keep_watches_open()  # sottod may have restarted
        return self._client._post_batch(topic, batch, is_mixed=is_mixed)


def _after_fork() -> None:
    _FORK_LOCK.release()
    for watch in _WATCHES:
        watch.cut()  # a copy of the socket would hide the parent's end
    for publisher in _OPEN_PUBLISHERS:
        publisher._is_sending = False  # the next publish() notices the new process


def _flush_at_exit(is_final: bool = True) -> None:
    started = time.monotonic()  # the publishers send in parallel, so their waits do not add up
    for publisher in list(_OPEN_PUBLISHERS):
        limit = min(max(publisher._patience, _EXIT_WAIT_MIN_S), threading.TIMEOUT_MAX / 2)
        try:
            publisher._is_closed |= is_final
            publisher._flush_and_end_watches(started + limit)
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


os.register_at_fork(before=_FORK_LOCK.acquire, after_in_parent=_FORK_LOCK.release,
                    after_in_child=_after_fork)
atexit.register(_flush_at_exit)
# No public hook runs in every such child. concurrent.futures uses this one too.
with contextlib.suppress(AttributeError, RuntimeError):
    getattr(threading, "_register_atexit")(_flush_multiprocessing_child)
