"""The table of tools/bench/scale, from saved runs."""

import statistics
from typing import Any

from large_clusters.cluster import Figures

# A saved run has `kind`, `members` and `machine`, and either `figures` or `failure`.
Run = dict[str, Any]

# Each row has a title, the kind of simulated run that measures it, and a format. A field is a
# figure of measure.run, with a unit's suffix.
ROWS = (
    ("Join: time; CPU time", "crowd", "{join_s:.1f} s; {join_cpu_s:.1f} s"),
    ("Join: data received", "crowd", "{join_bytes_mega:.1f} MB"),
    ("Idle: private memory", "crowd", "{idle_private_mega:.0f} MB"),
    ("Idle: CPU time per second", "crowd", "{idle_cpu_s_rate_milli:.2f} ms"),
    ("Idle: bytes sent per second", "crowd", "{idle_bytes_from_node_rate:,.0f}"),
    ("Churn: CPU time per second", "crowd", "{churn_cpu_s_rate_milli:.1f} ms"),
    ("`sotto keys rotate`: time; CPU time", "crowd", "{rotation_s:.1f} s; {rotation_cpu_s:.2f} s"),
    ("`sotto keys rotate`: answers; connections", "crowd",
     "{rotation_answers:,.0f}; {rotation_fetches:,.0f}"),
    ("`sotto ca rotate`: time; CPU time", "ca", "{ca_s:,.0f} s; {ca_cpu_s:,.1f} s"),
    ("`sotto ca rotate`: probes answered late", "ca", "{ca_probes_late:,.0f} of {ca_probes:,.0f}"),
    ("Worst run: peak resident memory", "worst", "{peak_mega:.0f} MB"),
    ("Worst run: false suspicions", "worst", "{suspicions:.0f}"),
)


def _summary(runs: list[Run], kind: str) -> Figures:
    passed = [run["figures"] for run in runs
              if "figures" in run and (kind == "worst" or run["kind"] in (kind, "daemons"))]
    summary: Figures = {}
    for name in {name for figures in passed for name in figures}:
        values = [figures[name] for figures in passed if name in figures]
        value = max(values) if kind == "worst" else statistics.median(values)
        summary |= {name: value, f"{name}_milli": value * 1e3, f"{name}_mega": value / 1e6}
    return summary


def _cell(runs: list[Run], kind: str, text: str) -> str:
    try:
        return text.format_map(_summary(runs, kind))
    except KeyError:
        return ""  # not measured


def _passed(runs: list[Run]) -> str:
    counts = []
    for kind, label in (("daemons", ""), ("crowd", ""), ("ca", "CA: ")):
        if results := ["figures" in run for run in runs if run["kind"] == kind]:
            counts.append(f"{label}{sum(results)} of {len(results)}")
    return "; ".join(counts)


def lines(runs: list[Run]) -> list[str]:
    """The table has a column for each cluster. `runs` must not be empty."""
    columns: dict[str, list[Run]] = {}
    for run in sorted(runs, key=lambda run: (run["kind"] != "daemons", run["members"])):
        title = "{:,} daemons" if run["kind"] == "daemons" else "One among {:,}"
        columns.setdefault(title.format(run["members"]), []).append(run)
    rows = [["Per daemon", *columns], ["---", *("---:" for _ in columns)],
            *([title, *(_cell(column, kind, text) for column in columns.values())]
              for title, kind, text in ROWS),
            ["Runs that passed", *map(_passed, columns.values())]]
    footer = "Repeated runs show their median. The first ran on {date}, on {cores} cores of {cpu}. "
    footer = footer.format_map(runs[0]["machine"])
    commits = sorted({f"`{run['kind']}` at {run['machine']['commit']:.7}" for run in runs})
    footer += f"Commits: {', '.join(commits)}."
    return [*(f"| {' | '.join(row)} |" for row in rows), "", footer]
