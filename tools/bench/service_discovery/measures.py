"""The measurements of tools/bench/services. Times are in seconds."""

# mypy: allow-untyped-calls

import contextlib
import itertools
import json
import os
import random
import re
import selectors
import socket
import statistics
import subprocess
import time
from typing import Any, Callable

from consul_cluster import ConsulCluster
from service_cluster import DNS_PORT, HostCluster, ServiceCluster
from waiting import holds_within, wait_for

Cluster = ServiceCluster | ConsulCluster

CHECK_INTERVAL_S = 0.5
CHECK_FALL = 2
# Above 0.2 s, because a member publishes at most five versions a second.
WRITE_PAUSE_S = 0.25


def _send(cluster: ServiceCluster, node: int, path: str, body: Any = None) -> socket.socket:
    """Starts an API call. The start of a `sotto` process would distort the times."""
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(30)
    connection.connect(cluster.socket_path(node))
    data = "" if body is None else json.dumps(body)
    connection.sendall(f"{'POST' if data else 'GET'} {path} HTTP/1.1\r\nHost: localhost\r\n"
                       f"Content-Length: {len(data)}\r\n\r\n{data}".encode())
    return connection


def post(cluster: ServiceCluster, node: int, path: str, body: Any) -> None:
    with _send(cluster, node, path, body) as connection:
        if not (reply := connection.recv(4096)).startswith(b"HTTP/1.1 200"):
            raise OSError(f"POST {path}: {reply!r}")


def _offer_everywhere(cluster: ServiceCluster) -> None:
    nodes = list(range(len(cluster.names)))
    for node in nodes:
        post(cluster, node, "/v1/services", {"name": "web", "port": 8080})
    cluster.wait_for_addresses("web", nodes)


def _offer_others(cluster: ServiceCluster, count: int) -> None:
    for node, number in itertools.product(range(len(cluster.names)), range(count)):
        post(cluster, node, "/v1/services", {"name": f"other-{number}", "port": 9000 + number})


def visibility(cluster: ServiceCluster, changes: int) -> list[float]:
    """From the start of a write until the state stream of the last node has delivered it."""
    count = len(cluster.names)
    times = []
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for node in range(count):
            wait_for("the node is ready", lambda: cluster.resolve(node, "web") is not None)
            stream = stack.enter_context(_send(cluster, node, "/v1/state/stream"))
            selector.register(stream, selectors.EVENT_READ, stream)
        for change in range(changes):
            began, value = time.monotonic(), f"change-{change}-end"
            post(cluster, change % count, "/v1/state", {"set": {"key": value}})
            waiting = {key.data: b"" for key in selector.get_map().values()}
            while waiting:
                if time.monotonic() > began + 60:
                    raise OSError(f"{len(waiting)} nodes lack a change after 60 s")
                for key, _ in selector.select(1):
                    data = key.data.recv(65536)
                    if key.data in waiting:
                        waiting[key.data] += data
                        if value.encode() in waiting[key.data]:
                            del waiting[key.data]
            times.append(time.monotonic() - began)
            time.sleep(max(0, began + WRITE_PAUSE_S / min(count, 3) - time.monotonic()))
    return times


def _time_until(conditions: list[Callable[[], bool]], began: float) -> list[float]:
    """The time at which each condition first holds. It is infinite after 60 s."""
    times = [float("inf")] * len(conditions)

    def all_have_held() -> bool:
        for index, condition in enumerate(conditions):
            if times[index] == float("inf") and condition():
                times[index] = time.monotonic() - began
        return float("inf") not in times

    holds_within(all_have_held, began + 60 - time.monotonic(), 0.005)
    return times


def _resolves(cluster: ServiceCluster, observers: list[int], name: str,
              nodes: list[int]) -> Callable[[], bool]:
    wanted = {cluster.addresses[node] for node in nodes}
    return lambda: all(cluster.resolve(node, name) == wanted for node in observers)


def killed_backend(cluster: ServiceCluster, kills: int) -> list[float]:
    """From closing a backend's listener until the DNS servers of all three nodes omit it."""
    times = []
    for _ in range(kills):
        with socket.create_server((cluster.addresses[2], 0)) as backend:
            post(cluster, 2, "/v1/services", {
                "name": "db", "port": backend.getsockname()[1], "check": {
                    "tcp": True, "interval_s": CHECK_INTERVAL_S, "fall": CHECK_FALL, "rise": 1}})
            cluster.wait_for_addresses("db", [2])
            time.sleep(random.uniform(0, CHECK_INTERVAL_S))
        times += _time_until([_resolves(cluster, [0, 1, 2], "db", [])], time.monotonic())
    return times


def _unplug(clusters: list[HostCluster], lost: list[int]) -> list[float]:
    left = [node for node in range(3) if node not in lost]
    began = []
    for cluster in clusters:
        began.append(time.monotonic())
        for node in lost:
            cluster.plug(node, False)
    times = _time_until([_resolves(cluster, left, "web", left) for cluster in clusters], began[0])
    return [taken - (start - began[0]) for taken, start in zip(times, began)]


def lost_hosts(clusters: list[HostCluster], rounds: int) -> tuple[list[float], list[float]]:
    """From unplugging one of three hosts, and finally two, until the others' DNS omits them."""
    for cluster in clusters:
        _offer_everywhere(cluster)
    times = []
    for victim in itertools.islice(itertools.cycle(range(3)), rounds):
        time.sleep(random.uniform(2, 3))
        times += _unplug(clusters, [victim])
        # The host returns with a new process, as after a power failure.
        for cluster in clusters:
            cluster.kill(victim)
            cluster.plug(victim, True)
            cluster.launch(victim)
            time.sleep(random.uniform(0, 0.2))  # so that the clusters do not probe in step
        for cluster in clusters:
            cluster.wait_for_addresses("web", [0, 1, 2])
    time.sleep(3)
    return times, _unplug(clusters, [1, 2])


def idle_bytes(clusters: list[ServiceCluster], with_state: ServiceCluster,
               windows: int) -> list[float]:
    """The bytes of one ping and its ack in each cluster: the most common value of all windows.

    A mean would vary, because a window can include a larger frame or a ping without its ack.
    """
    def sent(cluster: ServiceCluster) -> tuple[int, int]:
        frames = [cluster.data(node, "status")["frames"] for node in range(3)]
        return sum(one["bytes_sent"] for one in frames), sum(one["sent"] for one in frames)

    _offer_everywhere(with_state)
    time.sleep(3)  # until the broadcasts have ended
    samples = []
    for _ in range(windows + 1):
        samples.append([sent(cluster) for cluster in clusters])
        time.sleep(1)
    return [statistics.mode(2 * (end[0] - start[0]) / (end[1] - start[1])
                            for start, end in itertools.pairwise(counts) if end[1] > start[1])
            for counts in zip(*samples)]


def dns_rate(cluster: ServiceCluster, seconds: float, busy: bool) -> tuple[float, int]:
    """The answers per second of a daemon on one core, and the number of lost queries.

    With `busy`, each node has 64 instances, and one of them changes four times a second.
    """
    _offer_others(cluster, 63 if busy else 0)
    _offer_everywhere(cluster)

    def change_instances() -> None:
        for verb in itertools.islice(itertools.cycle(("drain", "undrain")),
                                     int(seconds / WRITE_PAUSE_S) if busy else 0):
            post(cluster, 1, f"/v1/services/{verb}", {"id": "other-0"})
            time.sleep(WRITE_PAUSE_S)

    return dnsperf(cluster, 0, DNS_PORT, "sotto.internal", seconds, change_instances)


def dns_delays(cluster: ServiceCluster, changes: int) -> list[float]:
    """The times of A queries for web, while another service changes ten times a second.

    Each node has 64 instances. The queries are 5 ms apart, so one in twenty follows a change.
    """
    _offer_others(cluster, 63)
    count = len(cluster.names)
    # A reply holds only some of these addresses, so the API shows when all have arrived.
    for node in range(count):
        post(cluster, node, "/v1/services", {"name": "web", "port": 8080})
    wait_for("the first node answers", lambda: cluster.resolve(0, "web"))
    wait_for("the first node has all instances",
             lambda: len(cluster.data(0, "services")) == 64 * count)
    times = []
    for change in range(changes):
        end = time.monotonic() + 0.1
        post(cluster, change % count, "/v1/services", {"name": "other-0", "port": 10_000 + change})
        while True:
            began = time.monotonic()
            is_answered = cluster.resolve(0, "web")
            times.append(time.monotonic() - began if is_answered else float("inf"))
            time.sleep(0.005)
            if time.monotonic() >= end:
                break
    return times


def dnsperf(cluster: Cluster, node: int, port: int, domain: str, seconds: float,
            meanwhile: Callable[[], None] = lambda: None) -> tuple[float, int]:
    """Pins the daemon to one core, and asks it for the service web from another."""
    cores = sorted(os.sched_getaffinity(0))
    for thread in os.listdir(f"/proc/{cluster.pid(node)}/task"):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread), cores[:1])
    queries = f"{cluster.folder}/queries"
    with open(queries, "w", encoding="ascii") as file:
        file.write(f"web.{domain} A\n_web._tcp.{domain} SRV\n")
    with subprocess.Popen(["taskset", "-c", str(cores[-1]), "dnsperf", "-d", queries, "-s",
                           cluster.addresses[node], "-p", str(port), "-l", str(seconds)],
                          stdout=subprocess.PIPE, text=True) as process:
        meanwhile()
        report = process.communicate()[0]
    rate = re.search(r"Queries per second: +([\d.]+)", report)
    lost = re.search(r"Queries lost: +(\d+)", report)
    if not rate or not lost or not re.search(r"NOERROR \d+ \(100.00%\)", report):
        raise OSError(f"unexpected output of dnsperf:\n{report}")
    return float(rate[1]), int(lost[1])
