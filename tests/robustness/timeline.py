"""Tells from the history which states and network faults applied at a time."""

import collections
from collections.abc import Mapping, Sequence

from history import EVERY_MACHINE, Block, History, Period, State, Traffic

Exemptions = Mapping[State, float]


class Exempt:
    """The times in which each machine is exempt."""

    def __init__(self, history: History, exemptions: Exemptions,
                 recoveries: Mapping[str, Sequence[float]] | None = None) -> None:
        """After a state has ended, the machine's next recovery ends the exemption early."""
        self._times = []
        for period in history.all(Period):
            if period.state in exemptions:
                ends = [at for at in (recoveries or {}).get(period.machine, ())
                        if at > period.until]
                ends.append(period.until + exemptions[period.state] * history.patience)
                self._times.append((period.machine, period.at, min(ends)))

    def covers(self, machine: str, at: float, until: float) -> bool:
        return any(name in (machine, EVERY_MACHINE) and start <= until and at <= end
                   for name, start, end in self._times)


class Interval:
    """Everything that applied at some moment between two times."""

    def __init__(self, periods: Sequence[Period], blocks: Sequence[Block], at: float,
                 until: float) -> None:
        self._states = collections.defaultdict(set)
        self._blocked = collections.defaultdict(set)
        for period in periods:
            if period.at <= until and at <= period.until:
                self._states[period.machine].add(period.state)
        for block in blocks:
            if block.at <= until and at <= block.until:
                for link in block.links:
                    self._blocked[frozenset(link)].add(block.traffic)
        self.is_calm = not self._states and not self._blocked

    def has(self, machine: str, *states: State) -> bool:
        own, common = self._states[machine], self._states[EVERY_MACHINE]
        return bool(own or common) and not (own | common).isdisjoint(states)

    def drops(self, one: str, other: str, *traffic: Traffic) -> bool:
        """Whether the network drops such traffic in either direction."""
        blocked = self._blocked[frozenset((one, other))]
        return bool(blocked) and not blocked.isdisjoint((Traffic.ALL, *traffic))

    def has_udp(self, one: str, other: str) -> bool:
        return not self.drops(one, other, Traffic.GOSSIP, Traffic.UDP)

    def has_tcp(self, one: str, other: str) -> bool:
        return not self.drops(one, other, Traffic.GOSSIP, Traffic.TCP)


class Timeline:
    def __init__(self, history: History) -> None:
        self._periods, self._blocks = history.all(Period), history.all(Block)

    def between(self, at: float, until: float) -> Interval:
        return Interval(self._periods, self._blocks, at, until)

    def throughout(self, at: float, until: float) -> Interval:
        """Only what began before `at`, and ended after `until`."""
        return self.between(until, at)
