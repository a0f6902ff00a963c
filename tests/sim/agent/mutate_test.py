#!/usr/bin/python3
"""The mutations still apply, and mutate.py judges a stand-in for the simulation correctly."""

import pathlib
import tempfile
import unittest

import mutate
from waiting import Failure


class Mutate(unittest.TestCase):
    def test_every_mutation_applies_behind_its_switch(self):
        mutations = mutate.read_mutations()
        self.assertTrue(mutations)
        text = "".join(mutate.mutated_sources(mutations).values())
        self.assertEqual([one.name for one in mutations if f'"{one.variable}"' not in text], [])

    def test_a_missing_or_ambiguous_place_fails(self):
        for change in ({"file": "missing.cc"}, {"after": "no such code"}, {"after": "return"}):
            with self.assertRaisesRegex(Failure, "no longer applies"):
                mutate.mutated_sources([mutate.read_mutations()[0]._replace(**change)])

    def is_caught(self, condition, output="shows the history of: leak: a key"):
        program = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "simulation")
        program.write_text(f"#!/bin/sh\nif [ {condition} ]; then echo {output}; exit 1; fi\n")
        program.chmod(0o755)
        return mutate.is_caught(program, mutate.Mutation("x", "", "", "", "^leak:"), range(1, 4))

    def test_only_the_expected_violation_with_a_passing_control_counts(self):
        at_last_seed = "$SIM_SEED/$SIM_MUTATE_X = 3/1"
        self.assertTrue(self.is_caught(at_last_seed))
        self.assertFalse(self.is_caught(at_last_seed, "shows the history of: disk: a file"))
        self.assertFalse(self.is_caught(at_last_seed, "a crash"))
        self.assertFalse(self.is_caught("$SIM_SEED = 3"), "the control fails too")
        self.assertFalse(self.is_caught("$SIM_SEED = 4"), "the mutation survives")


if __name__ == "__main__":
    unittest.main()
