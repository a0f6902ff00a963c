#!/usr/bin/python3
"""Checks that the agent simulation finds each fault in mutations.toml.

It builds one copy of the source tree with all mutations, each behind an environment variable.
A mutation runs until a seed reports its violation. As a control, that seed must pass without the
mutation. The source tree is only read.
"""

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import tomllib
from typing import NamedTuple

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from bazel_copy import build_copy  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import Failure  # noqa: E402
sys.path.append(f"{ROOT}/tools")
from house import source_files  # noqa: E402

SIMULATION = "tests/sim/agent:agent_simulation_tests"
CASE = "AgentSim.KeepsEveryInvariant"
SEED_LIMIT_S = 600


class Mutation(NamedTuple):
    name: str
    file: str
    after: str
    insert: str
    violation: str
    target: str = SIMULATION  # another seeded test can judge the mutation
    case: str = CASE

    @property
    def variable(self) -> str:
        return f"SIM_MUTATE_{self.name.upper()}"


def read_mutations() -> list[Mutation]:
    tables = tomllib.loads((ROOT / "tests/sim/agent/mutations.toml").read_text())
    return [Mutation(name, **table) for name, table in tables.items()]


def mutated_sources(mutations: list[Mutation]) -> dict[str, str]:
    """The new text of each file, by its path in the tree."""
    sources: dict[str, str] = {}
    for mutation in mutations:
        path = mutation.file
        if path not in sources and (ROOT / path).exists():
            sources[path] = "#include <cstdlib>\n" + (ROOT / path).read_text()
        if (count := sources.get(path, "").count(mutation.after)) != 1:
            raise Failure(f"{mutation.name} no longer applies: {mutation.after!r} occurs {count} "
                          f"times in {path}. Update tests/sim/agent/mutations.toml.")
        code = mutation.insert.replace(
            "MUTATED", f'(std::getenv("{mutation.variable}") != nullptr)')
        # Without indentation, the compiler cannot find the new line misleading.
        sources[path] = sources[path].replace(mutation.after, f"{mutation.after}\n{code}")
    return sources


def build(work: pathlib.Path, mutations: list[Mutation], targets: set[str]) -> pathlib.Path:
    sources = mutated_sources(mutations)
    tree = work / "mutated"
    if tree.exists():
        shutil.rmtree(tree)
    for path in source_files.list_files(str(ROOT)):
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, tree / path)
    for path, text in sources.items():
        (tree / path).write_text(text)
    return build_copy(tree, sorted(f"//{target}" for target in targets))


def run_seed(program: pathlib.Path, case: str, seed: int, mutation: Mutation | None) -> str:
    """The violation, or an empty string if the seed passes."""
    switch = {mutation.variable: "1"} if mutation else {}
    done = subprocess.run([program, f"--gtest_filter={case}"], check=False,
                          env={**os.environ, "SIM_SEED": str(seed), "SIM_SEEDS": "1", **switch},
                          capture_output=True, text=True, errors="replace", timeout=SEED_LIMIT_S)
    if done.returncode == 0:
        return ""
    report = re.search(r"shows the history of: (.+)", done.stdout)
    return report[1] if report else f"exit code {done.returncode}: {done.stderr[-200:]}"


def is_caught(program: pathlib.Path, mutation: Mutation, seeds: range) -> bool:
    others = []
    for seed in seeds:
        violation = run_seed(program, mutation.case, seed, mutation)
        if not violation:
            continue
        if not re.search(mutation.violation, violation):
            others.append(f"  seed {seed} reports only: {violation}")
        elif control := run_seed(program, mutation.case, seed, None):
            print(f"FAILED {mutation.name}: seed {seed} also fails without it: {control}")
            return False
        else:
            print(f"caught {mutation.name} at seed {seed}: {violation}", flush=True)
            return True
    print(f"FAILED {mutation.name} survives {len(seeds)} seeds", *others[:5], sep="\n", flush=True)
    return False


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only these mutations")
    parser.add_argument("--seeds", type=int, default=2000,
                        help="the most seeds for one mutation (default: %(default)s)")
    parser.add_argument("--work", metavar="DIR", help="keep the build here for the next run")
    options = parser.parse_args()
    mutations = read_mutations()
    if unknown := set(options.names) - {mutation.name for mutation in mutations}:
        parser.error(f"mutations.toml does not have {', '.join(sorted(unknown))}")
    chosen = [one for one in mutations if one.name in options.names or not options.names]
    with contextlib.ExitStack() as stack:
        work = options.work or stack.enter_context(tempfile.TemporaryDirectory(prefix="sotto-"))
        programs = build(pathlib.Path(work).resolve(), mutations, {one.target for one in chosen})
        caught = [is_caught(programs / mutation.target.replace(":", "/"), mutation,
                            range(1, options.seeds + 1))
                  for mutation in chosen]
    print(f"{sum(caught)} of {len(caught)} mutations were caught")
    return 0 if caught and all(caught) else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(str(failure))
