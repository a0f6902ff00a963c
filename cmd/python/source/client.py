"""The calls of the API."""

import base64
import contextlib
import datetime
import functools
import json
import math
import os
import string
import time
import weakref
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from typing import Any, cast
from urllib.parse import quote, urlencode

from .batches import _batches
from .connection import PASSING, SILENCE_S, _Connection, _retry
from .lease import Lease, _uptime
from .publisher import Publisher
from .results import Answers, Event, Instance, Member, Query, SottoError, StateChange
from .subscription import Subscription

_LOCK_BUSY = ("LOCK_HELD", "LOCK_NO_MAJORITY", "LOCK_LIMIT", "LOCK_NOT_ELIGIBLE", "API_BUSY",
              "DAEMON_TIMEOUT", "DAEMON_GONE")
_quote_topic = functools.lru_cache(maxsize=1024)(functools.partial(quote, safe=""))
_STREAMS: weakref.WeakSet[_Connection] = weakref.WeakSet()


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
        reached: set[str] = set()
        connection = self._open("POST", "/v1/query", body, timeout + self._timeout)
        for kind, _, data in connection.read_events():
            if kind == "summary":
                break
            reached.add(data["from"])
            if not data["ack"]:
                answers[data["from"]] = base64.b64decode(data["payload_base64"])
        result = Answers(answers, data["data"]["silent"])
        result.unanswered = tuple(sorted(reached - answers.keys()))
        result.unhandled = tuple(data["data"].get("unhandled", ()))  # COMPAT(0.10.0): it lacks this
        return result

    def queries(self, names: str | Iterable[str],
                patience: float = 30.0) -> Generator[Query, None, None]:
        """Yields the queries with these exact names, from this call until the result's close()."""
        events = self._follow(lambda: "/v1/responders", patience, body={"names": _names(names)})
        next(events)
        received = (_query(data) for kind, _, data in events if kind == "query")
        # A query can expire in the socket while the caller is busy.
        return (query for query in received if time.time() < query.expires_at)

    def answer(self, query: Query, payload: str | bytes) -> bool:
        """Sends up to about 1,000 bytes, or less with long node and cluster names. Returns False if
        the query has expired or has an answer already, or if sottod is down or busy."""
        try:
            self._post("/v1/responders/answer", id=query.id, payload_base64=_base64(payload))
        except SottoError as error:
            if error.code not in ("QUERY_UNKNOWN", "NODE_NOT_READY", *PASSING):
                raise
            return False
        return True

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
        return Publisher(self, topic or "", patience)

    def finish(self) -> None:
        """Promises that all of this node's clients have published everything, so that sottod's
        leave causes no gap. It raises API_BUSY while a publisher is open, also in this process."""
        self.call("POST", "/v1/publishers/finish")

    def _post_batch(self, topic: str, batch: bytes, *, is_mixed: bool = False) -> int:
        """For a batch that names topics, it returns how many messages sottod has published."""
        target, timeout = f"/v1/topics/{_quote_topic(topic)}?batch=1", max(self._timeout, SILENCE_S)
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = _Connection(self._path, timeout)
        _retry(lambda: connection.request("POST", target, batch), ("API_BUSY",), timeout)
        count = 0
        if is_mixed:
            with connection:
                count = int(connection.read_json(keep_open=True)["data"]["published"])
        if connection.is_complete and connection.head.find(b"connection: close") < 0:
            self._idle.append(connection)
        return count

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

    def _open(self, method: str, path: str, body: Any, timeout: float,
              is_stream: bool = False) -> _Connection:
        if not isinstance(body, bytes):
            body = b"" if body is None else json.dumps(body).encode()
        connection, target = _Connection(self._path, timeout), quote(path, safe=string.punctuation)
        if is_stream:
            _STREAMS.add(connection)  # before it connects, because another thread may fork
        _retry(lambda: connection.request(method, target, body), ("API_BUSY",), timeout)
        return connection

    def _follow(self, target: Callable[[], str], patience: float,
                is_patient: bool = False, body: Any = None) -> Iterator[tuple[str, int, Any]]:
        """Reads an event stream. Once sottod has answered, it reconnects after a restart."""
        method, deadline = "GET" if body is None else "POST", math.inf
        while True:
            try:
                stream = self._open(method, target(), body, SILENCE_S, is_stream=True)
                for event in stream.read_events():
                    is_patient, deadline = True, math.inf
                    yield event
            except SottoError as error:
                is_patient |= error.code == "STATE_NOT_READY"
                deadline = min(deadline, time.monotonic() + patience)
                if not is_patient or error.code not in PASSING or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)


def _close_inherited_streams() -> None:
    """A child's copy of a responder's socket would hide the parent's end from sottod."""
    for stream in _STREAMS:
        stream.close()


os.register_at_fork(after_in_child=_close_inherited_streams)


def _names(names: str | Iterable[str]) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def _query(data: Any) -> Query:
    return Query(data["from"], data["name"], base64.b64decode(data["payload_base64"]),
                 datetime.datetime.fromisoformat(data["expires_at"]).timestamp(), data["id"])


def _target(path: str, **query: str | int | None) -> str:
    """Omits parameters that are None."""
    given = {name: value for name, value in query.items() if value is not None}
    return f"{path}?{urlencode(given, quote_via=quote)}".rstrip("?")


def _values(row: Any, field: str = "values") -> dict[str, bytes]:
    return ({key: value.encode() for key, value in row[field].items()}
            | {key: base64.b64decode(value) for key, value in row[f"{field}_base64"].items()})


def _base64(payload: str | bytes) -> str:
    return base64.b64encode(payload.encode() if isinstance(payload, str) else payload).decode()
