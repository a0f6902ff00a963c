#!/usr/bin/python3
"""Two nodes of this tree exchange state among nodes of the previous release, which notice nothing.

  tests/discovery/released_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}

SOTTO_RELEASED names a directory with that release's sotto and sottod. Without it, this test builds
them, which takes minutes.
"""

import os
import re
import subprocess
import sys
import tempfile
import unittest

from examples import PROGRAMS, ROOT

sys.path += [f"{ROOT}/tools/bench", f"{ROOT}/tests/package"]
from discovering.cluster import ServiceCluster, wait_for  # noqa: E402
from first_week import PREVIOUS_RELEASE  # noqa: E402
from fresh_debian import pack_older  # noqa: E402

# Neither new node is a seed, so they learn of each other only through old nodes.
OLD, NEW = [0, 1, 2, 3], [4, 5]


def released_programs(work):
    directory = os.environ.get("SOTTO_RELEASED")
    if not directory:
        package = pack_older(work, "fastbuild", PREVIOUS_RELEASE)
        subprocess.run(["dpkg-deb", "--extract", package, f"{work}/released"], check=True)
        directory = f"{work}/released/usr/bin"
    return f"{directory}/sottod", f"{directory}/sotto"


class AmongReleasedNodes(unittest.TestCase):
    def setUp(self):
        work = self.enterContext(tempfile.TemporaryDirectory(prefix="sotto-old-"))
        self.cluster = ServiceCluster(f"{work}/c", 6, PROGRAMS, released_programs(work), tuple(NEW))
        self.addCleanup(self.cluster.close)
        self.cluster.start()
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
        cluster.wait_for_addresses("web", NEW)
        self.wait_for_traffic()
        self.assertEqual(self.evidence(), before)

        # A node that starts with a document causes only the usual lines about its restart.
        cluster.stop_for_restart(NEW[0])
        cluster.start_node(NEW[0])
        cluster.wait_for_addresses("web", NEW)
        self.exchange("after the restart")
        for node, (log, _) in zip(OLD, before):
            lines = cluster.log(node)[len(log):].splitlines()
            unusual = [line for line in lines if not re.search(r" info | member_", line)]
            self.assertEqual(unusual, [])
            self.assertNotRegex(log, "frame_rejected|sync_refused")


if __name__ == "__main__":
    unittest.main()
