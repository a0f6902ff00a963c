"""Key imports, dry runs and a leave beside a blocked database, on real daemons with SQLite."""

import base64
import contextlib
import hmac
import os
import pathlib
import sqlite3
import unittest

from local_cluster import Cluster, Host, call_api, free_port, temporary_directory
from waiting import Failure, holds_within, wait_for


def fingerprint(key):
    """As in docs/internals/protocol.md, for the cluster `edge`."""
    extracted = hmac.digest(b"", key, "sha256")
    return hmac.digest(extracted, b"sotto/1 key-id\0\4edge\1", "sha256")[:4]


class KeyCommandsTest(unittest.TestCase):
    def start(self, names, shared=False):
        self.folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(Cluster(self.folder, profile="local"))
        self.file = pathlib.Path(self.folder, "shared.db")
        if shared:
            self.file.touch(0o600)
            port = free_port()
            seed = f"--join=127.0.0.1:{port}"
            self.cluster.place(names[0], Host("127.0.0.1", port))
            self.cluster.add(names[0], "--store", f"sqlite:{self.file}")
            for name in names[1:]:
                self.cluster.place(name, Host("127.0.0.1", free_port()))
                self.cluster.add(name, "--store", f"sqlite:{self.file}", seed)
        else:
            self.cluster.init(names[0])
            for name in names[1:]:
                self.cluster.join(name, self.cluster.invite(names[0]))
        self.cluster.wait_for_members()

    def active(self, name):
        return call_api(self.cluster.socket_path(name), "status")["key"]["id"]

    def import_and_rotate(self, name):
        """The key has a high fingerprint, so it wins a tie with the next key."""
        key = max((os.urandom(32) for _ in range(1000)), key=fingerprint)
        self.cluster.local(name, "--config", self.cluster.config(name), "keys", "import",
                           "--prepared", "--from", "-", stdin=base64.b64encode(key).decode())
        self.cluster.run(name, "keys", "rotate")
        self.assertEqual(self.active(name).replace("-", ""), fingerprint(key).hex())

    def expect_obstacle(self, name, code):
        """The dry run and the command agree, and the dry run changes no key."""
        before = self.cluster.data(name, "keys", "history")
        self.assertEqual(self.cluster.data(name, "keys", "rotate", "--dry-run")["obstacle"], code)
        self.assertEqual(self.cluster.data(name, "keys", "history"), before)
        done = self.cluster.attempt(name, "keys", "rotate")
        self.assertEqual(done.returncode, 5 if code else 0, done.stderr)
        self.assertIn(code or "", done.stderr)

    def test_an_imported_key_stays_active_beside_a_prepared_one(self):
        self.start("ab")
        self.import_and_rotate("a")
        imported = self.active("a")
        self.cluster.run("a", "keys", "prepare")
        self.assertFalse(holds_within(lambda: self.active("a") != imported, 5))

    def test_an_import_into_an_own_database_keeps_four_old_keys(self):
        self.start("ab")
        for _ in range(3):
            self.cluster.run("a", "keys", "rotate")
        self.import_and_rotate("a")
        self.assertEqual(len(self.cluster.data("a", "keys", "ls")), 5)

    def test_a_full_shared_database_loses_only_a_key_that_no_host_needs(self):
        self.start("abc", shared=True)
        self.cluster.run("b", "leave", "--yes")
        self.cluster.run("a", "keys", "rotate")
        wait_for("c has reported its key", lambda: all(
            member["sealing"] == 2 for member in self.cluster.data("c", "keys", "status")["members"]
            if member["name"] == "c"))
        self.cluster.stop("c")
        for _ in range(2):
            self.cluster.run("a", "keys", "rotate")
        self.import_and_rotate("a")  # removes the first key
        self.expect_obstacle("a", "KEY_RING_FULL")  # c needs the second
        with self.assertRaisesRegex(Failure, "KEY_RING_FULL"):
            self.import_and_rotate("a")
        plan = self.cluster.data("a", "keys", "rotate", "--dry-run", "--now")
        self.assertIsNone(plan["obstacle"])
        self.cluster.run("a", "forget", "--yes", "c")
        self.expect_obstacle("a", None)

    def test_a_dry_run_names_a_lock_out(self):
        self.start("ab")
        self.cluster.stop("b")
        self.cluster.run("a", "keys", "rotate", "--now", "--yes-lock-out", "b")
        self.cluster.start("b")
        wait_for("b is locked out", lambda: any(
            note["code"] == "LOCKED_OUT"
            for note in call_api(self.cluster.socket_path("b"), "status")["notes"]))
        self.expect_obstacle("b", "LOCKED_OUT")

    def test_a_leave_answers_in_time_and_deletes_its_row_afterwards(self):
        self.start("ab", shared=True)
        with contextlib.closing(sqlite3.connect(self.file, 30, isolation_level=None)) as database:
            def has_row():
                return database.execute("SELECT * FROM ClusterMembers WHERE Name = 'b'").fetchall()

            wait_for("b has a row", has_row)
            database.execute("BEGIN IMMEDIATE")
            done = self.cluster.attempt("b", "leave", "--yes", "--timeout", "2s")
            database.execute("COMMIT")
            self.assertIn(done.returncode, (0, 3), done.stderr)
            wait_for("b has exited", lambda: self.cluster.exit_code("b") == 0)
            self.assertFalse(has_row())


if __name__ == "__main__":
    unittest.main()
