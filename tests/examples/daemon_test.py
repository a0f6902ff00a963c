"""Follows the README of docs/examples/daemon, and runs the main README's daemon on hosts."""

import os
import re
import subprocess
import unittest

from doc_commands import Reader, commands_of
from local_cluster import temporary_directory
from source_tree import BIN, ROOT
from waiting import wait_for

EXAMPLE = "docs/examples/daemon"


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / page).read_text(), re.M | re.S)


class DaemonTest(unittest.TestCase):
    def follow(self, page, package):
        """Runs the page's `$` commands in a directory whose bazel-bin has `package`'s programs."""
        home = self.enterContext(temporary_directory())
        os.symlink(BIN.parent / package, f"{home}/bazel-bin")
        reader = Reader(home)
        self.addCleanup(reader.close)
        session = "".join(block for block in blocks(page, "console") if block.startswith("$"))
        self.assertIn(" keys rotate", session)
        for command in commands_of(f"```console\n{session}```"):
            if command.output or "voters set" in command.text:  # it can time out under load
                # The limit is below the cache's maximum age, so only an invalidation can pass.
                wait_for(f"`{command.text}` prints {command.output}",
                         lambda: command.output in reader.run(command), 50, 0.2,
                         retry_on=(AssertionError,))
            else:
                reader.run(command)

    def test_three_nodes_on_one_machine(self):
        self.follow(f"{EXAMPLE}/README.md", EXAMPLE)

    def test_the_readmes_daemon_on_two_hosts(self):
        self.follow("README.md", "tests/examples")

    def test_the_readmes_daemon_is_short(self):
        program, = blocks("README.md", "cpp")
        self.assertLessEqual(len(program.splitlines()), 30)

    def test_a_cache_that_ignores_gaps_fails_with_a_seed_that_replays_it(self):
        def failure(**variables):
            done = subprocess.run([BIN.parent / "tests/examples/ignores_gaps",
                                   "--gtest_filter=*Random*", "--gtest_print_time=0"],
                                  env=variables, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
            return done.stdout

        report = failure()
        self.assertIn("RunUntilAll timed out", report.split(": Failure")[1], "the first failure")
        self.assertIn("topic catalog has a gap", report)
        (seed, faults), = re.findall(r"SOTTO_SIM_SEED=(\d+):([\d,]+)", report)
        self.assertEqual(failure(SOTTO_SIM_SEED=seed), report)
        self.assertEqual(failure(SOTTO_SIM_SEED=f"{seed}:{faults}"), report)
        self.assertIn("SOTTO_SIM_SEED=99:", failure(SOTTO_SIM_SEED="99"), "another failing seed")
