"""Runs the partition recipe of docs/high-availability.md as an unprivileged user."""

import os
import shutil
import subprocess
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import BUILT, skip_without_root, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402

USER = 54321  # it needs no account


class PartitionRecipe(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.folder = self.enterContext(temporary_directory())
        os.chmod(self.folder, 0o755)
        for path in (BUILT.sotto, BUILT.sottod, *(ROOT / "docs/examples/partition").iterdir()):
            os.chmod(shutil.copy(path, self.folder), 0o755)
        if self.run_as_user("unshare", "--map-root-user", "--net", "true").returncode != 0:
            self.skipTest("this system forbids unprivileged user namespaces")

    def run_as_user(self, *command):
        """Returns once every process has closed the output, so it also detects leftovers."""
        return subprocess.run(command, user=USER, group=USER, extra_groups=[], cwd=self.folder,
                              env={"PATH": f"{self.folder}:/usr/bin:/bin"}, capture_output=True,
                              text=True, timeout=240, check=False)

    def test_the_sample_passes(self):
        done = self.run_as_user("sh", "with-cluster", "sh", "lock-and-topic")
        self.assertEqual((done.returncode, done.stdout.count("ok: ")), (0, 5), done)

    def test_it_returns_the_exit_status_and_ends_all_processes(self):
        done = self.run_as_user("sh", "with-cluster", "sh", "-c", "sleep 600 & exit 7")
        self.assertEqual(done.returncode, 7, done)

    def test_it_runs_another_daemon_on_each_node(self):
        done = self.run_as_user("sh", "with-cluster", "--daemon",
                                'echo "$NODE"; sottod --config "$SOTTO_CONFIG"', "true")
        self.assertEqual((done.returncode, done.stdout), (0, "n1\nn2\nn3\n"), done)

    def test_a_failed_daemon_fails_the_test(self):
        done = self.run_as_user("sh", "with-cluster", "--daemon",
                                'sottod --config "$SOTTO_CONFIG" & exit 9', "true")
        self.assertEqual(done.returncode, 1, done)
        self.assertIn("n1 exited with status 9", done.stderr)

    def test_it_says_that_user_namespaces_are_forbidden(self):
        os.symlink("/bin/false", f"{self.folder}/unshare")
        done = self.run_as_user("sh", "with-cluster", "true")
        self.assertEqual(done.returncode, 1, done)
        self.assertIn("forbids user namespaces", done.stderr)


if __name__ == "__main__":
    unittest.main()
