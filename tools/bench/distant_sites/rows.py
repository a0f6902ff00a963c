"""What a measurement takes, and what it returns."""

import statistics
from collections.abc import Sequence
from typing import NamedTuple

from local_cluster import Programs

HEADER = "| Measure | sotto | Compared with | Ratio | Target |\n|---|---|---|---|---|"


class Plan(NamedTuple):
    sotto: Programs
    nats: str  # the path of nats-server
    rounds: int


class Row(NamedTuple):
    measure: str
    sotto: str
    target: str
    is_met: bool
    peer: str = "–"
    ratio: float | None = None

    def __str__(self) -> str:
        ratio = "–" if self.ratio is None else f"{self.ratio:.2f} ×"
        verdict = "" if self.is_met else " (**missed**)"
        return f"| {self.measure} | {self.sotto} | {self.peer} | {ratio} | {self.target}{verdict} |"


def cell(samples: Sequence[float], unit: str, decimals: int = 1) -> str:
    """The median and the range."""
    low, middle, high = (f"{value:,.{decimals}f}"
                         for value in (min(samples), statistics.median(samples), max(samples)))
    return f"{middle} {unit}" + ("" if low == high else f" ({low}–{high})")


def ratio_of(ours: Sequence[float], theirs: Sequence[float]) -> float:
    return statistics.median(ours) / statistics.median(theirs)
