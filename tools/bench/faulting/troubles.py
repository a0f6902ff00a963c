"""How soon the others know of a trouble at one node, at each node of a cluster in turn."""

import os
import random
import signal
import statistics
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple, Protocol

KNOWN_S_MAX = 45
HEAL_S_MAX = 60


class Event(Protocol):
    at: float
    observer: str
    kind: str
    member: str


class Cluster(Protocol):
    """What is asked of one of faulting.clusters."""

    names: list[str]

    def kill(self, node: int) -> None: ...
    def start_node(self, node: int) -> None: ...
    def rejoin(self, node: int) -> None: ...
    def pid(self, node: int) -> int: ...
    def events(self, since: float) -> list[Event]: ...
    def all_see(self, members: Sequence[str]) -> bool: ...
    def wait(self, condition: Callable[[], Any], limit_s: float) -> bool: ...


class Hosts(Protocol):
    """What is asked of faulting.hosts.HostNetwork."""

    def apply(self) -> None: ...
    def heal(self) -> None: ...
    def drop_all(self, host: int, arriving: bool) -> None: ...
    def refuse_arriving(self, host: int) -> None: ...
    def plug(self, host: int, into_switch: bool) -> None: ...


Act = Callable[[Cluster, Hosts, int], None]


class Trouble(NamedTuple):
    """With `seconds` it ends by itself then, and nobody should have been called dead for it; else
    it lasts until all others know.
    """

    key: str
    title: str
    what: str
    begin: Act
    end: Act
    seconds: float | None = None


class Run(NamedTuple):
    known: float | None  # seconds until all others had called the node dead
    deaths: int          # how many of them did
    innocents: int       # deaths of anybody else
    healed: bool         # all saw all again


def _rules(cut: Callable[[Hosts, int], None]) -> Act:
    def begin(_cluster: Cluster, network: Hosts, node: int) -> None:
        cut(network, node)
        network.apply()
    return begin


def _heal(_cluster: Cluster, network: Hosts, _node: int) -> None:
    network.heal()


def _send(number: signal.Signals) -> Act:
    return lambda cluster, _network, node: os.kill(cluster.pid(node), number)


def _silence(network: Hosts, node: int) -> None:
    network.drop_all(node, arriving=True)
    network.drop_all(node, arriving=False)


TROUBLES = [
    Trouble("killed", "process killed", "`kill -9`",
            lambda cluster, _network, node: cluster.kill(node),
            lambda cluster, _network, node: cluster.start_node(node)),
    Trouble("unplugged", "cable pulled", "the host's switch port goes down",
            lambda _cluster, network, node: network.plug(node, False),
            lambda _cluster, network, node: network.plug(node, True)),
    Trouble("silenced", "firewall drops", "the host drops all traffic",
            _rules(_silence), _heal),
    Trouble("deaf", "inbound loss", "the host drops inbound traffic",
            _rules(lambda network, node: network.drop_all(node, arriving=True)), _heal),
    Trouble("mute", "outbound loss", "the host's outbound traffic is lost",
            _rules(lambda network, node: network.drop_all(node, arriving=False)), _heal),
    Trouble("refusing", "firewall rejects", "the host answers with TCP resets and ICMP port "
            "unreachable",
            _rules(lambda network, node: network.refuse_arriving(node)), _heal),
    Trouble("stopped", "process stopped", "SIGSTOP",
            _send(signal.SIGSTOP), _send(signal.SIGCONT)),
    Trouble("paused", "process stopped for 4 s", "SIGSTOP, and SIGCONT after 4 s",
            _send(signal.SIGSTOP), _send(signal.SIGCONT), seconds=4),
]


def play(trouble: Trouble, cluster: Cluster, network: Hosts, turns: int) -> list[Run]:
    """One node after the other has it, `turns` of them, or until the cluster does not heal."""
    runs: list[Run] = []
    for node, name in enumerate(cluster.names[:turns]):
        others = [other for other in cluster.names if other != name]
        time.sleep(random.uniform(2, 4))  # not in step with anybody's timers
        began = time.monotonic()
        trouble.begin(cluster, network, node)
        if trouble.seconds:
            time.sleep(trouble.seconds)
        else:
            cluster.wait(lambda: figures(cluster.events(began), began, name, others).known,
                         KNOWN_S_MAX)
        ended = time.monotonic()
        trouble.end(cluster, network, node)
        cluster.rejoin(node)
        healed = cluster.wait(lambda: cluster.all_see(cluster.names), HEAL_S_MAX)
        # A node that was stopped for a moment may be called dead for it when it runs again.
        events = [event for event in cluster.events(began) if trouble.seconds or event.at < ended]
        runs.append(figures(events, began, name, others)._replace(healed=healed))
        if not healed:
            break
    return runs


def figures(events: Iterable[Event], began: float, name: str, others: Sequence[str]) -> Run:
    """What was said since `began`, the moment of the trouble at `name`."""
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
    return Run(known, len(first), innocents, True)


def cell(runs: Sequence[Run], is_passing: bool) -> str:
    """One program's figures in the table."""
    if not runs:
        return "not run"
    if is_passing:
        text = f"dead in {sum(run.deaths > 0 for run in runs)} of {len(runs)}"
    else:
        known = sorted(run.known for run in runs if run.known is not None)
        text = "never" if not known else f"{statistics.median(known):.1f} / {known[-1]:.1f}"
        if known and len(known) < len(runs):
            text += f", {len(runs) - len(known)} of {len(runs)} not detected by all"
    innocents = sum(run.innocents for run in runs)
    text += f"; {innocents} false deaths" if innocents else ""
    split = sum(not run.healed for run in runs)
    return text + (f"; {split} not recovered after {HEAL_S_MAX} s" if split else "")


def section(results: dict[str, list[Run]], sizes: Iterable[int]) -> list[str]:
    """The part of the page. results: {"key/nodes/program": runs}."""
    times = max((len(runs) for runs in results.values()), default=0)
    lines = ["### Time to detect a failed node", "",
             f"Median / maximum seconds until all other nodes declared the node dead, over {times} "
             "trials. The fault moves from node to node, and both programs run at the same time. "
             f"A trial is abandoned after {KNOWN_S_MAX} s.", "",
             "| fault | method | nodes | serf | sotto |", "|---|---|---|---|---|"]
    for trouble in TROUBLES:
        for nodes in sizes:
            cells = [cell(results.get(f"{trouble.key}/{nodes}/{program}", []),
                          trouble.seconds is not None) for program in ("serf", "sotto")]
            row = [trouble.title, trouble.what, str(nodes), *cells]
            lines.append("| " + " | ".join(row) + " |")
    return lines
