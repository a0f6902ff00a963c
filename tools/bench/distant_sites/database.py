"""The idle poll and a key rotation, on a member that is far from PostgreSQL."""

import contextlib
import socket
import statistics
import struct
import time
from collections.abc import Iterator

from distant_sites.rows import Plan, Row, cell
from local_cluster import Cluster
from site_cluster import cluster_at, formed_on_postgres
from site_network import Link, SiteNetwork
from waiting import Failure

_ROUND_TRIP_MS = 80
_FAR = 2
_SETTLE_S = 15
_POSTGRES_PORT = 5432
_ETH_P_ALL, _ETH_P_IP = 0x3, 0x800
_BETWEEN_POLLS_S = 1


@contextlib.contextmanager
def _deployment(plan: Plan) -> Iterator[tuple[SiteNetwork, Cluster]]:
    with (SiteNetwork("abc") as network, cluster_at(network, plan.sotto) as cluster,
          formed_on_postgres(cluster)):
        network.set_all_links(Link(_ROUND_TRIP_MS))
        time.sleep(_SETTLE_S)
        yield network, cluster


def _request_times(capture: socket.socket, seconds: float) -> Iterator[float]:
    """A round trip begins with the client's first data after the server's data."""
    end, waiting_ports = time.monotonic() + seconds, set[int]()
    capture.settimeout(seconds)  # gossip arrives every second
    while time.monotonic() < end:
        packet, (_, protocol, *_) = capture.recvfrom(128)
        if protocol != _ETH_P_IP or packet[9] != socket.IPPROTO_TCP:
            continue
        segment = packet[(packet[0] & 0xF) * 4:]
        source, destination = struct.unpack_from("!HH", segment)
        has_data = len(segment) > (segment[12] >> 4) * 4
        if has_data and source == _POSTGRES_PORT:
            waiting_ports.discard(destination)
        elif has_data and destination == _POSTGRES_PORT and source not in waiting_ports:
            waiting_ports.add(source)
            yield time.monotonic()


def poll(plan: Plan) -> Iterator[Row]:
    def open_capture() -> socket.socket:
        return socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ETH_P_ALL))

    counts, previous = list[int](), float("-inf")
    with _deployment(plan) as (network, _), network.call_at(_FAR, open_capture) as capture:
        for at in _request_times(capture, 20 + 40 * plan.rounds):
            if at - previous > _BETWEEN_POLLS_S:
                counts.append(0)
            counts[-1] += 1
            previous = at
    if not (counts := counts[1:-1]):  # the capture can begin or end within a poll
        raise Failure("the capture contains no complete database poll")
    yield Row("An idle database poll", cell(counts, "round trips", 0), "at most 2",
              statistics.median(counts) <= 2)


def rotation(plan: Plan) -> Iterator[Row]:
    times = []
    with _deployment(plan) as (_, cluster):
        for _round in range(min(plan.rounds, 3)):  # a shared database holds four keys
            start = time.monotonic()
            cluster.run(_FAR, "keys", "rotate")
            times.append(time.monotonic() - start)
            time.sleep(_SETTLE_S)
    median = statistics.median(times)
    yield Row(f"`sotto keys rotate`, {_ROUND_TRIP_MS} ms from PostgreSQL",
              f"{cell(times, 's')}, the time of {1000 * median / _ROUND_TRIP_MS:.0f} round trips",
              "at most 5 s", median <= 5)
