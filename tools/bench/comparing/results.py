"""The saved results of tools/bench/compare and tools/bench/faults. The page is made from these.

One JSON file has a series of runs for each part and program. A series has a fingerprint of the
program, the settings and the machine's boot. Runs with different fingerprints are never mixed.
"""

import functools
import hashlib
import json
import os
import pathlib
from collections.abc import Iterable
from typing import Any, NamedTuple

from comparing import common
from comparing.programs import Program

Figure = float | str  # a string such as ">45" stands for "unfinished after 45 s"
Run = dict[str, Figure]


def over(limit_s: float) -> str:
    return f">{limit_s:g}"


def rank(figure: Figure) -> tuple[bool, float]:
    """Whether the figure is only a lower bound, and its number."""
    return (True, float(figure[1:])) if isinstance(figure, str) else (False, figure)


def median(figures: Iterable[Figure]) -> Figure:
    """An unfinished run counts as the slowest."""
    ordered = sorted(figures, key=rank)
    low, high = ordered[(len(ordered) - 1) // 2], ordered[len(ordered) // 2]
    return high if isinstance(low, str) or isinstance(high, str) else (low + high) / 2


@functools.cache
def _digest(path: str) -> str:
    return hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()


class Series(NamedTuple):
    part: str
    program: Program
    settings: tuple[object, ...] = ()

    @property
    def key(self) -> str:
        return f"{self.part}/{self.program.name}"

    @property
    def fingerprint(self) -> str:
        inputs = (_digest(self.program.path), _digest("/proc/sys/kernel/random/boot_id"),
                  self.settings)
        return hashlib.sha256(repr(inputs).encode()).hexdigest()[:12]


class Results:
    """Not thread-safe. Each change is written to the file at once."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.saved = self._read()

    def _read(self) -> dict[str, Any]:
        try:
            return dict(json.loads(self.path.read_bytes())) if self.path.exists() else {}
        except (TypeError, ValueError) as error:
            raise common.Trouble(f"{self.path} is damaged: {error}. Restore or delete it."
                                 ) from None

    def runs(self, part: str, program: str) -> list[Run]:
        return list(self.saved.get(f"{part}/{program}", {}).get("runs", []))

    def count(self, series: Series) -> int:
        """The number of saved runs that are still valid."""
        saved = self.saved.get(series.key, {})
        return len(saved["runs"]) if saved.get("fingerprint") == series.fingerprint else 0

    def _entry(self, series: Series) -> dict[str, Any]:
        """Replaces an outdated entry with an empty one."""
        self.saved = self._read()  # the other tool may have added results
        if self.saved.get(series.key, {}).get("fingerprint") != series.fingerprint:
            machine = common.machine()
            self.saved[series.key] = {
                "fingerprint": series.fingerprint, "version": series.program.version,
                "date": machine["date"], "busy": False, "failures": 0, "runs": [],
                "machine": "{cores} cores of {cpu}, {memory_gib} GiB, Linux {kernel}".format(
                    **machine)}
        entry: dict[str, Any] = self.saved[series.key]
        return entry

    def add(self, series: Series, run: Run, is_busy: bool) -> None:
        entry = self._entry(series)
        entry["busy"] |= is_busy
        entry["runs"].append({name: float(f"{figure:.4g}") if isinstance(figure, float) else figure
                              for name, figure in run.items()})
        self._write()

    def add_failure(self, series: Series) -> None:
        self._entry(series)["failures"] += 1
        self._write()

    def discard(self, series: Series) -> None:
        self.saved = self._read()
        self.saved.pop(series.key, None)
        self._write()

    def _write(self) -> None:
        lines = (f"{json.dumps(key)}: {json.dumps(self.saved[key])}" for key in sorted(self.saved))
        self.path.parent.mkdir(parents=True, exist_ok=True)
        partial = self.path.with_suffix(".new")
        partial.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")
        os.replace(partial, self.path)
