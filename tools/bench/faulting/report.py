"""Computes the figures of the fault benchmark, and their section of docs/benchmarks.md."""

BEGIN, END = "<!-- faults: begin -->", "<!-- faults: end -->"

SENTENCES = {
    "innocents": (
        "False deaths among healthy nodes",
        "How often a healthy node declared another healthy node dead. It should be 0."),
    "victim": (
        "Deaths and returns of the faulty node",
        "How often the five other nodes declared the faulty node dead / saw it return. 5 / 0"
        " is correct for an unreachable node. More means flapping."),
    "by_victim": (
        "Deaths declared by the faulty node",
        "How often the faulty node marked another node dead in its own list. An isolated "
        "sotto node reports ISOLATED first and does not broadcast these deaths."),
    "dropped": (
        "Time to detect an unreachable node",
        "Seconds until the last other node declared it dead. For the partition, until both "
        "halves list only themselves."),
    "alone": (
        "Time for a node to detect its own isolation",
        "Seconds until sotto reports ISOLATED, and in parentheses until it lists all others "
        "as dead. serf has no isolated state, so its figure is the time until it lists all "
        "others as failed."),
    "healed": (
        "Recovery time",
        "Seconds from the end of the fault until all nodes list each other. 0.0 means that "
        "there was nothing to recover."),
    "refuted": (
        "Refutations",
        "How often any node refuted an accusation during the fault."),
}


def figures(fault, names, events, began, ended, healed_s):
    """One run: events from the fault's first moment on, and when it was complete and ended.

    `fault` has .victim (an index or None) and .sides (lists of indices or None).
    """
    victim = None if fault.victim is None else names[fault.victim]
    sides = None if fault.sides is None else [{names[i] for i in side} for side in fault.sides]
    during = [event for event in events if event.at < ended]
    out = {"innocents": 0, "victim_dead": 0, "victim_back": 0, "by_victim": 0, "refuted": 0}

    def parted(a, b):
        return sides is not None and not any(a in side and b in side for side in sides)

    for event in during:
        pair = (event.observer, event.member)
        if event.kind == "refuted":
            out["refuted"] += 1
        elif event.kind == "dead" and event.observer == victim:
            out["by_victim"] += 1
        elif event.kind == "dead" and event.member == victim:
            out["victim_dead"] += 1
        elif event.kind == "dead" and not parted(*pair):
            out["innocents"] += 1
        elif event.kind == "alive" and event.member == victim and event.observer != victim:
            out["victim_back"] += 1

    others = [name for name in names if name != victim]
    if sides is not None:
        wanted = [(a, b) for a in names for b in names if parted(a, b)]
    else:
        wanted = [(other, victim) for other in others] if victim else []
    out["dropped"] = _when_all_dead(during, wanted, began)
    out["emptied"] = (_when_all_dead(during, [(victim, other) for other in others], began)
                      if victim else None)
    isolated = [event.at for event in during
                if event.kind == "isolated" and event.observer == victim]
    out["isolated"] = round(min(isolated) - began, 1) if isolated else None
    out["healed"] = None if healed_s is None else round(healed_s, 1)
    return out


def _when_all_dead(events, wanted, began):
    """Seconds until each (observer, member) of `wanted` had been said at least once, or None."""
    first = {}
    for event in events:
        if event.kind == "dead":
            first.setdefault((event.observer, event.member), event.at)
    if not wanted or any(pair not in first for pair in wanted):
        return None
    return round(max(first[pair] for pair in wanted) - began, 1)


def _cell(measure, kind, run):
    def seconds(value):
        return "never" if value is None else f"{value:.1f}"
    if measure == "victim":
        return f"{run['victim_dead']} / {run['victim_back']}"
    if measure == "alone":
        if kind == "serf":
            return seconds(run["emptied"])
        return f"{seconds(run['isolated'])} ({seconds(run['emptied'])})"
    if measure in ("dropped", "healed"):
        return seconds(run[measure])
    return str(run[measure])


def page(faults, results, about, troubles=()):
    """results: {"key of the fault/serf" or "…/sotto": [figures of each run]}; about: lines;
    troubles: the lines of their part."""
    lines = ["## Faults compared with serf", "",
             "Each node runs in its own network namespace on one machine. Both programs use "
             "encryption and their default LAN profile, and get the same faults. "
             "`tests/e2e/faults_test.cc` checks sotto's behaviour under these faults.", ""]
    lines += [f"- {line}" for line in about] + ["", *troubles]
    lines += ["", "### Network faults among six nodes", "",
              "| fault | method |", "|---|---|"]
    lines += [f"| {fault.title} | {fault.what}, {fault.seconds} s |" for fault in faults]
    for measure, (title, sentence) in SENTENCES.items():
        lines += ["", f"### {title}", "", sentence, "", "| fault | serf | sotto |", "|---|---|---|"]
        for fault in faults:
            if measure not in fault.measures:
                continue
            cells = [" · ".join(_cell(measure, kind, run)
                                for run in results.get(f"{fault.key}/{kind}", [])) or "not run"
                     for kind in ("serf", "sotto")]
            lines.append(f"| {fault.title} | {cells[0]} | {cells[1]} |")
    return "\n".join(lines) + "\n"
