"""Real daemons on loopback with DNS and /sd, for tools/bench/services and tests/discovery."""

# mypy: allow-untyped-calls

import ctypes
import itertools
import json
import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
import time
from typing import Any, Callable

from faulting.clusters import Sotto
from faulting.hosts import HostNetwork

DNS_PORT = 7953
HTTP_PORT = 7951
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("SOTTO_")}

_networks = itertools.count()


def wait_for(what: str, condition: Callable[[], object], limit_s: float = 60) -> None:
    if not Sotto.wait(condition, limit_s):
        raise AssertionError(f"not within {limit_s} s: {what}")


class ServiceCluster(Sotto):
    """Nodes n1 to nN with the default settings. Call start() and close() in the main thread.

    `programs` is (sottod, sotto). With `released`, the nodes that are not in `upgraded` run those
    programs, and have neither DNS nor /sd.
    """

    def __init__(self, folder: str, count: int, programs: tuple[str, str],
                 released: tuple[str, str] | None = None, upgraded: tuple[int, ...] = ()) -> None:
        number = os.getpid() * 16 + next(_networks)
        network = f"127.{216 + number // 250 % 38}.{number % 250 + 1}"
        os.makedirs(folder, 0o700, exist_ok=True)
        super().__init__(folder, [f"{network}.{node + 1}" for node in range(count)])
        self.programs = released or programs  # these also create the files of all nodes
        self.current = programs
        self.upgraded = upgraded if released else tuple(range(count))

    def argv(self, node: int) -> list[str]:
        words: list[str] = super().argv(node)
        if node not in self.upgraded:
            return words
        address = self.addresses[node]
        return [self.current[0], *words[1:], "--set", f"dns.bind={address}:{DNS_PORT}", "--set",
                f"http.bind={address}:{HTTP_PORT}", "--set", "http.service_discovery=true"]

    def _read(self, node: int, process: subprocess.Popen[str]) -> None:
        super()._read(node, process)
        if process.stdout:
            process.stdout.close()

    def socket_path(self, node: int) -> str:
        return f"{self.folder}/{self.names[node]}/run/admin.sock"

    def log(self, node: int) -> str:
        with open(f"{self.folder}/{self.names[node]}.log", encoding="utf-8") as file:
            return file.read()

    def cli(self, node: int, *words: str) -> list[str]:
        program = (self.current if node in self.upgraded else self.programs)[1]
        return [program, "--target", f"unix:{self.socket_path(node)}", *words]

    def attempt(self, node: int, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.cli(node, *words), env=ENVIRONMENT, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=60, check=False)

    def run(self, node: int, *words: str) -> str:
        done = self.attempt(node, *words)
        if done.returncode != 0:
            raise AssertionError(f"sotto {' '.join(words)}: exit {done.returncode}\n{done.stderr}")
        return done.stdout

    def data(self, node: int, *words: str) -> Any:
        return json.loads(self.run(node, "-o", "json", *words))["data"]

    def stop_for_restart(self, node: int) -> None:
        """Does what `systemctl restart sottod` does before it starts the new process."""
        self._processes[node].send_signal(signal.SIGUSR1)
        self._processes[node].wait(30)

    def _udp_socket(self, node: int) -> socket.socket:
        return socket.socket(type=socket.SOCK_DGRAM)

    def resolve(self, node: int, name: str) -> set[str] | None:
        """The A records of NAME.sotto.internal, or None after SERVFAIL or without a reply."""
        labels = [label.encode() for label in f"{name}.sotto.internal.".split(".")]
        query = (struct.pack("!6H", 1, 0, 1, 0, 0, 0)
                 + b"".join(bytes([len(label)]) + label for label in labels) + b"\0\1\0\1")
        with self._udp_socket(node) as client:
            client.settimeout(1)
            try:
                client.connect((self.addresses[node], DNS_PORT))
                client.send(query)
                reply = client.recv(512)
            except OSError:
                return None
        if reply[3] & 15 == 2:
            return None
        ends = (len(query) + 16 * (record + 1) for record in range(reply[7]))
        return {socket.inet_ntoa(reply[end - 4:end]) for end in ends}

    def wait_for_addresses(self, name: str, nodes: list[int],
                           observers: list[int] | None = None) -> float:
        """Waits until NAME resolves to exactly these nodes, and returns how long that took."""
        began = time.monotonic()
        wanted = {self.addresses[node] for node in nodes}
        for observer in observers or self.upgraded:
            wait_for(f"{self.names[observer]} resolves {name} to {sorted(wanted)}",
                     lambda: self.resolve(observer, name) == wanted)
        return time.monotonic() - began


class JoinedCluster(ServiceCluster):
    """Set up by `sotto init` and `sotto join`, so n1 is an issuer."""

    def home(self, node: int) -> pathlib.Path:
        return pathlib.Path(self.folder, self.names[node])

    def socket_path(self, node: int) -> str:
        return f"{self.home(node)}/admin.sock"

    def exit_code(self, node: int) -> int | None:
        code: int | None = self._processes[node].poll()
        return code

    def local(self, node: int, *words: str) -> None:
        """Runs a command that works on files, with this node's version of sotto."""
        done = subprocess.run([self.cli(node)[0], *words], env=ENVIRONMENT, cwd=self.folder,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise AssertionError(f"sotto {words[0]}: exit {done.returncode}\n{done.stderr}")

    def invite(self) -> str:
        return str(re.findall(r"sotto1-\w+", self.run(0, "invite"))[0])

    def launch(self) -> None:
        for node, name in enumerate(self.names):
            setup = ("join", self.invite()) if node else ("init", "bench")
            self.local(node, *setup, "--dir", str(self.home(node)), "--name", name,
                       "--bind", f"{self.addresses[node]}:7950", "--no-start")
            self.start_node(node)
            wait_for("the API", lambda: self.attempt(node, "members").returncode == 0)


def _enter_network(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")


class HostCluster(ServiceCluster):
    """Three nodes on the hosts of `network` from `first` on, so that a cable can be pulled."""

    def __init__(self, folder: str, programs: tuple[str, str], network: HostNetwork,
                 first: int) -> None:
        super().__init__(folder, 3, programs)
        self._network, self._first = network, first
        self.addresses = [network.ip(first + node) for node in range(3)]
        self.command = lambda node, argv: network.command(first + node, argv)

    def plug(self, node: int, connected: bool) -> None:
        self._network.plug(self._first + node, connected)

    def _udp_socket(self, node: int) -> socket.socket:
        namespace = self.command(node, [])[1].removeprefix("--net=")
        with open("/proc/thread-self/ns/net", "rb") as own, open(namespace, "rb") as host:
            _enter_network(host.fileno())
            try:
                return super()._udp_socket(node)
            finally:
                _enter_network(own.fileno())
