"""The nodes n1 to nN on the hosts of a SiteNetwork, with the default settings."""

# mypy: allow-untyped-calls

import contextlib
import os
import pathlib
from collections.abc import Iterator

from local_cluster import BUILT, Cluster, Programs, temporary_directory
from postgres import Postgres
from site_network import SiteNetwork


@contextlib.contextmanager
def cluster_at(network: SiteNetwork, programs: Programs = BUILT) -> Iterator[Cluster]:
    """The nodes are placed, but not set up."""
    with temporary_directory() as folder, Cluster(folder, programs) as cluster:
        cluster.place_all([network.ip(host) for host in range(network.count)],
                          lambda host: network.command(host, []))
        yield cluster


@contextlib.contextmanager
def formed_on_postgres(cluster: Cluster) -> Iterator[None]:
    """Sets up and starts the nodes. They share a server on the first node's host."""
    os.chmod(cluster.folder, 0o755)
    server = Postgres(cluster, pathlib.Path(cluster.folder, "postgres"), cluster.host(0).address,
                      prefix=cluster.host(0).prefix)
    try:
        flags = server.store_flags()
        cluster.init(0, *flags)
        for name in cluster.names[1:]:
            cluster.join(name, cluster.invite(0), *flags[2:])
        cluster.wait_for_members()
        yield
    finally:
        server.crash()
