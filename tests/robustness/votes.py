"""Decides when locks must be available, and to which machines."""

import collections
import dataclasses
import functools
from collections.abc import Sequence, Set

import round_trips
from history import (AddressProbe, History, Lease, Lookup, Period, Published, State, VoterChange,
                     VoterView)
from timeline import Exempt, Timeline

# An exemption ends early when the machine gets a lock again.
EXEMPTIONS = {State.DOWN: 5, State.CLOCK_BEHIND: 5, State.RETURNING: 5, State.DISK_FULL: 5,
              State.EVICTED: 0, State.VOTER_RESET: 60, State.KEY_WITHHELD: 5}
_RECONNECT_S = 3
_HANDOVER_S = 5  # a lease expires, and a client asks again
_MARGIN_S = 3


class Votes:
    """Derives from the test's own actions which machines must have a vote.

    A wiped or replaced voter must have its vote again after one window in which all voters were
    connected, and most had a vote. It has the vote earlier if it says so.
    """

    def __init__(self, history: History) -> None:
        # Each window has the machines that reached most votes throughout.
        self.windows: list[tuple[float, float, set[str]]] = []
        self._views = history.all(VoterView)
        self._wiped = Exempt(history, {State.WIPED: 0})
        # By machine: it had its vote at some time between these two.
        self._restorations: dict[str, list[tuple[float, float]]] = collections.defaultdict(list)
        self._names = {message.machine: message.name for message in history.all(Published)}
        changes = history.all(VoterChange)
        self._changes = [self._with_effective_time(change, changes, history.all(Period))
                         for change in changes if self._took_effect(change, changes)]
        for view in self._views:
            if view.states.get(self._names.get(view.machine, view.machine)) == "voting":
                self._restorations[view.machine].append((view.at, view.at))
        self._timeline, lookups = Timeline(history), history.all(Lookup)
        self._machines = {lookup.machine for lookup in lookups}
        grants = collections.defaultdict(list)
        for lease in history.all(Lease):
            grants[lease.machine].append(lease.at)
        exempt = Exempt(history, EXEMPTIONS, grants)
        length = _HANDOVER_S + history.limit(_MARGIN_S, round_trips.LOCK_HANDOVER)
        if history.all(AddressProbe):
            length += round_trips.VIP_TTL * history.round_trip_s
        for at in range(int(max((lookup.at for lookup in lookups), default=0) - length)):
            self._add_window(at, at + length, {
                machine for machine in self._machines
                if not exempt.covers(machine, at, at + length)})

    def _with_effective_time(self, change: VoterChange, changes: Sequence[VoterChange],
                             periods: Sequence[Period]) -> VoterChange:
        """A frozen daemon runs a timed-out command when it resumes."""
        for period in periods:
            if ((period.machine, period.state) == (change.machine, State.DOWN)
                    and period.at <= change.until < period.until
                    and not self._took_effect(change, changes, by=period.until)):
                return dataclasses.replace(change, at=period.until, until=period.until)
        return change

    def _took_effect(self, change: VoterChange, changes: Sequence[VoterChange],
                     by: float = float("inf")) -> bool:
        """A failed command counts if a member reports its new list, or an unfinished change."""
        end = min((later.at for later in changes if later.succeeded and later.at > change.until),
                  default=float("inf"))
        earlier = [self.names(one.voters) for one in changes
                   if one.succeeded and one.until < change.at]
        is_new = self.names(change.voters) not in earlier[-1:]
        return change.succeeded or any(
            is_new and view.states.keys() == self.names(change.voters)
            or {"changing", "resetting"} & {*view.states.values()}
            for view in self._views if change.at <= view.at <= min(end, by))

    def _add_window(self, at: float, until: float, working: Set[str]) -> None:
        start, lists = at - _RECONNECT_S, self.possible_lists(at, until)
        state = self._timeline.between(start, until)
        peers = {one: {other for other in working if state.has_udp(one, other) and (
            state.has_tcp(one, other) or self._has_met(one, other, at))
        } for one in working}
        connected = {machine for machine in working
                     if all(self.has_majority(change, at, peers[machine]) for change in lists)}
        if lists and connected:
            self.windows.append((at, until, connected))
            if all(self.names(change.voters) <= self.names(peers[machine])
                   for change in lists for machine in connected):
                for machine in connected:
                    self._restorations[machine].append((at, until))

    def _has_met(self, machine: str, voter: str, at: float) -> bool:
        """Two daemons need TCP to meet. After that, locks need only UDP."""
        views = [view for view in self._views if view.machine == machine and view.at <= at]
        if not views or views[-1].states.get(self._names.get(voter, voter)) != "voting":
            return False
        since = self._timeline.between(views[-1].at, at)
        return not since.has(machine, State.DOWN) and not since.has(voter, State.DOWN)

    def can_grant(self, at: float) -> bool:
        """Whether some machine reaches most votes of a list that may be in force."""
        state = self._timeline.between(at, at)
        running = {machine for machine in self._machines
                   if not state.has(machine, State.DOWN, State.EVICTED, State.DISK_FULL)}
        return any(self.has_majority(change, at, {peer for peer in running
                                                  if state.has_udp(machine, peer)})
                   for change in self.possible_lists(at, at) for machine in running)

    def names(self, machines: Set[str]) -> set[str]:
        return {self._names.get(machine, machine) for machine in machines}

    def possible_lists(self, at: float, until: float) -> list[VoterChange]:
        """The last successful change, and later ones, unless the members report which has won."""
        settled = [change.at for change in self._changes if change.succeeded and change.until < at]
        lists = [change for change in self._changes
                 if settled and change.until >= max(settled) and change.at < until]
        if len(lists) < 2 or (end := max(change.until for change in lists)) > at:
            return lists
        working = [view.states.keys() for view in self._views if end < view.at <= until
                   and 2 * [*view.states.values()].count("voting") > len(view.states)]
        return [change for change in lists if self.names(change.voters) in working] or lists

    def has_majority(self, change: VoterChange, at: float, among: Set[str]) -> bool:
        def has_vote(machine: str) -> bool:
            if machine in change.voters and not self._wiped.covers(machine, change.at, at):
                return True
            return any(change.at <= start and end <= at
                       and not self._wiped.covers(machine, start, at)
                       for start, end in self._restorations[machine])

        voting = set(filter(has_vote, among))
        return len(self.names(voting) & self.names(change.voters)) > len(change.voters) / 2


votes_of = functools.lru_cache(maxsize=1)(Votes)  # the history must be complete
