"""tools/bench/scale with a few hundred members, and its checks.

Needs sottod, sotto and crowd, in bazel-bin or in the parent of $SOTTO_BIN.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

BENCH = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(BENCH))
from scaling import command, measure  # noqa: E402

BUILT = pathlib.Path(os.environ.get("SOTTO_BIN") or BENCH.parents[1] / "bazel-bin/cmd").parent
PAGE = f"before\n{command.BEGIN}\nold\n{command.END}\nafter\n"


def scale(*arguments):
    """The finished process, and the page afterwards."""
    with tempfile.TemporaryDirectory() as directory:
        page = pathlib.Path(directory, "page.md")
        page.write_text(PAGE)
        done = subprocess.run([BENCH / "scale", "--programs", BUILT, "--out", page, *arguments],
                              capture_output=True, text=True, check=False)
        return done, page.read_text()


class Scale(unittest.TestCase):
    def test_a_node_joins_and_rotates_the_key(self):
        # With more than 256 members, answers are paced and keys also pass between members.
        done, page = scale("--members", "300", "--seconds", "1")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(page, r"(?s)\Abefore\n[^\n]*\n\n\| One real node \| 300 members .*after\n")
        answers = re.search(r"answers sent again \| \d+; ([\d,]+);", page).group(1)
        self.assertGreaterEqual(int(answers.replace(",", "")), 2 * 300)

    def test_a_failed_run_leaves_the_page_unchanged(self):
        done, page = scale("--members", "60001")
        self.assertEqual((done.returncode, page), (1, PAGE))
        self.assertIn("1 to 60000 members", done.stderr)

    def test_each_check_can_fail(self):
        good, alive = {"deaths": 0, "keys_in_use": {"new": 2}}, ["alive"] * 3
        self.assertEqual(measure.faults(2, alive, "new", good), [])
        for states, report, fault in (
                (["alive", "alive", "suspect"], good, "lists 2 of 3"),
                (alive[1:], good, "lists 2 of 3"),
                (alive, good | {"deaths": 1}, "dead"),
                (alive, good | {"keys_in_use": {"old": 1, "new": 1}}, "1 of 2 members use")):
            self.assertIn(fault, "".join(measure.faults(2, states, "new", report)))


if __name__ == "__main__":
    unittest.main()
