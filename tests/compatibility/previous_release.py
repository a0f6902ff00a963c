#!/usr/bin/python3
"""Runs the previous release's end-to-end tests, unedited, against today's sotto and sottod.

The tests come from git, with their fixtures, documents and Python client. previous_release.toml
names the commit and the accepted differences. The C++ tests and a few others need a build of that
commit, which takes minutes.
"""

import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from bazel_copy import build_copy  # noqa: E402
from local_cluster import BUILT, ENVIRONMENT, Programs, temporary_directory  # noqa: E402
from previous_programs import SETTINGS, extract  # noqa: E402
from verdict import Difference, Result, find_problems, read_results  # noqa: E402
from waiting import Failure  # noqa: E402

# Up to 0.10.0, tests/e2e has no subdirectories, and tests/discovery and tests/lease run daemons.
PATTERNS = ("tests/container/*_test.py", "tests/discovery/*_test.py", "tests/e2e/**/*_test.py",
            "tests/examples/*_test.py", "tests/lease/*_test.py", "tests/e2e/**/*_test.cc")
LEFT_OUT = {
    "chart_test.py", "readme_test.py", "simulation_test.py",  # they run neither program
    "row_mutations_test.py", "row_simulation_test.py",  # nor do these
    "consul_clients_test.py", "resolvers_test.py",  # they download other programs
    "released_test.py", "database_change_test.py",  # they need git; today's versions run instead
}
RUN_ALONE = {"cron_test.py", "faults_test.cc"}  # their timing needs an idle machine
# The release's own programs that a Python test runs beside today's.
NEEDED_TARGETS = {
    "deploy_test.py": [":late_offer"],
    "setup_test.py": ["//docs/examples:agent"],
    "thread_limit_test.py": ["//cmd/web:sotto-web", "//docs/examples/daemon:catalogd"],
    "tutorial_test.py": [":app"],
    "daemon_test.py": [":app", ":ignores_gaps", "//docs/examples/daemon:catalogd"],
}
FILE_LIMIT_S = 3600


class Test(NamedTuple):
    file: str
    case_filter: str

    @property
    def is_compiled(self) -> bool:
        return self.file.endswith(".cc")

    @property
    def targets(self) -> list[str]:
        """What to build first. Bazel finds the package of a target that is given as a path."""
        if self.is_compiled:
            return [self.file.removesuffix(".cc")]
        directory, name = os.path.split(self.file)
        return [f"//{directory}{target}" if target.startswith(":") else target
                for target in NEEDED_TARGETS.get(name, [])]


def read_settings() -> tuple[str, list[Difference]]:
    settings = tomllib.loads(SETTINGS.read_text())
    return settings["commit"], [Difference(**table) for table in settings.get("difference", [])]


def select(tree: pathlib.Path, selectors: list[str]) -> list[Test]:
    files = [str(path.relative_to(tree)) for pattern in PATTERNS
             for path in sorted(tree.glob(pattern)) if path.name not in LEFT_OUT]
    tests = []
    for selector in selectors or [""]:
        part, _, case_filter = selector.partition("::")
        matches = [Test(file, case_filter) for file in files if part in file]
        if not matches:
            raise Failure(f"no test file matches {part!r}. The files are:\n" + "\n".join(files))
        tests += matches
    return list(dict.fromkeys(tests))


class Runner:
    """Runs test files in the release's tree, which also serves as their runfiles directory."""

    def __init__(self, tree: pathlib.Path, logs: pathlib.Path) -> None:
        self.tree, self.logs = tree, logs
        self.running: set[subprocess.Popen[bytes]] = set()

    def prepare(self, tests: list[Test], programs: Programs) -> None:
        """Puts today's programs where the tests expect the release's."""
        for name, path in programs._asdict().items():
            shutil.copyfile(path, self.tree / "cmd" / name / name)
            (self.tree / "cmd" / name / name).chmod(0o755)
        if targets := [target for test in tests for target in test.targets]:
            built = build_copy(self.tree, targets)
            for directory in {"tests/e2e", "docs/examples", "docs/examples/daemon", "cmd/web",
                              *(os.path.dirname(test.file) for test in tests)}:
                for output in built.glob(f"{directory}/*"):
                    if output.is_file() and output.suffix in ("", ".sh"):
                        (self.tree / directory / output.name).symlink_to(output)

    def command(self, test: Test, report: pathlib.Path) -> list[str]:
        path, pattern = self.tree / test.file, f"*{test.case_filter}*"
        if not test.is_compiled:
            return ["/usr/bin/python3", "-m", "xmlrunner", "--output-file", str(report), "-v",
                    "-k", pattern, path.stem]
        script = path.with_suffix(".sh")  # a file of a test_group has one
        return [str(script if script.exists() else path.with_suffix("")),
                f"--gtest_output=xml:{report}", f"--gtest_filter={pattern}"]

    def run(self, test: Test) -> list[Result]:
        name, start = "::".join(filter(None, test)), time.monotonic()
        with temporary_directory() as scratch, \
                open(self.logs / f"{name.replace('/', '_')}.log", "wb") as log:
            report = pathlib.Path(scratch, "report.xml")
            process = subprocess.Popen(
                ["timeout", "--kill-after=10", str(FILE_LIMIT_S), *self.command(test, report)],
                cwd=self.tree, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**ENVIRONMENT, "SOTTO_BIN": f"{self.tree}/cmd",
                     "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin",
                     "PYTHONPATH": f"{(self.tree / test.file).parent}:{self.tree}/tests/support"})
            self.running.add(process)
            results = read_results(test.file, report, process.wait())
            self.running.remove(process)
        print(f"{name}: {summarize(results)} in {time.monotonic() - start:.0f} s", flush=True)
        return results

    def run_all(self, tests: list[Test], jobs: int) -> list[Result]:
        with ThreadPoolExecutor(jobs) as pool:
            try:
                return [result for results in pool.map(self.run, tests) for result in results]
            finally:
                pool.shutdown(wait=False, cancel_futures=True)
                for process in list(self.running):
                    process.terminate()


def summarize(results: list[Result]) -> str:
    different = sum(bool(result.failures) for result in results)
    skipped = sum(result.is_skipped and not result.failures for result in results)
    return f"{len(results) - different - skipped} same, {different} different, {skipped} skipped"


def parse_options(commit: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("selectors", nargs="*", metavar="FILE[::CASE]",
                        help="run only the files and cases whose names contain these texts")
    parser.add_argument("--programs", metavar="DIR",
                        help="take sotto and sottod from DIR (default: those in bazel-bin)")
    parser.add_argument("--commit", default=commit,
                        help="run the tests of another commit, and accept no difference")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(),
                        help="files that run at once (default: one for each core)")
    parser.add_argument("--work", metavar="DIR", help="keep the build here for the next run")
    return parser.parse_args()


def main() -> int:
    commit, differences = read_settings()
    options = parse_options(commit)
    if options.commit != commit:
        differences = []
    programs = Programs.at(options.programs) if options.programs else BUILT
    if missing := [path for path in programs if not os.path.isfile(path)]:
        raise Failure(f"{missing[0]} is not a file. Build the programs, or use --programs.")
    with contextlib.ExitStack() as stack:
        work = options.work or stack.enter_context(temporary_directory())
        if not options.work:
            os.chmod(work, 0o755)  # some tests run the programs as another user
        tree = pathlib.Path(work).resolve() / "previous-release"
        extract(options.commit, tree)
        tests = select(tree, options.selectors)
        runner = Runner(tree, pathlib.Path(tempfile.mkdtemp(prefix="sotto-previous-")))
        print(f"Tests of {options.commit}. After a failure, the logs stay in {runner.logs}.",
              flush=True)
        runner.prepare(tests, programs)
        alone = [test for test in tests if os.path.basename(test.file) in RUN_ALONE]
        results = runner.run_all([test for test in tests if test not in alone], options.jobs)
        results += runner.run_all(alone, 1)
    problems = find_problems(results, differences, is_whole_run=not options.selectors)
    for problem in problems:
        print(f"\nFAILED: {problem}")
    print(f"\n{summarize(results)}; {len(problems)} problems")
    if not problems:
        shutil.rmtree(runner.logs)
    return 1 if problems else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(str(failure))
