#!/usr/bin/env python3
"""Removes one rule of decision 0072 at a time. The simulation must then find a violation."""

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
SEEDS = int(os.environ.get("SIM_SEEDS") or 3_000)
SAFETY = "overlap|does not rise"
MACHINE, OBSERVER = "row_machine.cc", "row_observer.cc"

# The file, a text that occurs once in it, and the replacement.
MUTATIONS = {
    "versions repeat": (MACHINE, "write.row.version = rng_.Next() | 1", "write.row.version = 1"),
    "the deadline starts at the reply": (MACHINE, "sent + RowLeaseValidity",
                                         "now_ + RowLeaseValidity"),
    "no margin for drift": (MACHINE, "ttl * 98 / 100", "ttl"),
    "a late renewal counts": (MACHINE, "now_ < session.grant.deadline && ",
                              "session.grant.deadline != Instant() && "),
    "a new version keeps the old wait": (OBSERVER, "seen.row.version != row.version",
                                         "seen.row.holder != row.holder"),
    "the waiter's TTL counts": (OBSERVER, "seen.since + seen.row.ttl", "seen.since + ttl"),
    "the database's clock decides": (OBSERVER, "seen.row.holder != 0 && !is_released",
                                     "seen.row.holder != 0 && !is_released && "
                                     "!IsOverdue(seen.row)"),
    "no wait after a rollback": (OBSERVER, "if (doubt_since_) from =", "if (false) from ="),
    "the server row has no epoch": (OBSERVER, "snapshot.server.name == snapshot.epoch", "true"),
    "an old server row counts": (OBSERVER, "IsServerRowWithin(kServerRowStale, snapshot)", "true"),
    "a new server row is trusted": (OBSERVER, "snapshot.stamp != last_.stamp", "false"),
    "the server row settles at once": (OBSERVER, "*doubt_since_ + kTtlMax;", "*doubt_since_;"),
    "the gate ignores the members": (OBSERVER, "awaited_ = *snapshot.awaited;", ""),
    "tokens ignore the clock": (OBSERVER, "std::max<int64_t>(last_.now_ms, 0)", "0"),
    "tokens ignore the row": (OBSERVER, "seen_.at(name).highest, ", ""),
    "tokens ignore the floor": (OBSERVER, "last_.floor.token, own_floor_}", "own_floor_}"),
}


def find_violation(program):
    """Returns the output of the last run. It continues after a seed that only breaks liveness."""
    done = 0
    while True:
        output = subprocess.run([program, str(done + 1), str(SEEDS - done)],
                                stdout=subprocess.PIPE, text=True, check=False).stdout.strip()
        failed = re.match(r"seed (\d+): ", output)
        if not failed or re.search(SAFETY, output):
            return output
        done = int(failed[1])


class RowMutationsTest(unittest.TestCase):
    def compile(self, name, source):
        output = self.work / f"{name}.o"
        subprocess.run(["g++", "-std=c++20", "-O0" if name == "mutant" else "-O1", f"-I{ROOT}",
                        "-c", "-o", output, "-xc++", "-"], input=source, text=True, check=True)
        return output

    def link(self, objects):
        # Of two copies of an inline function, the linker keeps the first, optimised one.
        subprocess.run(["g++", "-o", self.work / "explore", *objects], check=True)
        return self.work / "explore"

    def test_each_mutation_is_caught(self):
        self.work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="row-sim-")))
        objects = {file: self.compile(file, (CORE / file).read_text())
                   for file in (MACHINE, OBSERVER)}
        rest = ["gossip/protocol/rng.cc", "gossip/protocol/fixed_point.cc",
                "gossip/base/group_rule.cc", "tests/lease/explore_rows.cc"]
        objects["rest"] = self.compile("rest", "".join(f'#include "{path}"\n' for path in rest))
        for name, (file, old, new) in MUTATIONS.items():
            with self.subTest(name):
                source = (CORE / file).read_text()
                self.assertEqual(source.count(old), 1)
                mutant = self.compile("mutant", source.replace(old, new))
                kept = [path for other, path in objects.items() if other != file]
                output = find_violation(self.link([*kept, mutant]))
                print(f"{name}: {output}", flush=True)
                self.assertRegex(output, SAFETY)


if __name__ == "__main__":
    unittest.main()
