"""Three daemons use an application's key on PostgreSQL, are rebuilt, and rotate it with SQL."""

import base64
import os
import pathlib
import unittest

from host_network import HostNetwork
from local_cluster import Cluster, call_api, skip_without_root, temporary_directory
from postgres import Postgres
from waiting import wait_for

NODES = (0, 1, 2)
DATABASE_HOST = 3


class RebuildTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.network = HostNetwork(4)
        self.addCleanup(self.network.close)
        self.network.enter(DATABASE_HOST)
        folder = self.enterContext(temporary_directory())
        os.chmod(folder, 0o755)
        self.cluster = self.enterContext(Cluster(folder, profile="local"))
        self.server = Postgres(self.cluster, pathlib.Path(folder, "postgres"),
                               self.network.ip(DATABASE_HOST))
        self.addCleanup(self.server.crash)
        self.cluster.place_all([self.network.ip(node) for node in NODES],
                               lambda node: self.network.command(node, []))
        for node in NODES:
            self.cluster.host(node).settings["store.poll"] = "500ms"

    def build(self, recovery_file):
        flags = self.server.store_flags()
        self.cluster.init(0, *flags, "--recovery", recovery_file)
        for node in NODES[1:]:
            self.cluster.join(node, self.cluster.invite(0), *flags[2:])
        self.cluster.wait_for_members()

    def status(self, node):
        return call_api(self.cluster.socket_path(node), "status")

    def wait_for(self, what, condition):
        wait_for(what, condition, interval_s=0.2, details=self.cluster.log_tails)

    def expect_key(self, key, nodes):
        self.assertEqual(self.server.query("SELECT * FROM Systems WHERE Name <> 'Version'"),
                         ["ClusterEncryptionKey", key])
        query = f"SELECT KeyId FROM ClusterKeys WHERE State = 'ACTIVE' AND Value = '{key}'"
        self.wait_for(f"{nodes} encrypt with the row's key", lambda: all(
            [self.status(node)["key"]["id"]] == self.server.query(query)
            for node in nodes))

    def notes_reuse(self, node):
        return any(note["code"] == "KEY_REUSED" for note in self.status(node)["notes"])

    def expect_healthy(self, is_reused):
        def matches(node):
            return self.status(node)["health"] == "healthy" and self.notes_reuse(node) == is_reused

        self.wait_for("all nodes are healthy", lambda: all(map(matches, NODES)))

    def test_an_update_rotates_the_key_of_a_rebuilt_cluster_through_a_partition(self):
        first, second = (base64.b64encode(os.urandom(size)).decode() for size in (24, 32))
        self.server.query(
            "SET ROLE sotto; CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value TEXT);"
            f"INSERT INTO Systems VALUES ('Version', '9'), ('ClusterEncryptionKey', '{first}')")
        self.build("first.recovery")
        self.expect_key(first, NODES)
        self.expect_healthy(is_reused=False)

        for node in reversed(NODES):
            self.cluster.local(node, "reset", "--yes", "--dir", str(self.cluster.home(node)))
        self.build("second.recovery")
        self.expect_key(first, NODES)
        self.expect_healthy(is_reused=True)

        old_id = self.status(2)["key"]["id"]
        self.network.partition({0, 1, DATABASE_HOST}, {2})
        self.network.apply()
        self.cluster.wait_for_members(0, 1)
        self.server.query(
            f"UPDATE Systems SET Value = '{second}' WHERE Name = 'ClusterEncryptionKey'")
        self.expect_key(second, (0, 1))
        self.assertEqual(self.status(2)["key"]["id"], old_id)

        self.network.heal()
        self.cluster.wait_for_members()
        self.expect_key(second, NODES)
        # Health can lag by a minute on the node that received frames under an unknown key.
        self.wait_for("KEY_REUSED ends", lambda: not any(map(self.notes_reuse, NODES)))
