#!/usr/bin/python3
"""The built programs open what each release stored, and report what that release reported.

stored/README.md describes the files. No earlier program runs.
"""

import contextlib
import copy
import json
import os
import pathlib
import re
import shutil
import sqlite3
import subprocess
import sys
import unittest

sys.path += [os.path.dirname(__file__), os.path.join(os.path.dirname(__file__), "../support")]
from local_cluster import BUILT, skip_without_root  # noqa: E402
from side_by_side import load_tests  # noqa: E402, F401
from source_tree import ROOT  # noqa: E402
from stored_report import OWN, SHARED, lost_rows  # noqa: E402
from stored_site import (  # noqa: E402
    SITE, STORED, SiteCluster, checked_service, enter_site, set_clock, site_database)
from waiting import Failure, wait_for  # noqa: E402

VERSIONS = sorted(path.name.removesuffix(".tar.xz") for path in STORED.glob("*.tar.xz"))
# Retired keys, join tokens and the certificates are still valid after this time.
DOWNTIME_S = 600


class Fixture(unittest.TestCase):
    def enter(self, version):
        skip_without_root()
        enter_site()
        self.version, self.archive = version, STORED / f"{version}.tar.xz"
        self.record = json.loads(
            subprocess.check_output(["tar", "-xOf", self.archive, "record.json"]))
        set_clock(self.record["stopped_unix_s"] + DOWNTIME_S)

    @contextlib.contextmanager
    def unpacked(self, store):
        """A stopped cluster on a new copy of the files."""
        for path in filter(pathlib.Path.is_dir, SITE.iterdir()):
            shutil.rmtree(path)
        subprocess.run(["tar", "-xf", self.archive, "-C", SITE], check=True)
        with SiteCluster(store, BUILT, list(self.record[store]["nodes"])) as cluster:
            self.stored = copy.deepcopy(self.record[store])
            yield cluster
            for node in cluster.processes:
                self.assertNotRegex(cluster.log(node), "CORRUPT|DAMAGED|store_repaired")
            self.assertEqual(list(SITE.rglob("*.corrupt")), [])

    def lost(self, cluster, node, questions):
        recorded = self.stored["nodes"][node]
        lost = lost_rows(cluster, node, recorded, questions)
        if lost and self.has_replaced_key(cluster, node):
            retired = [{**row, "state": "retired"} for row in recorded["keys ls"]]
            recorded = {**recorded, "keys ls": retired, "status: key": []}
            return lost_rows(cluster, node, recorded, questions)
        return lost

    def has_replaced_key(self, cluster, node):
        """Up to 0.2.0, a key has no origin. After an eviction, a node replaces it in seconds."""
        if self.version not in ("0.1.1", "0.2.0") or "evicted" not in self.stored:
            return False
        before, = self.stored["nodes"][node]["status: key"]
        return cluster.data(node, "status")["key"]["generation"] > before["generation"]

    def open_alone(self, cluster, node):
        """No other member runs, so the node cannot relearn what it fails to read."""
        cluster.start(node)
        self.assertEqual(self.lost(cluster, node, OWN), {}, f"{node} has lost data")
        if evicted := self.stored.get("evicted"):
            cluster.launch(evicted)
            wait_for(f"{node} refuses the evicted host",
                     lambda: f"{evicted} was evicted" in cluster.log(node),
                     details=cluster.log_tails)
            cluster.kill(evicted)
        cluster.kill(node)

    def start_all(self, cluster):
        for node in cluster.names:
            cluster.launch(node)
        cluster.wait_for_members()

    def open_together(self, cluster):
        self.start_all(cluster)
        for node in cluster.names:
            cluster.run(node, "wait", "--ready", "--healthy", "--views-agree", "--key-agreed",
                        "--timeout", "60s")
            self.wait_for_data(cluster, node, SHARED)
        for lock, token in self.stored.get("fencing_tokens", {}).items():
            self.assertGreater(cluster.take_lock("a", lock), token)
        cluster.run("b", "keys", "rotate", "--now", "--yes")
        cluster.run("a", "keys", "verify")

    def wait_for_data(self, cluster, node, questions):
        wait_for(f"{node} has the shared data", lambda: not self.lost(cluster, node, questions),
                 retry_on=(Failure,), details=lambda: self.lost(cluster, node, questions))

    def open_backup(self, cluster, node):
        shutil.rmtree(cluster.home(node))
        cluster.local(node, "restore", f"{SITE}/{node}.backup", "--dir", str(cluster.home(node)),
                      "--no-start")
        for token in self.stored["nodes"][node]["invite --list"]:
            if token["group"] is None:
                del token["state"]  # a restore revokes these
        self.open_alone(cluster, node)
        self.start_all(cluster)
        self.wait_for_data(cluster, node, ["state ls", "services"])  # a backup has no voters

    def open_sqlite(self):
        for node in self.record["sqlite"]["nodes"]:
            with self.unpacked("sqlite") as cluster:
                self.open_alone(cluster, node)
        if node := self.stored.get("backup"):
            with self.unpacked("sqlite") as cluster:
                self.open_backup(cluster, node)
        with self.unpacked("sqlite") as cluster:
            self.open_together(cluster)
            if "token" in self.stored:
                cluster.join("n", self.stored["token"])
                cluster.wait_for_members()
            if "limited_token" in self.stored:
                cluster.join("r", self.stored["limited_token"])
                cluster.wait_for_members()
                self.assertEqual(cluster.data("a", "members", "show", "r")["allow"],
                                 self.stored["nodes"]["w"]["members show NODE"][0]["allow"])

    def open_split(self) -> None:
        with self.unpacked("split") as cluster:
            with checked_service(cluster.host("b")) as paths:
                cluster.start("a")
                wait_for("a repeats the check of b", lambda: self.stored["check"] in paths,
                         details=cluster.log_tails)
                cluster.kill("a")
            cluster.start("b")
            wait_for("b runs its queued events",
                     lambda: cluster.log("deploys").split() == self.stored["queued"],
                     details=lambda: cluster.log("deploys"))
            # Only a knows when the token was revoked, and only b knows when it was used.
            cluster.start("a")
            eviction = f"evicted the host that joined as {self.stored['late_host']} "
            wait_for("b evicts the late host", lambda: eviction in cluster.run("b", "events"),
                     details=cluster.log_tails)

    def open_take_overs(self) -> None:
        with self.unpacked("taken-over") as cluster:
            # The command accepts the recorded CA only because a take-over has recorded it.
            self.assertIn("That key is stolen", cluster.local(
                "b", "--config", cluster.config("b"), "store", "take-over", "--compromised",
                "--yes", with_stderr=True))
        with self.unpacked("compromised") as cluster:
            cluster.start("b")
            wait_for("b notes the stolen key",
                     lambda: "KEY_NOT_DESTROYED" in cluster.attempt("b", "-o", "json",
                                                                    "status").stdout,
                     details=cluster.log_tails)

    def open_postgres(self):
        with site_database() as server:
            for node in self.record["postgres"]["nodes"]:
                with self.unpacked("postgres") as cluster:
                    server.sql((SITE / "postgres.sql").read_text())
                    self.open_alone(cluster, node)
            with self.unpacked("postgres") as cluster:
                server.sql((SITE / "postgres.sql").read_text())
                self.open_together(cluster)


class EachRelease(Fixture):
    def test_each_dated_release_is_stored(self):
        dated = re.findall(r"(?m)^## ([\d.]+) \(\d{4}-", (ROOT / "CHANGELOG.md").read_text())
        self.assertCountEqual(VERSIONS, dated, "run store_release.py")

    def open_all(self, version):
        self.enter(version)
        self.open_sqlite()
        self.open_postgres()
        if "split" in self.record:
            self.open_split()
        if "taken-over" in self.record:
            self.open_take_overs()


for stored in VERSIONS:
    setattr(EachRelease, f"test_{stored.replace('.', '_')}",
            lambda self, version=stored: self.open_all(version))


class DamagedCopy(Fixture):
    """The node starts after each of these faults, so only the comparison can notice them."""

    def expect_failure(self, damage, message):
        self.enter("0.4.0")
        with self.assertRaisesRegex(AssertionError, message), self.unpacked("sqlite") as cluster:
            damage(cluster.home("a") / "state")
            self.open_alone(cluster, "a")

    def test_a_lost_file(self):
        self.expect_failure(lambda state: (state / "services").unlink(), "services local")

    def test_a_truncated_file(self):
        self.expect_failure(lambda state: os.truncate(state / "invitations", 100), "invite --list")

    def test_a_lost_row(self):
        def delete_history(state):
            with contextlib.closing(sqlite3.connect(state / "sotto.db")) as database, database:
                database.execute("DELETE FROM ClusterKeyHistory WHERE At > 0")

        self.expect_failure(delete_history, "keys history")


if __name__ == "__main__":
    unittest.main()
