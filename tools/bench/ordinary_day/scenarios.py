"""What a cluster does on an ordinary day. Each scenario does a fixed amount of work."""

import contextlib
import functools
import http.server
import signal
import socketserver
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from local_cluster import Cluster, Node, Programs, call_api
from ordinary_day import deployments
from ordinary_day.counts import Count
from ordinary_day.deployments import NODES, CountingServer, Mariadb, Postgres
from ordinary_day.meter import Meter
from waiting import Failure, wait_for

_LOCK_EVERY_S = 3
_BACKEND_PORT = 8080
_HANDLER = '[[handler]]\non = ["user_event:tick"]\nrun = ["/bin/sh", "-c", "true {}"]\n'


class Run(NamedTuple):
    programs: Programs
    meter: Meter
    seconds: int  # of the measured part

    def settle(self) -> None:
        """The writes and syncs that follow a start are no idle cost."""
        time.sleep(self.seconds / 3)

    def paced(self, count: int) -> Iterator[int]:
        """Spreads `count` turns evenly over the measured time."""
        began = time.monotonic()
        for turn in range(count):
            yield turn
            time.sleep(max(0, began + (turn + 1) * self.seconds / count - time.monotonic()))


def idle_hosts(run: Run) -> None:
    with deployments.hosts(run.programs, run.meter) as cluster:
        run.settle()
        with run.meter.measuring(cluster, cluster.network):
            time.sleep(run.seconds)


def idle_replicas(kind: type[CountingServer], run: Run) -> None:
    with deployments.replicas(kind, run.programs, run.meter) as cluster:
        run.settle()
        with run.meter.measuring(cluster, cluster.network):
            time.sleep(run.seconds)


def events(handlers: int, run: Run) -> None:
    """One event a second, and that many handlers on each host."""
    with deployments.hosts(run.programs, run.meter) as cluster:
        for node in NODES:
            with open(cluster.config(node), "a", encoding="utf-8") as config:
                config.writelines(map(_HANDLER.format, range(handlers)))
            cluster.run(node, "reload")
        run.settle()
        with run.meter.measuring(cluster, cluster.network):
            for turn in run.paced(run.seconds):
                cluster.run(0, "event", "tick", str(turn))


def _take_lock(cluster: Cluster, node: Node, meter: Meter) -> bool:
    with meter.timing(Count.LOCK_DELAY):
        lease = call_api(cluster.socket_path(node), "leases/acquire", {"name": "job"})
    return bool(call_api(cluster.socket_path(node), "leases/release", {"handle": lease["handle"]}))


def _take_locks(cluster: deployments.Hosts | deployments.ReplicasWithStandby, run: Run) -> None:
    run.settle()
    for node in NODES:  # a new cluster waits one TTL
        wait_for("a first lock", functools.partial(_take_lock, cluster, node, run.meter),
                 interval_s=1, retry_on=(Failure,))
    with run.meter.measuring(cluster, cluster.network):
        for turn in run.paced(run.seconds // _LOCK_EVERY_S):
            _take_lock(cluster, turn % len(NODES), run.meter)


def locks_from_voters(run: Run) -> None:
    with deployments.hosts(run.programs, run.meter) as cluster:
        cluster.run(0, "lock", "voters", "set", *cluster.names)
        _take_locks(cluster, run)


def locks_from_database(kind: type[CountingServer], run: Run) -> None:
    with deployments.replicas(kind, run.programs, run.meter) as cluster:
        _take_locks(cluster, run)


def deploy(run: Run) -> None:
    """Each replica is replaced once."""
    with deployments.replicas(Postgres, run.programs, run.meter) as cluster:
        run.settle()
        with run.meter.measuring(cluster, cluster.network):
            for host in run.paced(len(NODES)):
                run.meter.stop(cluster, cluster.current[host])
                cluster.start_replica(host)


def key_rotation(run: Run) -> None:
    with deployments.hosts(run.programs, run.meter) as cluster:
        run.settle()
        with run.meter.measuring(cluster, cluster.network):
            for _ in run.paced(1):
                cluster.run(0, "keys", "rotate", "--yes")


@contextlib.contextmanager
def _backend(cluster: deployments.Hosts, host: int, meter: Meter) -> Iterator[None]:
    requests: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requests.append(self.path)
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            pass

    address = (cluster.host(host).address, _BACKEND_PORT)
    with cluster.network.call_at(host, lambda: socketserver.TCPServer(address, Handler)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        meter.totals.append(lambda: {Count.BACKEND_REQUESTS: len(requests)})
        try:
            yield
        finally:
            server.shutdown()


def dead_host(hosts_with_service: Sequence[int], run: Run) -> None:
    """The last host loses its daemon. The service's check has an interval of 30 s."""
    with deployments.hosts(run.programs, run.meter) as cluster, contextlib.ExitStack() as backends:
        for host in hosts_with_service:
            backends.enter_context(_backend(cluster, host, run.meter))
            cluster.run(host, "services", "add", "web", str(_BACKEND_PORT), "--http=/up",
                        "--interval=30s", "--rise=1")
        run.settle()
        run.meter.stop(cluster, 2, signal.SIGKILL)
        cluster.wait_for_members(0, 1)
        with run.meter.measuring(cluster, cluster.network):
            time.sleep(2 * run.seconds)
        if not all(cluster.data(node, "services", "--served") for node in (0, 1)):
            raise Failure("a node serves no instance")


def restarts(run: Run) -> None:
    """Each host stops and starts once."""
    with deployments.hosts(run.programs, run.meter) as cluster:
        run.settle()
        with run.meter.measuring(cluster, cluster.network):
            for node in run.paced(len(NODES)):
                run.meter.stop(cluster, node)
                cluster.start(node)
        cluster.wait_for_members()


SCENARIOS: dict[str, Callable[[Run], None]] = {
    # The longest ones start first.
    "dead-last-backend": functools.partial(dead_host, [2]),
    "dead-third-backend": functools.partial(dead_host, NODES),
    "idle-hosts": idle_hosts,
    "idle-postgres": functools.partial(idle_replicas, Postgres),
    "idle-mariadb": functools.partial(idle_replicas, Mariadb),
    "events-0-handlers": functools.partial(events, 0),
    "events-1-handler": functools.partial(events, 1),
    "events-6-handlers": functools.partial(events, 6),
    "locks-voters": locks_from_voters,
    "locks-postgres": functools.partial(locks_from_database, Postgres),
    "locks-mariadb": functools.partial(locks_from_database, Mariadb),
    "deploy": deploy,
    "key-rotation": key_rotation,
    "restarts": restarts,
}
