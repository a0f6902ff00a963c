"""Writes the tables of docs/internals/benchmarks.md and README.md from the saved results."""

from collections.abc import Iterator
from typing import NamedTuple

from comparing import cells
from comparing.common import write_section
from comparing.plan import TITLES, Plan
from comparing.results import Figure, Results, Run, median, rank
from faulting import parts, report

PEERS = {"daemons": "serf", "nodes": "memberlist"}
_STALL_S = 20  # a longer join of memberlist in the part "nodes" has waited for a state exchange


class Row(NamedTuple):
    title: str  # formatted with the fields of the plan
    part: str
    field: str
    unit: str = ""


_HEADLINES = [
    Row("Private memory of a daemon", "daemons", "anonymous", "MB"),
    Row("The survivors detect 10 lost hosts of 16", "mass/ten_lost", "detected_s", "s"),
    Row("All detect one lost host of {many_hosts}", "many/unplugged", "median_s", "s"),
    Row("Longest host freeze survived (higher is better)", "freeze", "survived_s", "s"),
    Row("Traffic per node for one user event", "daemons", "event_bytes", "B"),
]
_DAEMONS = [Row(title, "daemons", field, unit) for title, field, unit in (
    ("Private memory", "anonymous", "MB"),
    ("Proportional memory (PSS)", "pss", "MB"),
    ("Resident memory (RSS)", "rss", "MB"),
    ("Threads", "threads", ""),
    ("Idle CPU", "idle_cpu_ms", "ms/s"),
    ("Idle traffic", "idle_bytes", "B/s"),
    ("Traffic per node for one user event", "event_bytes", "B"),
    ("A user event reaches the median node", "event_one_s", "s"),
    ("A user event reaches all nodes", "event_all_s", "s"),
    ("All start at once, until each lists all", "join_s", "s"))]
_NODES = [Row(title, "nodes", field, unit) for title, field, unit in (
    ("Join", "join_converge_s", "s"),
    ("CPU time of the join", "join_cpu_s", "s"),
    ("Resident memory per node", "rss_bytes_per_node", "KB"),
    ("Idle CPU per node", "steady_cpu_ms_per_node_s", "ms/s"),
    ("Idle traffic per node", "steady_bytes_per_node_s", "B/s"),
    ("Idle packets per node", "steady_packets_per_node_s", "a second"),
    ("Broadcast delay, p99 of all deliveries", "broadcast_p99_s", "s"),
    ("A broadcast reaches all nodes, median", "broadcast_all_median_s", "s"),
    ("The first node detects a crash", "crash_first_dead_median_s", "s"),
    ("All nodes detect a crash", "crash_all_dead_median_s", "s"),
    ("The crashed node restarts and rejoins", "return_all_s", "s"),
    ("False deaths", "false_dead_events", ""))]


def problems(results: Results, plan: Plan) -> dict[tuple[str, str], str]:
    """For each part and program: missing runs, and steps that sotto did not finish."""
    found = {}
    expected = [(part, program) for part, peer in PEERS.items() for program in ("sotto", peer)]
    expected += [(key, name) for key, part in parts.of(plan).items() for name in part.programs]
    expected += [("frames", "sotto")]
    for part, program in expected:
        runs = results.runs(part, program)
        unfinished = sorted({field for run in runs for field, figure in run.items()
                             if isinstance(figure, str)})
        if len(runs) < plan.runs:
            found[part, program] = f"{len(runs)} of {plan.runs} runs"
        elif unfinished and program.startswith("sotto"):
            found[part, program] = f"reached the time limit in {', '.join(unfinished)}"
    return found


def _stalled(results: Results, part: str) -> list[Run]:
    """The peer's runs whose join waited for a timer. They would flatter sotto's ratios."""
    return [run for run in results.runs(part, PEERS[part])
            if part == "nodes" and rank(run.get("join_converge_s", 0)) > rank(_STALL_S)]


def _both(results: Results, row: Row) -> tuple[list[Figure], list[Figure]]:
    """The peer's stalled runs count only if it has no others."""
    runs, stalled = results.runs(row.part, PEERS[row.part]), _stalled(results, row.part)
    counted = [run for run in runs if run not in stalled] or runs
    return (cells.values(results, row.part, "sotto", row.field),
            [run[row.field] for run in counted if row.field in run])


def _warnings(results: Results, plan: Plan) -> Iterator[str]:
    grouped: dict[str, list[str]] = {}
    for (part, program), text in problems(results, plan).items():
        grouped.setdefault(text, []).append(f"{part}/{program}")
    for key, entry in results.saved.items():
        if entry["failures"]:
            grouped.setdefault("a run failed and is left out", []).append(key)
        if entry["busy"]:
            grouped.setdefault("measured on a busy machine", []).append(key)
    for text, keys in grouped.items():
        more = f" and {len(keys) - 4} more" if len(keys) > 4 else ""
        yield f"- **Warning, {text}:** {', '.join(keys[:4])}{more}."
    if stalled := _stalled(results, "nodes"):
        total = len(results.runs("nodes", "memberlist"))
        times = ", ".join(cells.cell([run["join_converge_s"]], "s") for run in stalled)
        effect = ("Its figures leave those runs out." if len(stalled) < total
                  else "The ratios therefore favour sotto.")
        yield (f"- memberlist's join of {plan.nodes} nodes stalled in {len(stalled)} of {total} "
               f"runs ({times}). {effect}")
    if plan != Plan():
        yield "- **Warning:** this is a smoke test, and too small to quote."


def _origins(results: Results) -> Iterator[str]:
    versions: dict[str, set[str]] = {}
    for entry in results.saved.values():
        versions.setdefault(f"{entry['date']} on {entry['machine']}", set()).add(entry["version"])
    for place, found in sorted(versions.items()):
        yield f"- Measured on {place}: {'; '.join(sorted(found))}."


def summary(results: Results, plan: Plan) -> list[str]:
    return [f"Each figure is the median of {plan.runs} runs, with the range in parentheses. A "
            "ratio is sotto's median divided by the peer's.", "",
            *_warnings(results, plan), *_origins(results)]


def _comparison(results: Results, rows: list[Row]) -> list[str]:
    return cells.table(["Measure", "sotto", PEERS[rows[0].part], "Ratio"], (
        [row.title, *(cells.cell(side, row.unit) for side in _both(results, row)),
         cells.ratio_cell(*_both(results, row))] for row in rows))


def _frames(results: Results) -> list[str]:
    rows = []
    for session in ("pooled", "rekeyed"):
        for size in (64, 200, 1400):
            ours, theirs, allocations = (
                cells.values(results, "frames", "sotto", f"{session} {size}{suffix}")
                for suffix in ("", " openssl", " allocations"))
            rows.append([session, str(size), cells.cell(ours, "ns"), cells.cell(theirs, "ns"),
                         cells.ratio_cell(ours, theirs), cells.cell(allocations)])
    return cells.table(["Session", "Bytes", "sotto", "OpenSSL", "Ratio", "Allocations"], rows)


def comparisons(results: Results, plan: Plan) -> list[str]:
    return [
        f"### {plan.daemons} daemons", "",
        f"The idle period starts {plan.daemon_rest_s} s after the join and lasts "
        f"{plan.daemon_idle_s} s.", "",
        *_comparison(results, _DAEMONS), "",
        f"### {plan.nodes} library nodes, with a cache per node", "",
        f"The idle period starts {plan.node_rest_s} s after the join and lasts "
        f"{plan.node_idle_s} s. Each run has one crash.", "",
        *_comparison(results, _NODES), "",
        "### One frame", "",
        "The time to encrypt and decrypt one frame with a 256-bit key, beside bare AES-GCM on a "
        "reused OpenSSL context. *Pooled*: the pair's contexts already have their keys. "
        "*Rekeyed*: every frame sets the key of a context.", "", *_frames(results)]


def write(path: str, results: Results, plan: Plan) -> None:
    """Writes the sections of both tools, so the page is right whichever of them runs last."""
    for name, section in (("summary", summary), ("compare", comparisons),
                          ("faults", report.section)):
        write_section(path, f"<!-- {name}: begin -->", f"<!-- {name}: end -->",
                      section(results, plan))


def write_readme(path: str, results: Results, plan: Plan) -> None:
    """Writes the headline medians. A figure needs all its runs, from an idle machine."""
    def figure(row: Row, program: str) -> str:
        found = cells.values(results, row.part, program, row.field)
        if len(found) < plan.runs or results.saved[f"{row.part}/{program}"]["busy"]:
            return cells.NONE
        return cells.cell([median(found)], row.unit)

    rows = ([row.title.format(**plan._asdict()), *(figure(row, name) for name in parts.WITH_TUNED)]
            for row in _HEADLINES if figure(row, "sotto") != cells.NONE)
    write_section(path, "<!-- figures: begin -->", "<!-- figures: end -->",
                  cells.table(["Measure", *(TITLES[name] for name in parts.WITH_TUNED)], rows))
