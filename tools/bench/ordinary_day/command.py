"""Runs everyday scenarios with today's programs and the previous release's, side by side.

It fails if a count has risen beyond its noise in two runs, unless ordinary_day/reasons.txt gives
the reason. It needs root, and takes about ten minutes. Both sets of programs must come from the
same kind of build, or CPU time and memory will differ.
"""

import argparse
import concurrent.futures
import os
import pathlib
import sys
import tempfile
from collections.abc import Sequence

from local_cluster import BUILT, Programs
from ordinary_day import report
from ordinary_day.meter import Meter, build_probe
from ordinary_day.report import Pair, Result, Rise
from ordinary_day.scenarios import SCENARIOS, Run
from previous_programs import previous_programs
from waiting import Failure

REASONS = pathlib.Path(__file__).parent / "reasons.txt"


def measure(scenario: str, programs: Programs, probe: str, seconds: int) -> Result:
    with tempfile.TemporaryDirectory(prefix="sotto-probes-", dir="/dev/shm") as directory:
        meter = Meter(probe, directory)
        try:
            SCENARIOS[scenario](Run(programs, meter, seconds))
        except Failure as failure:
            raise Failure(f"{scenario} failed with {programs.sottod}: {failure}") from failure
    return Result(meter.counts, meter.flushed)


def compare(scenarios: Sequence[str], releases: Sequence[Programs], seconds: int,
            jobs: int) -> dict[str, Pair]:
    """Both releases run a scenario at about the same time, so they get the same disturbances."""
    with (tempfile.TemporaryDirectory(prefix="sotto-everyday-") as directory,
          concurrent.futures.ProcessPoolExecutor(jobs * len(releases)) as pool):
        probe = build_probe(directory)
        runs = {scenario: [pool.submit(measure, scenario, programs, probe, seconds)
                           for programs in releases] for scenario in scenarios}
        try:
            return {name: Pair(*(run.result() for run in both)) for name, both in runs.items()}
        finally:
            pool.shutdown(cancel_futures=True)


def _parse_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/bench/everyday", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=list(SCENARIOS),
                        metavar="SCENARIO", help=f"run only these: {', '.join(SCENARIOS)}")
    parser.add_argument("--programs", metavar="DIR",
                        help="take today's sotto and sottod from DIR (default: those in bazel-bin)")
    parser.add_argument("--previous", metavar="DIR", help="take the previous release's from DIR "
                        "(default: SOTTO_PREVIOUS, or else build them)")
    parser.add_argument("--jobs", type=int, default=2,
                        help="scenarios that run at once (default: 2)")
    parser.add_argument("--seconds", type=int, default=60,
                        help="the measured time of a scenario (default: 60)")
    options = parser.parse_args(arguments)
    if options.jobs < 1 or options.seconds < 3:
        parser.error("--jobs must be at least 1, and --seconds at least 3")
    return options


def _find_programs(options: argparse.Namespace) -> list[Programs]:
    today = Programs.at(os.path.abspath(options.programs)) if options.programs else BUILT
    previous = (Programs.at(os.path.abspath(options.previous)) if options.previous
                else previous_programs())
    if missing := [path for path in (*today, *previous) if not os.path.isfile(path)]:
        raise Failure(f"{missing[0]} is not a file. Build the programs, or correct the directory.")
    return [previous, today]


def _run(options: argparse.Namespace) -> list[Rise]:
    """Returns the rises without a reason."""
    reasons = report.parse_reasons(REASONS.read_text(), SCENARIOS)
    releases = _find_programs(options)
    pairs = compare(options.only, releases, options.seconds, options.jobs)
    print(f"Each cell is previous → today.\n\n{report.format_tables(pairs)}\n"
          f"Flushes by file:\n\n{report.format_flushes(pairs)}", flush=True)
    rises = report.find_rises(pairs)
    doubtful = list(dict.fromkeys(rise[0] for rise in rises if rise not in reasons))
    repeated = compare(doubtful, releases, options.seconds, options.jobs)
    unexplained = [rise for rise in report.find_rises(repeated)
                   if rise in rises and rise not in reasons]
    for scenario, count in rises:
        verdict = reasons.get((scenario, count)) or (
            f"{'FAILED' if (scenario, count) in unexplained else 'noise'}; the second run had "
            f"{report.format_change(repeated[scenario], count)}")
        print(f"{scenario}, {count.title}: {report.format_change(pairs[scenario], count)}: "
              f"{verdict}")
    return unexplained


def main(arguments: Sequence[str]) -> int:
    options = _parse_options(arguments)
    try:
        if os.geteuid() != 0:
            raise Failure("network namespaces need root. Run this with sudo.")
        if unexplained := _run(options):
            raise Failure(f"{len(unexplained)} of the counts have risen. Remove the cost, or give "
                          f"its reason in {os.path.relpath(REASONS)}.")
    except (Failure, OSError, ValueError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    print("No count has risen without a reason.")
    return 0
