#!/usr/bin/python3
"""The disk flushes of a node's first start, and a power loss between them.

  tests/e2e/setup/first_start_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod} and strace
"""

import itertools
import os
import re
import shutil
import sys
import unittest
import zlib

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from waiting import wait_for  # noqa: E402


class FirstStart(unittest.TestCase):
    def setUp(self):
        """Runs a first start under strace, kills the node, and moves its files to `self.full`."""
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        self.cluster.create("n1")
        self.state = self.cluster.home("n1") / "state"
        trace = self.cluster.home("n1") / "trace"
        self.cluster.spawn("n1", ["strace", "-D", "-f", "-y", "-o", str(trace), "-e",
                                  "trace=fsync,fdatasync,renameat,renameat2",
                                  *self.cluster.argv("n1")])
        wait_for("the node has stored its key's age", lambda: trace.exists() and re.search(
            r'(?s)"key-history"\).*"key-history".*fsync', trace.read_text()),
            details=self.cluster.log_tails)
        self.cluster.kill("n1")
        self.trace = trace.read_text()
        self.full = self.state.rename(self.state.with_name("full"))

    def groups(self):
        """The renamed files up to the inventory, in lists that end at a flush of the directory."""
        groups = [[]]
        for line in self.trace.splitlines():
            if re.search(r"fsync\(\d+<.*/state>", line):
                groups.append([])
            elif renamed := re.search(r'renameat.*"(\.(.*)\.\d+\.\d+\.new)"', line):
                self.assertIn(f"/{renamed[1]}>", self.trace.split(line)[0], "flushed before")
                groups[-1].append(renamed[2])
                if renamed[2] == "inventory":
                    return groups
        self.fail("no inventory")

    def test_it_flushes_at_most_20_times(self):
        self.assertLessEqual(len(re.findall(r"sync\(", self.trace)), 20, self.trace)

    def test_the_inventory_follows_a_flush_and_lists_the_new_files(self):
        self.assertEqual(self.groups()[-1], ["inventory"])
        self.full.rename(self.state)
        (self.state / "node.state").unlink()
        self.cluster.start("n1")
        self.assertIn("node.state is missing", self.cluster.log("n1"))

    def test_a_power_loss_at_any_point_leaves_a_directory_without_damage(self):
        """A power loss can undo any of the renames since the directory's last flush."""
        groups = self.groups()
        for index, group in enumerate(groups):
            for count in range(1, len(group) + 1):
                for lost in itertools.combinations(group, count):
                    with self.subTest(lost):
                        self.restart_without([*lost, *itertools.chain(*groups[index + 1:])])

    def restart_without(self, names):
        shutil.rmtree(self.state, ignore_errors=True)
        shutil.copytree(self.full, self.state, ignore=shutil.ignore_patterns(*names))
        if "key-history" not in names:  # it is empty until the node runs
            header = b"sotto-key-history 1\n"
            (self.state / "key-history").write_bytes(header + b"crc32 %08x\n" % zlib.crc32(header))
        self.cluster.start("n1")
        status = self.cluster.attempt("n1", "status").stdout
        self.cluster.kill("n1")
        self.assertNotRegex(status + self.cluster.log("n1"), "STATE_")


if __name__ == "__main__":
    unittest.main()
