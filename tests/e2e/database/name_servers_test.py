"""Real programs and the system's resolver, with silent name servers in a network namespace."""

import contextlib
import pathlib
import shutil
import signal
import socket
import socketserver
import struct
import threading
import unittest

import login_mock
from host_network import HostNetwork
from local_cluster import Cluster, skip_without_root, temporary_directory
from mysql_token_cases import create_certificate
from postgres import Postgres
from waiting import wait_for

ADDRESS = HostNetwork.ip(0)
SESSIONS = "FROM pg_stat_activity WHERE usename = 'sotto'"


class NameServer(socketserver.UDPServer):
    """Gives ADDRESS for every name except missing.test."""

    def __init__(self, address):
        super().__init__((address, 53), socketserver.BaseRequestHandler)
        self.is_silent = False
        self.asked = []  # the names in queries for an IPv4 address

    def finish_request(self, request, client_address):
        query, reply = request
        end = query.index(0, 12)
        name = query[13:13 + query[12]].decode()
        is_ipv4 = query[end + 1:end + 3] == b"\0\1"
        if is_ipv4:
            self.asked.append(name)
        if self.is_silent:
            return
        exists = name != "missing"
        records = [struct.pack("!HHHIH", 0xc00c, 1, 1, 0, 4) + socket.inet_aton(ADDRESS)]
        records = records if exists and is_ipv4 else []
        header = struct.pack("!HHHHH", 0x8180 if exists else 0x8183, 1, len(records), 0, 0)
        reply.sendto(b"".join([query[:2], header, query[12:end + 5], *records]), client_address)


class NameServersTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.root = pathlib.Path(self.enterContext(temporary_directory()))
        self.root.chmod(0o755)
        self.enterContext(contextlib.closing(HostNetwork(1))).enter(0)
        self.first, self.second = self.serve("127.0.53.1"), self.serve("127.0.53.2")
        (self.root / "resolv.conf").write_text(
            "nameserver 127.0.53.1\nnameserver 127.0.53.2\nsearch .\n")
        (self.root / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: dns\n")
        mounts = "".join(f"mount --bind {self.root}/{file} /etc/{file} && "
                         for file in ("resolv.conf", "nsswitch.conf"))
        self.prefix = ["unshare", "--mount", "sh", "-c", mounts + 'exec "$@"', "sh"]
        self.cluster = self.enterContext(Cluster(str(self.root)))
        create_certificate(self.root / "db", "db.test")

    def serve(self, address):
        server = self.enterContext(NameServer(address))
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        self.addCleanup(server.shutdown)
        return server

    def create_node(self, **environment):
        self.cluster.create("a")
        self.cluster.host("a").prefix = self.prefix
        self.cluster.host("a").environment.update(environment)

    def assert_stops_during_a_look_up(self, cause_look_up):
        self.first.is_silent = self.second.is_silent = True
        self.first.asked.clear()
        cause_look_up()
        wait_for("a look-up", lambda: self.first.asked, details=self.cluster.log_tails)
        self.assertEqual(self.cluster.stop("a", signal.SIGUSR1), 0)
        self.assertNotIn("end_hung", self.cluster.log("a"))

    def test_a_node_reaches_postgres_despite_a_dead_name_server(self):
        shutil.chown(self.root / "db.key", "postgres")
        tls = [f"ssl_cert_file={self.root}/db.crt", f"ssl_key_file={self.root}/db.key"]
        database = Postgres(self.cluster, self.root / "pg", ADDRESS, tls)
        self.addCleanup(database.crash)
        self.create_node(
            SOTTO_STORE__URL=f"postgres://sotto@db.test/app?sslrootcert={self.root}/db.crt",
            SOTTO_STORE__PASSWORD="env:PASSWORD", PASSWORD=database.password,
            SOTTO_STORE__CREATE="true", SOTTO_STORE__POLL="1s",
            SOTTO_STORE__WHEN_DOWN="cached-plain")
        self.first.is_silent = True
        self.cluster.start("a")

        def disconnect():
            database.query(f"SELECT pg_terminate_backend(pid, 5000) {SESSIONS}")

        disconnect()
        wait_for("a new connection", lambda: database.query(f"SELECT pid {SESSIONS}"),
                 interval_s=0.5, details=self.cluster.log_tails)
        self.assert_stops_during_a_look_up(disconnect)

        # With a key cache, a start does not wait until the resolver gives up.
        self.cluster.start("a")
        self.assertRegex(self.cluster.log("a"), "started_from_key_cache.*DB_TIMEOUT")

    def test_a_seeds_name_does_not_delay_a_stop(self):
        self.create_node(SOTTO_GOSSIP__JOIN="seed.test:7950")
        self.assert_stops_during_a_look_up(lambda: self.cluster.start("a"))

    def log_in_to_mysql(self, *hosts):
        """Returns the error of a command whose login the server rejects."""
        with login_mock.serving(login_mock.MysqlTokenLogin(f"{self.root}/db"), ADDRESS) as port:
            servers = ",".join(f"{host}:{port}" for host in hosts)
            password = self.root / "password"
            password.touch(0o600)
            password.write_text("secret")
            return self.cluster.execute([
                *self.prefix, self.cluster.programs.sotto, "keys", "export", "--cluster", "edge",
                "--to", "key", "--password-file", str(password), "--store",
                f"mysql://sotto@{servers}/app?ssl-ca={self.root}/db.crt"]).stderr

    def test_a_command_reaches_mysql_despite_a_dead_name_server(self):
        self.first.is_silent = True
        self.assertIn("Access denied by the mock", self.log_in_to_mysql("missing.test", "db.test"))

    def test_mysql_resolves_a_name_once_and_verifies_it(self):
        self.assertIn("Access denied by the mock", self.log_in_to_mysql("db.test"))
        self.assertIn("DB_TLS_WRONG_NAME", self.log_in_to_mysql("other.test"))
        self.assertIn("DB_HOST_UNKNOWN", self.log_in_to_mysql("missing.test"))
        self.assertEqual(self.first.asked.count("db"), 1)
