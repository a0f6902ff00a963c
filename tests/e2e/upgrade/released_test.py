#!/usr/bin/python3
"""This tree in one cluster with the previous release, and each on the other's files.

previous_programs.py says where the release's programs come from. tests/compatibility has the
upgrade under traffic, and the files of all earlier releases.
"""

import base64
import os
import re
import signal
import subprocess
import sys
import unittest

for directory in ("../../support", "../discovery", "../../../cmd/python"):
    sys.path.append(os.path.join(os.path.dirname(__file__), directory))
import postgres  # noqa: E402
from local_cluster import BUILT, call_api, skip_without_root, temporary_directory  # noqa: E402
from previous_programs import previous_programs  # noqa: E402
from service_cluster import ServiceCluster  # noqa: E402
from sotto_client import Client  # noqa: E402
from waiting import LIMIT_S, Failure, wait_for  # noqa: E402
from web_traffic import WebServer  # noqa: E402


class Fixture(unittest.TestCase):
    def place(self, count, upgraded=()):
        """The nodes run the release, except the `upgraded` ones."""
        folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(ServiceCluster(folder, count, previous_programs()))
        self.select(upgraded)
        return self.cluster

    def select(self, upgraded):
        for node in range(len(self.cluster.names)):
            self.cluster.host(node).programs = BUILT if node in upgraded else None

    def expect(self, what, condition):
        wait_for(what, condition, interval_s=0.1, retry_on=(Failure,),
                 details=self.cluster.log_tails)


class MixedCluster(Fixture):
    def test_state_and_services_converge_and_the_release_logs_no_complaint(self):
        # Neither new node is a seed, so they learn of each other only through old nodes.
        old, new = [0, 1], [2, 3]
        cluster = self.place(4, new)
        cluster.form()
        for value in "small", "x" * 16_000:  # the second needs a TLS fetch
            for writer in old[0], new[0]:
                cluster.run(writer, "state", "set", f"from{writer}", value)
                for reader in old[1], new[1]:
                    self.expect(f"node {reader} has the value", lambda: value in cluster.run(
                        reader, "-o", "tsv", "state", "ls", f"from{writer}"))
        for node in old + new:
            cluster.run(node, "services", "add", "web", "8080", "--tag", "blue")
        cluster.wait_for_addresses("web", old + new)
        cluster.stop_for_restart(new[0])
        cluster.start(new[0])
        cluster.wait_for_addresses("web", old + new)
        for node in old:
            def frames():
                return cluster.data(node, "status")["frames"]

            start = frames()["received"]
            self.expect("two more rounds of probes", lambda: frames()["received"] > start + 12)
            for reason in "bad_version", "decode", "semantic", "bad_signature":
                self.assertEqual(frames()["dropped"][reason], 0, reason)
            lines = cluster.log(node).splitlines()
            self.assertEqual([line for line in lines if not re.search(" info | member_", line)], [])

    def test_each_version_skips_a_job_that_the_other_has_run(self):
        cluster = self.place(2, [1])
        cluster.form()
        cluster.run(0, "lock", "voters", "set", "n1")

        def runs(node, lock, every="1h"):
            return "ran" in cluster.run(node, "lock", lock, "--every", every, "--hold-at-least",
                                        "100ms", "--", "echo", "ran")

        self.assertEqual([runs(0, "old"), runs(1, "old"), runs(1, "old", "1d")],
                         [True, False, False])
        self.assertEqual([runs(1, "new"), runs(0, "new"), runs(1, "new", "1d")],
                         [True, False, True])
        cluster.stop_for_restart(1)
        self.select(())
        cluster.start(1)
        self.expect("the state is ready", lambda: cluster.run(1, "state", "ls"))
        self.assertFalse(runs(1, "new"))

    def test_each_version_repeats_the_check_of_the_other(self):
        cluster = self.place(4, [1, 3])
        cluster.form()
        for node in 2, 3:
            server = WebServer("web", cluster.addresses[node])
            self.addCleanup(server.close)
            cluster.run(node, "services", "add", "web", str(server.port), "--http=/up",
                        "--interval=30s", "--rise=1", "--fall=3")
        cluster.wait_for_addresses("web", [2, 3])
        for node in 2, 3:
            cluster.kill(node)
        for node in 0, 1:
            self.expect(f"node {node} has checked both", lambda: [("stale", None)] * 2 == [
                (row["reason"], row.get("unchecked"))
                for row in cluster.data(node, "services", "--served")])

    def test_a_prefix_subscription_has_no_gap_in_either_direction(self):
        cluster = self.place(2, [1])
        cluster.form()
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test timed out"))
        signal.alarm(2 * LIMIT_S)
        self.addCleanup(signal.alarm, 0)
        old, new = (Client(cluster.socket_path(node), LIMIT_S) for node in (0, 1))
        for sender, receiver in (old, new), (new, old):
            with receiver.subscribe("rooms/", prefix=True) as items:
                self.assertEqual(next(iter(items)).kind, "ready")
                sender.publish("halls/1", "unwanted")
                sender.publish("rooms/1", "hello")
                item = next(iter(items))
                self.assertEqual((item.kind, item.topic, item.payload),
                                 ("message", "rooms/1", b"hello"))
        for node in 0, 1:
            self.assertNotIn("VERSION_MISMATCH", cluster.run(node, "status", "-o", "json"))

    def test_many_topics_and_changing_subscriptions_work_in_either_direction(self):
        cluster = self.place(2, [1])
        cluster.form()
        old, new = (Client(cluster.socket_path(node), LIMIT_S) for node in (0, 1))
        for sender, receiver, prefix in (old, new, "a"), (new, old, "b"):
            rooms = {}
            for topic in (f"{prefix}/{number}" for number in range(5)):
                rooms[topic] = self.enterContext(receiver.subscribe(topic))
                self.assertEqual(rooms[topic].read(LIMIT_S).kind, "ready")
            with sender.publisher() as publisher:
                for number in range(100):
                    for topic in rooms:
                        publisher.publish(b"%d" % number, topic)
            for items in rooms.values():
                self.assertEqual([items.read(LIMIT_S).payload for _ in range(100)],
                                 [b"%d" % number for number in range(100)])

    def rejoin_limited_host(self, upgraded):
        cluster = self.place(2, upgraded)
        cluster.init(0)
        cluster.join(1, cluster.invite(0, "--group", "web", "--valid", "1d",
                                       "--allow", "service:web"))
        cluster.wait_for_members()
        before = cluster.data(1, "members", "show", "n2")["certificate_sha256"]
        cluster.stop(1)
        cluster.local(1, "join", cluster.invite(0, "n2"), "--yes", "--no-start", "--rejoin",
                      "--dir", str(cluster.home(1)))
        cluster.start(1)
        cluster.wait_for_members()
        for node in 0, 1:
            member = cluster.data(node, "members", "show", "n2")
            self.assertEqual(member.get("allow"), "service:web")
            self.assertNotEqual(member["certificate_sha256"], before)

    def test_a_limited_host_of_the_release_rejoins_at_this_tree(self):
        self.rejoin_limited_host(upgraded=[0])

    def test_a_limited_host_of_this_tree_rejoins_at_the_release(self):
        self.rejoin_limited_host(upgraded=[1])

    def test_the_release_rotates_the_ca_after_a_rollback_while_a_host_is_dead(self):
        """The release knows the dead host only from the roster that this tree wrote."""
        cluster = self.place(2, [0, 1])
        cluster.form(with_tokens=True)
        self.expect("the roster has the host",
                    lambda: "\nn2 " in cluster.execute(["cat", "n1/state/roster"]).stdout)
        cluster.kill(1)
        cluster.wait_for_members(0)
        cluster.stop_for_restart(0)
        self.select(())
        cluster.start(0)
        [old] = cluster.data(0, "ca", "status")["cas"]
        cluster.spawn("rotate", cluster.cli(0, "ca", "rotate", "--yes", "--timeout", "100s",
                                            "--recovery", f"{cluster.folder}/next.recovery"))
        self.expect("the rotation starts", lambda: len(cluster.data(0, "ca", "status")["cas"]) == 2)
        cluster.start(1)
        for node in 0, 1:
            self.expect(f"node {node} retires the old CA",
                        lambda: old not in cluster.data(node, "ca", "status")["cas"])
        cluster.wait_for_members()


class StoredState(Fixture):
    """The release sets up two nodes. Both then stop, and start with the other version."""

    def setUp(self):
        self.place(2).form(with_tokens=True)

    def switch(self, upgraded, while_stopped=lambda node: None):
        cluster = self.cluster
        for node in (0, 1):
            cluster.kill(node)
        self.select(upgraded)
        for node in (0, 1):
            while_stopped(node)
            cluster.launch(node)
        for node in (0, 1):
            cluster.run(node, "wait", "--members", "2", "--healthy", "--key-agreed",
                        "--timeout", "50s")
            self.assertNotRegex(cluster.log(node), "CORRUPT|DAMAGED")

    def test_a_token_outlasts_an_upgrade_and_a_rollback(self):
        cluster = self.cluster
        for name, upgraded in ("late", (0, 1)), ("later", ()):
            token = cluster.invite(0)
            self.switch(upgraded)
            cluster.local(0, "join", token, "--dir", name, "--name", name, "--no-start",
                          "--bind", f"{cluster.addresses[0]}:7960")

    def test_the_release_starts_with_a_render_report(self):
        cluster = self.cluster
        self.switch((0, 1))
        home = cluster.home(0)
        (home / "template").write_text("{{#members}}member {{/members}}")
        with subprocess.Popen(cluster.cli(0, "render", "--template", home / "template",
                                          "--to", home / "out")) as render:
            try:
                wait_for("the report is stored", (home / "state/renders").exists)
            finally:
                render.kill()
        self.switch(())

    def test_rollbacks_and_backups(self):
        cluster = self.cluster
        cluster.run(0, "tags", "set", "zone=a", "--persist")
        cluster.invite(0, "--group", "web", "--valid", "1d", "--allow", "service:web")
        cluster.run(0, "services", "add", "web", "8080")

        def restore(node):
            home = cluster.home(node)
            cluster.local(node, "reset", "--dir", home, "--yes")
            self.assertEqual(list(home.glob("state/*")), [])
            cluster.local(node, "restore", f"{home}.backup", "--dir", home, "--no-start")

        # An upgrade and a rollback in place, then both from the other version's backups.
        for step, upgraded in enumerate([(0, 1), (), (0, 1), ()]):
            cluster.run(0, "state", "set", "step", f"value{step}")
            cluster.run(0, "keys", "rotate", "--now", "--yes")
            cluster.invite(0)
            tokens = [row["id"] for row in cluster.data(0, "invite", "--list")]
            for node in (0, 1):
                cluster.local(node, "backup", f"{cluster.home(node)}.backup",
                              "--dir", cluster.home(node))
            self.switch(upgraded, restore if step >= 2 else lambda node: None)
            wait_for("the state key", lambda: f"value{step}" in cluster.attempt(
                1, "state", "ls").stdout)
            self.assertIn("web", cluster.run(0, "services", "local"))
            self.assertEqual([row["id"] for row in cluster.data(0, "invite", "--list")], tokens)
            self.assertEqual(cluster.data(0, "members", "show", "n1")["tags"], {"zone": "a"})
            self.assertIn("service:web", cluster.run(0, "invite", "--rules"))


class SharedDatabase(Fixture):
    """The release sets up three nodes on one PostgreSQL server. They restart one at a time."""

    def setUp(self):
        skip_without_root()
        self.server = self.enterContext(postgres.on_loopback())
        cluster = self.place(3)
        flags = self.server.store_flags()
        for node in range(3):
            cluster.host(node).settings["store.poll"] = "1s"
            cluster.create(node, *flags, with_key=node == 0)
            cluster.start(node)
        self.agreed_key()
        cluster.run(0, "keys", "rotate", "--yes")

    def key(self, node):
        return call_api(self.cluster.socket_path(node), "status")["key"]["id"]

    def agreed_key(self):
        self.cluster.wait_for_members()
        wait_for("all are healthy", lambda: all(
            self.cluster.data(node, "status")["health"] == "healthy" for node in range(3)),
            interval_s=0.2, retry_on=(Failure,))
        wait_for("all use one key", lambda: len(set(map(self.key, range(3)))) == 1)
        return self.key(0)

    def stored_keys(self):
        return self.server.query("SELECT Generation, KeyId, Value FROM ClusterKeys ORDER BY 1;"
                                 "SELECT * FROM Systems ORDER BY 1;"
                                 "SELECT * FROM ClusterKeyHistory WHERE At > 0 ORDER BY At, Id")

    def switch(self, nodes, programs):
        """The restarts must change neither the keys nor their history."""
        before = self.agreed_key(), self.stored_keys()
        for node in nodes:
            self.cluster.kill(node)
            self.cluster.host(node).programs = programs
            self.cluster.start(node)
            self.assertEqual((self.agreed_key(), self.stored_keys()), before)
            self.assertNotRegex(self.cluster.log(node), "CORRUPT|DAMAGED|store_repaired")

    def rotate_by_sql(self):
        old, value = self.agreed_key(), base64.b64encode(os.urandom(32)).decode()
        self.server.query(f"UPDATE Systems SET Value = '{value}'")
        wait_for("all use a new key", lambda: old not in map(self.key, range(3)))
        self.assertEqual(
            self.server.query("SELECT Value FROM ClusterKeys WHERE State = 'ACTIVE'"), [value])

    def test_upgrade_rollback_and_upgrade(self):
        for programs in BUILT, previous_programs():
            self.switch([0], programs)
            self.rotate_by_sql()
            self.switch([1, 2], programs)
            self.cluster.run(1, "keys", "rotate", "--now", "--yes")
            self.cluster.run(2, "keys", "verify")
        self.switch([0, 1, 2], BUILT)
        self.rotate_by_sql()
        self.cluster.run(2, "keys", "verify")


if __name__ == "__main__":
    unittest.main()
