"""The command line of tools/bench/scale, and its table."""

# mypy: allow-untyped-calls

import argparse
import sys

from comparing import common, programs
from scaling import cluster, measure

BEGIN, END = "<!-- scale: begin -->", "<!-- scale: end -->"
# Each row has a title and a format. A field is a figure of measure.run, with a unit's suffix.
ROWS = (
    ("Join: time from the start of `sottod` until it lists every member", "{join_s:.2f} s"),
    ("Join: CPU time; data received", "{join_cpu_s:.2f} s; {join_bytes_mega:.1f} MB"),
    ("Idle: resident memory", "{idle_rss_mega:.0f} MB"),
    ("Idle: CPU time per second", "{idle_cpu_s_milli:.1f} ms"),
    ("Idle: bytes per second, sent; received",
     "{idle_bytes_from_node:,.0f}; {idle_bytes_to_node:,.0f}"),
    ("One member change a second: CPU time per second", "{busy_cpu_s_milli:.1f} ms"),
    ("One member change a second: bytes per second, sent; received",
     "{busy_bytes_from_node:,.0f}; {busy_bytes_to_node:,.0f}"),
    ("`sotto keys rotate`: time; the node's CPU time",
     "{rotation_s:.1f} s; {rotation_cpu_s:.1f} s"),
    ("`sotto keys rotate`: data sent; received",
     "{rotation_bytes_from_node_mega:.1f} MB; {rotation_bytes_to_node_mega:.1f} MB"),
    ("`sotto keys rotate`: queries; answers; answers sent again",
     "{rotation_queries:,.0f}; {rotation_answers:,.0f}; {rotation_answers_resent:,.0f}"),
    ("`sotto keys rotate`: TLS connections to the node; those that brought no key",
     "{rotation_key_fetches:,.0f}; {rotation_key_fetches_failed:,.0f}"),
    ("`sotto members -o json`", "{list_s:.2f} s"),
    ("Whole run: peak resident memory", "{peak_rss_mega:.0f} MB"),
    ("Whole run: probes that the node did not answer in time", "{probes_late:.0f} of {probes:.0f}"),
    ("Whole run: members that the node suspected", "{suspicions:.0f}"),
)


def table(runs: dict[int, measure.Figures]) -> list[str]:
    """A column for each number of members."""
    columns = [{name + suffix: value * factor for name, value in figures.items()
                for suffix, factor in (("", 1), ("_milli", 1e3), ("_mega", 1e-6))}
               for figures in runs.values()]
    rows = [["One real node", *(f"{members:,} members" for members in runs)],
            ["---", *("---:" for _ in runs)],
            *([title, *(cell.format_map(column) for column in columns)] for title, cell in ROWS)]
    return [f"| {' | '.join(row)} |" for row in rows]


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text} is not a positive whole number")
    return int(text)


def _parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/bench/scale", description="Measures one real sottod among simulated members.")
    parser.add_argument("--members", type=_positive, nargs="+", default=[1_000, 10_000],
                        metavar="N", help="the numbers of simulated members (default: 1000 10000)")
    parser.add_argument("--seconds", type=_positive, default=30, metavar="N",
                        help="the length of the idle period (default: 30)")
    parser.add_argument("--programs", metavar="DIR",
                        help="take sottod, sotto and crowd from DIR (default: build them)")
    parser.add_argument("--out", metavar="FILE",
                        default=str(programs.ROOT / "docs/internals/benchmarks.md"),
                        help="the page to update (default: docs/internals/benchmarks.md)")
    return parser.parse_args(arguments)


def main(arguments: list[str]) -> int:
    flags, say, machine = _parse(arguments), common.Say(), common.machine()
    runs = {}
    try:
        found = cluster.Programs(*programs.daemon(flags.programs),
                                 programs.benchmark("crowd", flags.programs))
        for members in flags.members:
            runs[members] = measure.run(found, members, flags.seconds, say)
        footer = "One run at commit {commit:.7} on {date}, with {cores} cores of {cpu}."
        lines = [*table(runs), "", footer.format_map(machine)]
        say.end()
        print("\n".join(lines))
        common.write_section(flags.out, BEGIN, END, lines)
    except (common.Trouble, OSError) as trouble:
        say.end()
        print(f"scale: {trouble}\n{flags.out} was not updated.", file=sys.stderr)
        return 1
    return 0
