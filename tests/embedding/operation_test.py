"""The CLI alone operates three unprivileged example daemons, on hosts that have no sottod."""

import base64
import json
import os
import pathlib
import re
import shutil
import struct
import subprocess
import unittest
import urllib.request

from embedded_cluster import EXAMPLE, EmbeddedCluster
from host_network import HostNetwork
from local_cluster import GOSSIP_PORT, Host, Programs, skip_without_root, temporary_directory
from postgres import Postgres
from source_tree import ROOT
from waiting import LIMIT_S, Failure, wait_for

AS_NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig=keep")
OUTSIDE = 3  # the host of this process, Prometheus and the database
METRICS_PORT = 7951
KEY_ROW = "Name = 'ClusterEncryptionKey'"


def new_key():
    return base64.b64encode(os.urandom(32)).decode()


def browser():
    return urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                       urllib.request.HTTPCookieProcessor())


class OperationTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        folder = self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        folder.chmod(0o755)
        self.network = HostNetwork(OUTSIDE + 1)
        self.addCleanup(self.network.close)
        self.network.enter(OUTSIDE)
        programs = Programs(*(shutil.copy(path, folder) for path in EXAMPLE))
        self.cluster = self.enterContext(EmbeddedCluster(str(folder), programs))
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", folder / "clock.so",
                        ROOT / "tests/robustness/clock_offset.c"], check=True)
        (folder / "clock").write_bytes(bytes(8))
        for number, name in enumerate("abc"):
            (folder / name).mkdir(0o700)
            shutil.chown(folder / name, "nobody")
            self.cluster.place(name, Host(
                self.network.ip(number), GOSSIP_PORT, self.network.command(number, AS_NOBODY),
                environment={"HOME": str(folder / name), "LD_PRELOAD": f"{folder}/clock.so",
                             "CLOCK_OFFSET_FILE": f"{folder}/clock"}))

    def test_sqlite(self):
        self.form([])
        self.operate()
        self.evict()
        self.renew_and_rotate_on_schedule()

    def test_existing_key_in_postgres(self):
        database = Postgres(self.cluster, self.folder / "postgres", self.network.ip(OUTSIDE))
        self.addCleanup(database.crash)
        key = new_key()
        database.query("SET ROLE sotto; "
                       "CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024)); "
                       f"INSERT INTO Systems VALUES ('ClusterEncryptionKey', '{key}')")
        flags = database.store_flags()
        shutil.chown(flags[-1], "nobody")
        # The application's own settings must not reach sotto's connections.
        for name in "abc":
            self.cluster.host(name).environment["PGOPTIONS"] = "-csearch_path=tenant"
        self.form(flags)
        self.assertEqual(self.keys(), set(database.query(
            f"SELECT KeyId FROM ClusterKeys WHERE Value = '{key}'")))
        before = self.keys()
        database.query(f"UPDATE Systems SET Value = '{new_key()}' WHERE {KEY_ROW}")
        self.wait_for_new_key(before)
        self.operate()
        self.evict()
        self.assertIn("STORE_EXPOSED", self.cluster.attempt("a", "status").stdout)
        database.change_password()
        database.store_flags()
        self.cluster.run("a", "evict", "c", "--access-removed", "--yes")
        self.wait("the database is safe",
                  lambda: "STORE_EXPOSED" not in self.cluster.run("a", "status"))

    def wait(self, what, condition):
        return wait_for(what, condition, 2 * LIMIT_S, 0.5, retry_on=(Failure, OSError),
                        details=self.cluster.log_tails)

    def keys(self, nodes="abc"):
        """`sotto status` also prints its result if it exits 1."""
        return {json.loads(self.cluster.attempt(node, "-o", "json", "status").stdout)
                ["data"]["key"]["id"] for node in nodes}

    def wait_for_new_key(self, before, nodes="abc"):
        self.wait("all use one new key",
                  lambda: len(keys := self.keys(nodes)) == 1 and not keys & before)

    def form(self, store_flags):
        cluster = self.cluster
        for node in "abc":
            if node == "a":
                cluster.init(node, *store_flags, start=False)
            else:
                cluster.join(node, cluster.invite("a"), *store_flags[2:], start=False)
            cluster.configure(
                node, f'[http]\nbind = "{cluster.host(node).address}:{METRICS_PORT}"\n')
            cluster.start(node)
        cluster.run("a", "wait", "--members", "3", "--views-agree")

    def operate(self):
        self.inspect()
        self.scrape()
        self.network.call_at(0, self.open_dashboard)
        self.add_handler_and_check()
        self.rotate_through_partition()
        self.replace_secrets()
        self.back_up_and_restore()

    def inspect(self):
        cluster = self.cluster
        self.wait("a is healthy", lambda: "HEALTHY" in cluster.run("a", "status"))
        for command in "members", "certs":
            self.assertEqual(len(cluster.data("b", command)), 3)
        levels = {row["check"]: row["level"] for row in cluster.data("b", "doctor")}
        self.assertFalse({"skip", "FAIL"} & set(levels.values()), levels)

    def scrape(self):
        def targets_up():
            with browser().open("http://127.0.0.1:9090/api/v1/query?query="
                                "sotto_members%7Bstate=%22alive%22%7D==3") as response:
                return {row["metric"]["instance"] for row in json.load(response)["data"]["result"]}

        targets = [f"{address}:{METRICS_PORT}" for address in self.cluster.addresses]
        (self.folder / "prometheus.yml").write_text(json.dumps({"scrape_configs": [
            {"job_name": "sotto", "scrape_interval": "1s",
             "static_configs": [{"targets": targets}]}]}))
        self.cluster.spawn("prometheus", [
            "prometheus", f"--config.file={self.folder}/prometheus.yml",
            f"--storage.tsdb.path={self.folder}/data", "--web.listen-address=127.0.0.1:9090"])
        self.wait("Prometheus has each node's members", lambda: targets_up() == set(targets))
        self.cluster.kill("prometheus")

    def open_dashboard(self):
        def shows_all():
            with session.open(f"{link[1]}/api/state") as response:
                state = response.read().decode()
            return all(f"{address}:{GOSSIP_PORT}" in state for address in cluster.addresses)

        cluster, session = self.cluster, browser()
        cluster.spawn("dashboard", cluster.cli("a", "dashboard", "--no-open"))
        link = self.wait("a login link",
                         lambda: re.search(r"(http://\S+)/open\S+", cluster.log("dashboard")))
        session.open(link[0]).close()
        self.wait("the dashboard shows all members", shows_all)
        cluster.kill("dashboard")

    def add_handler_and_check(self):
        cluster, file = self.cluster, self.cluster.home("b") / "deployed"
        cluster.configure(
            "b", f'[[handler]]\non = ["user_event:deploy"]\nrun = ["/usr/bin/tee", "{file}"]\n'
            '[[service]]\nname = "web"\nport = 80\n'
            f'check.run = ["/usr/bin/test", "-s", "{file}"]\n')
        cluster.run("b", "reload")
        self.assertFalse(cluster.data("b", "services", "--served"))
        cluster.run("a", "event", "deploy", "v2")
        self.wait("the handler makes the check pass",
                  lambda: cluster.data("c", "services", "--served"))
        self.assertIn("deploy", cluster.run("b", "events"))

    def rotate_through_partition(self):
        cluster, before = self.cluster, self.keys()
        self.network.partition([0, 1, OUTSIDE], [2])
        self.network.apply()
        rotation = cluster.spawn("rotation", cluster.cli("a", "keys", "rotate", "--yes"))
        self.wait("c is dead",
                  lambda: "dead" in {row["state"] for row in cluster.data("a", "members")})
        self.assertEqual(self.keys("c"), before)
        self.network.heal()
        self.assertEqual(rotation.wait(2 * LIMIT_S), 0, cluster.log("rotation"))
        cluster.wait_for_members()
        self.wait_for_new_key(before)
        for command in "status", "ls", "history":
            self.assertIn(*self.keys(), cluster.run("a", "keys", command))
        cluster.run("a", "keys", "verify")

    def replace_secrets(self):
        cluster, leaked, token = self.cluster, self.keys(), self.cluster.invite("a")
        cluster.run("a", "invite", "--revoke-all", "--yes")
        cluster.host("d").address = self.network.ip(OUTSIDE)
        with self.assertRaisesRegex(Failure, "TOKEN_"):
            cluster.join("d", token, start=False)
        cluster.names.remove("d")
        cluster.run("a", "keys", "rotate", "--now", "--yes")
        self.assertFalse(leaked & {key["id"] for key in cluster.data("c", "keys", "ls")
                                   if key["held_here"]})
        cluster.run("a", "issuer", "add", "b", "--yes")
        old_ca = cluster.data("c", "ca", "status")["cas"][0]["fingerprint"]
        cluster.run("b", "ca", "rotate", "--recovery", f"{self.folder}/b/new.recovery", "--yes")
        self.assertNotIn(old_ca,
                         [ca["fingerprint"] for ca in cluster.data("c", "ca", "status")["cas"]])

    def back_up_and_restore(self):
        cluster, home = self.cluster, str(self.cluster.home("c"))
        cluster.local("c", "backup", f"{home}/c.backup", "--dir", home)
        cluster.stop("c")
        cluster.local("c", "reset", "--dir", home, "--yes")
        cluster.local("c", "restore", f"{home}/c.backup", "--dir", home, "--yes")
        cluster.start("c")
        cluster.wait_for_members()

    def evict(self):
        before = self.keys()
        self.cluster.run("a", "evict", "c", "--yes")
        self.wait_for_new_key(before, "ab")
        self.cluster.wait_for_members("a", "b")
        self.cluster.stop("c")

    def renew_and_rotate_on_schedule(self):
        cluster, before, day_s = self.cluster, self.keys("ab"), 86400
        for node in "ab":
            cluster.stop_for_restart(node)
        (self.folder / "clock").write_bytes(struct.pack("q", 400 * day_s))
        for node in "ab":
            cluster.start(node)
        self.wait("both certificates are renewed", lambda: {"a", "b"} == {
            row["member"] for row in cluster.data("a", "certs") if row["valid_s"] > 700 * day_s})
        self.wait_for_new_key(before, "ab")
