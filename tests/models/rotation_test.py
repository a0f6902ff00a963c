#!/usr/bin/env python3
"""Checks the rotation model (rotation.pml) with spin, and checks that mutations are found.

  tests/models/rotation_test.py               the small scenarios, the limits and all mutations
  SOTTO_LONG=1 tests/models/rotation_test.py  also the large scenarios
  SOTTO_TRACE=1 tests/models/rotation_test.py prints each counterexample
"""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

MODEL = pathlib.Path(__file__).absolute().with_name("rotation.pml")
CONSTANTS = dict(re.findall(r"^#define (\w+) (\d+)", MODEL.read_text(), re.MULTILINE))
SETTINGS = re.findall(r'getenv\("(\w+)"', MODEL.read_text())
MUTATION_NAMES = re.findall(r"#define (\w+)",
                            re.search(r"(?s)/\* Mutations.*?\n\n", MODEL.read_text())[0])

# Every scenario checks that the hosts converge, and that an evicted host gets no new key.
SMALL = {
    "two rotations at once": "SLOW=SLOW_SERVER PAIRS=LISTED ROTATIONS=2",
    "three rotations": "PAIRS=LISTED ROTATIONS=3",
    "an eviction during a stream": "SLOW=SLOW_CLIENT ROTATIONS=1 EVICTIONS=1",
    "an eviction and a crash": "SLOW=SLOW_CLIENT EVICTIONS=1 CRASHES=1",
    "an eviction and a partition": "SLOW=SLOW_CLIENT EVICTIONS=1 SPLITS=1",
    "a partition and a crash": "PAIRS=STEADY SAME_LIST=1 ROTATIONS=1 SPLITS=1 CRASHES=1",
}
LARGE = {
    "two rotations and a partition": "ROTATIONS=2 SPLITS=1",
    "two rotations and a crash": "ROTATIONS=2 CRASHES=1",
}
# After a fault, two connected members can be unable to decrypt each other for a while.
# README.md explains each case.
LIMITS = {
    "a driver with a shorter list": "PAIRS=STEADY ROTATIONS=1 SPLITS=1",
    "a returning host": "PAIRS=LISTED SAME_LIST=1 ROTATIONS=1 CRASHES=1",
    "following a key that has lost": "PAIRS=STEADY SAME_LIST=1 ROTATIONS=2 SPLITS=1",
}
# The scenario, and the assertion that must fail in it.
MUTATIONS = {
    "ACTIVATE_UNCHECKED": ("three rotations", "cannot_decrypt"),
    "FOLLOW_UNCHECKED": ("a partition and a crash", "cannot_decrypt"),
    "REMOVE_UNCHECKED": ("three rotations", "cannot_decrypt"),
    "NO_HAND_OVER_SECRET": ("a partition and a crash", "not_converged"),
    "NO_RECORD_EXCHANGE": ("an eviction and a crash", "evicted_has_new_key"),
    "NO_ORDERS_IN_TABLE": ("an eviction and a crash", "evicted_has_new_key"),
    "SERVER_OFFERS_UNCHECKED": ("an eviction during a stream", "evicted_has_new_key"),
    "CLIENT_OFFERS_UNCHECKED": ("an eviction during a stream", "evicted_has_new_key"),
}


class RotationModelTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="sotto-model-")
        cls.addClassCleanup(directory.cleanup)
        cls.work = directory.name
        shutil.copy(MODEL, cls.work)  # pan writes a counterexample beside the model
        subprocess.run(["spin", "-a", MODEL.name], cwd=cls.work, check=True)
        subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=4000", "-o", "pan",
                        "pan.c"], cwd=cls.work, check=True)

    def pan(self, scenario, *options):
        environment = dict.fromkeys(SETTINGS, "0")
        for name, value in (setting.split("=") for setting in scenario.split()):
            self.assertIn(name, SETTINGS)
            environment[name] = value if value.isdigit() else CONSTANTS[value]
        return subprocess.run(["./pan", *options], cwd=self.work, env=environment, text=True,
                              check=False, stdout=subprocess.PIPE).stdout

    def expect_safe(self, scenarios):
        for name, scenario in scenarios.items():
            with self.subTest(name):
                output = self.pan(scenario, "-n", "-w20")
                self.assertIn("errors: 0", output)
                self.assertNotRegex(output, "not completed|too small|MEMLIM|out of memory")
                print(f"{name}: {re.findall(r'([0-9.e+]+) states, stored', output)[0]} states")

    def expect_violation(self, scenario, assertion):
        self.assertRegex(self.pan(scenario, "-n", "-w20"), rf"assertion violated +!?\(+{assertion}")
        if os.environ.get("SOTTO_TRACE"):
            steps = re.findall(r"^(?:host|the|following).*", self.pan(scenario, "-S"), re.MULTILINE)
            print(scenario, *steps, sep="\n  ")

    def test_small_scenarios_are_safe(self):
        self.expect_safe(SMALL)

    def test_each_mutation_is_found(self):
        self.assertEqual(list(MUTATIONS), MUTATION_NAMES)
        for mutation, (scenario, assertion) in MUTATIONS.items():
            with self.subTest(mutation):
                self.expect_violation(f"{SMALL[scenario]} MUTATION={mutation}", assertion)

    def test_the_documented_limits_remain(self):
        for name, scenario in LIMITS.items():
            with self.subTest(name):
                self.expect_violation(scenario, "cannot_decrypt")

    if os.environ.get("SOTTO_LONG"):
        def test_large_scenarios_are_safe(self):
            self.expect_safe(LARGE)


if __name__ == "__main__":
    unittest.main()
