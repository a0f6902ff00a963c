"""Cuts many hosts off at one instant, and measures how soon each side lists only itself."""

import os
import random
import signal
import threading
import time
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from comparing.plan import LIMIT_S, Plan
from comparing.results import Figure, Run, over, rank
from faulting.troubles import POLL_S, Event

# Each fault causes a burst of CPU load, so the clusters of a batch start their faults in turn.
_TURN = threading.Lock()
_TURN_S = 5


class Split(NamedTuple):
    key: str
    title: str
    hosts: int
    small: int  # the size of the side without the contacts
    is_rest_lost: bool = False  # only the small side keeps running
    heals: bool = False


SPLITS = [
    Split("ten_lost", "10 of 16 hosts are lost", 16, 6, is_rest_lost=True),
    Split("halves", "32 hosts are split in halves", 32, 16, heals=True),
    Split("two", "2 of 32 hosts are split off", 32, 2),
]


def time_until_correct(side: Sequence[str], names: Sequence[str], events: Iterable[Event],
                       began: float) -> Figure:
    """Seconds until all nodes of the side list exactly that side, at the same time."""
    wrong = {(observer, member) for observer in side for member in names if member not in side}
    for event in events:
        if event.observer in side and event.kind in ("alive", "dead"):
            if (event.kind == "alive") == (event.member in side):
                wrong.discard((event.observer, event.member))
            else:
                wrong.add((event.observer, event.member))
        if not wrong and event.at - began <= LIMIT_S:
            return event.at - began
    return over(LIMIT_S)


def _recover(plan: Plan, cluster: Any, network: Any) -> Figure:
    """Ends the fault, and returns the seconds until all nodes list each other."""
    lifted = time.monotonic()
    network.heal()
    if not cluster.wait(lambda: cluster.all_see(cluster.names), plan.recovery_s, POLL_S):
        return over(plan.recovery_s)
    returns = (event.at - lifted for event in cluster.events(lifted) if event.kind == "alive")
    return float(max(returns, default=0))


def measure(split: Split, plan: Plan, cluster: Any, network: Any) -> Run:
    names, large = cluster.names, split.hosts - split.small
    sides = [names[large:]] if split.is_rest_lost else [names[large:], names[:large]]
    with _TURN:
        time.sleep(_TURN_S + random.random())
    if not cluster.wait(lambda: cluster.all_see(names), LIMIT_S, POLL_S):
        raise OSError("the cluster was incomplete before the fault")
    network.partition(range(large), range(large, split.hosts))
    began = time.monotonic()
    network.apply()
    for node in range(large) if split.is_rest_lost else ():
        os.kill(cluster.pid(node), signal.SIGSTOP)
    cluster.wait(lambda: all(map(cluster.all_see, sides)), LIMIT_S, POLL_S)
    times = [time_until_correct(side, names, cluster.events(began), began) for side in sides]
    run: Run = {"detected_s": max(times, key=rank)}
    if large > split.small and not split.is_rest_lost:
        run["large_s"] = times[1]
    if split.heals and cluster.title != "memberlist":  # it leaves reconnecting to the application
        run["recovery_s"] = _recover(plan, cluster, network)
    run["false_deaths"] = sum(event.observer in side and event.member in side for side in sides
                              for event in cluster.events(began) if event.kind == "dead")
    return run
