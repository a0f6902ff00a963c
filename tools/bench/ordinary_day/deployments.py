"""The scenarios' clusters. Each has three nodes in network namespaces, with default timers."""

# mypy: allow-untyped-calls

import contextlib
import functools
import socket
from collections.abc import Iterator

from host_network import HostNetwork
from local_cluster import Cluster, Node, Programs, temporary_directory
from lock_databases import MariadbServer, PostgresServer, Relay, Replicas, Server
from ordinary_day.counts import Count, Counts
from ordinary_day.meter import Meter

NODES = range(3)
_STANDBY_ROUND_TRIP_S = 0.25
_PRIMARY_PORT, _STANDBY_PORT = 5001, 5002


class CountingServer(Server):
    def statements(self) -> int:
        """Those of the nodes' role, since the server's start."""
        raise NotImplementedError


class Postgres(CountingServer, PostgresServer):
    def create(self) -> None:
        super().create()
        self.sql("CREATE EXTENSION pg_stat_statements", "")

    def argv(self) -> list[str]:
        return [*super().argv(), "--shared_preload_libraries=pg_stat_statements"]

    def statements(self) -> int:
        return int(self.sql("SELECT coalesce(sum(calls), 0) FROM pg_stat_statements "
                            "WHERE userid = 'sotto'::regrole", ""))


class Mariadb(CountingServer, MariadbServer):
    def argv(self) -> list[str]:
        return [*super().argv(), "--userstat"]

    def statements(self) -> int:
        return int(self.sql("SELECT coalesce(sum(select_commands + update_commands + "
                            "other_commands), 0) FROM information_schema.user_statistics "
                            "WHERE user = 'sotto'", ""))


class Hosts(Cluster):
    """Set up with `sotto init` and `sotto join`, so each host has its own SQLite file."""

    def __init__(self, folder: str, network: HostNetwork, programs: Programs, meter: Meter) -> None:
        super().__init__(folder, programs)
        self.network, self._meter = network, meter
        self.place_all([network.ip(node) for node in NODES], lambda node: network.command(node, []))

    def argv(self, node: Node) -> list[str]:
        return self._meter.probed(self.name(node), super().argv(node))


class ReplicasWithStandby(Replicas):
    """Their URL lists a near primary and a far standby. The database grants their locks."""

    def __init__(self, folder: str, network: HostNetwork, kind: type[CountingServer],
                 programs: Programs, meter: Meter) -> None:
        super().__init__(folder, network, kind, programs=programs)
        self._meter = meter
        self._standby = kind(self, self.root / "standby")
        self._standby.set_read_only(True)
        self._far = Relay(self.root / "far", self._standby.directory)
        self._far.delay_s = _STANDBY_ROUND_TRIP_S
        for node in NODES:
            for port, relay in (_PRIMARY_PORT, self.front), (_STANDBY_PORT, self._far):
                listen = functools.partial(socket.create_server, ("127.0.0.1", port))
                relay.serve(network.call_at(node, listen))
        meter.totals.append(self._load)

    def _load(self) -> Counts:
        assert isinstance(self.server, CountingServer)
        return {Count.STATEMENTS: self.server.statements() + self._standby.statements(),
                Count.CONNECTIONS: self.front.accepted + self._far.accepted}

    def argv(self, node: Node) -> list[str]:
        return self._meter.probed(self.name(node), super().argv(node))

    def start_replica(self, host: int) -> None:
        """The replica has a new name and no state."""
        url = self.kind.tcp_url([f"127.0.0.1:{port}" for port in (_PRIMARY_PORT, _STANDBY_PORT)])
        self.run(self.deploy(host, variables={"SOTTO_STORE__URL": url}), "wait", "--ready")

    def close(self) -> None:
        self._standby.crash()
        self._far.close()
        super().close()


@contextlib.contextmanager
def hosts(programs: Programs, meter: Meter) -> Iterator[Hosts]:
    with (temporary_directory() as folder, contextlib.closing(HostNetwork(len(NODES))) as network,
          Hosts(folder, network, programs, meter) as cluster):
        cluster.form(with_tokens=True)
        yield cluster


@contextlib.contextmanager
def replicas(kind: type[CountingServer], programs: Programs,
             meter: Meter) -> Iterator[ReplicasWithStandby]:
    with (temporary_directory() as folder, contextlib.closing(HostNetwork(len(NODES))) as network,
          ReplicasWithStandby(folder, network, kind, programs, meter) as cluster):
        for host in NODES:
            cluster.start_replica(host)
        cluster.wait_for_current()
        yield cluster
