#!/usr/bin/env python3
"""Runs the simulation of locks from the database: 100 seeds, or 10,000 with SOTTO_LONG=1.

SIM_SEED is the first seed, and SIM_SEEDS is the number of seeds. SIM_SEED alone runs one seed.
row_mutations_test.py removes the rules of the state machine.
"""

import os
import subprocess
import unittest

FIRST_SEED = int(os.environ.get("SIM_SEED") or 1)
SEEDS = int(os.environ.get("SIM_SEEDS") or (
    1 if os.environ.get("SIM_SEED") else 10_000 if os.environ.get("SOTTO_LONG") else 100))
# The conditions of the SQL, which the model of the database can ignore.
CONDITIONS = ["version", "epoch", "renewer", "releaser", "key", "servers"]


def explore(*arguments):
    return subprocess.run(["tests/lease/explore_rows", *map(str, arguments)], check=False,
                          stdout=subprocess.PIPE, text=True).stdout.strip()


class RowSimulationTest(unittest.TestCase):
    def test_one_holder_and_rising_tokens(self):
        output = explore(FIRST_SEED, SEEDS)
        print(output)
        self.assertRegex(output, "no violation$")
        if SEEDS != 1:
            self.assertGreater(int(output.split()[2]), 20 * SEEDS, "too few holdings")

    def test_each_condition_of_a_write_is_needed(self):
        for condition in CONDITIONS:
            with self.subTest(condition):
                self.assertRegex(explore(1, 500, condition), "overlap|does not rise")


if __name__ == "__main__":
    unittest.main()
