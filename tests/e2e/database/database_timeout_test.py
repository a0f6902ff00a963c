"""The effect of --timeout on commands that connect to PostgreSQL themselves."""

import pathlib
import socket
import unittest

import postgres
from local_cluster import Cluster, skip_without_root, temporary_directory


class DatabaseTimeoutTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        skip_without_root()
        cls.server = cls.enterClassContext(postgres.on_loopback())
        cls.cluster = cls.enterClassContext(Cluster(cls.enterClassContext(temporary_directory())))
        cls.cluster.create("a", *cls.server.store_flags())

    def assert_exports_the_key(self, url, timeout):
        path = pathlib.Path(self.enterContext(temporary_directory()), "key")
        self.cluster.local("a", "--timeout", timeout, "keys", "export", "--to", str(path),
                           "--config", "a/sottod.toml", "--store", url,
                           "--password-file", self.server.store_flags()[-1])
        key, = self.server.query("SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'")
        self.assertIn(key, path.read_text())

    def test_a_short_timeout_leaves_the_server_its_default_deadline(self):
        self.assert_exports_the_key(self.server.url, "1ms")

    def test_a_long_timeout_is_not_spent_on_a_silent_server(self):
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.assert_exports_the_key(self.server.url.replace("@", f"@127.0.0.1:{port},"), "1h")
