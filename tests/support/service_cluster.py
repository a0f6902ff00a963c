"""A local_cluster.Cluster whose nodes serve DNS and HTTP, and clients for both."""

# mypy: allow-untyped-calls

import ctypes
import socket
import struct
import time
import urllib.error
import urllib.request

from host_network import HostNetwork
from local_cluster import BUILT, Cluster, Node, Programs, loopback_addresses
from waiting import INTERVAL_S, wait_for

DNS_PORT = 7953
HTTP_PORT = 7951


def get(url: str) -> tuple[int, str]:
    """The status and the body. The status is 0 if nothing listens."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with direct.open(url, timeout=20) as page:
            return page.status, page.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


class ServiceCluster(Cluster):
    """The nodes n1 to nN, each on its own loopback address. form() starts them."""

    def __init__(self, folder: str, count: int, programs: Programs = BUILT) -> None:
        super().__init__(folder, programs, name="bench")
        self.place_all(loopback_addresses(count))

    def argv(self, node: Node) -> list[str]:
        host = self.host(node)
        host.settings.setdefault("log.format", "text")
        listeners = {"dns.bind": f"{host.address}:{DNS_PORT}",
                     "http.bind": f"{host.address}:{HTTP_PORT}", "http.service_discovery": "true"}
        return super().argv(node) + [f"--set={key}={value}" for key, value in listeners.items()
                                     if key not in host.settings]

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
                client.connect((self.host(node).address, DNS_PORT))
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
        wanted = {self.host(node).address for node in nodes}
        for observer in observers or range(len(self.names)):
            wait_for(f"{self.names[observer]} resolves {name} to {sorted(wanted)}",
                     lambda: self.resolve(observer, name) == wanted, interval_s=INTERVAL_S)
        return time.monotonic() - began


def _enter_network(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")


class HostCluster(ServiceCluster):
    """Three nodes on the hosts of `network` from `first` on, so that a cable can be pulled."""

    def __init__(self, folder: str, programs: Programs, network: HostNetwork, first: int) -> None:
        super().__init__(folder, 3, programs)
        self._network, self._first = network, first
        self.place_all([network.ip(first + node) for node in range(3)],
                       lambda node: list(network.command(first + node, [])))

    def plug(self, node: int, connected: bool) -> None:
        self._network.plug(self._first + node, connected)

    def _udp_socket(self, node: int) -> socket.socket:
        namespace = self.host(node).prefix[1].removeprefix("--net=")
        with open("/proc/thread-self/ns/net", "rb") as own, open(namespace, "rb") as host:
            _enter_network(host.fileno())
            try:
                return super()._udp_socket(node)
            finally:
                _enter_network(own.fileno())
