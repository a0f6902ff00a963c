"""Measures what one change costs a real daemon among simulated members, each with one service.

With --previous, a daemon of that release runs beside today's, in a separate cluster. Both sets
of programs must come from the same kind of build.
"""

import argparse
import contextlib
import pathlib
import resource
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import local_cluster
from comparing import common, programs
from large_clusters.cluster import Figures, Programs
from large_clusters.measure import Scenario
from large_clusters.simulated import Simulated
from waiting import Failure

CHANGES_MAX = 20  # in one series
CHANGE_EVERY_S = 1.2
DEATH_REPORTED_S = 6  # the simulated members take 5 s
LIST_REQUESTS = 5
MEMBERS_MIN = 2 * CHANGES_MAX + 1

# Each row has a title, a figure of _costs and its format.
ROWS = (
    ("A leave: CPU time", "leave_ms", "{:,.1f} ms"),
    ("A leave: bytes written to files", "leave_bytes", "{:,.0f}"),
    ("A service change: CPU time", "move_ms", "{:,.1f} ms"),
    ("Idle: CPU time per second", "idle_ms", "{:,.2f} ms"),
    ("Idle after a death: CPU time per second", "after_death_ms", "{:,.2f} ms"),
    ("Private memory per member after the leaves", "member_bytes", "{:,.0f} bytes"),
    ("`sotto keys rotate`: CPU time of the coordinator", "rotation_ms", "{:,.0f} ms"),
    ("`GET /v1/members`: CPU time", "list_ms", "{:,.1f} ms"),
)


class Side(NamedTuple):
    """The cluster of one set of programs."""

    cluster: Simulated
    scenario: Scenario


@contextlib.contextmanager
def _period(sides: Sequence[Side], step: str, seconds: float) -> Iterator[None]:
    """Measures all daemons at once, for at least `seconds`, so they get the same disturbances."""
    with contextlib.ExitStack() as stack:
        for side in sides:
            stack.enter_context(side.scenario.measure(step))
        end = time.monotonic() + seconds
        yield
        time.sleep(max(0, end - time.monotonic()))


def _idle(sides: Sequence[Side], step: str, seconds: float) -> None:
    with _period(sides, step, 0):
        time.sleep(seconds)


def _change(sides: Sequence[Side], kind: str, members: Sequence[int], pause_s: float) -> None:
    for member in members:
        for side in sides:
            side.cluster.change(kind, member)
        time.sleep(pause_s)


def _check_lists(sides: Sequence[Side]) -> None:
    for side in sides:
        side.scenario.check_lists()


def _costs(figures: Figures, changes: int) -> Figures:
    def each(step: str, counter: str, count: int) -> float:
        idle = figures[f"idle_{counter}_rate"] * figures[f"{step}_s"]
        return (figures[f"{step}_{counter}"] - idle) / count

    return {"leave_ms": each("leave", "cpu_s", changes) * 1e3,
            "leave_bytes": each("leave", "written", changes),
            "move_ms": each("move", "cpu_s", changes) * 1e3,
            "idle_ms": figures["idle_cpu_s_rate"] * 1e3,
            "after_death_ms": figures["after_death_cpu_s_rate"] * 1e3,
            "member_bytes": figures["member_bytes"],
            "rotation_ms": figures["rotation_cpu_s"] * 1e3,
            "list_ms": each("list", "cpu_s", LIST_REQUESTS) * 1e3}


def _run_steps(sides: Sequence[Side], seconds: int) -> list[Figures]:
    changes = min(CHANGES_MAX, max(1, seconds // 3))
    moving, leaving = range(1, changes + 1), range(changes + 1, 2 * changes + 1)
    crashing = [leaving.stop]
    _idle(sides, "settle", seconds)
    _idle(sides, "idle", seconds / 2)
    # A period outlasts its changes, so that it includes the writes that a daemon postpones.
    for kind, members in (("move", moving), ("leave", leaving)):
        with _period(sides, kind, seconds + CHANGE_EVERY_S):
            _change(sides, kind, members, CHANGE_EVERY_S)
    # This comes before the first long response, which could leave memory behind.
    for cluster, scenario in sides:
        private = cluster.daemons()[0].memory_bytes("RssAnon")
        scenario.figures["member_bytes"] = private / len(cluster.states)
    _change(sides, "crash", crashing, DEATH_REPORTED_S)
    _check_lists(sides)
    _idle(sides, "after_death", seconds / 2)
    _change(sides, "restart", [*leaving, *crashing], 0.1)
    _check_lists(sides)
    # These steps keep the cores busy, so the daemons take turns.
    for cluster, scenario in sides:
        with scenario.measure("list"):
            for _ in range(LIST_REQUESTS):
                cluster.daemons()[0].call("members")
        scenario.rotate_key()
    return [_costs(side.scenario.finish(), changes) for side in sides]


def measure(releases: dict[str, Programs], members: int, seconds: int,
            say: Callable[[str], None]) -> dict[str, Figures]:
    """The costs with each set of programs. Raises Trouble after a wrong result."""
    with contextlib.ExitStack() as stack:
        def start(title: str) -> Side:
            folder = pathlib.Path(stack.enter_context(local_cluster.temporary_directory()))
            cluster = Simulated(releases[title], folder, members, stack)
            pid = cluster.daemons()[0].pid
            scenario = Scenario(cluster, lambda step: say(f"{title} (process {pid}): {step}"))
            scenario.join()
            return Side(cluster, scenario)

        costs = _run_steps([start(title) for title in releases], seconds)
    return dict(zip(releases, costs))


def table(costs: dict[str, Figures], members: int) -> list[str]:
    """With two sets of programs, the last column is the second divided by the first."""
    has_ratio = len(costs) == 2
    titles = [*costs, "Ratio"] if has_ratio else [*costs]
    rows = [[f"One node among {members:,} members", *titles], ["---", *("---:" for _ in titles)]]
    for title, figure, text in ROWS:
        values = [column[figure] for column in costs.values()]
        rows.append([title, *map(text.format, values)])
        if has_ratio:
            rows[-1].append(f"{values[1] / values[0]:.2f}" if values[0] > 0 else "")
    return [f"| {' | '.join(row)} |" for row in rows]


def _parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/bench/changes", description=__doc__)
    parser.add_argument("--members", type=int, default=10_000, metavar="N",
                        help="the number of simulated members (default: 10000)")
    parser.add_argument("--seconds", type=int, default=60, metavar="N",
                        help="the measured time of a series of changes. An idle period is half "
                        "as long (default: 60)")
    parser.add_argument("--programs", metavar="DIR",
                        help="take today's sottod, sotto and crowd from DIR (default: build them)")
    parser.add_argument("--previous", metavar="DIR",
                        help="also measure the sottod and sotto in DIR (default: only today's)")
    flags = parser.parse_args(arguments)
    if flags.members < MEMBERS_MIN or flags.seconds < 1:
        parser.error(f"--members must be at least {MEMBERS_MIN}, and --seconds at least 1")
    return flags


def main(arguments: list[str]) -> int:
    flags, say = _parse(arguments), common.Say()
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    directories = {"Previous": flags.previous} if flags.previous else {}
    directories["Today"] = flags.programs
    try:
        crowd = programs.benchmark("crowd", flags.programs)
        releases = {title: Programs(*programs.daemon(directory), crowd)
                    for title, directory in directories.items()}
        costs = measure(releases, flags.members, flags.seconds, say)
    except (common.Trouble, Failure, OSError) as trouble:
        say.end()
        print(f"changes: {trouble}", file=sys.stderr)
        return 1
    say.end()
    print("\n".join(table(costs, flags.members)))
    return 0
