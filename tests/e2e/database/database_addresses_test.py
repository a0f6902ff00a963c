#!/usr/bin/python3
"""A MySQL server's name with silent or unroutable addresses, and its Unix socket in an outage."""

import contextlib
import os
import socket
import subprocess
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from host_network import HostNetwork  # noqa: E402
from local_cluster import skip_without_root, temporary_directory  # noqa: E402
from lock_databases import SOCKET, MariadbServer, Replicas  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

PORT = 5001


class TracedReplicas(Replicas):
    """Each daemon has the test's own /etc/hosts, and strace logs its failed calls of close()."""

    def argv(self, node):
        return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
                self.root / "hosts", "strace", "-f", "--seccomp-bpf", "--failed-only",
                "--trace=close,connect", "-o", self.root / "trace", *super().argv(node)]


class AddressesTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        folder = self.enterContext(temporary_directory())
        self.network = self.enterContext(contextlib.closing(HostNetwork(1)))
        self.replicas = self.enterContext(TracedReplicas(folder, self.network, MariadbServer))
        (self.replicas.root / "hosts").touch()
        (self.replicas.root / "host.conf").write_text("multi on\n")

    def on_host(self, *argv):
        subprocess.run(self.network.command(0, argv), check=True)

    def listen(self, address):
        self.replicas.front.serve(
            self.network.call_at(0, lambda: socket.create_server((address, PORT))))

    def deploy(self, *addresses):
        """Only localhost may be reached without TLS, so that name gets the addresses."""
        root = self.replicas.root
        (root / "hosts").write_text("".join(f"{address} localhost\n" for address in addresses))
        self.replicas.deploy(0, variables={
            "SOTTO_STORE__URL": MariadbServer.tcp_url([f"localhost:{PORT}"]),
            "SOTTO_GOSSIP__BIND": "127.0.0.1:7950", "RESOLV_HOST_CONF": str(root / "host.conf")})

    def trace(self):
        return (self.replicas.root / "trace").read_text()

    def test_a_silent_address_leaves_time_for_the_next(self):
        self.on_host("nft", "add table inet t; add chain inet t i { type filter hook input "
                     "priority 0; }; add rule inet t i ip daddr 127.0.0.8 drop")
        self.listen("127.0.0.9")
        self.replicas.front.delay_s = 0.02  # loopback can answer after the deadline has passed
        self.deploy("127.0.0.8", "127.0.0.9")
        self.assertIn("127.0.0.8", self.trace())
        self.assertNotIn("EBADF", self.trace())

    def test_localhost_keeps_ipv4_on_a_host_without_it(self):
        self.on_host("ip", "-4", "address", "flush", "dev", "eth0")
        self.on_host("ip", "address", "add", "fd00::5/64", "dev", "eth0", "nodad")
        self.listen("127.0.0.1")
        self.deploy("::1", "127.0.0.1")
        self.assertEqual(self.replicas.alive("r1"), {"r1"})

    def test_an_address_without_a_route_closes_no_descriptor_twice(self):
        self.assertRaisesRegex(Failure, "DB_HOST_UNREACHABLE", self.deploy, "10.99.0.1")
        self.assertNotIn("EBADF", self.trace())

    def test_an_outage_on_a_unix_socket_closes_no_descriptor_twice(self):
        self.replicas.deploy(0)
        relay = self.replicas.relays[0]
        (relay.directory / SOCKET).unlink()
        relay.disconnect()
        wait_for("several attempts", lambda: self.trace().count(SOCKET) >= 10)
        self.assertNotIn("EBADF", self.trace())


if __name__ == "__main__":
    unittest.main()
