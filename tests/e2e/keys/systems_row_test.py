"""Which Systems row and key a new cluster gets, and whether an UPDATE of that row rotates it."""

import base64
import contextlib
import os
import pathlib
import sqlite3
import unittest

from local_cluster import Cluster, call_api, temporary_directory
from waiting import wait_for

SHARED = "ClusterEncryptionKey"
OWN = f"{SHARED}:edge"


def new_key():
    return base64.b64encode(os.urandom(24)).decode()


class SystemsRowTest(unittest.TestCase):
    def setUp(self):
        self.file = pathlib.Path(self.enterContext(temporary_directory()), "app.db")
        self.file.touch(0o600)
        self.url = f"sqlite:{self.file}"
        self.sql("CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))")
        self.first = self.write(SHARED)

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.file, 30, isolation_level=None)) as database:
            return database.execute(statement, values).fetchall()

    def write(self, row):
        key = new_key()
        self.sql("REPLACE INTO Systems VALUES (?, ?)", row, key)
        return key

    def rows(self):
        return dict(self.sql("SELECT Name, Value FROM Systems WHERE Name LIKE 'Cluster%'"))

    def active(self, name="edge"):
        return self.sql("SELECT Value FROM ClusterKeys WHERE State = 'ACTIVE' AND ClusterName = ?",
                        name)[0][0]

    def cluster(self, name):
        folder = self.enterContext(temporary_directory())
        cluster = self.enterContext(Cluster(folder, name=name, profile="local"))
        cluster.host("a").settings["store.poll"] = "200ms"
        return cluster

    def init(self, name="edge", start=True):
        cluster = self.cluster(name)
        self.output = cluster.init("a", "--store", self.url, start=start)
        return cluster

    def reset(self, cluster):
        cluster.local("a", "reset", "--yes", "--dir", str(cluster.home("a")))

    def expect_notes(self, cluster, *codes):
        def notes():
            status = call_api(cluster.socket_path("a"), "status")
            return {note["code"]: note["level"] for note in status["notes"]
                    if note["code"].startswith("KEY_")}

        wait_for(f"the notes {codes}", lambda: notes() == dict.fromkeys(codes, "note"),
                 interval_s=0.1, details=notes)

    def rotate(self, row=SHARED, name="edge"):
        key = self.write(row)
        wait_for(f"{name} uses the key in {row}", lambda: self.active(name) == key)

    def test_a_former_clusters_key_is_replaced_in_the_shared_row(self):
        self.reset(self.init("trial"))
        for name in ("edge", "edge", "trial"):
            former = self.rows()[SHARED]
            cluster = self.init(name)
            self.assertEqual(self.rows(), {SHARED: self.active(name)})
            self.assertNotEqual(self.active(name), former)
            self.assertNotIn("existing key", self.output)
            self.rotate(name=name)
            self.expect_notes(cluster)
            self.reset(cluster)

    def test_status_wait_sees_an_update_before_the_next_poll(self):
        cluster = self.init(start=False)
        cluster.host("a").settings["store.poll"] = "60s"
        cluster.start("a")
        key = self.write(SHARED)
        cluster.run("a", "keys", "status", "--wait")
        self.assertEqual(self.active(), key)
        cluster.run("a", "keys", "verify")

    def test_a_supplied_key_stays(self):
        self.reset(self.init("trial"))
        for row in (SHARED, SHARED, OWN):
            key = self.write(row)
            cluster = self.init()
            self.assertEqual((self.active(), self.rows()[row]), (key, key))
            self.assertEqual(OWN in self.output, row == OWN)
            self.assertIn("Using the existing key", self.output)
            self.reset(cluster)

    def test_another_programs_key_is_adopted_and_noted_until_a_rotation(self):
        self.write("Version")
        cluster = self.init("trial")
        self.assertNotIn("KEY_REUSED", self.output)
        for _ in range(2):
            self.reset(cluster)
            cluster = self.init()
            self.assertEqual(self.rows(), {SHARED: self.first})
            self.assertIn("KEY_REUSED", self.output)
            self.expect_notes(cluster, "KEY_REUSED")
        self.rotate()
        self.expect_notes(cluster)

    def test_another_programs_key_causes_a_warning_and_blocks_nothing(self):
        self.write("Version")
        cluster = self.init()
        key = cluster.data("a", "keys", "status")["active"]["id"]
        self.assertIn(f"existing key {key} (AES-192-GCM)", self.output)
        self.assertIn(f"{key} (generation 1), AES-192-GCM", cluster.run("a", "keys", "status"))
        for words in (["status"], ["rotate", "--dry-run"], ["rotate"]):
            output = cluster.run("a", "keys", *words, with_stderr=True)
            self.assertEqual(output.count("Restart that program"), 1)
            self.assertNotIn("blocked", output)
        self.assertEqual(len(output.splitlines()), 7)
        self.assertIn("(1d)", output)

    def test_the_schedule_runs_once_every_host_is_the_sole_reader(self):
        self.write("Version")
        cluster = self.cluster("edge")
        cluster.init("a", "--store", self.url)
        cluster.join("b", cluster.invite("a"), start=False)
        cluster.host("b").settings["store.url"] = self.url
        cluster.start("b")

        def set_sole_reader(name):
            cluster.stop_for_restart(name)
            cluster.host(name).settings.update({"store.sole_reader": "true", "store.poll": "200ms",
                                                "rotation.interval": "4s"})
            cluster.start(name)
            cluster.wait_for_members()

        set_sole_reader("a")
        wait_for("b pauses the schedule", lambda: (
            "table Systems of b" in cluster.run("a", "keys", "status").replace("\n", " ")))
        self.assertEqual(self.rows(), {SHARED: self.first})
        set_sole_reader("b")
        wait_for("a scheduled key", lambda: self.rows()[SHARED] != self.first,
                 details=cluster.log_tails)
        self.assertEqual(list(self.rows()), [SHARED])
        self.assertNotIn("SYSTEMS_SHARED", cluster.run("b", "keys", "status", with_stderr=True))

    def test_a_sole_reader_keeps_an_encrypted_key_in_the_shared_row(self):
        self.write("Version")
        self.reset(self.init("trial"))
        self.start_with_kek("edge", {"store.sole_reader": "true"})
        self.assertEqual(self.rows(), {SHARED: self.active()})

    def test_another_programs_table_also_protects_the_key(self):
        self.sql("CREATE TABLE Posts (Id INT)")
        self.reset(self.init())
        cluster = self.init()
        self.assertEqual(self.rows(), {SHARED: self.first})
        cluster.stop("a")
        cluster.start("a")
        self.expect_notes(cluster, "KEY_REUSED")

    def test_a_stopped_cluster_keeps_the_shared_row(self):
        other = self.init("other")
        other.stop("a")
        cluster = self.init()
        self.assertIn(OWN, self.output)
        self.assertEqual(self.rows(), {SHARED: self.first, OWN: self.active()})
        self.expect_notes(cluster, "KEY_ROW_IGNORED")
        key = self.write(SHARED)
        self.expect_notes(cluster, "KEY_ROW_IGNORED", "KEY_CHANGED")
        other.start("a")
        self.expect_notes(cluster, "KEY_ROW_IGNORED")
        wait_for("the other cluster rotates", lambda: self.active("other") == key)

    def test_an_ignored_update_is_noted_across_a_restart_until_a_rotation(self):
        self.write(OWN)
        cluster = self.init()
        self.assertIn(OWN, self.output)
        self.expect_notes(cluster, "KEY_ROW_IGNORED")
        self.assertIn(OWN, cluster.run("a", "status"))
        cluster.stop("a")
        self.write(SHARED)
        cluster.start("a")
        self.expect_notes(cluster, "KEY_ROW_IGNORED", "KEY_CHANGED")
        self.rotate(OWN)
        self.expect_notes(cluster, "KEY_ROW_IGNORED")

    def test_a_cluster_that_left_returns_on_a_row_of_its_own(self):
        former = self.init("trial")
        former.run("a", "leave", "--yes")
        former.stop("a")
        self.init()
        former.start("a")
        rows = {SHARED: self.active(), f"{SHARED}:trial": self.first}
        wait_for("each cluster has a row", lambda: self.rows() == rows, details=former.log_tails)
        self.assertEqual(self.active("trial"), self.first)

    def test_clusters_that_start_together_get_different_keys(self):
        clusters = [self.init(name, start=False) for name in ("edge", "other")]
        for cluster in clusters:
            cluster.launch("a")
        for cluster in clusters:
            cluster.wait_for_members()
        self.assertCountEqual(self.rows().values(), [self.active(), self.active("other")])

    def test_a_failed_first_start_does_not_occupy_the_row(self):
        self.sql("UPDATE Systems SET Value = 'mistyped'")
        failed = self.init("trial", start=False)
        self.assertEqual(failed.execute(failed.argv("a")).returncode, os.EX_CONFIG)
        key = self.write(SHARED)
        self.init()
        self.assertEqual(self.active(), key)

    def test_an_imported_key_replaces_a_former_clusters(self):
        self.reset(self.init("trial"))
        cluster = self.cluster("edge")
        cluster.add("a", "--store", self.url)
        key = pathlib.Path(cluster.folder, "cluster.key").read_text().strip()
        self.assertEqual(self.rows(), {SHARED: key})

    def start_with_kek(self, name, settings=()):
        cluster = self.init(name, start=False)
        cluster.host("a").settings.update(settings)
        cluster.local("a", "kek", "generate", "--to", f"{cluster.folder}/kek")
        cluster.host("a").settings["encryption.kek"] = f"file:{cluster.folder}/kek"
        cluster.start("a")
        return cluster

    def test_a_former_key_is_replaced_with_and_without_a_kek(self):
        self.reset(self.init("trial"))
        self.reset(self.start_with_kek("edge"))
        self.assertEqual(self.rows(), {SHARED: self.active()})
        self.init()
        self.rotate()

    def test_a_kek_leaves_another_programs_row_alone(self):
        self.write("Version")
        self.reset(self.init("trial"))
        self.start_with_kek("edge")
        self.assertEqual(self.rows(), {SHARED: self.first, OWN: self.active()})

    def test_a_host_accepts_a_copy_made_by_a_host_that_joined_after_a_ca_rotation(self):
        cluster = self.cluster("edge")
        cluster.init("a")
        cluster.run("a", "ca", "rotate", "--yes")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        cluster.local("b", "store", "copy", "--cluster", "edge", "--to", self.url,
                      "--from", f"sqlite:{cluster.home('b')}/state/sotto.db")
        cluster.stop("a")
        cluster.host("a").settings["store.url"] = self.url
        cluster.start("a")
        cluster.wait_for_members()
        self.expect_notes(cluster, "KEY_ROW_IGNORED")
