"""Decides for each DNS answer which backends it must contain, and which it must not contain.

The test's own actions tell which backends are healthy, drained, reachable and accepting. For a lost
backend, the node's member list selects the row of the table in docs/services.md.

A new expectation is enforced once the node has met it for a moment, or once its time limit expires.
"""

import collections
import dataclasses
import enum
import functools
import math
from collections.abc import Iterator, Sequence, Set
from typing import NamedTuple

import round_trips
from history import History, Lookup, State, Traffic, tag_of
from timeline import Interval, Timeline

# The product's timers. Patience multiplies only the margin that is added to them.
_RECONNECT_S = 12
_DISCOVERY_S = 60
_NOT_READY_S = 10
_PROBE_S = 4
_STALE_AFTER_RETURN_S = 10
_OLD_DOCUMENT_S = 10  # after its owner has restarted
_LOOK_BACK_S = 50
_MARGIN_S = 3
_SETTLE_S = 1.5
_STORE_S = 5  # until the file last-served has a change
_PING_S_PER_MEMBER = 2  # a node pings the members in turn, in a new order for each round

_CANNOT_CONNECT = (State.DOWN, State.CLOCK_BEHIND, State.KEY_WITHHELD, State.EVICTED)
_MAY_WITHDRAW = (State.DRAINED, State.DRAIN_PENDING, State.WITHDRAWN)
_MAY_CHANGE = (*_MAY_WITHDRAW, State.STARTING, State.RETURNING)


class Reason(enum.Enum):
    HEALTHY = "is healthy and connected"
    NOT_DEAD_YET = "is not declared dead"
    STALE = "accepts connections, and the node has no majority or no other instance"
    DRAINED = "is drained"
    LEFT = "has left"
    REFUSING = "is dead, and accepts no connection"
    FAILING = "is dead, and fails its check"
    NOT_NEEDED = "is dead, and the node has a majority and a live instance"

    @property
    def is_served(self) -> bool:
        return self in (Reason.HEALTHY, Reason.NOT_DEAD_YET, Reason.STALE)


class Expectation(NamedTuple):
    reason: Reason | None = None  # None allows both answers
    within_s: float = math.inf  # without a limit, a correct answer must only stay correct


class Judgement(NamedTuple):
    lookup: Lookup
    tag: str
    backend: str
    reason: Reason | None  # None if the answer was not checked
    is_wrong: bool


@dataclasses.dataclass
class _Moment:
    """One lookup. `state` reaches from `since`, the previous lookup, to the end of this one."""

    lookup: Lookup
    following: Lookup
    since: float
    state: Interval
    members: Set[str]
    strangers: Set[str]  # they have never listed the node, and the node has never listed them

    def __post_init__(self) -> None:
        # The member list can change between its read and the DNS queries, so two reads must agree.
        views, node = (self.lookup, self.following), self.lookup.machine
        self.alive = self.lookup.alive & self.following.alive
        # A node notices its isolation before it has suspected each member.
        reached = [peer for peer in self.alive if not self.state.has(peer, *_CANNOT_CONNECT)
                   and (self.state.has_udp(node, peer) or self.state.has_tcp(node, peer))]
        # A node that has restarted also counts hosts that it does not list.
        self.has_majority = all(
            2 * len(reached) > len(view.live | view.dead | (self.members - view.left))
            for view in views)
        self.has_minority = all(len(view.live) <= len(view.dead) for view in views)

    def has_passing(self, tag: str) -> bool:
        return not self.lookup.answer(tag).isdisjoint(self.lookup.alive | self.following.alive)

    def needs_no_stale(self, tag: str) -> bool:
        return self.has_majority and not self.alive.isdisjoint(self.lookup.answer(tag))

    def needs_stale(self, tag: str) -> bool:
        return self.has_minority or not (
            self.lookup.answer(tag) & (self.lookup.live | self.following.live))


class _Series:
    """What one node answers about one backend, for one tag or without a tag."""

    def __init__(self, timeline: Timeline, history: History, node: str, backend: str,
                 tag: str) -> None:
        self._timeline, self._patience = timeline, history.patience
        self._has_discovery = history.has_shared_database
        self._reconnect_s = _RECONNECT_S + round_trips.RECONNECT * history.round_trip_s
        self._probe_s = _PROBE_S + round_trips.BACKEND_PROBE * history.round_trip_s
        self._sync_s = history.limit(_MARGIN_S, round_trips.RECONNECT)
        self._unsynced_since = self._syncable_since = math.inf
        self._has_http_checks = history.has_http_checks
        if history.has_http_checks:
            self._probe_s += round_trips.BACKEND_CHECK * history.round_trip_s
        self._has_reached = self._has_stored_reach = False
        self._reachable_since = self._storable_since = math.inf
        self._node, self._backend, self._tag = node, backend, tag
        self._reason: Reason | None = None
        self._is_enforced = self._has_answered = False
        self._deadline = self._right_since = self._wrong_since = math.inf
        self._healthy_at = self._stale_allowed_at = -math.inf

    def judge(self, moment: _Moment) -> Judgement:
        lookup, now = moment.lookup, moment.lookup.at
        if not moment.needs_no_stale(self._tag) or moment.state.has(self._node, State.DOWN):
            self._stale_allowed_at = lookup.until
        self._has_answered = not moment.state.has(self._node, State.STARTING) and (
            self._has_answered or bool(lookup.served))
        self._track_reach(moment)
        self._track_sync(moment)
        reason, within_s = self._expect(moment)
        if reason != self._reason:
            self._is_enforced &= (self._reason, reason) == (Reason.HEALTHY, Reason.NOT_DEAD_YET)
            self._reason = reason
            self._deadline = self._right_since = self._wrong_since = math.inf
        if not reason:
            return Judgement(lookup, self._tag, self._backend, None, False)
        deadline = now + within_s + _MARGIN_S * self._patience
        self._deadline = deadline if within_s == math.inf else min(self._deadline, deadline)
        is_right = (self._backend in lookup.answer(self._tag)) == reason.is_served
        is_settling = is_right and (reason != Reason.HEALTHY or self._backend in lookup.alive)
        if reason == Reason.NOT_NEEDED and within_s > 0:
            # A failed probe also removes the instance, before its time after a partition is over.
            is_settling &= not self._fails_probe(self._timeline.between(now - self._probe_s, now))
        self._right_since = min(self._right_since, now) if is_settling else math.inf
        self._wrong_since = math.inf if is_right else min(self._wrong_since, now)
        settle_s = 0 if reason in (Reason.NOT_NEEDED, Reason.LEFT) else _SETTLE_S
        self._is_enforced |= now >= min(self._deadline, self._right_since + settle_s)
        if is_settling and reason == Reason.HEALTHY:
            self._healthy_at = now
        # On a slow machine, a starved daemon can be declared dead for a moment.
        is_wrong = now >= self._wrong_since + _MARGIN_S * (self._patience - 1)
        return Judgement(lookup, self._tag, self._backend, reason if self._is_enforced else None,
                         self._is_enforced and is_wrong)

    def _track_reach(self, moment: _Moment) -> None:
        """A node repeats an HTTP check only where it has reached the member, and stores that."""
        state, ends, now = moment.state, (self._node, self._backend), moment.lookup.at
        is_reachable = (self._backend in moment.alive and state.has_udp(*ends)
                        and not state.drops(*ends, Traffic.SOME)
                        and not any(state.has(end, *_CANNOT_CONNECT) for end in ends))
        self._reachable_since = min(self._reachable_since, now) if is_reachable else math.inf
        self._has_reached |= now >= (
            self._reachable_since + _PING_S_PER_MEMBER * (len(moment.members) - 1))
        can_store = self._has_reached and self._has_answered and not (
            state.has(self._node, State.DOWN, State.DISK_FULL)
            or state.has(self._backend, State.WITHDRAWN))
        self._storable_since = min(self._storable_since, now) if can_store else math.inf
        self._has_stored_reach |= now >= self._storable_since + _STORE_S * self._patience
        if state.has(self._backend, State.WITHDRAWN):
            self._has_stored_reach = False  # the file drops the member's instance
        if state.has(self._node, State.WIPED, State.RETURNING):
            self._has_stored_reach = False
        if state.has(self._backend, State.RETURNING):
            self._has_reached = self._has_stored_reach = False
        if state.has(self._node, State.STARTING):
            self._has_reached = self._has_stored_reach

    def _track_sync(self, moment: _Moment) -> None:
        """Notes a start of the backend's daemon, until the node has had time for a sync."""
        state, ends, now = moment.state, (self._node, self._backend), moment.lookup.at
        if state.has(self._backend, State.STARTING) and self._node != self._backend:
            self._unsynced_since = moment.since
        can_sync = not any(state.has(end, *_CANNOT_CONNECT) for end in ends) and any(
            all(state.has_tcp(end, source) for end in ends)
            for source in moment.members if not state.has(source, *_CANNOT_CONNECT))
        self._syncable_since = min(self._syncable_since, now) if can_sync else math.inf
        if now >= self._syncable_since + self._sync_s:
            self._unsynced_since = math.inf

    def _may_lack_document(self, moment: _Moment) -> bool:
        """A large document needs TCP, and the node drops that of the previous process."""
        due = self._unsynced_since + self._sync_s
        return (moment.lookup.until >= self._unsynced_since + _OLD_DOCUMENT_S
                and self._syncable_since == math.inf
                and self._timeline.between(due, due).has(self._backend, State.LARGE_DOCUMENT))

    def _expect(self, moment: _Moment) -> Expectation:
        state, node, backend = moment.state, self._node, self._backend
        views = moment.lookup, moment.following
        if state.has(node, State.DOWN, State.EVICTED) or state.has(backend, State.EVICTED):
            return Expectation()
        if not moment.lookup.served and self._may_be_unready(moment):
            return Expectation()
        is_drained = (state.has(backend, State.DRAINED)
                      and not state.has(backend, State.DRAIN_PENDING))
        if is_drained and self._reason == Reason.DRAINED and self._is_enforced:
            return Expectation(Reason.DRAINED)  # also after the backend's death
        if backend in moment.lookup.live and self._may_lack_document(moment):
            self._healthy_at = -math.inf  # it cannot serve a stale instance either
            return Expectation()
        if self._is_connected(moment):
            has_tcp = state.has_tcp(node, backend)
            if is_drained and has_tcp and backend in moment.lookup.alive:
                return Expectation(Reason.DRAINED, self._reconnect_s)
            if state.has(backend, *_MAY_WITHDRAW):
                return Expectation()
            return Expectation(Reason.HEALTHY, self._reconnect_s if has_tcp else math.inf)
        if all(backend in view.live for view in views):
            was_served = self._reason in (Reason.HEALTHY, Reason.NOT_DEAD_YET)
            # A suspect can die and return between two reads of the member list.
            has_returned = backend in moment.lookup.suspect & moment.following.alive
            is_sure = was_served and not has_returned and self._is_unchanged(moment)
            return Expectation(Reason.NOT_DEAD_YET if is_sure else None)
        if any(backend in view.live or not view.live for view in views):
            return Expectation()
        return self._expect_of_lost(moment)

    def _expect_of_lost(self, moment: _Moment) -> Expectation:
        state, node, backend, lookup = moment.state, self._node, self._backend, moment.lookup
        if backend in lookup.left:
            return Expectation(Reason.LEFT, 0)
        if moment.needs_no_stale(self._tag):
            return Expectation(Reason.NOT_NEEDED, max(
                0, self._stale_allowed_at + _STALE_AFTER_RETURN_S - lookup.at))
        throughout = self._timeline.throughout(moment.since, lookup.until)
        if self._refuses(throughout):
            return Expectation(Reason.REFUSING, self._probe_s)
        repeats_check = self._has_reached or not self._has_http_checks
        if repeats_check and throughout.has(backend, State.CHECK_FAILS):
            return Expectation(Reason.FAILING, self._probe_s)
        # An unchecked instance must outnumber the passing ones. The test cannot see which other
        # instances are unchecked, so that is certain only if none passes.
        if not repeats_check and moment.has_passing(self._tag):
            return Expectation()
        if (moment.needs_stale(self._tag) and backend in lookup.dead & moment.following.dead
                and not state.has(backend, *_MAY_CHANGE) and not self._fails_probe(state)
                and not state.drops(node, backend, Traffic.SOME)):
            return Expectation(Reason.STALE,
                               self._probe_s if self._is_unchanged(moment) else math.inf)
        return Expectation()

    def _may_be_unready(self, moment: _Moment) -> bool:
        """A starting node answers once it has the others' services, or has nobody to ask."""
        node, state, peers = self._node, moment.state, moment.lookup.live - {self._node}
        if peers and not self._has_answered:
            return not any(state.has_tcp(node, peer) and not state.has(peer, State.DOWN)
                           for peer in peers)
        recently = self._timeline.between(moment.since - _NOT_READY_S, moment.since)
        return len(moment.alive) == 1 and recently.has(node, State.STARTING)

    def _refuses(self, state: Interval) -> bool:
        return (state.has(self._backend, State.PORT_CLOSED)
                or state.drops(self._node, self._backend, Traffic.TCP))

    def _fails_probe(self, state: Interval) -> bool:
        return self._refuses(state) or state.has(self._backend, State.CHECK_FAILS)

    def _is_unchanged(self, moment: _Moment) -> bool:
        """Whether the node has recently seen the instance pass, and cannot have other news."""
        since = self._timeline.between(self._healthy_at, moment.lookup.until)
        return (moment.lookup.at < self._healthy_at + _LOOK_BACK_S
                and not since.has(self._backend, *_MAY_CHANGE)
                and not since.has(self._node, State.STARTING))

    def _can_learn_address(self, moment: _Moment) -> bool:
        """Hosts that never met need discovery through the database, or a third member."""
        state, ends = moment.state, (self._node, self._backend)
        recently = self._timeline.between(moment.since - _DISCOVERY_S, moment.lookup.until)
        if self._has_discovery and not any(
                recently.has(end, State.NO_DATABASE, State.DOWN) for end in ends):
            return True
        return any(state.has_tcp(end, third) or state.has_udp(end, third)
                   for end in ends for third in moment.members - set(ends)
                   if not state.has(third, *_CANNOT_CONNECT))

    def _is_connected(self, moment: _Moment) -> bool:
        """Either protocol keeps a member alive, and so does a third member that relays."""
        state, ends = moment.state, (self._node, self._backend)
        if state.is_calm:
            return True
        if any(state.has(end, *_CANNOT_CONNECT) for end in ends):
            return False
        if (any(state.has(end, State.RETURNING) for end in ends)
                and self._backend not in moment.alive):
            return False
        if self._backend in moment.strangers and not self._can_learn_address(moment):
            return False
        return state.has_tcp(*ends) or state.has_udp(*ends) or any(
            all(state.has_udp(end, relay) and state.has_tcp(end, relay) for end in ends)
            and not state.has(relay, State.RETURNING, *_CANNOT_CONNECT)
            for relay in moment.lookup.alive)


def _judge_all(history: History) -> Iterator[Judgement]:
    timeline, lookups = Timeline(history), collections.defaultdict(list)
    met_at: dict[frozenset[str], float] = collections.defaultdict(lambda: math.inf)
    for lookup in history.all(Lookup):
        lookups[lookup.machine].append(lookup)
        for other in lookup.live | lookup.dead | lookup.left | {lookup.machine}:
            pair = frozenset((lookup.machine, other))
            met_at[pair] = min(met_at[pair], lookup.at)
    for node, own in lookups.items():
        series = {(backend, tag): _Series(timeline, history, node, backend, tag)
                  for backend in lookups for tag in ("", tag_of(backend))}
        for previous, lookup, following in zip(own[:1] + own, own, own[1:]):
            state = timeline.between(previous.at, lookup.until)
            members = {machine for machine in lookups if lookups[machine][0].at <= lookup.at
                       and not state.has(machine, State.EVICTED)}
            strangers = {other for other in members if met_at[frozenset((node, other))] > lookup.at}
            moment = _Moment(lookup, following, previous.at, state, members, strangers)
            for (backend, _), one in series.items():
                judgement = one.judge(moment)
                if {node, backend} <= members and not state.has(node, State.DOWN):
                    yield judgement


@functools.lru_cache(maxsize=1)
def judgements(history: History) -> Sequence[Judgement]:
    """One for each answer of a running member and each backend. The history must be complete."""
    return list(_judge_all(history))
