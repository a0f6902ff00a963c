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

# The file, a text that occurs once in it, and the replacement. Further pairs can follow.
MUTATIONS = {
    # Rule 1. row_simulation_test.py removes each condition from the model of the database.
    "a grant overwrites any lower token": (MACHINE, "observer_.Replace(row, RenewalOf(grant).row)",
                                           "row.version != 0 ? RenewalOf(grant) : "
                                           "observer_.Replace(row, RenewalOf(grant).row)"),
    # Rule 2
    "versions repeat": (MACHINE, "write.row.version = rng_.Next() | 1", "write.row.version = 1"),
    # Rule 3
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
    # Rule 4
    "no wait after a rollback": (OBSERVER, "if (doubt_since_) from =", "if (false) from ="),
    "the server row has no epoch": (OBSERVER, "snapshot.server.name == snapshot.epoch", "true"),
    "an old server row counts": (OBSERVER, "IsServerRowWithin(kServerRowStale, snapshot)", "true"),
    "a new server row is trusted": (OBSERVER, "was_settled || may_be_restored",
                                    "was_settled"),
    "the server row settles at once": (OBSERVER, "*doubt_since_ + kTtlMax;", "*doubt_since_;"),
    # Rule 5
    "a refused renewal counts": (MACHINE, "reply.is_applied || session.goal == Goal::kRelease",
                                 "reply.is_applied || session.goal != Goal::kAcquire"),
    "a holder gives up after a rollback": (MACHINE, " && row.token >= grant.token", ""),
    # Rule 6
    "tokens ignore the clock": (OBSERVER, "std::max<int64_t>(last_.now_ms, 0)", "0"),
    "tokens ignore the row": (OBSERVER, "seen_.at(name).highest, ", ""),
    "tokens ignore the floor": (OBSERVER, "last_.floor.token, own_floor_}", "own_floor_}"),
    # Rule 7
    "a scan frees live leases": (MACHINE, "if (scan.sent < ", "if (false && scan.sent < "),
    "a purge leaves no floor": (OBSERVER, "{.token = last_.floor.token}", "{.token = UINT64_MAX}",
                                "return std::max(floor, own_floor_)",
                                "return std::max(last_.floor.token, own_floor_)"),
    "each clean-up starts the wait again": (OBSERVER, "snapshot.floor.token < last_.floor.token",
                                            "snapshot.stamp != last_.stamp",
                                            "floor += kFloorLead.millis()", ""),
    "nothing is purged": (MACHINE, "observer_.Purge()", "std::nullopt"),
    # Rule 8
    "no wait after a second server": (OBSERVER, "is_other_server || was_split", "is_other_server"),
    # The gate
    "the gate ignores the members": (OBSERVER, "awaited_ = *snapshot.awaited;", ""),
}
# Every other mutation must break safety.
SYMPTOMS = {"a holder gives up after a rollback": "lost early",
            "each clean-up starts the wait again": "late grant|no grant",
            "nothing is purged": "not deleted"}


def find_violation(program, symptom):
    """Returns the output of the last run. It continues after a seed with another symptom."""
    done = 0
    while True:
        output = subprocess.run([program, str(done + 1), str(SEEDS - done)],
                                stdout=subprocess.PIPE, text=True, check=False).stdout.strip()
        failed = re.match(r"seed (\d+): ", output)
        if not failed or re.search(symptom, output):
            return output
        done = int(failed[1])


class RowMutationsTest(unittest.TestCase):
    def compile(self, name, source):
        output = self.work / f"{name}.o"
        subprocess.run(["g++", "-std=c++23", "-O0" if name == "mutant" else "-O1", f"-I{ROOT}",
                        f"-I{ROOT}/gossip/include",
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
                "gossip/protocol/lease/row_hints.cc", "gossip/base/group_rule.cc",
                "tests/lease/explore_rows.cc"]
        objects["rest"] = self.compile("rest", "".join(f'#include "{path}"\n' for path in rest))
        for name, (file, *edits) in MUTATIONS.items():
            with self.subTest(name):
                source = (CORE / file).read_text()
                for old, new in zip(edits[::2], edits[1::2]):
                    self.assertEqual(source.count(old), 1)
                    source = source.replace(old, new)
                mutant = self.compile("mutant", source)
                kept = [path for other, path in objects.items() if other != file]
                symptom = SYMPTOMS.get(name, SAFETY)
                output = find_violation(self.link([*kept, mutant]), symptom)
                print(f"{name}: {output}", flush=True)
                self.assertRegex(output, symptom)


if __name__ == "__main__":
    unittest.main()
