"""Measures the bytes that nodes send under packet loss and partial partitions."""

import time
from collections.abc import Callable
from typing import Any, NamedTuple

from comparing.plan import Plan
from comparing.results import Run


class Fault(NamedTuple):
    key: str
    title: str
    begin: Callable[[Any], Any] | None  # receives the HostNetwork


def _last_two(network: Any) -> range:
    return range(network.count)[-2:]


def _bridge(network: Any, bridges: int) -> None:
    """The last hosts reach everyone. The others form two halves that cannot reach each other."""
    others = range(network.count - bridges)
    for left in others[:len(others) // 2]:
        for right in others[len(others) // 2:]:
            network.cut_one_way(left, right)
            network.cut_one_way(right, left)


FAULTS = [
    Fault("none", "None", None),
    Fault("loss", "All lose 30% of their packets", lambda network: network.lose_packets(30)),
    Fault("outbound", "2 lose 80% outbound",
          lambda network: network.lose_packets(80, senders=_last_two(network))),
    Fault("inbound", "2 lose 80% inbound",
          lambda network: network.lose_packets(80, receivers=_last_two(network))),
    Fault("two_bridges", "Halves, connected by 2 members", lambda network: _bridge(network, 2)),
    Fault("one_bridge", "Halves, connected by 1 member", lambda network: _bridge(network, 1)),
]


def measure(fault: Fault, plan: Plan, cluster: Any, network: Any) -> Run:
    time.sleep(plan.daemon_rest_s)
    if fault.begin:
        fault.begin(network)
        network.apply()
    before, began = network.sent_bytes(), time.monotonic()
    time.sleep(plan.fault_s)
    rate = (network.sent_bytes() - before) / (time.monotonic() - began) / network.count
    deaths = sum(event.kind == "dead" for event in cluster.events(began))
    if fault.begin and network.taken() == 0:
        raise OSError("the fault dropped no packet")
    network.heal()  # saves CPU time for the clusters that still measure
    return {"bytes": rate, "deaths": deaths}
