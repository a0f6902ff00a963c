"""Runs sottod while PostgreSQL rejects its login or its writes."""

import base64
import os
import unittest

import postgres
from local_cluster import Cluster, skip_without_root, temporary_directory
from waiting import wait_for

CREATE_SYSTEMS = "CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))"


class RejectedLoginTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.server = self.enterContext(postgres.on_loopback())
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        self.cluster.create("a", *self.server.store_flags())

    def assert_start_exits(self, code, error="DB_AUTH_FAILED"):
        done = self.cluster.execute(self.cluster.argv("a"))
        self.assertIn(error, done.stderr)
        self.assertEqual(done.returncode, code)

    def test_a_first_start_with_a_wrong_password_is_not_retried(self):
        self.server.change_password()
        self.assert_start_exits(os.EX_CONFIG)

    def test_a_member_with_a_key_cache_starts_and_warns(self):
        self.cluster.host("a").settings["store.when_down"] = "cached-plain"
        self.cluster.start("a")
        self.cluster.stop("a")
        self.server.query("REVOKE CONNECT ON DATABASE app FROM public, sotto")
        self.assert_start_exits(os.EX_TEMPFAIL, "DB_PERMISSION")
        self.server.change_password()
        self.cluster.start("a")
        status = self.cluster.attempt("a", "status").stdout
        self.assertIn("DB_AUTH_FAILED", status)
        self.assertIn("KEY_FROM_CACHE", status)

    def test_a_member_is_retried_until_its_login_works_again(self):
        self.cluster.start("a")
        self.cluster.stop("a")
        self.server.query("ALTER ROLE sotto NOLOGIN")
        self.assert_start_exits(os.EX_TEMPFAIL)
        self.server.query("ALTER ROLE sotto LOGIN")
        self.server.query("REVOKE CONNECT ON DATABASE app FROM public, sotto")
        self.assert_start_exits(os.EX_TEMPFAIL, "DB_PERMISSION")
        self.server.query("GRANT CONNECT ON DATABASE app TO sotto")
        self.server.change_password()
        self.assert_start_exits(os.EX_TEMPFAIL)
        self.server.store_flags()  # rewrites the password file
        self.cluster.start("a")


class ReadOnlyRoleTest(unittest.TestCase):
    def test_the_members_delete_the_row_of_a_limited_host_that_leaves(self):
        skip_without_root()
        server = self.enterContext(postgres.on_loopback())
        cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        server.query(f"SET ROLE sotto; {CREATE_SYSTEMS}")
        self.assertNotIn("sotto store schema", cluster.init("a", *server.store_flags()))
        server.query(f"CREATE ROLE reader LOGIN PASSWORD '{server.password}';"
                     "GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader")
        token = cluster.invite("a", "--group", "workers", "--valid", "1d", "--allow", "topic:jobs")
        cluster.join("w", token, start=False)
        cluster.host("w").settings = {"store.url": server.url.replace("sotto@", "reader@"),
                                      "store.password_file": server.store_flags()[-1]}
        cluster.start("w")
        cluster.wait_for_members()
        names = "SELECT Name FROM ClusterMembers"
        wait_for("w has a row", lambda: "w" in server.query(names), 30, interval_s=0.3)
        cluster.run("w", "leave", "--yes")
        wait_for("w has no row", lambda: server.query(names) == ["a"], 30, interval_s=0.3)


class LateSchemaTest(unittest.TestCase):
    def test_a_key_that_was_written_before_the_tables_existed_becomes_active(self):
        skip_without_root()
        server = self.enterContext(postgres.on_loopback())
        cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        old, new = (base64.b64encode(os.urandom(32)).decode() for _ in range(2))
        server.query("ALTER DATABASE app OWNER TO postgres;"
                     f"REVOKE CREATE ON SCHEMA public FROM PUBLIC; {CREATE_SYSTEMS};"
                     f"INSERT INTO Systems VALUES ('ClusterEncryptionKey', '{old}');"
                     "GRANT SELECT, INSERT, UPDATE ON Systems TO sotto")
        cluster.host("a").settings["store.poll"] = "200ms"
        output = cluster.init("a", *server.store_flags())
        server.query(f"UPDATE Systems SET Value = '{new}'")
        server.query(cluster.local("a", "store", "schema", "--store", server.url))
        in_use = ("SELECT Generation, Value FROM ClusterKeys JOIN ClusterMembers "
                  "ON GenerationSealing = Generation")
        wait_for("a uses the new key", lambda: server.query(in_use) == ["2", new], 30,
                 interval_s=0.3)
        self.assertRegex(output, "sotto store schema --store '?postgres://sotto@")
