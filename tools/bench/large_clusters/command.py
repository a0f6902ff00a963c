"""The command line of tools/bench/scale. It runs the parts, and saves each run in its own file."""

import argparse
import contextlib
import hashlib
import json
import pathlib
import resource
import shutil
import sys
import tempfile
import time
from typing import NamedTuple

from comparing import common, programs
from large_clusters import measure, real, simulated, table
from large_clusters.cluster import Programs
from waiting import Failure

BEGIN, END = "<!-- scale: begin -->", "<!-- scale: end -->"
DEFAULT_PARTS = "crowd:1000 crowd:10000 daemons:250 ca:1000"
MEMBERS_MIN = 5


class Part(NamedTuple):
    kind: str
    members: int


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text} is not a positive whole number")
    return int(text)


def _part(text: str) -> Part:
    kind, _, number = text.partition(":")
    if kind not in ("crowd", "ca", "daemons") or not number.isdecimal():
        raise argparse.ArgumentTypeError(f"{text} is not crowd:N, ca:N or daemons:N")
    if int(number) < MEMBERS_MIN or (kind == "daemons" and int(number) > real.DAEMONS_MAX):
        raise argparse.ArgumentTypeError(
            f"a part has at least {MEMBERS_MIN} members, and at most {real.DAEMONS_MAX} daemons")
    return Part(kind, int(number))


def _parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/bench/scale", description="Measures large clusters. The table has the medians "
        "of all saved runs, so parts can run separately or at the same time.")
    parser.add_argument("parts", type=_part, nargs="*", metavar="PART",
                        default=[_part(text) for text in DEFAULT_PARTS.split()],
                        help="crowd:N runs one daemon among N simulated members, and ca:N replaces "
                        "their CA. daemons:N does both with N real daemons, and needs root "
                        f"(default: {DEFAULT_PARTS})")
    parser.add_argument("--runs", type=_positive, default=1, metavar="N",
                        help="add N runs of each part (default: 1)")
    parser.add_argument("--table", action="store_true", help="only write the table")
    parser.add_argument("--seconds", type=_positive, default=30, metavar="N",
                        help="the length of the idle period (default: 30)")
    parser.add_argument("--programs", metavar="DIR",
                        help="take sottod, sotto and crowd from DIR (default: build them)")
    parser.add_argument("--results", type=pathlib.Path, metavar="DIR",
                        help="save the runs in DIR (default: a cache directory for each sottod)")
    parser.add_argument("--out", metavar="FILE",
                        default=str(programs.ROOT / "docs/internals/benchmarks.md"),
                        help="the page to update (default: docs/internals/benchmarks.md)")
    return parser.parse_args(arguments)


def _run(part: Part, found: Programs, seconds: int, say: common.Say) -> table.Run:
    """A failed run leaves its logs behind."""
    run: table.Run = {**part._asdict(), "machine": common.machine()}
    directory = pathlib.Path(tempfile.mkdtemp(prefix="sotto-scale-"))
    start = real.Real if part.kind == "daemons" else simulated.Simulated
    try:
        with contextlib.ExitStack() as stack:
            run["figures"] = measure.run(start(found, directory, part.members, stack), part.kind,
                                         seconds, lambda step: say("{}:{} {}".format(*part, step)))
    except (common.Trouble, Failure, OSError) as trouble:
        run["failure"] = f"{trouble}\nThe logs are in {directory}."
    finally:
        if "failure" not in run:
            shutil.rmtree(directory)
    return run


def _collect(flags: argparse.Namespace, say: common.Say) -> list[table.Run]:
    """Adds the requested runs, and returns all saved ones. It stops at a failed run."""
    found = Programs(*programs.daemon(flags.programs), programs.benchmark("crowd", flags.programs))
    digest = hashlib.sha256(pathlib.Path(found.sottod).read_bytes()).hexdigest()
    results = flags.results or programs.CACHE / f"scale-{digest:.12}"
    results.mkdir(parents=True, exist_ok=True)
    for part in [] if flags.table else flags.parts * flags.runs:
        run = _run(part, found, flags.seconds, say)
        partial = results / f"{time.time_ns()}-{part.kind}-{part.members}.partial"
        partial.write_text(json.dumps(run, indent=1))
        partial.rename(partial.with_suffix(".json"))
        if "failure" in run:
            raise common.Trouble(run["failure"])
    if not (paths := sorted(results.glob("*.json"))):
        raise common.Trouble(f"{results} has no saved run")
    return [json.loads(path.read_text()) for path in paths]


def main(arguments: list[str]) -> int:
    flags, say = _parse(arguments), common.Say()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    try:
        lines = table.lines(_collect(flags, say))
        say.end()
        print("\n".join(lines))
        common.write_section(flags.out, BEGIN, END, lines)
    except (common.Trouble, OSError) as trouble:
        say.end()
        print(f"scale: {trouble}\n{flags.out} was not updated.", file=sys.stderr)
        return 1
    return 0
