"""Runs the unittest cases of one file for Bazel (python_test.bzl).

It follows --test_filter and shard_count, and writes the XML report. A file without cases fails.
"""

import importlib
import os
import pathlib
import sys
import unittest

import xmlrunner  # type: ignore

from side_by_side import cases_of


def main(source: pathlib.Path) -> int:
    # Python resolves the script's symbolic link, which would make undeclared files importable.
    sys.path[:1] = [str(source.absolute().parent), os.path.dirname(os.path.abspath(__file__))]
    loader = unittest.TestLoader()
    loader.testNamePatterns = [f"*{os.environ.get('TESTBRIDGE_TEST_ONLY', '')}*"]
    suite = loader.loadTestsFromModule(importlib.import_module(source.stem))
    cases = list(cases_of(suite))
    if not cases:
        print(f"{source} has no test case, or none that matches the filter", file=sys.stderr)
        return 1
    if shards := os.environ.get("TEST_TOTAL_SHARDS"):
        pathlib.Path(os.environ["TEST_SHARD_STATUS_FILE"]).touch()
        cases = cases[int(os.environ["TEST_SHARD_INDEX"])::int(shards)]
    with open(os.environ.get("XML_OUTPUT_FILE", os.devnull), "wb") as report:
        runner = xmlrunner.XMLTestRunner(output=report, outsuffix="", verbosity=2)
        return 0 if runner.run(type(suite)(cases)).wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])))
