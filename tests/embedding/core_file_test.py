"""A core file of a program that embeds sotto has no cluster key, KEK or CA key."""

import base64
import os
import pathlib
import subprocess
import unittest

from core_file import find_in_registers, find_secrets, private_scalar
from local_cluster import (BUILT, Cluster, Host, Programs, call_api, free_port,
                           skip_without_root, temporary_directory)
from lock_databases import MariadbServer, PostgresServer
from source_tree import BIN, ROOT
from waiting import wait_for

EMBEDDER = Programs(str(BIN.parent / "tests/robustness/embedder"), BUILT.sotto)


class CoreFileTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.folder.chmod(0o755)
        self.cluster = self.enterContext(Cluster(str(self.folder), EMBEDDER))
        self.secrets = {}
        self.allocator = {"LD_PRELOAD": f"{self.folder}/keep_freed.so"}
        subprocess.run(["gcc", "-O1", "-fno-builtin", "-shared", "-fPIC", "-o",
                        self.allocator["LD_PRELOAD"], ROOT / "tests/embedding/keep_freed.c"],
                       check=True)

    def create_kek(self):
        path = self.folder / "kek"
        self.cluster.execute([BUILT.sotto, "kek", "generate", "--to", path]).check_returncode()
        self.secrets["kek"] = base64.b64decode(path.read_text())
        return {"SOTTO_ENCRYPTION__KEK": f"file:{path}"}

    def remember_cluster_key(self, node):
        path = self.folder / f"key{len(self.secrets)}"
        self.cluster.local(node, "--config", self.cluster.config(node), "keys", "export",
                           "--to", str(path))
        self.secrets[f"cluster {path.name}"] = base64.b64decode(path.read_text().split()[-1])

    def remember_ca_key(self, path):
        self.secrets[f"CA key{len(self.secrets)}"] = private_scalar(path)

    def dumped(self, node):
        return [f"{name} at {address:#x}"
                for name, address, region in find_secrets(self.cluster.pid(node), self.secrets)
                if "dd" not in region.flags]

    def check(self, *nodes):
        """A key that is in use is in ordinary memory for that moment, so the check waits."""
        for node in nodes:
            wait_for(f"a core file of {node} has no key", lambda: not self.dumped(node),
                     details=lambda: "\n".join(sorted(self.dumped(node))))
            held = {name for name, _, _ in find_secrets(self.cluster.pid(node), self.secrets)}
            self.assertTrue(held, "the search does not even find the key in use")

    def rotate(self, node):
        for flags in (), ("--now", "--yes"):
            self.cluster.run(node, "keys", "rotate", *flags)
            self.remember_cluster_key(node)

    def operate_hosts(self, environment, client):
        cluster = self.cluster
        cluster.place("a", Host(environment={**self.allocator, **environment, **client}))
        # A joining host receives the KEK from the issuer.
        cluster.place("b", Host(environment={**self.allocator, **client}))
        cluster.init("a")
        ca_key = next(cluster.home("a").rglob("authority/ca.key"))
        self.remember_ca_key(ca_key)
        self.remember_cluster_key("a")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        cluster.invite("a", "--group", "workers", "--valid", "1d")
        cluster.run("a", "issuer", "add", "b")
        self.rotate("a")
        cluster.run("a", "ca", "rotate", "--yes", "--recovery", f"{self.folder}/next.recovery")
        self.remember_ca_key(ca_key)
        # This command is interrupted after it has prepared a CA.
        prepared = call_api(cluster.socket_path("a"), "ca/prepare", {"compromised": True})
        (self.folder / "prepared.pem").write_text(prepared["recovery"])
        self.remember_ca_key(self.folder / "prepared.pem")
        cluster.run("a", "reload")
        self.check("a", "b")
        cluster.stop_for_restart("b")
        cluster.start("b")
        self.check("b")

    def operate_replicas(self, kind, environment, *new_ca_key):
        skip_without_root()
        cluster = self.cluster
        server = kind(cluster, self.folder / "db")
        self.addCleanup(server.crash)
        (self.folder / "ca").mkdir(0o700)
        cluster.execute(["openssl", "req", "-x509", "-nodes", "-subj", "/O=shop", "-newkey",
                         *new_ca_key, "-keyout", "ca/ca.key", "-out", "ca/ca.crt",
                         "-addext", "keyUsage=keyCertSign"]).check_returncode()
        self.remember_ca_key(self.folder / "ca/ca.key")
        for name in "ab":
            cluster.home(name).mkdir(0o700)
            pathlib.Path(cluster.config(name)).touch(0o600)
            cluster.place(name, Host(environment={
                **self.allocator, **environment,
                "SOTTO_NODE__CLUSTER": "shop", "SOTTO_NODE__NAME": name,
                "SOTTO_NODE__STATE_DIR": str(cluster.home(name)),
                "SOTTO_GOSSIP__BIND": f"127.0.0.1:{free_port()}",
                "SOTTO_SYNC__TLS__CA": f"{self.folder}/ca/ca.crt",
                "SOTTO_SYNC__TLS__CA_KEY":
                    "env:CA_KEY" if name == "a" else f"{self.folder}/ca/ca.key",
                "SOTTO_STORE__URL": kind.url(server.directory, "app"),
                "SOTTO_STORE__CREATE": "true"}))
        cluster.host("a").environment["CA_KEY"] = (self.folder / "ca/ca.key").read_text()
        for name in "ab":
            cluster.start(name)
        cluster.wait_for_members()
        self.remember_cluster_key("a")
        self.rotate("a")
        if "SOTTO_ENCRYPTION__KEK" not in environment:
            self.update_by_sql(server)
        cluster.run("a", "reload")
        self.check("a", "b")

    def update_by_sql(self, server):
        self.secrets["cluster key from SQL"] = key = os.urandom(32)
        before = self.cluster.data("a", "keys", "status")["active"]
        server.sql(f"UPDATE Systems SET Value = '{base64.b64encode(key).decode()}' "
                   "WHERE Name = 'ClusterEncryptionKey'")
        wait_for("the new key is active",
                 lambda: self.cluster.data("a", "keys", "status")["active"] != before)

    def test_hosts_with_a_kek(self):
        self.operate_hosts(self.create_kek(), {})

    def test_the_registers_of_idle_threads_have_no_key(self):
        cluster = self.cluster
        cluster.place("a", Host(environment=self.create_kek()))
        cluster.init("a")
        self.remember_cluster_key("a")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        # Reading the registers wakes a thread, so only the first search can find a key.
        for name in "ab":
            self.assertEqual(list(find_in_registers(cluster.pid(name), self.secrets)), [])

    def test_replicas_with_a_kek(self):
        self.operate_replicas(PostgresServer, self.create_kek(), "rsa:2048")

    # Without a KEK, the database client has the key. These cases leave out its memory.

    def test_hosts_without_a_kek(self):
        self.operate_hosts({}, {"KEEP_FREED_EXCEPT": "libsqlite3"})

    def test_replicas_on_postgresql_without_a_kek(self):
        self.operate_replicas(PostgresServer, {"KEEP_FREED_EXCEPT": "libpq"}, "ed25519")

    def test_replicas_on_mariadb_without_a_kek(self):
        self.operate_replicas(MariadbServer, {"KEEP_FREED_EXCEPT": "libmariadb"},
                              "ec", "-pkeyopt", "ec_paramgen_curve:P-256")

    def test_sottod_keeps_the_keys_out_of_swap(self):
        skip_without_root()  # sottod forbids its own user to read its memory
        self.cluster.place("a", Host(programs=BUILT, environment=self.create_kek()))
        self.cluster.init("a")
        self.rotate("a")

        def unlocked():
            found = list(find_secrets(self.cluster.pid("a"), self.secrets))
            self.assertLessEqual({"kek", list(self.secrets)[-1]}, {name for name, _, _ in found})
            return [name for name, _, region in found if "lo" not in region.flags]

        wait_for("all copies are locked", lambda: not unlocked(), details=lambda: str(unlocked()))
