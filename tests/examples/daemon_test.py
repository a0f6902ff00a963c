"""Follows the README of docs/examples/daemon, and runs the main README's daemon on hosts."""

import os
import re
import subprocess
import unittest

from doc_commands import Command, Reader, code_blocks, commands_of
from local_cluster import temporary_directory
from source_tree import BIN, ROOT
from waiting import wait_for

EXAMPLE = "docs/examples/daemon"


class DaemonTest(unittest.TestCase):
    def reader(self, package):
        """A shell in a directory whose bazel-bin has `package`'s programs."""
        home = self.enterContext(temporary_directory())
        os.symlink(BIN.parent / package, f"{home}/bazel-bin")
        reader = Reader(home)
        self.addCleanup(reader.close)
        return reader

    def test_three_nodes_on_one_machine(self):
        reader = self.reader(EXAMPLE)
        session = "".join(code_blocks(f"{EXAMPLE}/README.md", "console"))
        self.assertIn(" keys rotate", session)
        for command in commands_of(f"```console\n{session}```"):
            if command.output or "voters set" in command.text:  # it can time out under load
                # The limit is below the cache's maximum age, so only an invalidation can pass.
                wait_for(f"`{command.text}` prints {command.output}",
                         lambda: command.output in reader.run(command), 50, 0.2,
                         retry_on=(AssertionError,))
            else:
                reader.run(command)

    def test_the_readmes_daemon_on_two_hosts(self):
        reader = self.reader("tests/examples")
        init, start, join = re.findall(r"^    (.*~/node.*?) +#", (ROOT / "README.md").read_text(),
                                       re.M)
        cli = "sotto --config ~/node/sottod.toml"
        for host, text in (("a", f"{init} --name a --bind 127.0.0.1:7961"), ("a", start),
                           ("a", f"{cli} wait --ready"), ("a", f"{cli} invite"),
                           ("b", f"{join} --name b --bind 127.0.0.1:7962"), ("b", start),
                           ("a", f"{cli} wait --members 2"), ("a", f"{cli} keys rotate"),
                           ("a", "kill %1 %2 && wait")):
            reader.run(Command("", text.replace("~/node", f"~/{host}")))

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
