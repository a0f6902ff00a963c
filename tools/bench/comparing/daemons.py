"""One run of sottod or serf as daemons: the join, idle cost and events.

Membership is read from the log files. Polling the APIs would load the daemons, and serf's event
stream delays member events by a second or more to coalesce them.
"""

# mypy: allow-untyped-calls

import contextlib
import functools
import os
import pathlib
import random
import select
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

from comparing import common
from comparing.common import Trouble
from comparing.peers import Api, SerfApi, SottoApi
from comparing.plan import LIMIT_S, Plan
from comparing.results import Figure, Run, median, over
from faulting import clusters, contenders
from host_network import HostNetwork, die_with_us
from waiting import holds_within

EVENTS = 10
EVENT_LIMIT_S = 10
POLL_S = 0.002
_QUIET_S = 6  # ext4 without a journal creates files slowly for 5 s after a deletion
_EVENT_GAP_S = (0.8, 1.0)  # closer events would share packets
_EVENT_TAIL_S = 1  # nodes keep forwarding an event after all have received it


class Log:
    """Follows one daemon's log file, and tracks which members the daemon lists as alive."""

    def __init__(self, path: pathlib.Path, name: str,
                 parse: Callable[[str], tuple[str, str] | None]) -> None:
        self.path, self._parse = path, parse
        self._offset = 0
        self._alive = {name}

    def alive(self) -> set[str]:
        if self.path.stat().st_size > self._offset:
            with self.path.open("rb") as file:
                file.seek(self._offset)
                *lines, _unfinished = file.read().split(b"\n")
            for line in lines:
                self._offset += len(line) + 1
                kind, member = self._parse(line.decode(errors="replace")) or ("", "")
                if kind == "alive":
                    self._alive.add(member)
                elif kind == "dead":
                    self._alive.discard(member)
        return self._alive


def time_until(logs: Sequence[Log], wanted: Sequence[set[str]], began: float,
               limit_s: float = LIMIT_S) -> Figure:
    """Seconds from `began` until each daemon lists its set. It polls only one log at a time."""
    while lagging := next(((log, names) for log, names in zip(logs, wanted)
                           if log.alive() != names), None):
        behind, expected = lagging
        if not holds_within(lambda: behind.alive() == expected,
                            began + limit_s - time.monotonic(), POLL_S):
            return over(limit_s)
    return time.monotonic() - began


@contextlib.contextmanager
def _high_priority() -> Iterator[None]:
    """Keeps busy daemons from delaying the moment at which this thread stops the clock."""
    former = os.getpriority(os.PRIO_PROCESS, 0)
    os.setpriority(os.PRIO_PROCESS, 0, min(former, -15))
    try:
        yield
    finally:
        os.setpriority(os.PRIO_PROCESS, 0, former)


class Daemons:
    """The processes of one cluster. Call close() in the thread that called start()."""

    def __init__(self, cluster: contenders.Contender) -> None:
        self._cluster = cluster
        self.names: list[str] = cluster.names
        self.logs = [Log(pathlib.Path(cluster.folder, f"{name}.log"), name, cluster.parse)
                     for name in self.names]
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self, nodes: range) -> float:
        """Starts the nodes at one instant, and returns it. Until then, each waits in a shell."""
        gate, release = os.pipe()
        environment = {key: value for key, value in os.environ.items()
                       if not key.startswith("SOTTO_")}
        for node in nodes:
            argv = ["sh", "-c", 'echo; read line; exec "$@"', "sh", *self._cluster.argv(node)]
            with self.logs[node].path.open("wb") as log:
                self.processes.append(subprocess.Popen(
                    self._cluster.command(node, argv), stdin=gate, stdout=log, stderr=log,
                    env=environment, preexec_fn=die_with_us))
        os.close(gate)
        clusters.Cluster.wait(lambda: all(self.logs[node].path.stat().st_size for node in nodes),
                              LIMIT_S)
        began = time.monotonic()
        os.close(release)
        return began

    def join(self, nodes: range) -> Figure:
        """Seconds from the start of the nodes until every daemon lists all."""
        began = self.start(nodes)
        with _high_priority():
            return time_until(self.logs, [set(self.names)] * len(self.names), began)

    def check(self) -> None:
        for process, log in zip(self.processes, self.logs):
            if process.poll() is not None:
                raise Trouble(f"{log.path.stem} exited with {process.returncode}:\n"
                              + log.path.read_text(errors="replace")[-1500:])

    def close(self) -> None:
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()


def cpu_seconds(pids: Sequence[int]) -> float:
    return sum(common.cpu_seconds(pid) for pid in pids)


def memory_bytes(pid: int, field: str) -> int:
    with open(f"/proc/{pid}/smaps_rollup", encoding="utf-8") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith(f"{field}:"))


def _idle(pids: Sequence[int], network: HostNetwork, seconds: float) -> Run:
    cpu, sent, began = cpu_seconds(pids), network.sent_bytes(), time.monotonic()
    time.sleep(seconds)
    node_seconds = (time.monotonic() - began) * len(pids)
    return {"idle_cpu_ms": (cpu_seconds(pids) - cpu) * 1000 / node_seconds,
            "idle_bytes": (network.sent_bytes() - sent) / node_seconds,
            **{field.lower(): median(memory_bytes(pid, field) for pid in pids)
               for field in ("Rss", "Pss", "Anonymous")},
            "threads": median(len(os.listdir(f"/proc/{pid}/task")) for pid in pids)}


def _event(api: Api, streams: dict[socket.socket, bytearray], sender: int) -> list[Figure]:
    """Seconds until each stream has delivered one new event, in ascending order."""
    name, waiting, began = f"compare-{sender}", set(streams), time.monotonic()
    times: list[Figure] = []
    api.send(sender, name)
    while waiting and time.monotonic() - began < EVENT_LIMIT_S:
        for stream in select.select(list(waiting), [], [], 0.25)[0]:
            if not (data := stream.recv(65536)):
                raise Trouble("a daemon closed its event stream")
            streams[stream] += data
            if name in list(api.events(streams[stream])):
                waiting.remove(stream)
                times.append(time.monotonic() - began)
    return times + [over(EVENT_LIMIT_S)] * len(waiting)


def _events(api: Api, network: HostNetwork, idle_bytes: float) -> Run:
    """`idle_bytes` is the idle traffic of a node per second, which is subtracted."""
    nodes, events = network.count, []
    with contextlib.ExitStack() as stack:
        streams = {stack.enter_context(api.listen(node)): bytearray() for node in range(nodes)}
        before, began = network.sent_bytes(), time.monotonic()
        for sender in range(min(EVENTS, nodes)):
            due = time.monotonic() + random.uniform(*_EVENT_GAP_S)
            events.append(_event(api, streams, sender))
            time.sleep(max(0, due - time.monotonic()))
        time.sleep(_EVENT_TAIL_S)
        sent = (network.sent_bytes() - before) / nodes - idle_bytes * (time.monotonic() - began)
    return {"event_one_s": median(seconds for times in events for seconds in times),
            "event_all_s": median(times[-1] for times in events),
            "event_bytes": sent / len(events)}


def _api(name: str, folder: str, network: HostNetwork) -> Api:
    def connect_to_sottod(node: int) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(5)
        connection.connect(f"{folder}/n{node + 1}/admin.sock")
        return connection

    if name == "sotto":
        return SottoApi(connect_to_sottod)
    return SerfApi(functools.partial(network.connect, port=7373))


def measure(name: str, plan: Plan) -> Run:
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="sotto-compare."))
        network = stack.enter_context(contextlib.closing(HostNetwork(plan.daemons)))
        addresses = [network.ip(host) for host in range(plan.daemons)]
        cluster = contenders.KINDS[name](folder, addresses, network.command)
        cluster.contacts = 1
        cluster.prepare()
        os.sync()  # otherwise the daemons' first fsync would also write the files of the setup
        daemons = stack.enter_context(contextlib.closing(Daemons(cluster)))
        daemons.start(range(1))
        time.sleep(_QUIET_S)
        daemons.check()
        api = _api(name, folder, network)
        api.listen(0).close()  # fails unless the contact is up
        run: Run = {"join_s": daemons.join(range(1, plan.daemons))}
        daemons.check()
        if isinstance(run["join_s"], str):
            return run
        pids = [process.pid for process in daemons.processes]
        time.sleep(plan.daemon_rest_s)
        run.update(_idle(pids, network, plan.daemon_idle_s))
        run.update(_events(api, network, float(run["idle_bytes"])))
        daemons.check()
    return run
