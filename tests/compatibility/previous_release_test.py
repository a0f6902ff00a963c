#!/usr/bin/python3
"""The verdict of previous_release.py, on a small release whose tests run a stand-in program."""

import pathlib
import tempfile
import unittest

import previous_release
from local_cluster import Programs
from verdict import WHOLE_FILE, Difference, Result, find_problems, read_results
from waiting import Failure

FILE = "tests/e2e/old_test.py"
CASE = f"{FILE}::Old.test_exit"
OLD_TEST = """
import os, subprocess, unittest
class Old(unittest.TestCase):
    def test_exit(self):
        self.assertEqual(subprocess.call(os.environ["SOTTO_BIN"] + "/sotto/sotto"), 0)
    def test_skip(self):
        self.skipTest("needs root")
"""
LISTED = Difference(CASE, "1 != 0", "It exited 0 after an error.")
OTHER = Result("other")


class Verdict(unittest.TestCase):
    def problems(self, results, differences=(LISTED,), is_whole_run=True):
        return "\n".join(find_problems(results, list(differences), is_whole_run))

    def test_only_the_listed_failure_of_the_listed_case_is_accepted(self):
        failed = Result(CASE, ("1 != 0",))
        self.assertEqual(self.problems([failed]), "")
        self.assertIn("crash", self.problems([Result(CASE, ("1 != 0", "crash"))]))
        self.assertIn("other fails", self.problems([failed, failed._replace(case="other")]))
        for differences in ([], [LISTED._replace(corrects="")], [LISTED._replace(failure="")]):
            self.assertIn(f"{CASE} fails", self.problems([failed], differences))

    def test_a_listed_difference_must_occur_unless_its_case_is_left_out(self):
        self.assertIn("no longer fails", self.problems([Result(CASE)], is_whole_run=False))
        self.assertIn("did not run", self.problems([OTHER]))
        self.assertEqual(self.problems([OTHER], is_whole_run=False), "")
        self.assertEqual(self.problems([OTHER, Result(CASE, is_skipped=True)]), "")

    def test_a_run_of_no_tests_fails(self):
        for results in ([], [Result(CASE, is_skipped=True)]):
            self.assertEqual(self.problems(results, []), "no test ran")

    def test_each_accepted_difference_is_complete(self):
        commit, differences = previous_release.read_settings()
        self.assertRegex(commit, "^[0-9a-f]{7,40}$")
        self.assertEqual([one for one in differences if not all(one)], [])


class SmallRelease(unittest.TestCase):
    def setUp(self):
        self.tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for directory in ("tests/e2e", "cmd/sotto", "cmd/sottod"):
            (self.tree / directory).mkdir(parents=True)
        (self.tree / FILE).write_text(OLD_TEST)

    def run_tests(self, program, *selectors):
        tests = previous_release.select(self.tree, list(selectors))
        runner = previous_release.Runner(self.tree, self.tree)
        runner.prepare(tests, Programs(program, program))
        return runner.run_all(tests, 1)

    def test_the_old_tests_run_the_given_programs(self):
        self.assertCountEqual(self.run_tests("/bin/true"),
                              [Result(CASE), Result(f"{FILE}::Old.test_skip", is_skipped=True)])
        [result] = self.run_tests("/bin/false", CASE)
        self.assertTrue(LISTED.explains(result.case, *result.failures), result)

    def test_a_selector_must_match(self):
        with self.assertRaisesRegex(Failure, "no test file matches"):
            self.run_tests("/bin/true", "old", "missing")
        [result] = self.run_tests("/bin/true", "old::missing")
        self.assertIn("after 0 cases", result.failures[0])

    def test_a_crash_fails_with_or_without_a_report(self):
        report = self.tree / "report.xml"
        for text in ("", '<testsuite><testcase classname="Old" name="Passes"/></testsuite>'):
            report.write_text(text)
            [problem] = find_problems(read_results(FILE, report, -11), [], True)
            self.assertIn(WHOLE_FILE, problem)


if __name__ == "__main__":
    unittest.main()
