"""Tests tools/check and .ci/run in a tree where every program that they start is a mock."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = (".ci/run", "tools/check", "tools/house/count_tests.py")
SYSTEM = ("bash", "cat", "cp", "dirname", "grep", "head", "mkdir", "mktemp", "rm", "sed", "tail",
          "timeout")
CI_ONLY = {"tools/format --check", "tools/tidy", "tools/tidy_codes.py", "tools/lint",
           "tools/house/lint_test.py", "tests/package/deb_test.py", "tests/examples/out_of_tree.py"}
SHELL = '#!/bin/sh\necho "${0#$PWD/bin/}" "$@" >>calls\n'
PYTHON = """#!/usr/bin/python3 -S
import sys
with open("calls", "a") as calls:
    print(*sys.argv, file=calls)
print("Ran 2 tests")
"""
BAZEL = SHELL + """for word; do
  case $word in
    --build_event_json_file=*) cp events "${word#*=}" ;;
    query) echo //tests/fuzz:mock ;;
  esac
done
"""


class Check(unittest.TestCase):
    def setUp(self) -> None:
        self.tree = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for path in re.findall(r"(?:tools|tests|cmd)/[\w/.]+", (ROOT / "tools/check").read_text()):
            if (ROOT / path).is_file():
                self.write(path, PYTHON if path.endswith(".py") else SHELL)
        for path in COPIED:
            self.write(path, (ROOT / path).read_text())
        for name in ("clang-format-14", "clang-tidy-14", "git"):
            self.write(f"bin/{name}", SHELL + "echo 1\n")
        self.write("bin/bazel", BAZEL)
        for name in (*SYSTEM, "python3"):
            (self.tree / "bin" / name).symlink_to(str(shutil.which(name, path=os.defpath)))
        target = {"label": "//a:test"}
        report = {"name": "test.xml", "uri": (self.tree / "test.xml").as_uri()}
        self.write("events", "\n".join(map(json.dumps, (
            {"id": {"testResult": target}, "testResult": {"testActionOutput": [report]}},
            {"id": {"testSummary": target}, "testSummary": {"overallStatus": "PASSED"}}))))
        self.write("test.xml", "<a><testcase/></a>")

    def write(self, name: str, text: str) -> None:
        path = self.tree / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def totals(self, *command: str) -> tuple[int, int, int]:
        """Runs the command, and leaves what it started in self.calls."""
        self.write("calls", "")
        done = subprocess.run(command, cwd=self.tree, check=False, text=True, capture_output=True,
                              env={"PATH": f"{self.tree}/bin", "HOME": str(self.tree)})
        self.calls = (self.tree / "calls").read_text().splitlines()
        last = re.search(r"\n(\d+) passed, (\d+) failed, (\d+) skipped\n\Z", done.stdout)
        assert last, done
        passed, failed, skipped = map(int, last.groups())
        self.assertEqual(done.returncode, 1 if failed else 0)
        return passed, failed, skipped

    def test_ci_adds_lint_and_packaging_after_the_tests(self) -> None:
        passed, *others = self.totals("tools/check")
        self.assertEqual((others, self.calls[0]), ([0, 0], "tools/setup check"))
        self.assertFalse(CI_ONLY & set(self.calls))
        steps = len(self.calls)
        self.assertGreater(self.totals(".ci/run")[0], passed + len(CI_ONLY))
        self.assertEqual(self.calls[0], "tools/setup ci")
        self.assertLessEqual(CI_ONLY, set(self.calls[steps:]))
        self.assertEqual(sum(call.startswith("bazel build") for call in self.calls), 1)

    def test_all_includes_ci(self) -> None:
        self.totals(".ci/run", "--all")
        self.assertEqual(self.calls[0], "tools/setup all")
        self.assertLessEqual(CI_ONLY | {"tests/web/page_test.py", "tools/bench/locks"},
                             set(self.calls))

    def test_named_parts_run_alone(self) -> None:
        for words in (["asan"], ["--all", "asan"]):
            self.assertEqual(self.totals("tools/check", *words), (2, 0, 0))

    def test_failures_of_all_parts_add_up(self) -> None:
        for path in ("tests/web/page_test.py", "tools/lint", "tests/examples/out_of_tree.py"):
            self.write(path, PYTHON + "sys.exit(1)\n")
        self.assertEqual(self.totals(".ci/run")[1:], (3, 0))

    def test_a_failed_build_ends_the_run(self) -> None:
        self.write("bin/bazel", SHELL + "exit 1\n")
        self.assertEqual(self.totals(".ci/run")[1], 1)
        self.assertFalse(CI_ONLY & set(self.calls))

    def test_skips_are_not_passes(self) -> None:
        passed = self.totals(".ci/run")[0]
        self.write("test.xml", '<a><testcase result="skipped"/><testcase status="notrun"/></a>')
        self.write("tests/web/page_test.py", PYTHON + 'print("OK (skipped=3)")\n')
        self.write("tests/package/deb_test.py", PYTHON + 'print("OK (skipped=1)")\n')
        (self.tree / "bin/clang-format-14").unlink()
        self.assertEqual(self.totals(".ci/run"), (passed - 5, 0, 7))


if __name__ == "__main__":
    unittest.main()
