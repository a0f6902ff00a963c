#!/usr/bin/python3
"""The built programs keep everything that interface.py has recorded of the releases."""

import os
import subprocess
import sys
import unittest

sys.path += [os.path.dirname(__file__), os.path.join(os.path.dirname(__file__), "../support")]
import interface  # noqa: E402
from local_cluster import BUILT  # noqa: E402


class InterfaceTest(unittest.TestCase):
    def test_the_programs_keep_the_interface_of_every_release(self):
        recorded = set().union(*map(interface.read_facts, interface.HERE.glob("released/*.txt")))
        exceptions = interface.read_facts(interface.HERE / "exceptions.txt")
        self.assertLess(exceptions, recorded)
        current = interface.record(BUILT)
        missing = interface.missing_facts(recorded - exceptions, current)
        self.assertFalse(bool(missing), "changed or removed:\n" + interface.format_facts(missing))

        # A script may already set such a variable for another command.
        captured = {pair for pair in interface.captured_variables(recorded, current)
                    if not self.ignores_switch(recorded, *pair) and not self.ignores_value(*pair)}
        self.assertEqual(captured, set(), "a released command now reads another's variable")

    def ignores_switch(self, recorded, subject, variable):
        """The parser reads the variables of all commands, so a read alone does not show a use.

        The command ignores the variable if it accepts a value that the released commands reject.
        """
        def rejects(options):
            done = subprocess.run(
                [BUILT.sotto, "--config", "/dev/null/none", "--target", "unix:/dev/null/none",
                 *options.split()[1:]], env={variable: "no-boolean"}, stdin=subprocess.DEVNULL,
                capture_output=True, text=True, timeout=60, check=False)
            return "no-boolean" in done.stderr

        owners = [options for options, name in recorded
                  if name == variable and options.startswith("options")]
        return bool(owners) and all(map(rejects, owners)) and not rejects(subject)

    def ignores_value(self, subject, variable):
        """The same for an option with a value: only the option changes the command's error."""
        def error(*words, **variables):
            return subprocess.run(
                [BUILT.sotto, "--config", "/dev/null/none", *subject.split()[1:], *words,
                 "no-token"], env=variables, stdin=subprocess.DEVNULL, capture_output=True,
                text=True, timeout=60, check=False).stderr

        option = "--" + variable.removeprefix("SOTTO_").lower().replace("_", "-")
        return error() == error(**{variable: "invalid"}) != error(f"{option}=invalid")

    def breaks(self, layout, old, new):
        return bool(interface.missing_facts(
            *({("command", fact) for fact in layout(output)} for output in (old, new))))

    def test_json_can_only_gain_fields(self):
        self.assertFalse(self.breaks(interface.json_layout, [{"a": 1}], [{"a": 2.5, "b": ""}]))
        for new in ([{"b": 1}], [{"a": "1"}], {"a": 1}):
            self.assertTrue(self.breaks(interface.json_layout, [{"a": 1}], new), new)

    def test_a_table_keeps_its_columns(self):
        self.assertFalse(self.breaks(interface.tsv_layout, "A\tB\n1\t2", "A\tB\n3\t4"))
        for new in ("A", "B\tA", "A\tB\tC"):
            self.assertTrue(self.breaks(interface.tsv_layout, "A\tB", new), new)


if __name__ == "__main__":
    unittest.main()
