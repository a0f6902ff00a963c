#!/usr/bin/python3
"""This tree in one cluster with each release, and on the files that each release stored.

  tests/e2e/released_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}

SOTTO_RELEASED_FIRST, SOTTO_RELEASED, and SOTTO_RELEASED_0_2 to SOTTO_RELEASED_0_8
name directories with the sotto and sottod of the nine releases.
Without them, this test builds each release once from its commit, which takes minutes.
"""

import base64
import functools
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
import postgres  # noqa: E402
from local_cluster import (  # noqa: E402
    BUILT, Cluster, Programs, call_api, skip_without_root, temporary_directory)
from service_cluster import ServiceCluster  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, Failure, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/tests/package")
from first_week import PREVIOUS_RELEASE  # noqa: E402
from fresh_debian import older_tree  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client  # noqa: E402

# Neither new node is a seed, so they learn of each other only through old nodes.
OLD, NEW = [0, 1, 2, 3], [4, 5]
RELEASE_0_4 = "SOTTO_RELEASED_0_4", "8b95635"
RELEASE_0_5 = "SOTTO_RELEASED_0_5", "4f76a91"
RELEASE_0_6 = "SOTTO_RELEASED_0_6", "9c2449c"
RELEASE_0_7 = "SOTTO_RELEASED_0_7", "7338ad8"
RELEASE_0_8 = "SOTTO_RELEASED_0_8", "0ff67e4"


@functools.cache
def build_release(commit):
    """Returns a directory with the commit's programs. The first release has no packaging."""
    directory = tempfile.mkdtemp(prefix="sotto-released-")
    unittest.addModuleCleanup(shutil.rmtree, directory)
    startup = shlex.split(os.environ.get("SOTTO_BAZEL_STARTUP", ""))
    with temporary_directory() as work, \
            older_tree(work, commit) as (tree, base):
        subprocess.run(["bazel", *startup, base, "build", "--noshow_progress", "//cmd/sotto",
                        "//cmd/sottod"], cwd=tree, check=True)
        for name in ("sotto", "sottod"):
            shutil.copy(f"{tree}/bazel-bin/cmd/{name}/{name}", directory)
    return directory


def released_programs(variable="SOTTO_RELEASED", commit=PREVIOUS_RELEASE):
    directory = os.environ.get(variable) or build_release(commit)
    return Programs.at(directory)


class MixedCluster(ServiceCluster):
    """A release creates the files of all nodes. The `upgraded` nodes then run this tree."""

    def __init__(self, folder, count, released, upgraded=()):
        super().__init__(folder, count)
        self.released, self.upgraded = released, upgraded
        self.upgrade(())

    def upgrade(self, nodes):
        for node in range(len(self.names)):
            self.host(node).programs = None if node in nodes else self.released

    def create_all(self):
        super().create_all()
        self.upgrade(self.upgraded)


class LimitedGroup(unittest.TestCase):
    def test_an_issuer_of_0_3_keeps_the_limit_at_a_join_and_in_a_ca_rotation(self):
        cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        cluster.host("old").programs = released_programs("SOTTO_RELEASED_0_3", "d8f4b08")
        cluster.init("new")
        cluster.join("old", cluster.invite("new"))
        cluster.wait_for_members()
        cluster.run("new", "issuer", "add", "old", "--yes")
        [address] = cluster.data("new", "members", "show", "old")["addresses"]
        token = cluster.invite("new", "--group", "web", "--valid", "1d", "--allow", "service:web",
                               "--issuer-address", address)
        wait_for("old has the token", lambda: "web._rule" in cluster.run("old", "invite", "--list"))
        cluster.join("worker", token)
        cluster.wait_for_members()
        self.assertIn("GROUP_RULES_NOT_ENFORCED", cluster.attempt("new", "status").stdout)
        cluster.run("old", "ca", "rotate", "--yes", "--recovery", "next.recovery")
        self.assertEqual(cluster.data("new", "members", "show", "worker")["allow"], "service:web")
        wait_for("the worker refuses the CA key", lambda: "is limited" in cluster.attempt(
            "old", "issuer", "add", "worker", "--yes").stdout)


class RejoinAtAnOlderIssuer(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(
            Cluster(self.enterContext(temporary_directory())))
        cluster.host("old").programs = released_programs("SOTTO_RELEASED_0_3", "d8f4b08")
        cluster.init("new")
        cluster.join("w", cluster.invite("new", "--group", "web", "--valid", "1d",
                                         "--allow", "service:web"))
        cluster.join("old", cluster.invite("new"))
        cluster.wait_for_members()
        cluster.run("new", "issuer", "add", "old", "--yes")

    def expect(self, what, condition):
        wait_for(what, condition, interval_s=0.1, retry_on=(Failure,),
                 details=self.cluster.log_tails)

    def rejoin(self, node, issuer, *flags):
        self.cluster.stop(node)
        self.cluster.local(node, "join", self.cluster.invite(issuer, node), "--yes", "--no-start",
                           "--rejoin", "--dir", str(self.cluster.home(node)), *flags)
        self.cluster.launch(node)

    def expect_rule(self, observer, rule):
        for node in ("w", observer):
            self.expect(f"{node} limits w to {rule}", lambda: "w" in self.cluster.alive(node)
                        and self.cluster.data(node, "members", "show", "w").get("allow") == rule)

    def replace_worker(self):
        self.cluster.stop("w")
        self.expect("w has left", lambda: "w" not in self.cluster.alive("old"))
        shutil.rmtree(self.cluster.home("w"))
        self.cluster.join("w", self.cluster.invite("old", "w"), start=False)
        self.cluster.launch("w")

    def test_the_host_refuses_until_the_operator_lifts_the_limit(self):
        with self.assertRaisesRegex(Failure, "GROUP_RULES_NOT_ENFORCED"):
            self.rejoin("w", "old")
        self.expect("the limit is lifted", lambda: self.cluster.run(
            "new", "invite", "--group", "web", "--unlimited"))
        self.rejoin("w", "old")
        self.expect_rule("new", None)

    def test_a_replacement_without_the_group_is_revoked(self):
        self.replace_worker()
        self.expect("new revokes w", lambda: any(
            "lost its limited group web" in row["detail"]
            for row in self.cluster.data("new", "events")))
        self.cluster.wait_for_members("new", "old")
        self.rejoin("w", "new")
        self.expect_rule("new", "service:web")

    def test_a_replacement_that_became_an_issuer_is_reported(self):
        self.cluster.stop("new")
        self.replace_worker()
        self.cluster.wait_for_members("old", "w")
        self.cluster.run("old", "issuer", "add", "w", "--yes")
        self.cluster.start("new")
        self.expect("new warns", lambda: "lost their limited group in a rejoin: w"
                    in self.cluster.attempt("new", "-o", "json", "status").stdout)
        self.cluster.wait_for_members()

    def test_hosts_refuse_a_new_ca_that_has_lost_the_rules(self):
        self.cluster.attempt("old", "ca", "rotate", "--yes", "--compromised", "--recovery", "next")
        self.cluster.wait_for_members("old")
        for node in ("w", "new"):
            with self.assertRaisesRegex(Failure, "GROUP_RULES_NOT_ENFORCED"):
                self.rejoin(node, "old", "--new-ca")
        # The upgraded issuer knows neither the host nor the rule.
        self.cluster.stop("old")
        self.cluster.host("old").programs = None
        self.cluster.start("old")
        self.rejoin("w", "old", "--new-ca")
        self.expect_rule("old", "none")
        self.expect("old warns", lambda: "so they may use nothing: w"
                    in self.cluster.attempt("old", "-o", "json", "status").stdout)
        self.cluster.attempt("old", "invite", "--group", "web", "--unlimited")
        self.expect_rule("old", None)


class AmongReleasedNodes(unittest.TestCase):
    def setUp(self):
        work = self.enterContext(temporary_directory())
        self.cluster = MixedCluster(f"{work}/c", 6, released_programs(), tuple(NEW))
        self.addCleanup(self.cluster.close)
        self.cluster.form()
        self.assertEqual(self.cluster.attempt(0, "state", "ls").returncode, 2, "not a release")

    def exchange(self, value):
        cluster = self.cluster
        for writer, reader in (NEW, NEW[::-1]):
            cluster.run(writer, "state", "set", f"from{writer}", value)
            wait_for(f"node {reader} has the value", lambda: value in cluster.attempt(
                reader, "-o", "tsv", "state", "ls", f"from{writer}").stdout)

    def wait_for_traffic(self):
        """Until each old node has received about two rounds of probes from every member."""
        for node, start in [(node, self.frames(node)["received"]) for node in OLD]:
            wait_for("more probes", lambda: self.frames(node)["received"] > start + 20)

    def frames(self, node):
        return self.cluster.data(node, "status")["frames"]

    def evidence(self):
        return [(self.cluster.log(node), self.frames(node)["dropped"]) for node in OLD]

    def test_state_converges_and_the_old_nodes_log_nothing(self):
        cluster = self.cluster
        self.wait_for_traffic()
        before = self.evidence()
        self.exchange("small")
        self.exchange("x" * 16_000)  # this one needs a TLS fetch
        for node in NEW:
            cluster.run(node, "services", "add", "web", "8080")
        cluster.wait_for_addresses("web", NEW, NEW)
        self.wait_for_traffic()
        self.assertEqual(self.evidence(), before)

        # A node that starts with a document causes only the usual lines about its restart.
        cluster.stop_for_restart(NEW[0])
        cluster.launch(NEW[0])
        cluster.wait_for_addresses("web", NEW, NEW)
        self.exchange("after the restart")
        for node, (log, _) in zip(OLD, before):
            lines = cluster.log(node)[len(log):].splitlines()
            unusual = [line for line in lines if not re.search(r" info | member_", line)]
            self.assertEqual(unusual, [])
            self.assertNotRegex(log, "frame_rejected|sync_refused")


class BesideRelease020(unittest.TestCase):
    def test_it_sees_a_tagged_instance_and_keeps_it_after_a_rollback(self):
        work = self.enterContext(temporary_directory())
        released = released_programs("SOTTO_RELEASED_0_2", "eec99be")
        cluster = MixedCluster(f"{work}/c", 2, released, (1,))
        self.addCleanup(cluster.close)
        cluster.form()
        self.assertEqual(cluster.attempt(0, "services", "--tag", "a").returncode, 2, "not 0.2.0")
        long_tags = [word for digit in "1234567" for word in ("--tag", digit * 1024)]
        cluster.run(1, "services", "add", "node_exporter", "9100")
        cluster.run(1, "services", "add", "job", "1", "--ttl", "1h", "--remove-after", "1h")
        cluster.run(1, "services", "add", "web", "8080", "--label", "zone=a",
                    "--tag", "rule=Host(`a`)", *long_tags)

        def served(node):
            return [(row["service"], row["port"], row["labels"])
                    for row in cluster.data(node, "services", "--served")]

        wait_for("0.2.0 is ready", lambda: cluster.attempt(0, "services").returncode == 0)
        expected = [("web", 8080, {"zone": "a"})]
        wait_for("0.2.0 serves the tagged instance", lambda: served(0) == expected)
        template = pathlib.Path(work, "template")
        template.write_text("{{#services.web.blue}}{{member}}{{/services.web.blue}}")
        for words in (("render", "--template", template, "--min", "0"), ("services", "--tag", "a"),
                      ("services", "add", "db", "1", "--tcp", "--tls")):
            done = subprocess.run([BUILT.sotto, *cluster.cli(0, *words)[1:]], capture_output=True,
                                  text=True, check=False)
            self.assertIn("DAEMON_TOO_OLD", done.stderr)
        cluster.run(1, "services", "drain", "--all")
        cluster.run(1, "services", "undrain", "web")
        cluster.stop_for_restart(1)
        cluster.upgrade(())
        cluster.launch(1)
        wait_for("the node is ready", lambda: cluster.attempt(1, "services").returncode == 0)
        self.assertEqual(served(1), expected)
        self.assertEqual([row["id"] for row in cluster.data(1, "services", "local")],
                         ["job", "web"])
        self.assertFalse(list(pathlib.Path(work).rglob("*.corrupt")))


class BesideRelease030(unittest.TestCase):
    def test_topics_work_both_ways_and_a_prefix_reports_the_old_member(self):
        released = released_programs("SOTTO_RELEASED_0_3", "d8f4b08")
        folder = self.enterContext(temporary_directory())
        cluster = self.enterContext(MixedCluster(folder, 2, released, [1]))
        cluster.form()
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test timed out"))
        signal.alarm(2 * LIMIT_S)
        self.addCleanup(signal.alarm, 0)
        old, new = (Client(cluster.socket_path(node), LIMIT_S) for node in (0, 1))
        prefix = self.enterContext(new.subscribe("rooms/", prefix=True))
        self.assertIn(("gap", "n1", b"", "sender_too_old"), prefix)

        def warns():
            return "VERSION_MISMATCH" in cluster.attempt(1, "status", "-o", "json").stdout

        wait_for("the warning", warns)
        for sender, receiver, topic in ((old, new, "rooms/1"), (new, old, "rooms/2")):
            with receiver.subscribe(topic) as items:
                self.assertIn("ready", (item.kind for item in items))
                sender.publish(topic, "hello")
                self.assertIn(b"hello", (item.payload for item in items))
        self.assertIn("DAEMON_TOO_OLD", cluster.execute(
            [BUILT.sotto, *cluster.cli(0, "topic", "subscribe", "--prefix", "r")[1:]]).stderr)
        cluster.stop_for_restart(0)
        cluster.upgrade([0, 1])
        cluster.start(0)
        old.publish("rooms/3", "upgraded")
        self.assertIn("rooms/3", (item.topic for item in prefix))
        wait_for("the end of the warning", lambda: not warns())


class StoredState(unittest.TestCase):
    """Each test upgrades both nodes of a cluster that a release has set up."""

    def start(self, *release, with_tokens=True):
        work = self.enterContext(temporary_directory())
        self.cluster = MixedCluster(f"{work}/c", 2, released_programs(*release))
        self.addCleanup(self.cluster.close)
        self.cluster.form(with_tokens)
        return self.cluster

    def switch(self, upgraded, while_stopped=lambda node: None):
        cluster = self.cluster
        for node in (0, 1):
            cluster.kill(node)
        cluster.upgrade(upgraded)
        for node in (0, 1):
            while_stopped(node)
            cluster.launch(node)
        for node in (0, 1):
            cluster.run(node, "wait", "--members", "2", "--healthy", "--key-agreed",
                        "--timeout", "50s")
            self.assertNotRegex(cluster.log(node), "CORRUPT|DAMAGED")

    def test_first_release(self):
        cluster = self.start("SOTTO_RELEASED_FIRST", "4a81758", with_tokens=False)
        self.switch((0, 1))
        cluster.run(0, "keys", "rotate", "--yes")

    def test_second_release(self):
        cluster = self.start()
        cluster.run(0, "keys", "rotate", "--yes")
        token = cluster.invite(0)
        self.switch((0, 1))
        cluster.local(0, "join", token, "--dir", "late", "--name", "late", "--no-start",
                      "--bind", f"{cluster.addresses[0]}:7960")

    def test_0_2_starts_with_a_render_report(self):
        cluster = self.start("SOTTO_RELEASED_0_2", "eec99be")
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

    def test_0_2_with_rollbacks_and_backups(self):
        self.roll_back_and_restore(self.start("SOTTO_RELEASED_0_2", "eec99be"))

    def test_0_3_with_rollbacks_and_backups(self):
        self.roll_back_and_restore(self.start("SOTTO_RELEASED_0_3", "d8f4b08"))

    def test_0_4_with_rollbacks_and_backups(self):
        self.roll_back_with_tags_and_rules(self.start(*RELEASE_0_4))

    def test_0_5_with_rollbacks_and_backups(self):
        self.roll_back_with_tags_and_rules(self.start(*RELEASE_0_5))

    def test_0_6_with_rollbacks_and_backups(self):
        self.roll_back_with_tags_and_rules(self.start(*RELEASE_0_6))

    def test_0_7_with_rollbacks_and_backups(self):
        self.roll_back_with_tags_and_rules(self.start(*RELEASE_0_7))

    def test_0_8_with_rollbacks_and_backups(self):
        self.roll_back_with_tags_and_rules(self.start(*RELEASE_0_8))

    def roll_back_with_tags_and_rules(self, cluster):
        cluster.run(0, "tags", "set", "zone=a", "--persist")
        cluster.invite(0, "--group", "web", "--valid", "1d", "--allow", "service:web")

        def check_additions_of_0_4():
            self.assertEqual(cluster.data(0, "members", "show", cluster.names[0])["tags"],
                             {"zone": "a"})
            self.assertIn("service:web", cluster.run(0, "invite", "--rules"))

        self.roll_back_and_restore(cluster, check_additions_of_0_4)

    def roll_back_and_restore(self, cluster, after_each_step=lambda: None):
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
            after_each_step()


class SharedDatabase(unittest.TestCase):
    """A release sets up three nodes on one PostgreSQL server. They restart one at a time."""

    def start(self, *release):
        skip_without_root()
        self.server = self.enterContext(postgres.on_loopback())
        work = self.enterContext(temporary_directory())
        self.cluster = cluster = MixedCluster(f"{work}/c", 3, released_programs(*release))
        self.addCleanup(cluster.close)
        flags = self.server.store_flags()
        for node in range(3):
            cluster.host(node).settings["store.poll"] = "1s"
            cluster.create(node, *flags, with_key=node == 0)
            cluster.start(node)
        self.agreed_key()
        cluster.run(0, "keys", "rotate", "--yes")
        return cluster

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

    def upgrade(self, *release):
        cluster = self.start(*release)
        self.switch([0], None)
        self.rotate_by_sql()
        self.switch([1, 2], None)
        cluster.run(1, "keys", "rotate", "--now", "--yes")
        cluster.run(2, "keys", "verify")
        return cluster

    def test_first_release(self):
        self.upgrade("SOTTO_RELEASED_FIRST", "4a81758")

    def test_second_release(self):
        self.upgrade()

    def test_0_2(self):
        self.upgrade("SOTTO_RELEASED_0_2", "eec99be")

    def test_0_3_with_a_rollback(self):
        self.roll_back_and_upgrade(self.upgrade("SOTTO_RELEASED_0_3", "d8f4b08"))

    def test_0_4_with_a_rollback(self):
        self.roll_back_and_upgrade(self.upgrade(*RELEASE_0_4))

    def test_0_5_with_a_rollback(self):
        self.roll_back_and_upgrade(self.upgrade(*RELEASE_0_5))

    def test_0_6_with_a_rollback(self):
        self.roll_back_and_upgrade(self.upgrade(*RELEASE_0_6))

    def test_0_7_with_a_rollback(self):
        self.roll_back_and_upgrade(self.upgrade(*RELEASE_0_7))

    def test_0_8_with_a_rollback(self):
        self.roll_back_and_upgrade(self.upgrade(*RELEASE_0_8))

    def roll_back_and_upgrade(self, cluster):
        self.switch([0], cluster.released)
        self.rotate_by_sql()
        self.switch([1, 2], cluster.released)
        cluster.run(1, "keys", "rotate", "--now", "--yes")
        cluster.run(2, "keys", "verify")
        self.switch([0, 1, 2], None)
        self.rotate_by_sql()
        cluster.run(2, "keys", "verify")


if __name__ == "__main__":
    unittest.main()
