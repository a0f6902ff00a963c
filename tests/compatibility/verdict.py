"""Compares the results of an earlier release's tests with the accepted differences."""

import contextlib
import pathlib
from typing import NamedTuple
from xml.etree import ElementTree

WHOLE_FILE = "(the whole file)"


class Result(NamedTuple):
    case: str  # FILE::Class.name
    failures: tuple[str, ...] = ()
    is_skipped: bool = False


class Difference(NamedTuple):
    case: str
    failure: str
    corrects: str

    def explains(self, case: str, message: str) -> bool:
        return all(self) and case == self.case and self.failure in message


def read_results(file: str, report: pathlib.Path, exit_code: int) -> list[Result]:
    """Reads the XML report of one test file. A crash or an empty report is a failure."""
    results = []
    with contextlib.suppress(FileNotFoundError, ElementTree.ParseError):
        for case in ElementTree.parse(report).iter("testcase"):
            suite = case.get("classname", "").rpartition(".")[2]
            results.append(Result(
                f"{file}::{suite}.{case.get('name')}",
                tuple(one.text or "" for one in case if one.tag in ("failure", "error")),
                case.find("skipped") is not None or case.get("status", "run") != "run"))
    if not results or exit_code != int(any(result.failures for result in results)):
        results.append(Result(f"{file}::{WHOLE_FILE}",
                              (f"exit code {exit_code} after {len(results)} cases",)))
    return results


def find_problems(results: list[Result], differences: list[Difference],
                  is_whole_run: bool) -> list[str]:
    """Why the run fails. In a whole run, each listed case must exist."""
    problems = []
    for result in results:
        unexplained = [message for message in result.failures
                       if not any(one.explains(result.case, message) for one in differences)]
        if unexplained:
            problems.append(f"{result.case} fails:\n{unexplained[0][:3000]}")
    for difference in differences:
        own = [result for result in results if result.case == difference.case]
        if not own and is_whole_run:
            problems.append(f"{difference.case} is listed as a difference, but did not run")
        elif any(not result.is_skipped for result in own) and not any(
                difference.failure in message for result in own for message in result.failures):
            problems.append(f"{difference.case} no longer fails with {difference.failure!r}. "
                            "Delete that difference.")
    if all(result.is_skipped for result in results):
        problems.append("no test ran")
    return problems
