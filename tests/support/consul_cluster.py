"""Real Consul servers on loopback, and sottod with its Consul API, for comparisons."""

import base64
import contextlib
import http.client
import json
import os
import pathlib
import subprocess
import sys
from typing import Any

from local_cluster import BUILT, Processes, Programs
from service_cluster import ServiceCluster
from source_tree import ROOT
from waiting import wait_for

sys.path.append(f"{ROOT}/tests/examples")
import conda  # noqa: E402

ADAPTER_PORT = 8501
CONSUL_PORT = 8500
CONSUL_DNS_PORT = 8600


def conda_program(name: str) -> str:
    """The path of a program from conda-forge. The first call installs it in ~/.cache/sotto."""
    cache = os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")
    conda.install(f"{cache}/sotto/{name}", name)
    return f"{cache}/sotto/{name}/bin/{name}"


def send(address: str, port: int, path: str, body: Any = None) -> http.client.HTTPConnection:
    """Starts a GET, or with a body a PUT."""
    connection = http.client.HTTPConnection(address, port, timeout=60)
    connection.request("GET" if body is None else "PUT", f"/v1/{path}",
                       None if body is None else json.dumps(body))
    return connection


def receive(connection: http.client.HTTPConnection) -> tuple[Any, str]:
    """The decoded body and the index. Raises OSError unless the status is 200."""
    with contextlib.closing(connection):
        reply = connection.getresponse()
        body = reply.read()
    if reply.status != 200:
        raise OSError(f"status {reply.status}: {body!r}")
    return json.loads(body or "null"), reply.getheader("X-Consul-Index", "")


class AdapterCluster(ServiceCluster):
    """Each node serves the Consul API."""

    def __init__(self, folder: str, count: int, programs: Programs = BUILT) -> None:
        super().__init__(folder, count, programs)
        for host in map(self.host, self.names):
            host.settings["consul.bind"] = f"{host.address}:{ADAPTER_PORT}"


class ConsulCluster(Processes):
    """Servers n1 to nN with encrypted gossip and no update check. The last one caches for DNS."""

    def __init__(self, folder: str, addresses: list[str], program: str) -> None:
        os.makedirs(folder, 0o700, exist_ok=True)
        super().__init__(folder)
        self.addresses, self.program = addresses, program
        self.names = [f"n{node + 1}" for node in range(len(addresses))]

    def form(self) -> None:
        key = base64.b64encode(os.urandom(32)).decode()
        for name, address in zip(self.names, self.addresses):
            pathlib.Path(self.folder, f"{name}.json").write_text(json.dumps({
                "server": True, "bootstrap_expect": len(self.names), "node_name": name,
                "data_dir": f"{self.folder}/{name}", "bind_addr": address, "client_addr": address,
                "retry_join": self.addresses, "retry_interval": "1s", "encrypt": key,
                "ports": {"http": CONSUL_PORT, "dns": CONSUL_DNS_PORT, "serf_wan": -1},
                "dns_config": {"use_cache": name == self.names[-1]},
                "disable_update_check": True, "disable_anonymous_signature": True}))
            self.spawn(name, [self.program, "agent", "-config-file", f"{self.folder}/{name}.json"])
        self._wait_for_leader()

    def call(self, node: int, path: str, body: Any = None) -> Any:
        return receive(send(self.addresses[node], CONSUL_PORT, path, body))[0]

    def _wait_for_leader(self) -> None:
        def sees_all(node: int) -> bool:
            self.check_running(node)
            with contextlib.suppress(OSError):
                return len(self.call(node, "health/service/consul?passing")) == len(self.names)
            return False

        wait_for("Consul has a leader", lambda: all(map(sees_all, range(len(self.names)))))

    def version(self) -> str:
        """Such as "Consul v1.7.3"."""
        return subprocess.run([self.program, "version"], capture_output=True, text=True,
                              check=True).stdout.splitlines()[0]
