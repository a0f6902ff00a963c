"""Measures the daemons of one cluster during a part of a scenario."""

import collections
import contextlib
import dataclasses
import os
import pathlib
import re
import signal
import socket
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from host_network import HostNetwork
from local_cluster import Cluster, Node
from ordinary_day.counts import Count, Counts
from waiting import wait_for

_SAMPLE_S = 0.5


def build_probe(directory: str) -> str:
    library, source = f"{directory}/usage_probe.so", pathlib.Path(__file__).parent / "usage_probe.c"
    subprocess.run(["gcc", "-O1", "-Wall", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


def _usage(cpu_s: float, wake_ups: float, blocks: float) -> Counts:
    return {Count.CPU: cpu_s * 1000, Count.WAKE_UPS: wake_ups, Count.WRITTEN: blocks / 2}


@dataclasses.dataclass
class _Daemon:
    """One process with usage_probe.c."""

    name: str
    probe: str
    final: Counts | None = None

    def usage(self) -> Counts:
        if self.final is not None:
            return self.final
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"{self.probe}.sock")
            return _usage(*map(float, connection.recv(100).split()))

    def flushed_files(self) -> list[str]:
        """A new file counts under the name that it is about to get."""
        log = pathlib.Path(f"{self.probe}.flushes")
        paths = log.read_text().splitlines() if log.exists() else []
        return ["a directory" if os.path.isdir(path)
                else re.sub(r"^\.|[.\d]*\.new$", "", os.path.basename(path)) for path in paths]


def _held_by(pid: int) -> Counts:
    """It leaves out the probe's thread and descriptor."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    fields = dict(re.findall(r"(\w+):\s+(\d+)", status))
    return {Count.THREADS: int(fields["Threads"]) - 1, Count.MEMORY: int(fields["RssAnon"]),
            Count.DESCRIPTORS: len(os.listdir(f"/proc/{pid}/fd")) - 1}


def _sent_by(network: HostNetwork, host: int) -> Counts:
    table = network.call_at(host, pathlib.Path("/proc/thread-self/net/dev").read_text)
    fields = re.findall(r"eth0:(.*)", table)[0].split()
    return {Count.SENT: int(fields[8]) / 1024, Count.PACKETS: int(fields[9])}


def _sum(parts: list[Counts]) -> Counts:
    total: Counts = collections.defaultdict(float)
    for part in parts:
        for count, value in part.items():
            total[count] += value
    return dict(total)


class Meter:
    def __init__(self, library: str, directory: str) -> None:
        """`directory` is in memory, so that the probe's own writes do not count."""
        self._library, self._directory = library, directory
        self._daemons: list[_Daemon] = []
        self._delays: dict[Count, list[float]] = collections.defaultdict(list)
        self.totals: list[Callable[[], Counts]] = []  # further counts that only rise
        self.counts: Counts = {}
        self.flushed: collections.Counter[str] = collections.Counter()

    def probed(self, name: str, argv: list[str]) -> list[str]:
        """The command line for one start of a daemon."""
        daemon = _Daemon(name, f"{self._directory}/{len(self._daemons)}")
        self._daemons.append(daemon)
        return ["env", f"LD_PRELOAD={self._library}", f"USAGE_PROBE={daemon.probe}", *argv]

    def stop(self, cluster: Cluster, node: Node, how: int = signal.SIGTERM) -> None:
        """Stops a daemon, and keeps its counts. Any other way to stop one loses them."""
        name = cluster.name(node)
        process = cluster.processes[name]
        with self.timing(Count.STOP_DELAY):
            process.send_signal(how)
            wait_for(f"{name} exits", lambda: os.waitid(
                os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT), interval_s=0.005)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        [daemon] = [one for one in self._daemons if one.name == name and one.final is None]
        daemon.final = _usage(usage.ru_utime + usage.ru_stime, usage.ru_nvcsw, usage.ru_oublock)

    @contextlib.contextmanager
    def timing(self, delay: Count) -> Iterator[None]:
        began = time.monotonic()
        yield
        self._delays[delay].append((time.monotonic() - began) * 1000)

    @contextlib.contextmanager
    def measuring(self, cluster: Cluster, network: HostNetwork) -> Iterator[None]:
        """Sets `counts` and `flushed` to the cost of the block."""
        def read() -> tuple[Counts, collections.Counter[str]]:
            return (_sum([*(daemon.usage() for daemon in self._daemons),
                          *(_sent_by(network, host) for host in range(network.count)),
                          *(total() for total in self.totals)]),
                    collections.Counter(name for daemon in self._daemons
                                        for name in daemon.flushed_files()))

        self._delays.clear()
        before, flushed_before = read()
        with self._sampling(cluster) as samples:
            yield
        after, flushed_after = read()
        self.flushed = flushed_after - flushed_before
        self.counts = {count: value - before.get(count, 0) for count, value in after.items()}
        self.counts[Count.FLUSHES] = self.flushed.total()
        for count in samples[0]:
            self.counts[count] = statistics.mean(sample[count] for sample in samples)
        for count, delays in self._delays.items():
            self.counts[count] = statistics.median(delays)

    @contextlib.contextmanager
    def _sampling(self, cluster: Cluster) -> Iterator[list[Counts]]:
        """Samples what the daemons hold, whenever as many run as at the start."""
        def running() -> list[int]:
            return [cluster.pid(one.name) for one in self._daemons if one.final is None]

        def sample() -> None:
            while not done.wait(_SAMPLE_S):
                with contextlib.suppress(OSError, KeyError):  # a daemon is starting or stopping
                    if len(pids := running()) == size:
                        samples.append(_sum([_held_by(pid) for pid in pids]))

        samples = [_sum([_held_by(pid) for pid in running()])]
        size, done = len(running()), threading.Event()
        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        try:
            yield samples
        finally:
            done.set()
            sampler.join()
