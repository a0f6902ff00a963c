"""Runs the cases of a module at the same time. Use it for independent cases that mostly wait.

    from side_by_side import load_tests

The cases must have no class or module fixture. Their reported durations are not meaningful.
"""

import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock


def cases_of(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from cases_of(test) if isinstance(test, unittest.TestSuite) else [test]


def _record(case: unittest.TestCase) -> Any:
    recorder = mock.Mock(unittest.TestResult, failfast=False)
    case.run(recorder)
    return recorder.method_calls


class _SideBySide(unittest.TestSuite):
    def run(self, result: unittest.TestResult, debug: bool = False) -> unittest.TestResult:
        """A result is not thread-safe, so it receives each case's calls after that case ends."""
        with ThreadPoolExecutor(max(1, self.countTestCases())) as pool:
            for calls in pool.map(_record, cases_of(self)):
                for method, arguments, keywords in calls:
                    getattr(result, method)(*arguments, **keywords)
        return result


def load_tests(_: unittest.TestLoader, tests: unittest.TestSuite,
               pattern: str | None) -> unittest.TestSuite:
    return _SideBySide(tests)
