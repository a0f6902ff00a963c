"""The parts of tools/bench/faults, and the batches in which they run."""

import functools
from collections.abc import Iterable
from typing import NamedTuple

from comparing.plan import TOLERANT, TUNED, Plan
from comparing.results import Series
from faulting import batch, freeze, mass, traffic, troubles

DEFAULTS = ("sotto", "serf")
WITH_TUNED = (*DEFAULTS, TUNED)
ALL = (*WITH_TUNED, TOLERANT)
_SINGLE_NODE = ("many/", "freeze")


class Part(NamedTuple):
    hosts: int
    play: batch.Play
    settings: tuple[int, ...] = ()  # a change discards the saved runs
    programs: tuple[str, ...] = DEFAULTS


def of(plan: Plan) -> dict[str, Part]:
    found = {}
    for trouble in troubles.TROUBLES:
        found[f"many/{trouble.key}"] = Part(
            plan.many_hosts, functools.partial(troubles.measure, trouble, plan), (plan.trials,),
            ALL if trouble.key == "unplugged" else DEFAULTS)
    found["freeze"] = Part(plan.many_hosts, freeze.measure, programs=ALL)
    for split in mass.SPLITS:
        found[f"mass/{split.key}"] = Part(
            split.hosts, functools.partial(mass.measure, split, plan), programs=WITH_TUNED)
    for loss in traffic.FAULTS:
        found[f"traffic/{loss.key}"] = Part(
            plan.traffic_hosts, functools.partial(traffic.measure, loss, plan), (plan.fault_s,))
    return found


def batches(missing: Iterable[tuple[int, Series]], parts: dict[str, Part],
            most_hosts: int) -> list[list[Series]]:
    """Fills each batch up to `most_hosts`. The programs of one run of a part stay together."""
    groups: dict[tuple[bool, int, str], list[Series]] = {}
    for number, series in missing:
        is_short = series.part.startswith(_SINGLE_NODE)  # a batch lasts as long as its slowest part
        groups.setdefault((is_short, number, series.part), []).append(series)
    filled: list[list[Series]] = []
    for _, group in sorted(groups.items()):
        if filled and sum(parts[series.part].hosts for series in filled[-1] + group) <= most_hosts:
            filled[-1] += group
        else:
            filled.append(group)
    return filled
