"""Tests of tools/lint: reading sources together hides no fault and invents none."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

TOOLS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, TOOLS)
from house import lint_batches  # noqa: E402


def lint(**sources: str) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        paths = [pathlib.Path(folder, f"{name}.cc") for name in sources]
        for path in paths:
            path.write_text(sources[path.stem], encoding="utf-8")
        return subprocess.run([f"{TOOLS}/lint", *paths], check=False, text=True,
                              stdout=subprocess.PIPE)


class Together(unittest.TestCase):
    def test_a_fault_is_told_with_its_own_file_and_line(self) -> None:
        done = lint(good="int One() { return 1; }\n", bad="bool Same(int a) { return a == a; }\n")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"bad\.cc:1:.*misc-redundant-expression")
        self.assertIn("findings in 1 files", done.stdout)

    def test_a_clash_that_was_not_foreseen_is_no_fault(self) -> None:
        done = lint(first="enum A { kOne };\n", second="enum B { kOne };\n")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn("splitting the batch", done.stdout)

    def test_a_finding_in_either_half_of_a_batch_is_reported(self) -> None:
        done = lint(a="bool A(int a) { return a == a; }\n", b="int B();\n", c="int C();\n",
                    d="int D();\n", e="bool E(int a) { return a == a; }\n")
        self.assertEqual(re.findall(r"(\w)\.cc:1:.*misc-redundant", done.stdout), ["a", "e"])

    def test_folders_and_shared_names_keep_sources_apart(self) -> None:
        texts = {"a/1.cc": "constexpr int kMax = 1;\n", "a/2.cc": "constexpr int kMax{2};\n",
                 "a/3.cc": "struct Row {\n", "b/4.cc": ""}
        self.assertEqual(lint_batches.batches(texts),
                         [["a/1.cc", "a/3.cc"], ["a/2.cc"], ["b/4.cc"]])


if __name__ == "__main__":
    unittest.main()
