"""False suspicions, traffic and the detection of a lost host, beside serf."""

# mypy: allow-untyped-calls

import contextlib
import random
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple, TypeVar

from distant_sites.rows import Plan, Row, cell, ratio_of
from faulting.clusters import Cluster, Serf, Sotto
from local_cluster import temporary_directory
from site_network import Link, SiteNetwork
from waiting import wait_for

_SITES = "aabbc"
_SETTLE_S = 45
_BETWEEN_LOSSES_S = 15

Result = TypeVar("Result")


class _Idle(NamedTuple):
    suspicions_a_minute: float
    deaths: int
    bytes_a_second: float


def _await_members(cluster: Cluster, names: list[str]) -> None:
    wait_for(f"{type(cluster).__name__} lists exactly {names}",
             lambda: bool(cluster.all_see(names)), 90, interval_s=0.02)


def _beside_serf(link: Link, measure: Callable[[SiteNetwork, Cluster], Result],
                 pairs: int = 1) -> list[Result]:
    """Measures sotto and serf at the same time, each on its own network. The results alternate."""
    def run(kind: type[Cluster]) -> Result:
        with SiteNetwork(_SITES) as network, temporary_directory() as folder:
            network.set_all_links(link)
            addresses = [network.ip(host) for host in range(network.count)]
            with contextlib.closing(kind(folder, addresses, network.command)) as cluster:
                cluster.launch()
                _await_members(cluster, cluster.names)
                result = measure(network, cluster)
                cluster.check()
                return result

    with ThreadPoolExecutor(2 * pairs) as pool:
        return list(pool.map(run, (Sotto, Serf) * pairs))


def suspicions(plan: Plan) -> Iterator[Row]:
    def watch(network: SiteNetwork, cluster: Cluster) -> _Idle:
        time.sleep(_SETTLE_S)
        start, sent, seconds = time.monotonic(), network.sent_bytes(), 60 * plan.rounds
        time.sleep(seconds)
        kinds = [event.kind for event in cluster.events(start)]
        return _Idle(kinds.count("suspected") / plan.rounds, kinds.count("dead"),
                     (network.sent_bytes() - sent) / network.count / seconds)

    ours, serf = _beside_serf(Link(600, loss_percent=1), watch)
    yield Row("False suspicions a minute at 600 ms and 1% loss",
              f"{ours.suspicions_a_minute:.1f}, {ours.deaths} deaths", "under 1",
              ours.suspicions_a_minute < 1 and not ours.deaths,
              f"serf: {serf.suspicions_a_minute:.1f}, {serf.deaths} deaths")
    ratio = ours.bytes_a_second / serf.bytes_a_second
    yield Row("Traffic per node on those links", f"{ours.bytes_a_second:,.0f} B/s", "at most 1 ×",
              ratio <= 1, f"serf: {serf.bytes_a_second:,.0f} B/s", ratio)


def _lose_host(network: SiteNetwork, cluster: Cluster, host: int) -> float:
    time.sleep(_BETWEEN_LOSSES_S + random.random())
    network.plug(host, False)
    start = time.monotonic()
    cluster.kill(host)
    _await_members(cluster, [name for name in cluster.names if name != cluster.names[host]])
    seconds = time.monotonic() - start
    network.plug(host, True)
    cluster.start_node(host)
    _await_members(cluster, cluster.names)
    return seconds


def detection(plan: Plan) -> Iterator[Row]:
    def trials(network: SiteNetwork, cluster: Cluster) -> list[float]:
        return [_lose_host(network, cluster, trial % network.count)
                for trial in range(3 * plan.rounds)]

    runs = _beside_serf(Link(80), trials, pairs=3)
    ours, serf = ([seconds for run in runs[first::2] for seconds in run] for first in (0, 1))
    ratio = ratio_of(ours, serf)
    yield Row("All detect a lost host at 80 ms", cell(ours, "s"), "0.6 ×, within 0.1", ratio <= 0.7,
              f"serf: {cell(serf, 's')}", ratio)
