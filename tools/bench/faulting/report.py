"""The section of docs/internals/benchmarks.md about faults."""

from comparing import cells
from comparing.plan import NETWORK_HOSTS, Plan
from comparing.results import Results, rank
from faulting import lasting, troubles

PROGRAMS = ("sotto", "serf")
PARTS = [*(f"{group}/{trouble.key}" for group in ("many", "few") for trouble in troubles.TROUBLES),
         *(f"network/{fault.key}" for fault in lasting.FAULTS)]
_COLUMNS = {"detected_s": "Detected", "isolated_s": "Reports ISOLATED",
            "emptied_s": "Lists all as dead", "recovery_s": "Recovery",
            "false_deaths": "False deaths", "victim_deaths": "Declared dead",
            "victim_returns": "Returns", "deaths_by_victim": "Declares dead",
            "refutations": "Refutations"}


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


def section(results: Results, plan: Plan) -> list[str]:
    single = [[trouble.title, str(hosts),
               *_trouble_row(results, f"{group}/{trouble.key}", trouble.seconds is not None)]
              for trouble in troubles.TROUBLES
              for group, hosts in (("few", plan.few_hosts), ("many", plan.many_hosts))]
    network = [[fault.title if program == PROGRAMS[0] else "", program,
                *(cells.cell(cells.values(results, f"network/{fault.key}", program, field),
                             "s" if field.endswith("_s") else "") for field in _COLUMNS)]
               for fault in lasting.FAULTS for program in PROGRAMS]
    return [
        "### One faulty node", "",
        "The time until all other nodes have declared the node dead. A run's figure is the median "
        f"of its trials. A trial ends after {troubles.KNOWN_S_MAX} s. The last three columns show "
        "sotto / serf over all runs.", "",
        *cells.table(["Fault", "Nodes", *PROGRAMS, "Ratio", "Slowest trial, s", "False deaths",
                      "Trials"], single), "",
        "### Lasting network faults", "",
        f"Each fault lasts {plan.fault_s} s among {NETWORK_HOSTS} nodes.", "",
        *cells.table(["Fault", "Program", *_COLUMNS.values()], network)]
