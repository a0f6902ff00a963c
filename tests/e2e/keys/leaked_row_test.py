"""A leaked or exposed key leaves the Systems table, or sotto names the row that still holds it."""

import base64
import contextlib
import os
import pathlib
import re
import shutil
import sqlite3
import unittest

from local_cluster import Cluster, Host, call_api, free_port, skip_without_root, temporary_directory
from lock_databases import MariadbServer, PostgresServer
from waiting import wait_for

SHARED = "ClusterEncryptionKey"
OWN = f"{SHARED}:shop"
NOTE = "KEY_NOT_DESTROYED"
UPDATE = re.compile(rf"UPDATE Systems SET Value = 'NEW_KEY' WHERE Name = '{SHARED}';")


def new_key():
    return base64.b64encode(os.urandom(32)).decode()


class Nodes(Cluster):
    def argv(self, node):
        is_replica = "SOTTO_NODE__CLUSTER" in self.host(node).environment
        return [self.programs.sottod] if is_replica else super().argv(node)


class Fixture(unittest.TestCase):
    """An application keeps its key and another row in Systems. The subclasses supply `sql`."""

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(temporary_directory()))
        self.nodes = self.enterContext(Nodes(str(self.root), name="shop", profile="local"))
        self.url = self.open_database()

    def create_systems(self):
        self.stolen = new_key()
        self.sql("CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))")
        self.sql(f"INSERT INTO Systems VALUES ('Version', '9'), ('{SHARED}', '{self.stolen}')")

    def row(self, name):
        return self.sql(f"SELECT Value FROM Systems WHERE Name = '{name}'")

    def copy_to_own_row(self):
        self.sql(f"INSERT INTO Systems VALUES ('{OWN}', '{self.row(SHARED)}')")

    def sotto(self, node, *words):
        return self.nodes.run(node, *words, with_stderr=True)

    def expect_notes(self, node, *codes):
        def notes():
            return {note["code"]: note["level"]
                    for note in call_api(self.nodes.socket_path(node), "status")["notes"]
                    if note["code"] in (NOTE, "KEY_CHANGED")}

        wait_for(f"{node} notes {codes}", lambda: notes() == dict.fromkeys(codes, "note"),
                 interval_s=0.1, details=notes)

    def follow_advice(self, node, output):
        """Runs the printed SQL, which must end the note and keep the cluster's key."""
        own = self.row(OWN)
        self.assertNotIn(self.stolen, output)
        self.assertRegex(output, UPDATE)
        self.sql(UPDATE.search(output)[0].replace("NEW_KEY", new_key()))
        self.assertNotIn(NOTE, self.sotto(node, "keys", "status"))
        self.expect_notes(node)
        self.assertEqual(self.row(OWN), own)


class HostsTest(Fixture):
    def open_database(self):
        (self.root / "app.db").touch(0o600)
        self.create_systems()
        return f"sqlite:{self.root}/app.db"

    def sql(self, statement):
        database = sqlite3.connect(self.root / "app.db", 30, isolation_level=None)
        with contextlib.closing(database):
            return "\n".join(str(row[0]) for row in database.execute(statement))

    def start(self):
        self.nodes.host("a").settings["store.poll"] = "200ms"
        self.nodes.init("a", "--store", self.url)

    def start_on_own_row(self):
        self.start()
        self.copy_to_own_row()
        self.assertNotIn(NOTE, self.sotto("a", "keys", "rotate"))

    def test_a_leak_is_noted_until_the_row_changes(self):
        self.start_on_own_row()
        self.expect_notes("a")
        output = self.sotto("a", "keys", "rotate", "--now")
        self.assertNotIn("keys are destroyed", output)
        self.nodes.stop("a")
        self.nodes.start("a")
        self.expect_notes("a", NOTE)
        for words in (["status"], ["keys", "status"], ["keys", "verify"], ["keys", "remove", "1"],
                      ["keys", "ls", "--removed"], ["keys", "rotate", "--now", "--dry-run"]):
            self.assertRegex(self.sotto("a", *words), UPDATE, words)
        self.nodes.run("a", "wait", "--healthy")
        self.follow_advice("a", output)
        self.assertIn("all older keys are destroyed", self.sotto("a", "keys", "rotate", "--now"))

    def test_a_key_that_the_cluster_never_had_is_not_noted(self):
        self.sql(f"INSERT INTO Systems VALUES ('{OWN}', '{new_key()}')")
        self.start()
        self.assertNotIn(NOTE, self.sotto("a", "keys", "rotate", "--now"))
        self.expect_notes("a")

    def test_an_eviction_names_the_row(self):
        self.start_on_own_row()
        self.nodes.join("b", self.nodes.invite("a"))
        self.nodes.wait_for_members()
        self.follow_advice("a", self.sotto("a", "evict", "b", "--yes"))

    def test_a_compromised_ca_names_the_row(self):
        self.start_on_own_row()
        self.follow_advice("a", self.sotto("a", "ca", "rotate", "--compromised", "--yes"))

    def test_an_import_names_the_row(self):
        self.start_on_own_row()
        self.nodes.stop("a")
        self.nodes.local("a", "keys", "generate", "--cluster", "shop", "--to", "other.key")
        output = self.nodes.local("a", "--config", self.nodes.config("a"), "keys", "import",
                                  "--replace", "--from", "other.key", "--yes", with_stderr=True)
        self.assertRegex(output, UPDATE)

    def test_a_copy_names_the_row_in_the_old_database(self):
        self.start()
        target = f"sqlite:{self.root}/new.db"
        output = self.nodes.local("a", "store", "copy", "--cluster", "shop", "--from", self.url,
                                  "--to", target, with_stderr=True)
        self.assertRegex(output, UPDATE)
        self.nodes.stop("a")
        self.nodes.host("a").settings["store.url"] = target
        self.nodes.start("a")
        self.assertIn("app.db", self.sotto("a", "keys", "rotate", "--now"))
        self.assertNotIn("app.db", self.sotto("a", "keys", "rotate", "--now"))

    def test_a_take_over_replaces_the_shared_row(self):
        self.start()
        self.nodes.stop("a")
        self.sql("UPDATE ClusterMembers SET LastSeenAt = LastSeenAt - 600000")
        self.nodes.create("b", "--store", self.url, with_key=False)
        self.nodes.local("b", "--config", self.nodes.config("b"), "store", "take-over",
                         "--compromised", "--yes")
        self.assertNotIn(self.row(SHARED), (self.stolen, ""))
        self.nodes.start("b")
        self.assertEqual(self.row(OWN), "")


class ReplicaCases:
    def setUp(self):
        skip_without_root()
        self.variables = {}
        super().setUp()
        self.new_ca()

    def open_database(self):
        self.root.chmod(0o755)
        self.server = self.SERVER(self.nodes, self.root / "db")
        self.addCleanup(self.server.crash)
        self.create_systems()
        return self.server.url(self.server.directory, "app")

    def sql(self, statement):
        return self.server.sql(self.AS_OWNER + statement).strip()

    def new_ca(self, cluster="shop"):
        shutil.rmtree(self.root / cluster, ignore_errors=True)
        self.nodes.local("admin", "certs", "ca", "create", "--cluster", cluster, "--dir", cluster)

    def new_kek(self):
        (self.root / "kek").unlink(missing_ok=True)
        self.nodes.local("admin", "kek", "generate", "--to", f"{self.root}/kek")
        self.variables["SOTTO_ENCRYPTION__KEK"] = f"file:{self.root}/kek"

    def place(self, name, cluster="shop"):
        self.nodes.place(name, Host(environment={
            "SOTTO_NODE__CLUSTER": cluster, "SOTTO_NODE__NAME": name,
            "SOTTO_NODE__STATE_DIR": f"{self.root}/{name}",
            "SOTTO_GOSSIP__BIND": f"127.0.0.1:{free_port('127.0.0.1')}",
            "SOTTO_SYNC__TLS__CA": f"{self.root}/{cluster}/ca.crt",
            "SOTTO_SYNC__TLS__CA_KEY": f"{self.root}/{cluster}/ca.key",
            "SOTTO_STORE__URL": self.url, "SOTTO_STORE__POLL": "200ms", **self.variables}))

    def start(self, name, cluster="shop"):
        self.place(name, cluster)
        self.nodes.start(name)

    def take_over(self, *flags):
        self.place("job")
        argv = [self.nodes.programs.sotto, "store", "take-over", "--yes", *flags]
        return self.nodes.execute(argv, self.nodes.host("job").environment)

    def age_member_rows(self):
        self.sql("UPDATE ClusterMembers SET LastSeenAt = LastSeenAt - 600000")

    def respond(self, *flags):
        """Follows the manual's procedure, and returns the output of the take-over."""
        self.nodes.stop("old")
        self.new_ca()
        self.age_member_rows()
        done = self.take_over(*flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout + done.stderr

    def test_a_take_over_replaces_the_row_and_keeps_only_the_history(self):
        self.start("old")
        self.sotto("old", "keys", "rotate", "--now")
        self.sql("INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action) "
                 "VALUES ('shop', -9, 'planted', 'note')")
        stolen = self.row(SHARED)
        history = {(row["action"], row["id"]) for row in self.nodes.data("old", "keys", "history")}
        self.nodes.stop("old")
        self.assertIn("KEY_EXPOSED", self.take_over("--compromised").stderr)
        self.new_ca()
        self.assertIn("3 minutes", self.take_over("--compromised").stderr)
        self.assertEqual(self.row(SHARED), stolen)
        self.age_member_rows()
        for _ in range(2):  # a job can run twice
            self.assertEqual(self.take_over("--compromised").returncode, 0)
        self.assertEqual(self.sql("SELECT Id FROM ClusterKeyHistory WHERE At < 0"), "identity")
        self.assertNotIn(stolen, self.server.dump())
        self.start("new")
        self.assertEqual((self.sql("SELECT Value FROM ClusterKeys"), ""),
                         (self.row(SHARED), self.row(OWN)))
        self.assertLess(history, {(row["action"], row["id"])
                                  for row in self.nodes.data("new", "keys", "history")})
        self.expect_notes("new")

    def test_a_take_over_without_the_flag_names_the_row_that_it_leaves(self):
        self.start("old")
        self.assertRegex(self.respond(), UPDATE)
        self.assertEqual(self.row(SHARED), self.stolen)
        self.start("new")  # as in staging, which has never used that key
        self.assertIn("all older keys are destroyed", self.sotto("new", "keys", "rotate", "--now"))
        self.assertNotIn(NOTE, self.sotto("new", "keys", "status"))

    def test_a_late_flag_notes_the_row_that_the_first_take_over_left(self):
        self.start("old")
        self.respond()
        for _ in range(2):
            output = self.take_over("--compromised").stderr
            self.assertIn("That key is stolen", output)
        self.start("new")
        self.expect_notes("new", NOTE)
        self.assertNotIn("keys are destroyed", self.sotto("new", "keys", "rotate", "--now"))
        self.follow_advice("new", output)

    def test_the_old_ca_is_not_silently_accepted_without_member_rows(self):
        self.start("old")
        self.nodes.stop("old")
        self.sql("DELETE FROM ClusterMembers")
        self.assertIn("KEY_EXPOSED", self.take_over("--compromised").stderr)
        self.assertEqual(self.row(SHARED), self.stolen)
        self.sql("DELETE FROM ClusterKeyHistory WHERE Id = 'identity'")
        for _ in range(2):
            done = self.take_over("--compromised")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("could not check that the CA is new", done.stderr)
        self.start("new")
        self.sotto("new", "keys", "rotate")
        self.nodes.stop("new")
        self.sql("DELETE FROM ClusterMembers")
        self.assertIn("KEY_EXPOSED", self.take_over("--compromised").stderr)

    def test_a_node_from_before_the_compromise_gets_safe_advice(self):
        def refusal():
            return self.nodes.execute(self.nodes.argv("old"),
                                      self.nodes.host("old").environment).stderr

        self.start("old")
        self.sotto("old", "keys", "rotate")
        shutil.copytree(self.root / "shop", self.root / "stolen")
        self.assertNotIn("could not check", self.respond("--compromised"))
        self.assertRegex(refusal(), "KEY_ROLLBACK.*--compromised.*empty state directory")
        self.assertRegex(refusal(), "If you restored.*any other case.*sotto explain KEY_ROLLBACK")
        page = " ".join(self.sotto("old", "explain", "KEY_ROLLBACK").split())
        self.assertRegex(page, "--compromised.*do not accept the rollback.*empty state directory")
        shutil.copytree(self.root / "stolen", self.root / "shop", dirs_exist_ok=True)
        self.assertRegex(refusal(), "STORE_OTHER_CLUSTER.*never trust the old CA again")

    def test_a_take_over_leaves_the_row_of_another_cluster(self):
        self.start("old")
        self.sql("INSERT INTO ClusterKeys SELECT 'other', Generation, KeyId, State, Value, "
                 "CreatedAt, ActivatedAt, RetireAt, Actor, Automatic FROM ClusterKeys")
        output = self.respond("--compromised")
        self.assertEqual(self.row(SHARED), self.stolen)
        self.start("new")
        self.expect_notes("new", NOTE)
        self.follow_advice("new", output)

    def test_with_a_kek_the_applications_row_is_noted_on_every_new_replica(self):
        self.new_kek()
        self.variables["SOTTO_ENCRYPTION__ACCEPT_PLAIN_UPDATE"] = "true"
        self.start("first")
        self.assertRegex(self.sotto("first", "keys", "rotate", "--now"), UPDATE)
        self.nodes.stop("first")
        self.start("old")
        self.expect_notes("old", NOTE)
        self.new_kek()
        output = self.respond("--compromised")
        self.assertEqual(self.row(SHARED), self.stolen)
        self.start("new")
        self.expect_notes("new", NOTE)
        self.follow_advice("new", output)

    def test_a_key_that_is_newer_than_the_leak_is_not_noted(self):
        self.start("old")
        self.sotto("old", "keys", "rotate", "--now")
        self.copy_to_own_row()
        self.sotto("old", "keys", "rotate")
        self.sotto("old", "keys", "remove", "2")
        self.sotto("old", "keys", "rotate")
        self.nodes.stop("old")
        self.start("new")
        self.assertNotIn(NOTE, self.sotto("new", "keys", "status"))
        self.assertIn(NOTE, self.sotto("new", "keys", "rotate", "--now"))


class PostgresTest(ReplicaCases, Fixture):
    SERVER = PostgresServer
    AS_OWNER = "SET ROLE sotto; "


class MariadbTest(ReplicaCases, Fixture):
    SERVER = MariadbServer
    AS_OWNER = ""
