#!/usr/bin/env python3
"""A cluster changes from voters to the database and back, while clients contend.

It starts with the previous release. SOTTO_PREVIOUS names a directory with that release's programs.
Otherwise it is built.
"""

import concurrent.futures
import os
import sys
import time
import unittest

for directory in ("../../support", "."):
    sys.path.append(os.path.join(os.path.dirname(__file__), directory))
import database_test  # noqa: E402
from lock_databases import MariadbServer, PostgresServer  # noqa: E402
from lock_trial import Trial  # noqa: E402
from previous_programs import previous_programs  # noqa: E402
from waiting import wait_for  # noqa: E402

HOSTS = range(3)
SERVER_ROW = "FROM ClusterKeyHistory WHERE At = -3 AND Id = 'server'"


class ChangeTest(unittest.TestCase):
    def to_database(self, replicas, trial, keep_state):
        """The last voter lease has the longest TTL."""
        trial.must_acquire([2], "long", 60)
        former = set(replicas.current.values())
        for host in (0, 1):
            replicas.deploy(host, keep_state=keep_state)
        first, last = replicas.current[0], replicas.current[2]
        for name in former - set(replicas.current.values()):  # their rows would last for minutes
            replicas.run(first, "forget", name, "--yes")
        replicas.wait_for_current()
        replicas.network.partition({0, 1}, {2})
        replicas.network.apply()
        wait_for("gossip gives the last voter up", lambda: any(
            (one["name"], one["state"]) == (last, "dead") for one in replicas.call(0, "members")))
        time.sleep(6)  # the roster learns of it at its next tick
        self.assertRegex(replicas.call(0, "leases")["problem"], f": {last}$")
        replicas.network.heal()
        replicas.wait_for_current()
        self.assertEqual(replicas.server.sql(f"SELECT Id {SERVER_ROW}"), "")
        replicas.deploy(2, keep_state=keep_state)
        trial.must_acquire(HOSTS, "long", 60, seconds=200)
        trial.wait_for_grants(5)

    def to_voters(self, replicas, trial, programs):
        def voters(*words):
            return replicas.attempt(replicas.current[0], "lock", "voters", *words, "--yes")

        replicas.deploy(0, granted_by="", programs=programs, keep_state=True)
        replicas.wait_for_current()
        trial.wait_for_grants(3)
        names = list(replicas.current.values())
        for words in (["set", names[0]], ["reset", names[0], "--token-floor", "1"]):
            self.assertNotEqual(voters(*words).returncode, 0)
        trial.wait_for_grants(3)
        for host in (1, 2):
            replicas.deploy(host, granted_by="", programs=programs, keep_state=True)
        replicas.wait_for_current()
        self.assertIn("LOCK_RESET_NEEDED", voters("set", *names).stderr)
        done = voters("reset", *names, "--token-floor", "1")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(replicas.server.sql(f"SELECT Id {SERVER_ROW}"), "")
        trial.wait_for_grants(5)

    def change(self, kind, returns_to_release):
        with database_test.replicas_on(kind, len(HOSTS)) as replicas:
            names = [replicas.deploy(host, granted_by="", programs=self.release) for host in HOSTS]
            replicas.wait_for_current()
            replicas.run(names[0], "lock", "voters", "set", *names)
            trial = Trial(replicas)
            trial.start()
            try:
                trial.wait_for_grants(5)
                # New replicas inherit no list, so the old one is dead.
                self.to_database(replicas, trial, keep_state=False)
                self.to_voters(replicas, trial, self.release if returns_to_release else None)
                replicas.run(replicas.current[0], "keys", "rotate", "--yes")
                self.to_database(replicas, trial, keep_state=True)
            finally:
                trial.stop()
            print(f"{kind.__name__}: {len(trial.holdings)} grants")
            self.assertEqual(trial.violations(), [])

    def test_both_directions(self):
        self.release = previous_programs()
        setups = [(PostgresServer, True), (MariadbServer, False)]
        with concurrent.futures.ThreadPoolExecutor(len(setups)) as pool:
            for setup, run in [(setup, pool.submit(self.change, *setup)) for setup in setups]:
                with self.subTest(setup):
                    run.result()


if __name__ == "__main__":
    unittest.main()
