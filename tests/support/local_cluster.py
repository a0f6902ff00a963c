"""The fixture for real daemons in the Python tests and benchmarks.

    with temporary_directory() as folder, Cluster(folder) as cluster:
        cluster.init("a")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        cluster.run("b", "keys", "rotate")

A node runs the built programs on 127.0.0.1, unless its Host says otherwise. Different threads may
drive different nodes. A failed command or wait raises waiting.Failure.
"""

import contextlib
import ctypes
import dataclasses
import errno
import http.client
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import unittest
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple, Self

from host_network import die_with_us
from source_tree import program
from waiting import LIMIT_S, Failure, wait_for

GOSSIP_PORT = 7950
# The programs read SOTTO_* variables as settings.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("SOTTO_")}
_CLONE_NEWNET = 0x40000000

Node = str | int  # a name, or a position in `names`


class Programs(NamedTuple):
    sottod: str
    sotto: str

    @classmethod
    def at(cls, directory: str) -> "Programs":
        return cls(f"{directory}/sottod", f"{directory}/sotto")


BUILT = Programs(program("sottod"), program("sotto"))


def temporary_directory() -> tempfile.TemporaryDirectory[str]:
    """A directory with a short path, because the path of a Unix socket has at most 107 bytes."""
    is_short = len(tempfile.gettempdir()) <= 30
    return tempfile.TemporaryDirectory(prefix="sotto-", dir=None if is_short else "/tmp")


def _reserve(name: str) -> None:
    """Holds a name until this process exits. Raises EADDRINUSE if a test already holds it."""
    with socket.socket(socket.AF_UNIX) as reservation:
        # Sandboxes can repeat process IDs, but share abstract sockets with the network.
        reservation.bind(f"\0sotto-test-{name}")
        reservation.detach()


def free_port(address: str = "127.0.0.1") -> int:
    """Reserves a TCP and UDP port until this process exits.

    The port is below the ephemeral range, so the kernel gives it to no other socket while its
    server is down. database_server.cc uses the same reservations.
    """
    while True:
        port = random.randrange(24_000, 32_000)
        try:
            _reserve(f"port-{port}")
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(type=kind) as probe:
                    probe.bind((address, port))
            return port
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise


def loopback_addresses(count: int) -> list[str]:
    """Reserves up to 254 addresses until this process exits. Fixed ports are safe on them."""
    while True:
        network = f"127.{random.randint(216, 253)}.{random.randint(1, 250)}"
        try:
            _reserve(network)
            return [f"{network}.{number + 1}" for number in range(count)]
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise


def skip_without_root() -> None:
    if os.geteuid() != 0:
        raise unittest.SkipTest("needs root")


def enter_private_network() -> None:
    """Moves this thread, and all that it starts later, into a new network namespace."""
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


class Processes:
    """Named processes that log to FOLDER/NAME.log. They end with close(), or with this process."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.names: list[str] = []  # of the nodes
        self.environment = dict(ENVIRONMENT)
        self.processes: dict[str, subprocess.Popen[bytes]] = {}  # the latest of each name
        self._started: list[subprocess.Popen[bytes]] = []
        # The kernel kills a child when the thread that started it ends, so one thread starts all.
        self._parent = ThreadPoolExecutor(1)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def name(self, node: Node) -> str:
        return node if isinstance(node, str) else self.names[node]

    def spawn(self, name: str, argv: Sequence[str], environment: Mapping[str, str] | None = None,
              **options: Any) -> subprocess.Popen[bytes]:
        """`environment` adds variables, and `options` go to Popen."""
        os.makedirs(self.folder, 0o700, exist_ok=True)
        with open(f"{self.folder}/{name}.log", "ab") as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **options}
            process: subprocess.Popen[bytes] = self._parent.submit(lambda: subprocess.Popen(
                argv, env={**self.environment, **(environment or {})}, process_group=0,
                preexec_fn=die_with_us, **options)).result()
        self.processes[name] = process
        self._started.append(process)
        return process

    def log(self, node: Node) -> str:
        path = pathlib.Path(self.folder, f"{self.name(node)}.log")
        return path.read_text(errors="replace") if path.exists() else ""

    def log_tails(self) -> str:
        return "".join(f"-- {name}\n{self.log(name)[-2500:]}\n" for name in list(self.processes))

    def pid(self, node: Node) -> int:
        return self.processes[self.name(node)].pid

    def exit_code(self, node: Node) -> int | None:
        return self.processes[self.name(node)].poll()

    def check_running(self, node: Node) -> None:
        if (code := self.exit_code(node)) is not None:
            raise Failure(f"{self.name(node)} exited with {code}:\n{self.log(node)[-2500:]}")

    def send_signal(self, node: Node, number: int) -> None:
        self.processes[self.name(node)].send_signal(number)

    def stop(self, node: Node, how: int = signal.SIGTERM) -> int:
        """Returns the exit code. The children of the process get no signal."""
        self.send_signal(node, how)
        return self.processes[self.name(node)].wait(LIMIT_S)

    def kill(self, node: Node) -> None:
        self.stop(node, signal.SIGKILL)

    def terminate(self) -> None:
        """Sends SIGTERM to all processes, and waits until they exit."""
        for process in self._started:
            process.terminate()
        for process in self._started:
            process.wait(LIMIT_S)

    def close(self) -> None:
        """Kills each running process and its process group."""
        for process in self._started:
            if process.poll() is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
        for process in self._started:
            process.wait(LIMIT_S)
        self._parent.shutdown()


@dataclasses.dataclass
class Host:
    """Where and how a node runs. A change applies to the next command or start."""

    address: str = "127.0.0.1"
    port: int = 0  # 0 selects a free port
    prefix: Sequence[str] = ()  # precedes each command; for example, nsenter and its options
    programs: Programs | None = None  # None selects those of the cluster
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    settings: dict[str, str] = dataclasses.field(default_factory=dict)  # for `sottod --set`
    directory: str = ""  # the default is FOLDER/NAME


class Cluster(Processes):
    """Set it up either with init() and join(), or manually with add().

    Without `profile`, the nodes have the default timers. `limit_s` applies to each command.
    """

    def __init__(self, folder: str, programs: Programs = BUILT, *, name: str = "edge",
                 profile: str = "", limit_s: float = 2 * LIMIT_S) -> None:
        super().__init__(folder)
        self.programs, self.cluster_name, self.limit_s = programs, name, limit_s
        self._profile = ("--profile", profile) if profile else ()
        self._hosts: dict[str, Host] = {}
        self._ca_lock = threading.Lock()

    def place(self, name: str, host: Host) -> None:
        """Assigns a node to a host."""
        self._hosts[name] = host
        if name not in self.names:
            self.names.append(name)

    def place_all(self, addresses: Sequence[str],
                  prefix: Callable[[int], Sequence[str]] = lambda node: ()) -> None:
        """Assigns the nodes n1 to nN to these addresses."""
        for node, address in enumerate(addresses):
            self.place(f"n{node + 1}", Host(address, GOSSIP_PORT, prefix(node)))

    def host(self, node: Node) -> Host:
        return self._hosts.setdefault(self.name(node), Host())

    @property
    def addresses(self) -> list[str]:
        return [self.host(name).address for name in self.names]

    def home(self, node: Node) -> pathlib.Path:
        return pathlib.Path(self.host(node).directory or f"{self.folder}/{self.name(node)}")

    def config(self, node: Node) -> str:
        return f"{self.home(node)}/sottod.toml"

    def socket_path(self, node: Node) -> str:
        return f"{self.home(node)}/admin.sock"

    # Commands

    def _sotto(self, node: Node, *words: str) -> list[str]:
        host = self.host(node)
        return [*host.prefix, (host.programs or self.programs).sotto, *words]

    def cli(self, node: Node, *words: str) -> list[str]:
        """The command line of a sotto command for this node's daemon."""
        return self._sotto(node, "--target", f"unix:{self.socket_path(node)}", *words)

    def execute(self, argv: Sequence[str], environment: Mapping[str, str] | None = None,
                stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs any command in the cluster's directory."""
        os.makedirs(self.folder, 0o700, exist_ok=True)
        return subprocess.run(argv, cwd=self.folder, input=stdin, capture_output=True, text=True,
                              env={**self.environment, **(environment or {})}, check=False,
                              timeout=self.limit_s)

    def attempt(self, node: Node, *words: str) -> subprocess.CompletedProcess[str]:
        """Runs a sotto command that may fail."""
        return self.execute(self.cli(node, *words), self.host(node).environment)

    def run(self, node: Node, *words: str, with_stderr: bool = False) -> str:
        """Runs a sotto command that must succeed, and returns its output."""
        return _output(self.attempt(node, *words), with_stderr)

    def local(self, node: Node, *words: str, stdin: str = "", with_stderr: bool = False) -> str:
        """Like run(), but without --target. It suits commands that work on files."""
        return _output(self.execute(self._sotto(node, *words), self.host(node).environment, stdin),
                       with_stderr)

    def data(self, node: Node, *words: str) -> Any:
        return json.loads(self.run(node, "-o", "json", *words))["data"]

    def alive(self, node: Node) -> set[str]:
        """The members that the node lists as alive. The set is empty if it does not answer."""
        with contextlib.suppress(OSError, http.client.HTTPException, Failure):
            return {row["name"] for row in call_api(self.socket_path(node), "members")
                    if row["state"] == "alive"}
        return set()

    def wait_for_members(self, *nodes: Node) -> None:
        """Waits until these nodes list exactly each other as alive. The default is all nodes."""
        names = set(map(self.name, nodes or self.names))
        for name in names:
            def lists_all() -> bool:
                self.check_running(name)
                return self.alive(name) == names

            wait_for(f"{name} lists {sorted(names)}", lists_all, details=self.log_tails)

    # Daemons

    def argv(self, node: Node) -> list[str]:
        """The command line of the node's daemon, without the host's prefix."""
        host = self.host(node)
        return [(host.programs or self.programs).sottod, "--config", self.config(node),
                *(word for item in host.settings.items() for word in ("--set", "=".join(item)))]

    def launch(self, node: Node, *flags: str) -> None:
        """Starts the daemon, and returns at once."""
        host = self.host(node)
        self.spawn(self.name(node), [*host.prefix, *self.argv(node), *flags], host.environment)

    def start(self, node: Node) -> None:
        """Starts the daemon, and waits until its API answers."""
        def answers() -> set[str]:
            self.check_running(node)
            return self.alive(node)

        self.launch(node)
        wait_for(f"{self.name(node)} answers", answers, details=self.log_tails)

    def stop_for_restart(self, node: Node) -> None:
        """Does what `systemctl restart sottod` does before it starts the new process."""
        self.stop(node, signal.SIGUSR1)

    # Setup with tokens

    def init(self, node: Node, *flags: str, start: bool = True) -> str:
        """Creates the cluster with `sotto init`, and returns all output of that command."""
        return self._enroll(node, ("init", self.cluster_name, *self._profile, *flags), start)

    def invite(self, issuer: Node, *words: str) -> str:
        """Returns a join token."""
        return str(re.findall(r"sotto1-\w+", self.run(issuer, "invite", *words))[0])

    def join(self, node: Node, token: str, *flags: str, start: bool = True) -> str:
        """Adds a node with `sotto join`, and returns all output of that command."""
        return self._enroll(node, ("join", token, *flags), start)

    def _enroll(self, node: Node, words: Sequence[str], start: bool) -> str:
        name, host = self.name(node), self.host(node)
        self.place(name, host)
        host.port = host.port or free_port(host.address)  # a token contains the issuer's port
        output = self.local(node, *words, "--dir", str(self.home(node)), "--name", name,
                            "--bind", f"{host.address}:{host.port}", "--no-start", with_stderr=True)
        if start:
            self.start(node)
        return output

    # Manual setup, as in docs/manual-setup.md

    def create_secrets(self, node: Node) -> None:
        """Creates FOLDER/ca and FOLDER/cluster.key with this node's sotto, unless they exist."""
        cluster = ("--cluster", self.cluster_name)
        with self._ca_lock:
            if not os.path.exists(f"{self.folder}/ca"):
                self.local(node, "certs", "ca", "create", *cluster, "--dir", f"{self.folder}/ca")
                self.local(node, "keys", "generate", *cluster, "--to", f"{self.folder}/cluster.key")

    def create(self, node: Node, *flags: str, with_key: bool = True) -> str:
        """Creates and returns a node's directory. `flags` go to `sotto config init`."""
        name, host, home = self.name(node), self.host(node), self.home(node)
        self.place(name, host)
        self.create_secrets(node)
        (home / "pki").mkdir(0o700, parents=True)
        home.chmod(0o700)
        with self._ca_lock:
            self.local(node, "certs", "issue", name, "--dir", f"{self.folder}/ca")
        for source, target in (("ca.crt", "ca.crt"), (f"{name}.crt", "node.crt"),
                               (f"{name}.key", "node.key")):
            shutil.copy(f"{self.folder}/ca/{source}", home / "pki" / target)
        config = ("--config", self.config(node))
        self.local(node, *config, "config", "init", "--cluster", self.cluster_name, "--name", name,
                   "--bind", f"{host.address}:{host.port}", "--state-dir", f"{home}/state",
                   "--socket", self.socket_path(node), "--create-store", *self._profile, *flags)
        if with_key:
            self.local(node, *config, "keys", "import", "--from", f"{self.folder}/cluster.key")
        return str(home)

    def add(self, node: Node, *flags: str) -> None:
        self.create(node, *flags)
        self.start(node)

    def create_all(self, seeds: int = 2, with_key: bool = True) -> None:
        """Creates the directories of the placed nodes. Each joins the first `seeds` nodes."""
        for name in self.names:
            others = [self.host(seed) for seed in self.names[:seeds] if seed != name]
            self.create(name, *(f"--join={host.address}:{host.port}" for host in others),
                        with_key=with_key)

    def form(self, with_tokens: bool = False) -> None:
        """Sets up and starts the placed nodes, and waits until they list each other."""
        if with_tokens:
            self.init(0)
            for name in self.names[1:]:
                self.join(name, self.invite(0))
        else:
            self.create_all()
            for name in self.names:
                self.launch(name)
        self.wait_for_members()


def call_api(socket_path: str, route: str, body: object = None, seconds: float = LIMIT_S) -> Any:
    """The data of the response to /v1/ROUTE. A call with a body is a POST."""
    connection = http.client.HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.settimeout(seconds)
        connection.sock.connect(socket_path)
        connection.request("GET" if body is None else "POST", f"/v1/{route}",
                           None if body is None else json.dumps(body),
                           {"Content-Type": "application/json"})
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200:
        raise Failure(f"{socket_path} answered /v1/{route} with {text}")
    return json.loads(text)["data"]


def _output(done: subprocess.CompletedProcess[str], with_stderr: bool) -> str:
    if done.returncode != 0:
        command = re.sub(r"sotto1-\w+", "TOKEN", " ".join(map(str, done.args)))
        raise Failure(f"{command}: exit {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout + (done.stderr if with_stderr else "")
