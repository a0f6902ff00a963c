"""What managed databases do: URLs with sslmode=require, long login tokens, and cut handshakes."""

import os
import unittest

import login_mock
import mysql_token_cases
import postgres
from local_cluster import Cluster, skip_without_root, temporary_directory
from waiting import Failure


class MysqlTokenTest(mysql_token_cases.TokenLogins):
    pass


class PostgresTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.server = self.enterContext(postgres.on_loopback())
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))

    def test_sslmode_require_verifies_the_server(self):
        flags = self.server.store_flags()
        address = self.server.url.partition("?")[0]
        with self.assertRaisesRegex(Failure, "DB_TLS_UNTRUSTED"):
            self.cluster.init("a", "--store", f"{address}?sslmode=require", *flags[-2:])
        self.cluster.init("b", "--store", f"{self.server.url}&sslmode=require", *flags[-2:])
        self.cluster.run("b", "keys", "verify")

    def test_a_token_of_16_kib_works_and_can_be_replaced(self):
        self.server.use_token(16384)
        self.cluster.init("a", *self.server.store_flags())
        self.server.use_token(16384)
        self.server.store_flags()  # rewrites the password file
        self.cluster.run("a", "keys", "rotate")
        # A join makes sottod create keys, which needs room in the locked heap.
        self.cluster.join("b", self.cluster.invite("a"), *self.server.store_flags()[-2:])
        self.cluster.wait_for_members()

    def test_a_lost_connection_in_the_tls_handshake_is_an_outage(self):
        self.cluster.create("a", *self.server.store_flags())
        settings = self.cluster.host("a").settings
        settings["store.when_down"] = "cached-plain"
        self.cluster.start("a")
        self.cluster.stop("a")
        for scheme, cut in (("postgres", login_mock.cut_postgres_handshake),
                            ("mysql", login_mock.cut_mysql_handshake)):
            with self.subTest(scheme), login_mock.serving(cut) as port:
                settings["store.url"] = f"{scheme}://sotto@localhost:{port}/app"
                check = self.cluster.execute([*self.cluster.argv("a"), "--check"])
                self.assertEqual(check.returncode, 0, check.stderr)
                self.cluster.start("a")
                self.assertIn("KEY_FROM_CACHE", self.cluster.attempt("a", "status").stdout)
                self.cluster.stop("a")
        refusing = login_mock.refusing_tls_version
        for scheme, query, refuse in (
                ("postgres", "", refusing(login_mock.cut_postgres_handshake)),
                ("mysql", "", refusing(login_mock.cut_mysql_handshake)),
                ("mysql", "?ssl-mode=DISABLED", login_mock.require_mysql_tls)):
            with self.subTest("a refusal is no outage", url=scheme + query), \
                    login_mock.serving(refuse) as port:
                settings["store.url"] = f"{scheme}://sotto@localhost:{port}/app{query}"
                for flags in ([], ["--check"]):
                    done = self.cluster.execute([*self.cluster.argv("a"), *flags])
                    self.assertIn("DB_TLS_FAILED", done.stderr)
                    self.assertEqual(done.returncode, os.EX_CONFIG)

    def test_without_a_key_cache_that_outage_is_retried(self):
        self.cluster.create("a", *self.server.store_flags())
        with login_mock.serving(login_mock.cut_postgres_handshake) as port:
            url = f"postgres://sotto@localhost:{port}/app"
            done = self.cluster.execute(self.cluster.argv("a"), {"SOTTO_STORE__URL": url})
        self.assertIn("DB_TLS_FAILED", done.stderr)
        self.assertEqual(done.returncode, os.EX_TEMPFAIL)
