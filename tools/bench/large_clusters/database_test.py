"""Short runs of tools/bench/database. They need root, PostgreSQL, sottod, sotto and crowd."""

import os
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from large_clusters import database  # noqa: E402
from large_clusters.cluster import Programs  # noqa: E402
from local_cluster import BUILT, skip_without_root  # noqa: E402
from source_tree import BIN  # noqa: E402

PROGRAMS = Programs(*BUILT, f"{BIN.parent}/tools/bench/crowd")


class Database(unittest.TestCase):
    def setUp(self):
        skip_without_root()

    def test_a_daemon_among_modelled_members_has_two_connections(self):
        load, = database.modelled(PROGRAMS, "leader", 50, 1).values()
        self.assertEqual(load.connections, 2)

    def test_daemons_follow_an_update(self):
        _, rotation = database.real(PROGRAMS, 3, 1).values()
        self.assertGreater(min(rotation), 0)


if __name__ == "__main__":
    unittest.main()
