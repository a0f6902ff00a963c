"""Compares the counts of two releases, and formats them."""

import collections
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from ordinary_day.counts import Count, Counts

Rise = tuple[str, Count]  # the scenario and the count

_TABLES = (
    (Count.CPU, Count.WAKE_UPS, Count.FLUSHES, Count.WRITTEN, Count.PACKETS, Count.SENT),
    (Count.THREADS, Count.DESCRIPTORS, Count.MEMORY, Count.STATEMENTS, Count.CONNECTIONS,
     Count.BACKEND_REQUESTS, Count.LOCK_DELAY, Count.STOP_DELAY))


class Result(NamedTuple):
    counts: Counts
    flushed: collections.Counter[str]  # by file


class Pair(NamedTuple):
    previous: Result
    today: Result


def parse_reasons(text: str, scenarios: Collection[str]) -> dict[Rise, str]:
    """Each line is "SCENARIO, COUNT: REASON". Raises ValueError for any other."""
    counts, reasons = {count.title: count for count in Count}, {}
    for line in text.splitlines():
        if not line.strip() or line.startswith("#"):
            continue
        subject, _, reason = line.partition(":")
        scenario, _, title = (part.strip() for part in subject.partition(","))
        if scenario not in scenarios or title not in counts or not reason.strip():
            raise ValueError(f"the line {line!r} is not \"SCENARIO, COUNT: REASON\". Take the "
                             "scenario and the count from the benchmark's tables.")
        reasons[scenario, counts[title]] = reason.strip()
    return reasons


def find_rises(pairs: Mapping[str, Pair]) -> list[Rise]:
    return [(scenario, count) for scenario, (previous, today) in pairs.items() for count in Count
            if count.has_risen(previous.counts.get(count, 0), today.counts.get(count, 0))]


def format_change(pair: Pair, count: Count) -> str:
    if count not in pair.today.counts:
        return ""
    decimals = 1 if count in (Count.THREADS, Count.DESCRIPTORS) else 0
    return " → ".join(f"{result.counts.get(count, 0):,.{decimals}f}" for result in pair)


def format_tables(pairs: Mapping[str, Pair]) -> str:
    """Each cell has the previous release's count, and then today's."""
    def row(cells: Sequence[str]) -> str:
        return f"| {' | '.join(cells)} |\n"

    return "\n".join(
        row(["Scenario", *(count.title for count in counts)]) + row(["---"] + ["--:"] * len(counts))
        + "".join(row([scenario, *(format_change(pair, count) for count in counts)])
                  for scenario, pair in pairs.items())
        for counts in _TABLES)


def format_flushes(pairs: Mapping[str, Pair]) -> str:
    lines = []
    for scenario, (previous, today) in pairs.items():
        files = [f"{name} {previous.flushed[name]} → {today.flushed[name]}"
                 for name in sorted(previous.flushed | today.flushed)]
        lines.append(f"- {scenario}: {', '.join(files) or 'none'}\n")
    return "".join(lines)
