"""The table of `tools/bench/services --consul`: three sotto nodes beside three Consul servers."""

# mypy: allow-untyped-calls

import contextlib
import math
import pathlib
import re
import statistics
import tempfile
import time
from typing import Callable, Iterator

import consul_cluster as consul
from local_cluster import Programs
from service_cluster import DNS_PORT
from service_discovery import measures
from service_discovery.measures import Cluster
from waiting import wait_for

# Adds or replaces the instance of a service on a node. Its arguments are node, name and port.
Register = Callable[[int, str, int], object]


def _visibility(cluster: Cluster, port: int, register: Register, changes: int) -> str:
    """From the start of a registration until a blocking query on each node has returned it."""
    path = "health/service/web"
    times = []
    for change in range(changes):
        waiting = []
        for address in cluster.addresses:
            _, index = consul.receive(consul.send(address, port, path))
            waiting.append(consul.send(address, port, f"{path}?index={index}"))
        time.sleep(measures.WRITE_PAUSE_S / len(waiting))
        began, wanted = time.monotonic(), 10_000 + change
        register(change % len(waiting), "web", wanted)
        for address, connection in zip(cluster.addresses, waiting):
            entries, index = consul.receive(connection)
            while all(entry["Service"]["Port"] != wanted for entry in entries):
                entries, index = consul.receive(consul.send(address, port, f"{path}?index={index}"))
        times.append((time.monotonic() - began) * 1000)
    p99 = sorted(times)[math.ceil(len(times) * 0.99) - 1]
    return f"median {statistics.median(times):.1f} ms, p99 {p99:.1f} ms"


def _memory(cluster: Cluster) -> str:
    sizes = []
    for node in range(len(cluster.names)):
        status = pathlib.Path(f"/proc/{cluster.pid(node)}/status").read_text()
        sizes.append(int(re.findall(r"VmRSS:\s+(\d+)", status)[0]) / 1024)
    return f"{statistics.mean(sizes):.1f} MiB"


def _dns(cluster: Cluster, node: int, port: int, domain: str, seconds: int) -> str:
    rate, lost = measures.dnsperf(cluster, node, port, domain, seconds)
    return f"{rate:,.0f}" + (f" ({lost} lost)" if lost else "")


def _measure(cluster: Cluster, port: int, register: Register, changes: int) -> list[str]:
    for node in range(3):
        for name in ("web", *(f"other-{number}" for number in range(19))):
            register(node, name, 8080)
    for address in cluster.addresses:
        wait_for("all instances are listed", lambda: len(
            consul.receive(consul.send(address, port, "health/service/other-18"))[0]) == 3)
    time.sleep(3)  # until the broadcasts have ended
    return [_memory(cluster), _visibility(cluster, port, register, changes)]


def table(programs: Programs, consul_program: str, smoke: bool) -> Iterator[str]:
    """The clusters run one after the other, so that neither takes CPU time from the other."""
    changes, seconds = (10, 1) if smoke else (200, 5)
    with tempfile.TemporaryDirectory(prefix="sotto-bench-") as work:
        with contextlib.closing(consul.AdapterCluster(f"{work}/sotto", 3, programs)) as ours:
            ours.form()
            left = _measure(ours, consul.ADAPTER_PORT, lambda node, name, port: measures.post(
                ours, node, "/v1/services", {"name": name, "port": port}), changes)
            left.append(_dns(ours, 0, DNS_PORT, "sotto.internal", seconds))
        with contextlib.closing(
                consul.ConsulCluster(f"{work}/consul", ours.addresses, consul_program)) as theirs:
            theirs.form()
            right = _measure(theirs, consul.CONSUL_PORT, lambda node, name, port: theirs.call(
                node, "agent/service/register", {"Name": name, "Port": port}), changes)
            plain, cached = (_dns(theirs, node, consul.CONSUL_DNS_PORT, "service.consul", seconds)
                             for node in (0, 2))
            right.append(f"{plain}, or {cached} with `use_cache`")
    yield f"| Measure | sotto | {theirs.version()} |"
    yield "|---|---|---|"
    names = ("Resident memory per node", f"A change is visible on all nodes, {changes} runs",
             "DNS answers a second on one core")
    for row in zip(names, left, right):
        yield f"| {' | '.join(row)} |"
