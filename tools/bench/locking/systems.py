"""Three hosts that compete for one lock or address, with sotto, etcd or keepalived.

Each system records when each host was active. All hosts share this machine's clock.
"""

# mypy: allow-untyped-calls

import dataclasses
import datetime
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable

from faulting.clusters import Sotto
from faulting.hosts import HostNetwork, die_with_us

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "cmd/python"))
from sotto_client import Client, SottoError  # noqa: E402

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
        self.network = HostNetwork(len(HOSTS) + 1)
        self.contenders: dict[int, subprocess.Popen[bytes]] = {}
        self.paused: set[int] = set()  # their contenders are not restarted
        self._started: dict[int, float] = {}
        self._processes: list[subprocess.Popen[bytes]] = []
        self._finished: dict[str, Span] = {}
        os.mkfifo(folder / "idle")

    def start(self) -> None:
        """Starts what the contenders need."""

    def contender(self, host: int) -> list[str]:
        raise NotImplementedError

    def daemon_pid(self, host: int) -> int:
        raise NotImplementedError

    def restart_daemon(self, host: int) -> None:
        raise NotImplementedError

    def spawn(self, host: int, argv: list[str], log: str) -> subprocess.Popen[bytes]:
        with open(self.folder / f"{log}-{host}.log", "ab") as output:
            process = subprocess.Popen(self.network.command(host, argv), stdin=subprocess.DEVNULL,
                                       stdout=output, stderr=output, preexec_fn=die_with_us)
        self._processes.append(process)
        return process

    def job(self, host: int) -> list[str]:
        return ["bash", "-c", JOB, "job", str(self.folder), str(host)]

    def wait(self, condition: Callable[[], object], limit_s: float = 60) -> bool:
        deadline = time.monotonic() + limit_s
        while not condition():
            now = time.monotonic()
            if now > deadline:
                return False
            for host in set(HOSTS) - self.paused:
                is_gone = host not in self.contenders or self.contenders[host].poll() is not None
                if is_gone and now > self._started.get(host, 0) + 1:
                    self._started[host] = now
                    self.contenders[host] = self.spawn(host, self.contender(host), "contender")
            time.sleep(0.1)
        return True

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
        for process in self._processes:
            process.kill()
            process.wait()
        for span in self.active():
            self.clear(span)
        self.network.close()


class SottoLock(System):
    """`sotto lock` with a TTL of 2 s."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder)
        self.cluster = Sotto(str(folder), [self.network.ip(host) for host in HOSTS],
                             self.network.command)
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
        self.cluster.start()
        subprocess.run(self.sotto(0, "lock", "voters", "set", *self.cluster.names), check=True,
                       stdout=subprocess.DEVNULL)

    def socket(self, host: int) -> pathlib.Path:
        return self.folder / f"n{host + 1}/run/admin.sock"

    def sotto(self, host: int, *words: str) -> list[str]:
        return [Sotto.programs[1], "--target", f"unix:{self.socket(host)}", *words]

    def voter_states(self, host: int) -> list[str]:
        try:
            return [voter["state"] for voter in Client(self.socket(host)).leases()["voters"]]
        except SottoError:
            return []

    def ttl_s(self) -> float:
        words = self.contender(0)
        return float(words[words.index("--ttl") + 1].removesuffix("s"))

    def contender(self, host: int) -> list[str]:
        return self.sotto(host, "lock", "job", "--ttl", "2s", "--", *self.job(host))

    def daemon_pid(self, host: int) -> int:
        return int(self.cluster.pid(host))

    def restart_daemon(self, host: int) -> None:
        self.cluster.kill(host)
        self.cluster.start_node(host)

    def close(self) -> None:
        self.cluster.close()
        super().close()
        for mount in self._mounts:
            subprocess.run(["umount", mount], check=False)


class EtcdLock(System):
    """`etcdctl lock` with a TTL of 2 s, against the etcd member on the same host."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder)
        self._daemons: dict[int, subprocess.Popen[bytes]] = {}

    def start(self) -> None:
        for host in HOSTS:
            self.restart_daemon(host)
        for host in HOSTS:
            subprocess.run(self.network.command(host, ["etcdctl", "--command-timeout=60s",
                                                       "--dial-timeout=60s", "get", "job"]),
                           check=True, stderr=subprocess.DEVNULL)

    def restart_daemon(self, host: int) -> None:
        if host in self._daemons:
            self._daemons[host].kill()
            self._daemons[host].wait()
        members = ",".join(f"n{i}=http://{self.network.ip(i)}:2380" for i in HOSTS)
        peer = f"http://{self.network.ip(host)}:2380"
        self._daemons[host] = self.spawn(host, [
            "etcd", f"--name=n{host}", f"--data-dir={self.folder}/etcd{host}",
            f"--initial-cluster={members}", f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}"], "etcd")

    def daemon_pid(self, host: int) -> int:
        return self._daemons[host].pid

    def contender(self, host: int) -> list[str]:
        return ["etcdctl", "lock", "--ttl=2", "job", "--", *self.job(host)]


class AddressSystem(System):
    """The spans are the times during which a host's kernel had ADDRESS."""

    def start(self) -> None:
        probe = [sys.executable, str(ROOT / "tools/bench/locking/probe.py")]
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


class Keepalived(AddressSystem):
    """VRRP with the default interval of 1 s, and without preemption."""

    def contender(self, host: int) -> list[str]:
        config = self.folder / f"keepalived-{host}.conf"
        config.write_text(f"vrrp_instance vip {{\nstate BACKUP\nnopreempt\ninterface eth0\n"
                          f"virtual_router_id 7\npriority {200 - 10 * host}\n"
                          f"virtual_ipaddress {{\n{ADDRESS}/24\n}}\n}}\n")
        return ["keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp",
                f"--use-file={config}", f"--pid={config}.pid", f"--vrrp_pid={config}.vrrp.pid"]

    def is_reachable_from(self, host: int) -> bool:
        """After a partition with two holders, the client can keep the loser's MAC address."""
        subprocess.run(self.network.command(host, ["ip", "neighbour", "flush", "all"]), check=True)
        self.wait(lambda: False, 0.2)  # the probe notices the change before the next fault
        return super().is_reachable_from(host)
