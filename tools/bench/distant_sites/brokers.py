"""sotto and NATS on three sites, with a publisher at the first and a subscriber at the last."""

# mypy: allow-untyped-calls

import contextlib
import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from comparing import nats_config
from distant_sites.rows import Plan
from local_cluster import Processes, temporary_directory
from site_cluster import cluster_at
from site_network import Link, SiteNetwork
from sotto_client import Client
from waiting import LIMIT_S, Failure, wait_for

_SITES = "abc"
_PUBLISHER, _SUBSCRIBER = 0, 2
_NATS_PORT, _NATS_ROUTE_PORT = 4222, 6222
_SILENCE_S = 20  # after this, the missing messages count as lost


class Delivery(NamedTuple):
    received: int
    seconds: float  # from the start of publishing until the last arrival


class Topic:
    def __init__(self, publish: Callable[[Sequence[bytes]], None],
                 subscription: Iterator[bytes]) -> None:
        """Returns once a message has reached the subscriber."""
        self._publish, self._transfers = publish, 0
        self._arrivals = queue.SimpleQueue[tuple[float, bytes]]()
        threading.Thread(target=self._receive, args=(subscription,), daemon=True).start()

        def is_connected() -> bool:
            publish([b"hello"])
            return not self._arrivals.empty()

        wait_for("a first message arrives", is_connected, interval_s=0.5)

    def _receive(self, subscription: Iterator[bytes]) -> None:
        for payload in subscription:
            self._arrivals.put((time.monotonic(), payload))

    def transfer(self, count: int, size: int) -> Delivery:
        self._transfers += 1
        payload, arrivals = b"%0*d" % (size, self._transfers), list[float]()
        start = time.monotonic()
        self._publish([payload] * count)
        with contextlib.suppress(queue.Empty):
            while len(arrivals) < count:
                at, received = self._arrivals.get(timeout=_SILENCE_S)
                if received == payload:
                    arrivals.append(at)
        if not arrivals:
            raise Failure(f"none of {count} messages arrived")
        return Delivery(len(arrivals), arrivals[-1] - start)


@contextlib.contextmanager
def sotto(plan: Plan, link: Link) -> Iterator[Topic]:
    with SiteNetwork(_SITES) as network, cluster_at(network, plan.sotto) as cluster:
        network.set_all_links(link)
        cluster.form()
        publisher, subscriber = (Client(cluster.socket_path(node), LIMIT_S)
                                 for node in (_PUBLISHER, _SUBSCRIBER))
        with contextlib.closing(subscriber.subscribe("bench")) as items:
            yield Topic(lambda payloads: publisher.publish_all("bench", payloads),
                        (item.payload for item in items if item.kind == "message"))


def _connect_to_nats(network: SiteNetwork, host: int) -> socket.socket:
    client = wait_for("NATS listens", lambda: network.connect(host, _NATS_PORT),
                      interval_s=0.2, retry_on=(OSError,))
    client.settimeout(None)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    client.sendall(b'CONNECT {"verbose":false}\r\n')
    return client


def _subscribe_to_nats(client: socket.socket) -> Iterator[bytes]:
    client.sendall(b"SUB bench 1\r\n")
    with contextlib.suppress(OSError), client.makefile("rb", 1 << 17) as stream:
        for line in stream:
            if line.startswith(b"MSG"):
                yield stream.read(int(line.split()[-1]) + 2)[:-2]
            elif line.startswith(b"PING"):
                client.sendall(b"PONG\r\n")


def _publish_to_nats(client: socket.socket, payloads: Sequence[bytes]) -> None:
    for first in range(0, len(payloads), 128):
        client.sendall(b"".join(b"PUB bench %d\r\n%b\r\n" % (len(payload), payload)
                                for payload in payloads[first:first + 128]))
    client.sendall(b"PONG\r\n")  # answers any PING, because this client does not read


@contextlib.contextmanager
def nats(plan: Plan, link: Link) -> Iterator[Topic]:
    with (SiteNetwork(_SITES) as network, temporary_directory() as folder,
          Processes(folder) as servers):
        network.set_all_links(link)
        clients, routes = ([f"{network.ip(host)}:{port}" for host in range(network.count)]
                           for port in (_NATS_PORT, _NATS_ROUTE_PORT))
        for host, path in enumerate(nats_config.write(folder, clients, routes)):
            servers.spawn(f"nats{host}", network.command(host, [plan.nats, "-c", path]), cwd=folder)
        with (_connect_to_nats(network, _PUBLISHER) as publisher,
              _connect_to_nats(network, _SUBSCRIBER) as subscriber):
            yield Topic(lambda payloads: _publish_to_nats(publisher, payloads),
                        _subscribe_to_nats(subscriber))
