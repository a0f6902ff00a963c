"""Writes the comparison in docs/benchmarks.md, and its charts, from a directory of results."""

import os

from comparing import chart, daemons, inprocess
from comparing.common import REST_LOAD, Trouble, median, write_section

BEGIN, END = "<!-- compare: begin -->", "<!-- compare: end -->"


def collect(results, half):
    """{nodes: {peer: [one dictionary a run]}}."""
    found = {}
    for name, result in results.load(half + "-").items():
        peer, nodes = name.split("-")[1:3]
        found.setdefault(int(nodes), {}).setdefault(peer, []).append(result)
    return dict(sorted(found.items()))


def values(runs, field, factor):
    """Of a cluster that never was whole only the false deaths say anything."""
    return [run[field] * factor for run in runs
            if run.get(field) is not None and run[field] >= 0
            and (not run.get("join_timeout") or field == "false_dead_events")]


def bar(runs, field, factor):
    some = values(runs, field, factor)
    return (median(some), min(some), max(some)) if some else None


def ratio(ours, theirs):
    if ours is None or not theirs:
        return "–"
    return f"{chart.short(ours / theirs)} ×"


def cell(figure, unit, runs, field):
    if figure is not None:
        return f"{chart.short(figure)} {unit}".rstrip()
    tried = any(run.get("join_timeout") or run.get(field) is not None for run in runs)
    return "no convergence" if tried else "–"


def table(found, ours, theirs, measures):
    """A row for each measure and size; a measure that neither program has is left out."""
    lines = [f"| measure | nodes | {ours} | {theirs} | ratio |", "|---|---|---|---|---|"]
    for field, unit, factor, what in measures:
        for nodes, peers in found.items():
            a = median(values(peers.get(ours, []), field, factor))
            b = median(values(peers.get(theirs, []), field, factor))
            if a is None and b is None:
                continue
            cells = [cell(figure, unit, peers.get(peer, []), field)
                     for figure, peer in ((a, ours), (b, theirs))]
            lines.append(f"| {what} | {nodes} | {cells[0]} | {cells[1]} | {ratio(a, b)} |")
    return lines


def charts(found, half, ours, theirs, measures, folder):
    lines = []
    for field, unit, factor, what in measures:
        groups = [(f"{nodes} nodes", [bar(peers.get(peer, []), field, factor)
                                      for peer in (ours, theirs)])
                  for nodes, peers in found.items()]
        some = [b for _, bars in groups for b in bars if b]
        if not some or all(b[2] == 0 for b in some):
            continue
        name = f"{half}_{field}.svg"
        with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
            file.write(chart.bar_chart(what, unit, groups, [ours, theirs]))
        lines += ["", f"![{what}: {ours} and {theirs}](performance/{name})"]
    return ["", "<details><summary>Charts</summary>", *lines, "", "</details>"] if lines else []


def frames(rows):
    lines = ["", "### One frame", "",
             "Time to encrypt and decrypt one frame, compared with bare OpenSSL AES-GCM on a"
             " reused context. *Pooled*: the pair's contexts already have their keys. "
             "*Rekeyed*: every frame sets the key of a context.", "",
             "| session | key | bytes | encrypt + decrypt | OpenSSL | ratio | allocations |",
             "|---|---|---|---|---|---|---|"]
    for row in rows:
        ours = row["seal_ns"] + row["open_ns"]
        theirs = row["openssl_seal_ns"] + row["openssl_open_ns"]
        lines.append(f"| {row['session']} | {int(row['key_bits'])} bits | {int(row['size'])} | "
                     f"{ours:.0f} ns | {theirs:.0f} ns | {ours / theirs:.2f} × | "
                     f"{chart.short(row['allocations'])} |")
    return lines


def generated(results, folder, quick):
    machine = results.load("machine").get("machine")
    if machine is None:
        raise Trouble("there are no results yet; run without --render")
    lines = ["## Hardware", "",
             f"Measured on {machine['date']} at commit {machine.get('commit', 'unknown')}: "
             f"{machine['cores']} cores of {machine['cpu']}, "
             f"{machine['memory_gib']} GiB, Linux {machine['kernel']}; load average at the start "
             f"{machine['load_at_start']}."]
    if machine["load_at_start"] >= REST_LOAD:
        lines += ["", "**The machine was busy. Times are too high and ratios are approximate.**"]
    if quick:
        lines += ["", "**A quick run: too small to quote.**"]
    found = collect(results, "process")
    if found:
        runs = max(len(r) for peers in found.values() for r in peers.values())
        lines += ["", "## Compared with memberlist: many nodes in one process", "",
                  "Each program runs the same steps alone in a network namespace; "
                  + ("one run of each size. " if runs == 1 else
                     f"medians of {runs} runs, with whiskers for the range. ")
                  + "sotto's nodes share one cache (`NodeOptions::shared_cache`) and one "
                    "thread. memberlist's nodes share the Go runtime on all cores.", ""]
        lines += table(found, "sotto", "memberlist", inprocess.MEASURES)
        lines += charts(found, "process", "sotto", "memberlist", inprocess.MEASURES, folder)
    rows = results.load("frames").get("frames")
    if rows:
        lines += frames(rows)
    found = collect(results, "daemons")
    if found:
        lines += ["", "## Compared with serf: daemons", "",
                  "`sottod` uses the configuration from `sotto config init`. Debian's `serf`"
                  " uses `-encrypt` and its LAN profile. The daemons are split between two "
                  "linked network namespaces. One run.", ""]
        lines += table(found, "sottod", "serf", daemons.MEASURES)
        lines += charts(found, "daemons", "sottod", "serf", daemons.MEASURES, folder)
    return lines


def write(path, results, quick):
    folder = os.path.join(os.path.dirname(os.path.abspath(path)), "performance")
    os.makedirs(folder, exist_ok=True)
    write_section(path, BEGIN, END, generated(results, folder, quick))
