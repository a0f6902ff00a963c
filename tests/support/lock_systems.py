"""Three hosts that compete for one lock or address, for tests/lease and tools/bench/locks.

Each system records when each host was active. All hosts share this machine's clock.
"""

# mypy: allow-untyped-calls

import dataclasses
import datetime
import http.client
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from host_network import HostNetwork
from local_cluster import Cluster, Processes, call_api
from source_tree import ROOT
from waiting import Failure, holds_within

HOSTS = range(3)
CLIENT = len(HOSTS)  # a further host, which is not a member
ADDRESS = "10.77.0.100"
# Logs its running time. It ignores SIGTERM, which is the worst case, and exits on SIGUSR1.
JOB = """
trap '' TERM; trap 'echo $EPOCHREALTIME; exit 0' USR1
exec > "$1/job-$2-$$-${SOTTO_LOCK_TOKEN:-0}" 3<> "$1/idle"
while :; do echo $EPOCHREALTIME; read -r -t 0.02 -u 3; done
"""


@dataclasses.dataclass
class Span:
    """A time during which one host ran the command or had the address."""

    host: int
    start: float
    end: float
    is_open: bool
    pid: int = 0
    token: int = 0


def children_of(pid: int) -> list[int]:
    return [int(child) for child in
            pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class System:
    """Use it from one thread. On each host, a contender is restarted whenever it has exited."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.network = self.create_network()
        self.contenders: dict[int, subprocess.Popen[bytes]] = {}
        self.paused: set[int] = set()  # their contenders are not restarted
        self._started: dict[int, float] = {}
        self._processes = Processes(str(folder))
        self._finished: dict[str, Span] = {}
        os.mkfifo(folder / "idle")

    def create_network(self) -> HostNetwork:
        return HostNetwork(len(HOSTS) + 1)

    def start(self) -> None:
        """Starts what the contenders need."""

    def contender(self, host: int) -> list[str]:
        raise NotImplementedError

    def daemon_pid(self, host: int) -> int:
        raise NotImplementedError

    def restart_daemon(self, host: int) -> None:
        raise NotImplementedError

    def spawn(self, host: int, argv: list[str], log: str) -> subprocess.Popen[bytes]:
        return self._processes.spawn(f"{log}-{host}", self.network.command(host, argv))

    def job(self, host: int) -> list[str]:
        return ["bash", "-c", JOB, "job", str(self.folder), str(host)]

    def wait(self, condition: Callable[[], object], limit_s: float = 60) -> bool:
        def check_or_restart() -> bool:
            if condition():
                return True
            now = time.monotonic()
            for host in set(HOSTS) - self.paused:
                is_gone = host not in self.contenders or self.contenders[host].poll() is not None
                if is_gone and now > self._started.get(host, 0) + 1:
                    self._started[host] = now
                    self.contenders[host] = self.spawn(host, self.contender(host), "contender")
            return False

        return holds_within(check_or_restart, limit_s, 0.1)

    def spans(self) -> list[Span]:
        """All spans so far, by their start."""
        spans = dict(self._finished)
        for name in os.listdir(self.folder):
            if not name.startswith("job-") or name in spans:
                continue
            host, pid, token = map(int, name.split("-")[1:])
            is_open = self._is_job(pid)
            times = (self.folder / name).read_text().split("\n")[:-1]
            if times:
                spans[name] = Span(host, float(times[0]), float(times[-1]), is_open, pid, token)
                if not is_open:
                    self._finished[name] = spans[name]
        return sorted(spans.values(), key=lambda span: span.start)

    def _is_job(self, pid: int) -> bool:
        try:
            return bytes(self.folder) in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
        except OSError:
            return False

    def active(self) -> list[Span]:
        return [span for span in self.spans() if span.is_open]

    def clear(self, span: Span) -> None:
        """Ends a span that the system has left running."""
        if self._is_job(span.pid):
            os.kill(span.pid, signal.SIGKILL)

    def close(self) -> None:
        self._processes.close()
        for span in self.active():
            self.clear(span)
        self.network.close()


class SottoLock(System):
    """`sotto lock` with a TTL of 2 s."""

    RELEASE_TARGET_S = 0.3

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder)
        self.cluster = Cluster(str(folder), name="bench")
        self.cluster.place_all([self.network.ip(host) for host in HOSTS],
                               lambda host: list(self.network.command(host, [])))
        self._mounts: list[pathlib.Path] = []

    def state_dir(self, host: int) -> pathlib.Path:
        return self.folder / f"n{host + 1}/state"

    def use_small_disks(self) -> None:
        """Makes each state directory a small tmpfs, which is easy to fill. Call it before start."""
        for host in HOSTS:
            self.state_dir(host).mkdir(parents=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2m,mode=700", "state",
                            self.state_dir(host)], check=True)
            self._mounts.append(self.state_dir(host))

    def start(self) -> None:
        self.cluster.form()
        self.cluster.run(0, "lock", "voters", "set", *self.cluster.names)

    def sotto(self, host: int, *words: str) -> list[str]:
        """A command line without the prefix that enters the host's namespace."""
        return self.cluster.cli(host, *words)[len(self.cluster.host(host).prefix):]

    def voter_states(self, host: int) -> list[str]:
        try:
            leases = call_api(self.cluster.socket_path(host), "leases", seconds=10)
            return [voter["state"] for voter in leases["voters"]]
        except (Failure, OSError, http.client.HTTPException):
            return []

    def is_ready(self) -> bool:
        return self.voter_states(0) == ["voting"] * len(HOSTS)

    def ttl_s(self) -> float:
        words = self.contender(0)
        return float(words[words.index("--ttl") + 1].removesuffix("s"))

    def contender(self, host: int) -> list[str]:
        return self.sotto(host, "lock", "job", "--ttl", "2s", "--", *self.job(host))

    def daemon_pid(self, host: int) -> int:
        return self.cluster.pid(host)

    def restart_daemon(self, host: int) -> None:
        self.cluster.kill(host)
        self.cluster.launch(host)

    def close(self) -> None:
        self.cluster.close()
        super().close()
        for mount in self._mounts:
            subprocess.run(["umount", mount], check=False)


class AddressSystem(System):
    """The spans are the times during which a host's kernel had ADDRESS."""

    def start(self) -> None:
        probe = [sys.executable, str(ROOT / "tests/support/address_probe.py")]
        for host in HOSTS:
            self.spawn(host, ["ip", "-ts", "-o", "monitor", "address"], "addresses")
            self.spawn(host, [*probe, "serve", str(host)], "probe")
        self.spawn(CLIENT, [*probe, "ask", ADDRESS], "probe")
        super().start()

    def client_moves(self, since: float) -> list[float]:
        """The times at which another host began to answer the client."""
        lines = (self.folder / f"probe-{CLIENT}.log").read_text().split("\n")[:-1]
        return [at for line in lines if (at := float(line.split()[0])) >= since]

    def spans(self, address: str = ADDRESS) -> list[Span]:
        spans: list[Span] = []
        for host in HOSTS:
            current = None
            text = (self.folder / f"addresses-{host}.log").read_text()
            for stamp, deleted in re.findall(rf"^\[(\S+)\] (Deleted)?.* inet6? {address}/", text,
                                             re.MULTILINE):
                if current is None and not deleted:
                    at = datetime.datetime.fromisoformat(stamp).timestamp()
                    current = Span(host, at, time.time(), True)
                    spans.append(current)
                elif current is not None and deleted:
                    current.end = datetime.datetime.fromisoformat(stamp).timestamp()
                    current.is_open = False
                    current = None
        return sorted(spans, key=lambda span: span.start)

    def clear(self, span: Span) -> None:
        subprocess.run(self.network.command(span.host, ["ip", "address", "flush", "to", ADDRESS]),
                       check=False)

    def is_reachable_from(self, host: int) -> bool:
        """The holder refuses the connection. With a stale ARP entry, nobody answers."""
        argv = ["timeout", "2", "bash", "-c", f": < /dev/tcp/{ADDRESS}/9"]
        return b"refused" in subprocess.run(self.network.command(host, argv), check=False,
                                            stderr=subprocess.PIPE).stderr


class SottoAddress(AddressSystem, SottoLock):
    """The example in docs/examples/vip, with the command line of its unit."""

    def contender(self, host: int) -> list[str]:
        example = ROOT / "docs/examples/vip"
        line = re.findall(r"^ExecStart=sotto (.*)$",
                          (example / "sotto-vip.service").read_text(), re.MULTILINE)[0]
        values = {"/usr/local/sbin/hold-address": str(example / "hold-address"),
                  "${ADDRESS}": f"{ADDRESS}/24", "${DEVICE}": "eth0"}
        return self.sotto(host, *(values.get(word, word) for word in shlex.split(line)))


class SottoVip(AddressSystem, SottoLock):
    """`sotto vip` with its default TTL."""

    def contender(self, host: int) -> list[str]:
        return self.sotto(host, "vip", "vip", f"{ADDRESS}/24@eth0", "--ttl", "3s")
