"""The section of docs/internals/benchmarks.md about faults."""

from comparing import cells
from comparing.plan import TITLES, Plan
from comparing.results import Results, rank
from faulting import mass, parts, traffic, troubles

PROGRAMS = parts.DEFAULTS


def _trouble_row(results: Results, part: str, is_harmless: bool) -> list[str]:
    def total(program: str, field: str) -> str:
        found = cells.values(results, part, program, field)
        return cells.number(sum(map(float, found))) if found else cells.NONE

    def worst(program: str) -> str:
        found = cells.values(results, part, program, "worst_s")
        return cells.number(max(found, key=rank), "s") if found else cells.NONE

    def main(program: str) -> str:
        text = cells.cell(cells.values(results, part, program, "median_s"), "s")
        if is_harmless and results.runs(part, program):
            text = f"dead in {total(program, 'fatal_trials')} trials"
        if stuck := cells.values(results, part, program, "recovery_s"):
            text += f"; runs without recovery: {len(stuck)}"
        return text

    medians = (cells.values(results, part, program, "median_s") for program in PROGRAMS)
    return [*map(main, PROGRAMS), cells.ratio_cell(*medians), " / ".join(map(worst, PROGRAMS)),
            *(" / ".join(total(program, field) for program in PROGRAMS)
              for field in ("false_deaths", "trials"))]


def _cell(results: Results, part: str, program: str, field: str) -> str:
    unit = "s" if field.endswith("_s") else ""
    return cells.cell(cells.values(results, part, program, field), unit)


def _timers(results: Results, plan: Plan) -> list[str]:
    head = [f"{plan.many_hosts} nodes", "All detect a lost host", "Longest host freeze survived"]
    return cells.table(head, (
        [TITLES[program], _cell(results, "many/unplugged", program, "median_s"),
         _cell(results, "freeze", program, "survived_s")] for program in parts.ALL))


def _mass(results: Results) -> list[str]:
    columns = {"detected_s": "All lists are correct", "large_s": "On the large side",
               "recovery_s": "Recovery", "false_deaths": "False deaths"}
    return cells.table(["Fault", "Program", *columns.values()], (
        [split.title if program == PROGRAMS[0] else "", TITLES[program],
         *(_cell(results, f"mass/{split.key}", program, field) for field in columns)]
        for split in mass.SPLITS for program in parts.WITH_TUNED))


def _traffic(results: Results) -> list[str]:
    rows = []
    for fault in traffic.FAULTS:
        part = f"traffic/{fault.key}"
        rates = [cells.values(results, part, program, "bytes") for program in PROGRAMS]
        rows.append([fault.title, *(cells.cell(rate, "B/s") for rate in rates),
                     cells.ratio_cell(*rates),
                     " / ".join(_cell(results, part, program, "deaths") for program in PROGRAMS)])
    return cells.table(["Fault", *PROGRAMS, "Ratio", "Deaths, sotto / serf"], rows)


def section(results: Results, plan: Plan) -> list[str]:
    single = [[trouble.title, str(plan.many_hosts),
               *_trouble_row(results, f"many/{trouble.key}", trouble.seconds is not None)]
              for trouble in troubles.TROUBLES]
    return [
        "### Mass failures", "", *_mass(results), "",
        "### Detection time and freezes", "", *_timers(results, plan), "",
        "### Bytes under faults", "",
        f"The mean that each of {plan.traffic_hosts} nodes sends in the first {plan.fault_s} s of "
        "a fault. All nodes keep running. Deaths are counted per observer.", "",
        *_traffic(results), "",
        "### One faulty node", "",
        "The time until all other nodes have declared the node dead. A run's figure is the median "
        f"of its trials. A trial ends after {troubles.KNOWN_S_MAX} s. The last three columns show "
        "sotto / serf over all runs.", "",
        *cells.table(["Fault", "Nodes", *PROGRAMS, "Ratio", "Slowest trial, s", "False deaths",
                      "Trials"], single)]
