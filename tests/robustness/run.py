#!/usr/bin/python3
"""Runs real daemons under random commands and faults, and checks the history. It needs root.

  SIM_SEED=100 SIM_SEEDS=60 tests/robustness/run.py --jobs 4 --programs DIR
  tests/robustness/run.py 'kek no_udp:1:0:2 rotate:0:1:9'

SOTTO_PREVIOUS names a directory with the programs of the previous release. Without it, they are
built when a schedule needs them. The exit code is 1 if any run fails.
"""

import argparse
import collections
import os
import pathlib
import shlex
import shutil
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, as_completed

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import Programs  # noqa: E402
from previous_programs import previous_programs  # noqa: E402
from schedule import Schedule  # noqa: E402
from source_tree import BIN  # noqa: E402
from trial import Trial, Verdict, has_sanitizer  # noqa: E402


def find_programs(directory: str) -> Programs:
    """The directory contains the programs, or has the layout of bazel-bin/cmd."""
    paths = [pathlib.Path(directory, name).resolve(strict=True) for name in Programs._fields]
    return Programs(*(str(path / path.name if path.is_dir() else path) for path in paths))


def seeds() -> range:
    first, count = os.environ.get("SIM_SEED", "1"), os.environ.get("SIM_SEEDS", "1")
    if not (first.isdecimal() and count.isdecimal() and int(count) > 0):
        raise ValueError("SIM_SEED must be an integer from 0, and SIM_SEEDS an integer from 1")
    return range(int(first), int(first) + int(count))


def plan(options: argparse.Namespace) -> list[Trial]:
    programs = find_programs(options.programs)
    if options.embedder:
        programs = programs._replace(sottod=os.path.realpath(options.embedder, strict=True))
    schedules = ({f"schedule-{number}": Schedule.parse(text)
                  for number, text in enumerate(options.schedules, 1)}
                 or {f"seed-{seed}": Schedule.from_seed(seed, options.sites) for seed in seeds()})
    features = {feature for schedule in schedules.values() for feature in schedule.features}
    old_release = previous_programs() if "old_release" in features else None
    logs = pathlib.Path(tempfile.mkdtemp(prefix="sotto-robustness-"))
    patience = options.patience or (2 if has_sanitizer(programs) else 1)
    return [Trial(schedule, programs, logs / name, patience, old_release, bool(options.embedder))
            for name, schedule in schedules.items()]


def checked_share(*verdicts: Verdict) -> str:
    counts = collections.defaultdict(list)
    for verdict in verdicts:
        for name, count in verdict.checked.items():
            counts[name].append(count)
    sums = {name: map(sum, zip(*pairs)) for name, pairs in counts.items()}
    return ", ".join(f"{checked / total:.0%} of {total} {name}"
                     for name, (checked, total) in sums.items() if total) or "nothing"


def report(trial: Trial, verdict: Verdict, options: argparse.Namespace) -> None:
    print(f"{'FAIL' if verdict.failures else 'ok'} {trial.logs.name}: {verdict.summary}, "
          f"manual steps: {verdict.manual_steps or 'none'}")
    if trial.schedule.round_trips_ms:
        print("  round trips between the sites, in ms:", *trial.schedule.round_trips_ms)
    print(f"  checked: {checked_share(verdict)}")
    for name, violations in verdict.failures.items():
        print(f"  {name} ({len(violations)})", *violations[:5], sep="\n    ")
    if verdict.failures:
        embedder = [f"--embedder={options.embedder}"] if options.embedder else []
        print("  replay:", shlex.join([sys.argv[0], f"--programs={options.programs}", *embedder,
                                       f"--patience={trial.patience:g}", str(trial.schedule)]))
    if verdict.failures or options.keep:
        print(f"  logs: {trial.logs}")
    else:
        shutil.rmtree(trial.logs)
    sys.stdout.flush()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("schedules", nargs="*", help="replay these instead of running seeds")
    parser.add_argument("--programs", default=str(BIN), metavar="DIR",
                        help="the directory with sotto and sottod (default: bazel-bin/cmd)")
    parser.add_argument("--embedder", metavar="PROGRAM",
                        help="run this build of embedder.cc in place of sottod")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="runs at a time")
    parser.add_argument("--patience", type=float,
                        help="multiplies the time limits (default: 1, or 2 with a sanitizer)")
    parser.add_argument("--sites", action=argparse.BooleanOptionalAction,
                        help="give every seed, or no seed, sites with delay (default: a quarter)")
    parser.add_argument("--keep", action="store_true", help="also keep the logs of runs that pass")
    options = parser.parse_args()
    if options.schedules and options.sites is not None:
        parser.error("--sites and --no-sites apply to seeds. In a schedule, write sites:80:600:250")
    if os.geteuid() != 0:
        parser.error("this test creates namespaces, so it needs root")
    try:
        pool, trials = ThreadPoolExecutor(options.jobs), plan(options)
    except (ValueError, OSError) as error:
        parser.error(str(error))
    failed, unattended, steps = 0, 0, collections.Counter[str]()
    running = {pool.submit(trial.run): trial for trial in trials}
    for future in as_completed(running):
        report(running[future], verdict := future.result(), options)
        failed += bool(verdict.failures)
        unattended += not verdict.failures and not verdict.manual_steps
        steps.update(verdict.manual_steps)
    if not failed and not options.keep:
        trials[0].logs.parent.rmdir()
    print(f"checked: {checked_share(*(future.result() for future in running))}")
    print(f"manual steps: {dict(steps.most_common()) or 'none'}")
    print(f"{len(trials) - failed} passed ({unattended} without a manual step), {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # the kernel then ends all runs
    sys.exit(main())
