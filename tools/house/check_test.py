"""Tests tools/check and .ci/run in a tree where every program that they start is a mock."""

import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SCRIPTS = ("tools/check", "tools/check_parts.sh")
COPIED = (".ci/run", *SCRIPTS, "tools/house/count_tests.py", "tools/house/slowest_tests.py")
CI_ONLY = {"tools/lint", "tools/reference --check", "tests/examples/out_of_tree.py"}
SHELL = '#!/bin/sh\necho "${0#$PWD/bin/}" "$@" >>calls\n'
BAZEL = SHELL + """for word; do
  case $word in
    --build_event_json_file=*) cp events "${word#*=}" ;;
    query) echo //tests/fuzz:mock_test.cc ;;
  esac
done
"""


class Check(unittest.TestCase):
    def setUp(self) -> None:
        self.tree = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        scripts = "".join((ROOT / path).read_text() for path in SCRIPTS)
        for path in re.findall(r"(?:tools|tests)/[\w/.]+", scripts):
            if (ROOT / path).is_file():
                self.write(path, SHELL)
        for path in COPIED:
            self.write(path, (ROOT / path).read_text())
        self.write("tools/lint", SHELL + "echo 3 passed, 0 failed, 0 skipped\n")
        self.write("tools/container", "#!/bin/sh\nexit 1\n")  # see container_test.py
        self.write("tools/compiler", '#!/bin/sh\necho "$PATH"\n')  # see compiler_test.py
        self.write("tests/fuzz/mock_test.cc", "")
        self.write("bin/git", SHELL + "echo 1\n")
        self.write("bin/bazel", BAZEL)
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
                              env={"PATH": f"{self.tree}/bin:{os.defpath}", "HOME": str(self.tree)})
        self.calls = (self.tree / "calls").read_text().splitlines()
        self.output = done.stdout
        last = re.search(r"\n(\d+) passed, (\d+) failed, (\d+) skipped\n\Z", done.stdout)
        assert last, done
        passed, failed, skipped = map(int, last.groups())
        self.assertEqual(done.returncode, 1 if failed else 0)
        return passed, failed, skipped

    def suites(self) -> list[str]:
        return re.findall(r"--config=(default|extended|manual)", " ".join(self.calls))

    def test_the_default_suite_says_what_it_left_out(self) -> None:
        self.assertEqual(self.totals("tools/check"), (1, 0, 0))
        self.assertEqual((self.calls[:-1], self.suites()), (["tools/setup check"], ["default"]))
        self.assertIn("tools/check extended", self.output)

    def test_ci_adds_lint_and_packaging_after_the_tests(self) -> None:
        self.assertEqual(self.totals(".ci/run")[1:], (0, 0))
        self.assertEqual(self.suites(), ["default", "extended", "manual"])
        self.assertLessEqual(CI_ONLY, set(self.calls[self.calls.index("tools/setup ci"):]))
        self.assertNotIn("leaves out", self.output)

    def test_lint_runs_once_and_beside_the_packaging(self) -> None:
        self.write("tools/lint", SHELL + "timeout 60 sh -c 'until grep -q out_of_tree calls; do "
                   "sleep 0.1; done' && echo 3 passed, 0 failed, 0 skipped\n")
        self.assertEqual(self.totals(".ci/run")[1:], (0, 0))
        self.assertEqual(self.calls.count("tools/lint"), 1)
        self.assertIn("\n3 passed, 0 failed, 0 skipped\n", self.output)

    def test_lint_runs_again_after_a_timeout_in_the_background(self) -> None:
        self.write("tools/lint", SHELL + "mkdir ran && exit 124\n"
                   "echo 3 passed, 0 failed, 0 skipped\n")
        self.assertEqual(self.totals(".ci/run")[1:], (0, 0))
        self.assertEqual(self.calls.count("tools/lint"), 2)
        self.assertIn("background lint: exit 124", self.output)

    def test_it_lists_the_ten_slowest_tests(self) -> None:
        results = [json.dumps({"id": {"testResult": {"label": f"//slow:{n}"}}, "testResult": {
            "testAttemptDurationMillis": f"{n}000", "cachedLocally": n == 12}})
            for n in (*range(1, 13), 7)]
        self.write("events", "\n".join([*results, (self.tree / "events").read_text()]))
        self.totals("tools/check")
        self.assertEqual(re.findall(r"//slow:(\d+)", self.output), "7 11 10 9 8 6 5 4 3 2".split())
        self.assertIn(" 14 s  //slow:7\n", self.output)

    def test_it_ends_with_the_time_of_each_stage(self) -> None:
        self.totals(".ci/run")
        stages = re.findall(r"^ +\d+ s  (.*)", self.output.partition("\nStages:\n")[2], re.M)
        self.assertEqual(stages[:2] + stages[-1:],
                         ["default suite", "extended suite", "background lint"])

    def test_only_the_part_tooling_tests_the_tools(self) -> None:
        for command, runs in ((".ci/run",), False), (("tools/check", "tooling"), True):
            self.totals(*command)
            self.assertEqual("tools/purity --planted" in self.calls, runs)
            self.assertEqual("--config=tooling" in " ".join(self.calls), runs)

    def test_all_includes_ci(self) -> None:
        self.totals(".ci/run", "--all")
        self.assertEqual(self.suites()[:2], ["default", "extended"])
        self.assertLessEqual(CI_ONLY | {"tools/setup all", "tools/bench/locks"}, set(self.calls))

    def test_named_parts_run_alone(self) -> None:
        for words in (["asan"], ["--all", "asan"]):
            self.assertEqual(self.totals("tools/check", *words), (1, 0, 0))

    def test_usual_runs_both_suites(self) -> None:
        self.totals("tools/check", "usual")
        self.assertEqual(self.suites(), ["default", "extended"])

    def test_quick_runs_the_small_tests_and_lint(self) -> None:
        self.assertEqual(self.totals(".ci/run", "--quick"), (4, 0, 0))
        self.assertIn("--test_size_filters=small", self.calls[1])

    def test_failures_of_all_parts_add_up(self) -> None:
        for path in ("tools/reference", "tools/lint", "tests/examples/out_of_tree.py"):
            self.write(path, SHELL + "exit 1\n")
        self.write("test.xml", '<a><testcase name="Broken"><failure/></testcase></a>')
        self.assertEqual(self.totals(".ci/run")[1:], (6, 0))
        self.assertIn("  //a:test Broken\n", self.output)

    def test_a_failed_build_ends_the_run(self) -> None:
        self.write("bin/bazel", SHELL + "exit 1\n")
        self.assertEqual(self.totals(".ci/run")[1], 2)
        self.assertIn("did not finish: default extended packaging lint", self.output)
        self.assertFalse(CI_ONLY & set(self.calls))
        self.totals(".ci/run", "--keep-going")
        self.assertLessEqual(CI_ONLY, set(self.calls))

    def test_sigterm_ends_the_running_command(self) -> None:
        self.write("bin/bazel", "#!/bin/sh\necho started\nexec sleep 600\n")
        with subprocess.Popen(["tools/check"], cwd=self.tree, text=True, stdout=subprocess.PIPE,
                              env={"PATH": f"{self.tree}/bin:{os.defpath}"}) as check:
            self.assertIn("started\n", check.stdout)
            check.terminate()
            output = check.communicate(timeout=60)[0]  # ends once no child holds the pipe
        self.assertEqual(check.returncode, 1)
        self.assertIn("did not finish: default", output)

    def test_the_output_root_is_one_argument_without_a_home(self) -> None:
        self.write("a b/file", "")
        self.write("bin/bazel", BAZEL + '[ "$2" = test ]\n')
        self.assertEqual(self.totals("env", "HOME=/dev/null/home", f"TMPDIR={self.tree}/a b",
                                     "tools/check"), (1, 0, 0))

    def test_a_suite_without_results_fails(self) -> None:
        self.write("events", "")
        self.assertEqual(self.totals("tools/check", "default", "lint"), (3, 1, 0))

    def test_a_test_file_without_a_target_fails(self) -> None:
        self.write("tests/forgotten_test.py", "")
        self.assertEqual(self.totals("tools/check", "extended")[1], 1)
        self.assertIn("tests/forgotten_test.py has no test target", self.output)

    def test_skips_are_not_passes(self) -> None:
        passed = self.totals(".ci/run")[0]
        self.write("test.xml", '<a><testcase result="skipped"/><testcase status="notrun"/></a>')
        self.write("tools/lint", SHELL + "echo 2 passed, 0 failed, 1 skipped\n")
        self.assertEqual(self.totals(".ci/run"), (passed - 4, 3, 7))  # three suites only skipped


if __name__ == "__main__":
    unittest.main()
