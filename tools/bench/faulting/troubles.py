"""Measures how soon the other nodes detect a fault at one node, for each node in turn."""

import os
import random
import signal
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple, Protocol

from comparing.plan import Plan
from comparing.results import Figure, Run, median, over, rank

KNOWN_S_MAX = 45
HEAL_S_MAX = 60
_REJOIN_S = 4
_REJOINS_MAX = 2  # at a time; more would add load to a machine that is already behind
WATCH_S = 4  # a node that was paused may be declared dead after it resumes
POLL_S = 0.2  # the times come from the events, so slow polling does not change them


class Event(Protocol):
    at: float
    observer: str
    kind: str
    member: str


class Cluster(Protocol):
    """The interface that this module needs from the classes in faulting.clusters."""

    names: list[str]

    def kill(self, node: int) -> None: ...
    def start_node(self, node: int) -> None: ...
    def rejoin(self, node: int) -> None: ...
    def pid(self, node: int) -> int: ...
    def events(self, since: float) -> list[Event]: ...
    def alive_at(self, observer: str) -> set[str]: ...
    def all_see(self, members: Sequence[str]) -> bool: ...
    def wait(self, condition: Callable[[], Any], limit_s: float, step_s: float) -> bool: ...


class Hosts(Protocol):
    """The interface that this module needs from host_network.HostNetwork."""

    def apply(self) -> None: ...
    def heal(self) -> None: ...
    def partition(self, *groups: Sequence[int]) -> None: ...
    def drop_all(self, host: int, arriving: bool) -> None: ...
    def plug(self, host: int, into_switch: bool) -> None: ...


Act = Callable[[Cluster, Hosts, int], None]


class Trouble(NamedTuple):
    """A fault at one node. With `seconds`, it ends after that time and should cause no death.
    Otherwise it lasts until all other nodes detect it.
    """

    key: str
    title: str
    begin: Act
    end: Act
    seconds: float | None = None


class Trial(NamedTuple):
    known: float | None  # seconds until all others had declared the node dead
    deaths: int          # how many of them did
    innocents: int       # deaths of any other member
    healed: bool         # all nodes saw each other again


def _rules(cut: Callable[[Hosts, int], None]) -> Act:
    def begin(_cluster: Cluster, network: Hosts, node: int) -> None:
        cut(network, node)
        network.apply()
    return begin


def _heal(_cluster: Cluster, network: Hosts, _node: int) -> None:
    network.heal()


def _send(number: signal.Signals) -> Act:
    return lambda cluster, _network, node: os.kill(cluster.pid(node), number)


TROUBLES = [
    Trouble("killed", "Process killed (`kill -9`)",
            lambda cluster, _network, node: cluster.kill(node),
            lambda cluster, _network, node: cluster.start_node(node)),
    Trouble("unplugged", "Switch port goes down",
            lambda _cluster, network, node: network.plug(node, False),
            lambda _cluster, network, node: network.plug(node, True)),
    Trouble("deaf", "Inbound traffic is dropped",
            _rules(lambda network, node: network.drop_all(node, arriving=True)), _heal),
    Trouble("stopped", "Process stopped (SIGSTOP)", _send(signal.SIGSTOP), _send(signal.SIGCONT)),
    Trouble("paused", "Process stopped for 4 s",
            _send(signal.SIGSTOP), _send(signal.SIGCONT), seconds=4),
]


def attempt(trouble: Trouble, cluster: Cluster, network: Hosts, node: int) -> Trial:
    name = cluster.names[node]
    others = [other for other in cluster.names if other != name]
    time.sleep(random.uniform(2, 4))  # avoids being in step with any node's timers
    began = time.monotonic()
    trouble.begin(cluster, network, node)
    if trouble.seconds:
        time.sleep(trouble.seconds)
    else:
        cluster.wait(lambda: figures(cluster.events(began), began, name, others).known,
                     KNOWN_S_MAX, POLL_S)
    ended = time.monotonic()
    trouble.end(cluster, network, node)
    if trouble.seconds:
        time.sleep(WATCH_S)
    cluster.rejoin(node)
    healed = reunite(cluster)
    events = [event for event in cluster.events(began) if trouble.seconds or event.at < ended]
    return figures(events, began, name, others)._replace(healed=healed)


def reunite(cluster: Cluster) -> bool:
    """Waits until all list all. A peer that missed a broadcast joins again, which saves 30 s."""
    deadline = time.monotonic() + HEAL_S_MAX
    while not cluster.wait(lambda: cluster.all_see(cluster.names), _REJOIN_S, POLL_S):
        if time.monotonic() > deadline:
            return False
        lagging = [node for node, name in enumerate(cluster.names)
                   if len(cluster.alive_at(name)) < len(cluster.names)]
        for node in random.sample(lagging, min(len(lagging), _REJOINS_MAX)):
            cluster.rejoin(node)
    return True


def play(trouble: Trouble, cluster: Cluster, network: Hosts, plan: Plan) -> list[Trial]:
    """Each trial has a new victim, because sotto delays the events of a member that flaps."""
    runs: list[Trial] = []
    deadline = time.monotonic() + plan.trials_s
    for node in range(min(plan.trials, len(cluster.names))):
        runs.append(attempt(trouble, cluster, network, node))
        if not runs[-1].healed or time.monotonic() > deadline:
            break
    return runs


def figures(events: Iterable[Event], began: float, name: str, others: Sequence[str]) -> Trial:
    """Evaluates the events since `began`, when the fault at node `name` started."""
    first: dict[str, float] = {}
    innocents = 0
    for event in events:
        if event.kind != "dead" or event.observer == name:
            continue
        if event.member == name:
            first.setdefault(event.observer, event.at)
        else:
            innocents += 1
    known = round(max(first.values()) - began, 2) if set(first) >= set(others) else None
    return Trial(known, len(first), innocents, True)


def summarise(trouble: Trouble, trials: Sequence[Trial]) -> Run:
    run: Run = {"trials": len(trials), "false_deaths": sum(trial.innocents for trial in trials)}
    if trouble.seconds:
        run["fatal_trials"] = sum(trial.deaths > 0 for trial in trials)
    else:
        times: list[Figure] = [over(KNOWN_S_MAX) if trial.known is None else trial.known
                               for trial in trials]
        run.update(median_s=median(times), worst_s=max(times, key=rank))
    if not all(trial.healed for trial in trials):
        run["recovery_s"] = over(HEAL_S_MAX)
    return run


def measure(trouble: Trouble, plan: Plan, cluster: Cluster, network: Hosts) -> Run:
    return summarise(trouble, play(trouble, cluster, network, plan))
