"""Formats the figures of several runs as cells and tables of docs/internals/benchmarks.md."""

from collections.abc import Iterable, Sequence

from comparing.results import Figure, Results, median, rank

NONE = "–"
_FACTORS = {"MB": 1e-6, "KB": 1e-3}


def number(figure: Figure, unit: str = "") -> str:
    """About three significant digits."""
    is_bound, value = rank(figure)
    if is_bound:
        return f"over {value:g}"
    value *= _FACTORS.get(unit, 1)
    if value >= 99.95 or not unit and value == int(value):
        return f"{value:,.0f}"
    return f"{value:.{1 if value >= 9.995 else 2}f}" if value else "0"


def cell(figures: Sequence[Figure], unit: str = "") -> str:
    """The median, and the range if the runs differ."""
    if not figures:
        return NONE
    low, high = (number(pick(figures, key=rank), unit) for pick in (min, max))
    text = f"{number(median(figures), unit)} {unit}".rstrip()
    return text if low == high else f"{text} ({low}–{high})"


def ratio_cell(ours: Sequence[Figure], theirs: Sequence[Figure]) -> str:
    """The ratio of the medians. An abandoned run has no time, so it gives no ratio."""
    if not ours or not theirs:
        return NONE
    (is_ours_bound, above), (is_bound, below) = rank(median(ours)), rank(median(theirs))
    return NONE if is_ours_bound or is_bound or below == 0 else f"{above / below:.2f} ×"


def values(results: Results, part: str, program: str, field: str) -> list[Figure]:
    return [run[field] for run in results.runs(part, program) if field in run]


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    return [f"| {' | '.join(head)} |", "|---" * len(head) + "|",
            *(f"| {' | '.join(row)} |" for row in rows)]
