"""Runs the partition recipe of docs/partition-tests.md as an unprivileged user."""

import os
import shutil
import signal
import subprocess
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import BUILT, skip_without_root, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402

USER = 54321  # it needs no account


# Runs on one of two clusters at once.
FAULTS = r"""
set -eux
on() { node=$1; shift; sotto --config "$CLUSTER/$node/sottod.toml" "$@"; }
pid_of() { on "$1" status -o tsv | grep '^pid' | cut -f 2; }
key_of() { on "$1" status -o tsv | grep '^key.id' | cut -f 2; }
reaches() { on "$1" ping "$2" --timeout 1s >&2; }
cut_off() { if reaches "$1" "$2" || reaches "$2" "$1"; then exit 1; fi; }
echo "$CLUSTER_NET"
sotto status 2>&1 | grep -q choose-a-node

isolate n3
cut_off n1 n3
on n1 ping n2 >&2
isolate n2
cut_off n1 n2
cut_off n2 n3
heal
on n1 wait --members 3 --views-agree --timeout 60s >&2

pid=$(pid_of n3)
kill -STOP "$pid"
if reaches n1 n3; then exit 1; fi
kill -KILL "$pid"
while [ -e "/proc/$pid" ]; do sleep 0.1; done
sottod --config "$CLUSTER/n3/sottod.toml" >&2 &
on n3 wait --members 3 --views-agree --timeout 60s >&2
old_key=$(key_of n3)
on n1 keys rotate >&2
on n3 wait --members 3 --key-agreed --timeout 60s >&2
[ "$(key_of n3)" != "$old_key" ]
"""


class Recipe(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.folder = self.enterContext(temporary_directory())
        os.chmod(self.folder, 0o755)
        for path in (BUILT.sotto, BUILT.sottod, *(ROOT / "docs/examples/partition").iterdir()):
            os.chmod(shutil.copy(path, self.folder), 0o755)


class PartitionRecipe(Recipe):
    def setUp(self):
        super().setUp()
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
        self.assertIn("--relay", done.stderr)


class RelayRecipe(Recipe):
    def setUp(self):
        super().setUp()
        for name in "sh cat chmod cut env grep mkdir seq setsid sleep tee test touch".split():
            os.symlink(shutil.which(name), f"{self.folder}/{name}")
        for name in ("ip", "nft"):  # the script also searches /usr/sbin
            os.symlink("/bin/false", f"{self.folder}/{name}")

    def start(self, *words, launcher=()):
        long_path = f"{self.folder}/{'x' * 120}"
        process = self.enterContext(subprocess.Popen(
            [*launcher, "sh", "with-cluster", "--relay", *words], user=USER, group=USER,
            extra_groups=[], cwd=self.folder, start_new_session=True, text=True,
            env={"PATH": self.folder, "TMPDIR": long_path, "TEST_TMPDIR": long_path},
            stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def finish(self, process, status):
        """Returns the output once every process has closed it."""
        output, errors = process.communicate(timeout=240)
        self.assertEqual(process.returncode, status, output + errors)
        return output

    def test_two_clusters_run_at_once(self):
        sample = self.start("sh", "-c", 'echo "$CLUSTER_NET"; exec sh lock-and-topic')
        faults = self.start("sh", "-c", FAULTS)
        network = self.finish(faults, 0).strip()
        output = self.finish(sample, 0)
        self.assertEqual(output.count("ok: "), 5, output)
        self.assertNotEqual(output.splitlines()[0], network)

    def test_a_failed_daemon_fails_the_test(self):
        process = self.start("--daemon", 'echo "$NODE"; sottod --config "$SOTTO_CONFIG" & exit 9',
                             "true")
        self.assertEqual(self.finish(process, 1), "n1\nn2\nn3\n")

    def test_it_spares_a_process_that_its_caller_started(self):
        caller = "(while kill -0 $$; do sleep 0.1; done; echo spared) & exec \"$@\""
        process = self.start("sh", "-c", "exit 7", launcher=("sh", "-c", caller, "sh"))
        self.assertEqual(process.wait(240), 7)
        self.assertEqual(self.finish(process, 7), "spared\n")

    def test_nothing_outlives_it(self):
        script = """setsid sh -c 'sleep 600 & kill -STOP $$' &
            read -r _ _ _ relay _ </proc/$PPID/stat
            echo $CLUSTER $relay $$ $! $(sotto --config $CLUSTER/n1/sottod.toml status -o tsv |
                grep ^pid | cut -f 2)
            exec sleep 600"""
        for victim, number, status in (("command", signal.SIGKILL, 137),
                                       ("relay", signal.SIGKILL, 137),
                                       ("script", signal.SIGKILL, -9),
                                       ("script", signal.SIGTERM, 130),
                                       ("group", signal.SIGKILL, -9),
                                       ("group", signal.SIGINT, 130)):
            with self.subTest(victim=victim, signal=number):
                process = self.start("sh", "-c", script)
                directory, *pids = process.stdout.readline().split()
                relay, command, _detached, _sottod = map(int, pids)
                os.kill({"command": command, "relay": relay, "script": process.pid,
                         "group": -process.pid}[victim], number)
                self.finish(process, status)
                self.assertEqual([pid for pid in pids[1:] if os.path.exists(f"/proc/{pid}")], [])
                self.assertFalse(os.path.exists(directory))


if __name__ == "__main__":
    unittest.main()
