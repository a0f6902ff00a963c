"""The command line and the course of a run, shared by tools/bench/compare and tools/bench/faults.
"""

import argparse
import os
import pathlib
import resource
import shutil
import signal
import sys
import time
from collections.abc import Callable, Sequence

from comparing import common, page, programs
from comparing.plan import BATCH_HOSTS, QUICK, Plan
from comparing.results import Results, Run, Series
from waiting import holds_within

BUSY_SHARE = 0.2  # of all cores
IDLE_WAIT_S = 60
_PAGE = programs.ROOT / "docs/internals/benchmarks.md"
_EPILOG = """\
Each run is saved in performance/results.json beside the page. The same command resumes, and
measures a program again once it has changed. The exit status is 1 if a run of the chosen parts is
missing or has failed, or if sotto did not finish a step."""


def busy_share() -> float:
    """How much of the CPUs is in use during the next half second."""
    before = common.cpu_ticks()
    time.sleep(0.5)
    return common.busy_share(before, common.cpu_ticks())


class Session:
    def __init__(self, flags: argparse.Namespace) -> None:
        self.flags = flags
        self.say = common.Say()
        self.plan = QUICK if flags.quick else Plan()
        self.page = flags.page or (programs.CACHE / "quick/benchmarks.md" if flags.quick else _PAGE)
        self.results = Results(self.page.parent / "performance/results.json")
        self.has_failed = False
        self._wait_s = 0 if flags.quick else IDLE_WAIT_S
        self.is_busy = False

    def wants(self, program: str) -> bool:
        return self.flags.side in (None, "sotto" if program.startswith("sotto") else "peer")

    def missing(self, chosen: Sequence[Series]) -> list[tuple[int, Series]]:
        """The runs to measure, with their numbers. All first runs come first."""
        for series in chosen if self.flags.fresh else ():
            self.results.discard(series)
        return [(number, series) for number in range(1, self.plan.runs + 1) for series in chosen
                if number > self.results.count(series)]

    def wait_until_idle(self) -> None:
        """Call it before each run. After one wait in vain, runs are only marked as busy."""
        def is_idle() -> bool:
            if (share := busy_share()) >= BUSY_SHARE and self._wait_s:
                self.say(f"waiting for an idle machine: {share:.0%} of the CPUs are in use")
            return share < BUSY_SHARE

        self.is_busy = not holds_within(is_idle, self._wait_s, 2)
        if self.is_busy:
            self._wait_s = 0

    def record(self, series: Series, measure: Callable[[], Run]) -> None:
        """A failed run is reported and counted, and does not stop the others."""
        try:
            self.results.add(series, measure(), self.is_busy)
        except (common.Trouble, OSError, LookupError, ValueError) as error:
            self.has_failed = True
            self.results.add_failure(series)
            self.say.end()
            print(f"error: {series.key} failed: {type(error).__name__}: {error}", file=sys.stderr)

    def problems(self) -> list[str]:
        """Why the results of the chosen parts and side are incomplete."""
        found = page.problems(self.results, self.plan)
        return [f"{part}/{program}: {text}" for (part, program), text in found.items()
                if part in self.flags.only and self.wants(program)]

    def write_page(self) -> None:
        if not self.page.exists():
            self.page.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(_PAGE, self.page)
        page.write(str(self.page), self.results, self.plan)
        if self.page == _PAGE:
            page.write_readme(str(programs.ROOT / "README.md"), self.results, self.plan)


def parse(description: str, parts: Sequence[str], arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description, epilog=_EPILOG,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", metavar="PART", default=parts,
                        help="measure only the parts or groups with these names: "
                        + ", ".join(parts))
    parser.add_argument("--side", choices=["sotto", "peer"], help="measure only this side")
    parser.add_argument("--programs", metavar="DIR",
                        help="build nothing, and use sottod, sotto, cluster and frame from DIR. "
                        "The page attributes them to the current commit")
    parser.add_argument("--hosts", metavar="N", type=int, default=BATCH_HOSTS,
                        help="how many hosts tools/bench/faults runs at once (default: "
                        "%(default)s). Lower it if a batch overloads the machine")
    parser.add_argument("--fresh", action="store_true",
                        help="discard the saved runs of the chosen parts and side")
    parser.add_argument("--render", action="store_true", help="only write the page")
    parser.add_argument("--quick", action="store_true",
                        help="a short smoke test, which writes a page in the cache directory")
    parser.add_argument("--page", metavar="FILE", type=pathlib.Path,
                        help="the page to write (default: docs/internals/benchmarks.md)")
    flags = parser.parse_args(arguments)
    for name in flags.only:
        if not any(f"{part}/".startswith(f"{name}/") for part in parts):
            parser.error(f"there is no part {name}. Choose from: {', '.join(parts)}")
    flags.only = [part for part in parts
                  if any(f"{part}/".startswith(f"{name}/") for name in flags.only)]
    return flags


def main(description: str, parts: Sequence[str], measure: Callable[[Session], None]) -> int:
    flags = parse(description, parts, sys.argv[1:])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it
        signal.signal(signal.SIGHUP, signal.default_int_handler)
    try:
        session = Session(flags)
        try:
            if not flags.render:
                if os.geteuid() != 0:
                    raise common.Trouble("network namespaces need root. Run this with sudo.")
                common.install(["iproute2", "nftables"], session.say)
                _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
                resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
                measure(session)
        finally:
            session.say.end()
            if session.results.saved:
                session.write_page()
                print(f"wrote {session.page}", flush=True)
        if not session.results.saved:
            raise common.Trouble(f"{session.results.path} has no results. Run without --render.")
        if (problems := session.problems()) or session.has_failed:
            raise common.Trouble("\n  ".join([
                "the results are incomplete. The same command adds missing runs, and "
                "--only PART --fresh repeats a part.", *problems]))
    except (common.Trouble, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("Interrupted. Run the same command without --fresh to resume.", file=sys.stderr)
        return 130
    return 0
