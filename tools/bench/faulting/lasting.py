"""Network faults that last about a minute among six hosts, and the figures of one run."""

import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from comparing.plan import Plan
from comparing.results import Figure, Run, over
from faulting.troubles import POLL_S, Event

VICTIM = 5
OTHERS = range(5)


class Fault(NamedTuple):
    key: str
    title: str
    begin: Callable[[Any], Any]  # receives the HostNetwork
    victim: int | None = VICTIM
    sides: tuple[tuple[int, ...], ...] = ()
    is_unreachable: bool = False  # the others should declare the victim dead
    is_alone: bool = False  # the victim should notice that it is isolated


def _one_peer(network: Any) -> None:
    for other in OTHERS[:-1]:
        network.cut_one_way(other, VICTIM)
        network.cut_one_way(VICTIM, other)


_HALVES = ((0, 1, 2), (3, 4, 5))
FAULTS = [
    Fault("split", "Partition into halves", lambda network: network.partition(*_HALVES),
          victim=None, sides=_HALVES),
    Fault("isolated", "One node is cut off", lambda network: network.partition(OTHERS, [VICTIM]),
          is_unreachable=True, is_alone=True),
    Fault("one_peer", "One node reaches only one other", _one_peer),
    Fault("deaf", "One node receives nothing",
          lambda network: network.drop_all(VICTIM, arriving=True),
          is_unreachable=True, is_alone=True),
    Fault("mute", "All that one node sends is lost",
          lambda network: network.drop_all(VICTIM, arriving=False),
          is_unreachable=True, is_alone=True),
    Fault("refused_udp", "One node's UDP sends fail (EPERM)",
          lambda network: network.refuse_sends(VICTIM, "udp")),
    Fault("refused", "All sends of one node fail (EPERM)",
          lambda network: network.refuse_sends(VICTIM, "{ tcp, udp }"), is_unreachable=True),
    Fault("loss30", "30% of all datagrams are lost", lambda network: network.lose_datagrams(30),
          victim=None),
    Fault("loss50", "50% of all datagrams are lost", lambda network: network.lose_datagrams(50),
          victim=None),
]


def figures(fault: Fault, names: Sequence[str], events: Iterable[Event], began: float,
            fault_s: float) -> Run:
    """Only what was logged during the fault counts."""
    victim = None if fault.victim is None else names[fault.victim]
    others = [name for name in names if name != victim]
    parted = [(names[a], names[b]) for side in fault.sides for a in side
              for b in range(len(names)) if b not in side]
    during = [event for event in events if event.at < began + fault_s]
    deaths = [(event.observer, event.member) for event in during if event.kind == "dead"]

    def time_until(kind: str, pairs: Iterable[tuple[str, str | None]]) -> Figure:
        """Seconds until each observer had logged this about its member."""
        firsts = [next((event.at for event in during
                        if (event.kind, event.observer, event.member) == (kind, *pair)), None)
                  for pair in pairs]
        return over(fault_s) if None in firsts else max(filter(None, firsts)) - began

    run: Run = {"false_deaths": sum(victim not in pair and pair not in parted for pair in deaths),
                "refutations": sum(event.kind == "refuted" for event in during)}
    if parted:
        run["detected_s"] = time_until("dead", parted)
    if victim:
        run["victim_deaths"] = sum(member == victim for _, member in deaths)
        run["victim_returns"] = sum(event.kind == "alive" and event.member == victim
                                    and event.observer != victim for event in during)
        run["deaths_by_victim"] = sum(observer == victim for observer, _ in deaths)
    if fault.is_unreachable:
        run["detected_s"] = time_until("dead", [(other, victim) for other in others])
    if victim and fault.is_alone:
        run["isolated_s"] = time_until("isolated", [(victim, victim)])
        run["emptied_s"] = time_until("dead", [(victim, other) for other in others])
    return run


def measure(fault: Fault, plan: Plan, cluster: Any, network: Any) -> Run:
    began = time.monotonic()
    fault.begin(network)
    network.apply()
    time.sleep(plan.fault_s)
    if network.taken() == 0:
        raise OSError("the fault dropped no packet")
    run = figures(fault, cluster.names, cluster.events(began), began, plan.fault_s)
    if cluster.title == "serf":
        run.pop("isolated_s", None)  # serf has no such state
    return {**run, "recovery_s": recover(plan, cluster, network)}


def recover(plan: Plan, cluster: Any, network: Any) -> Figure:
    """Ends the fault, and returns the seconds until all nodes list each other."""
    lifted = time.monotonic()
    network.heal()
    if not cluster.wait(lambda: cluster.all_see(cluster.names), plan.recovery_s, POLL_S):
        return over(plan.recovery_s)
    returns = (event.at - lifted for event in cluster.events(lifted) if event.kind == "alive")
    return float(max(returns, default=0))
