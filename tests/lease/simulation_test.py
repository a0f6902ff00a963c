#!/usr/bin/env python3
"""Runs the lease simulator on the production code, and on copies with one mutation each.

  tests/lease/simulation_test.py               300 seeds; the mutations must still apply
  SOTTO_LONG=1 tests/lease/simulation_test.py  10,000 seeds; each mutation must be caught

SIM_SEED is the first seed for the production code, and SIM_SEEDS is the number of seeds. SIM_SEED
alone runs one seed. The mutations always get the same seeds, which are known to catch them.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import ROOT  # noqa: E402

CORE = ROOT / "gossip/protocol/lease"
LONG = bool(os.environ.get("SOTTO_LONG"))
FIRST_SEED = int(os.environ.get("SIM_SEED") or 1)
SEEDS = int(os.environ.get("SIM_SEEDS")
            or (1 if os.environ.get("SIM_SEED") else 10_000 if LONG else 300))
MUTATION_SEEDS = 2_000
SAFETY = "overlap|does not rise|after its deadline|two successors|right clocks"

# The file, a text that occurs once in it, and the replacement.
MUTATIONS = {
    "a restart forgets the grant": ("voter.cc", "running_[name].expires = ctx.now + grant.ttl",
                                    "running_[name].expires = ctx.now"),
    "a restart forgets the token": ("voter.cc", "  if (state_.list.exists()) ArmSweep();",
                                    "for (auto& g : state_.grants) g.second.highest = 0;"),
    "the deadline starts at the reply": ("holder.cc", "session.round.started() + ValidFor",
                                         "ctx_.now + ValidFor"),
    "no margin for drift": ("holder.cc", "ttl * 98 / 100", "ttl"),
    "anyone can release": ("voter.cc", "found->second.holder != request.holder", "false"),
    "a late renewal counts": ("holder.cc", "if (!LoseIfLate(*session))",
                              "session->grant.deadline = Instant::Never();"),
    "replies of an old round count": ("round.cc", "reply.round != request_.round",
                                      "request_.kind == Kind::kRenew ? reply.name.empty() : "
                                      "reply.round != request_.round"),
    "no token check": ("voter.cc", "request.token <= HighestToken(request.name)", "false"),
    "the reply does not wait for the disk": ("voter.cc", "needed <= stored_version_", "true"),
    "a lost disk still votes": ("voter.cc", " || named->id != state_.id", ""),
    "a new list does not wait": ("voter.cc", "ctx_.now + list.wait", "ctx_.now"),
    "a held name does not wait": ("voter.cc", "found == wait_names_->end()", "true"),
    "a name waits for less than its TTL": ("voter.cc", "HashOfName(name), grant.ttl,",
                                           "HashOfName(name), grant.ttl / 4,"),
    "a former voter reports no names": ("voter.cc", "hash >= request.token", "false"),
    "a new list has no floor": ("voter.cc", "std::max(state_.floor, list.floor)", "state_.floor"),
    "tokens ignore the clock": ("holder.cc", "clock_.LowestToken(voter_.list())", "uint64_t{0}"),
    "the fastest clock counts": ("token_clock.cc", "(tokens.size() - 1) / 2", "tokens.size() - 1"),
    "nobody asks for more clocks": ("holder.cc", "if (members.empty()) return", "return"),
    "Paxos ignores what was accepted": ("list_changer.cc", "if (accepted_) next_ = *accepted_;",
                                        ""),
}


def explore(program: pathlib.Path, first: int, seeds: int) -> str:
    return subprocess.run([program, str(first), str(seeds)], stdout=subprocess.PIPE, text=True,
                          check=False, timeout=600).stdout.strip()


def find_safety_violation(program: pathlib.Path) -> str:
    """Returns the output of the last run. It continues after a seed that only breaks liveness."""
    done = 0
    while done < MUTATION_SEEDS:
        output = explore(program, done + 1, MUTATION_SEEDS - done)
        failed = re.match(r"seed (\d+): ", output)
        if not failed or re.search(SAFETY, output):
            break
        done = int(failed[1])
    return output


class SimulationTest(unittest.TestCase):
    work: pathlib.Path
    objects: dict[str, pathlib.Path]

    @classmethod
    def compile(cls, name: str, source: str, level: str) -> pathlib.Path:
        output = cls.work / f"{name}.o"
        subprocess.run(["g++", "-std=c++23", level, f"-I{ROOT}", f"-I{ROOT}/gossip/include",
                        "-c", "-o", output, "-xc++", "-"],
                       input=source, text=True, check=True)
        return output

    @classmethod
    def setUpClass(cls) -> None:
        directory = tempfile.TemporaryDirectory(prefix="lease-sim-")
        cls.addClassCleanup(directory.cleanup)
        cls.work = pathlib.Path(directory.name)
        mutated = {file for file, _, _ in MUTATIONS.values() if LONG}
        cls.objects = {file: cls.compile(file, (CORE / file).read_text(), "-O1")
                       for file in mutated}
        rest = [*(path for path in CORE.glob("*.cc") if path.name not in mutated),
                CORE.parent / "rng.cc", CORE.parent / "fixed_point.cc",
                ROOT / "gossip/base/group_rule.cc",
                ROOT / "tests/lease/world.cc", ROOT / "tests/lease/explore.cc"]
        cls.objects["rest"] = cls.compile("rest", "".join(f'#include "{path}"\n' for path in rest),
                                          "-O1")

    def link(self, replaced: dict[str, pathlib.Path]) -> pathlib.Path:
        program = self.work / "explore"
        # Of two copies of an inline function, the linker keeps the first, optimised one.
        kept = [path for file, path in self.objects.items() if file not in replaced]
        subprocess.run(["g++", "-o", program, *kept, *replaced.values()], check=True)
        return program

    def test_production_code_has_no_violation(self) -> None:
        output = explore(self.link({}), FIRST_SEED, SEEDS)
        print(output)
        self.assertRegex(output, "no violation$")
        if SEEDS != 1:  # the limit is for an average, which a single replayed seed can miss
            self.assertGreater(int(output.split()[2]), 5 * SEEDS,
                               "too few holdings to prove anything")

    def test_each_mutation_applies(self) -> None:
        for name, (file, old, _) in MUTATIONS.items():
            self.assertEqual((CORE / file).read_text().count(old), 1, name)

    if LONG:
        def test_each_mutation_is_caught(self) -> None:
            for name, (file, old, new) in MUTATIONS.items():
                with self.subTest(name):
                    source = (CORE / file).read_text().replace(old, new)
                    mutant = self.compile("mutant", source, "-O0")
                    output = find_safety_violation(self.link({file: mutant}))
                    print(f"{name}: {output}")
                    self.assertRegex(output, SAFETY)


if __name__ == "__main__":
    unittest.main()
