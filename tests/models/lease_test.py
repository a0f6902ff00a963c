#!/usr/bin/env python3
"""Checks the lease model (lease.pml) with spin, and checks that mutations are found.

  tests/models/lease_test.py               the small scenarios and all mutations
  SOTTO_LONG=1 tests/models/lease_test.py  also the large scenarios
"""

import dataclasses
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

MODEL = pathlib.Path(__file__).absolute().with_name("lease.pml")
LONG = bool(os.environ.get("SOTTO_LONG"))
CONSTANTS = dict(re.findall(r"^#define (\w+) (\d+)$", MODEL.read_text(), re.MULTILINE))


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Hosts are the letters a to d. A task is CHANGE, FIRST, RESET or RESTORE, and its voters."""

    voters: str
    tasks: tuple[str, ...] = ()
    may_lose: str = ""  # these hosts may lose their disks
    renewals: str = ""  # which of the holders a and b may renew
    legacy: str = ""  # these hosts run 0.2.0
    fetches: bool = False  # new voters fetch the held names from the former voters
    overlaps: bool = False  # a holder retries a renewal whose replies may still arrive

    def environment(self) -> dict[str, str]:
        def mask(hosts: str) -> str:
            return str(sum(1 << "abcd".index(host) for host in set(hosts)))

        values = {"VOTERS": mask(self.voters), "MAY_LOSE": mask(self.may_lose),
                  "RENEWALS": mask(self.renewals), "LEGACY": mask(self.legacy),
                  "FETCHES": str(int(self.fetches)), "OVERLAPS": str(int(self.overlaps))}
        members = self.voters + self.may_lose + "ab"
        for index, task in enumerate((*self.tasks, "", "")[:2]):
            kind, _, wanted = task.partition(" ")
            values[f"TASK{index}"] = CONSTANTS[kind] if kind else "0"
            values[f"WANTED{index}"] = mask(wanted)
            members += wanted
        return {**values, "MEMBERS": mask(members)}


SMALL = {
    "lost disk": Scenario("abc", may_lose="a", renewals="ab"),
    "late replies": Scenario("abc", may_lose="a", renewals="ab", overlaps=True),
    "replacement": Scenario("abc", ("CHANGE d",), renewals="a"),
    "rival changes": Scenario("a", ("CHANGE b", "CHANGE c"), renewals="ab"),
    "rival first lists": Scenario("", ("FIRST a", "FIRST b"), renewals="ab"),
    "reset during a change": Scenario("a", ("CHANGE c", "RESET b"), may_lose="c"),
    "reset after a lost disk": Scenario("a", ("RESET b",), may_lose="a", renewals="ab"),
    "restoration": Scenario("abc", ("RESTORE a",), may_lose="a", renewals="a"),
    "restoration and a change": Scenario("abc", ("RESTORE a", "CHANGE d"), may_lose="a"),
    "fetched names": Scenario("abc", ("CHANGE d",), may_lose="a", fetches=True),
    "fetched names of two changes": Scenario("a", ("CHANGE b", "CHANGE c"), renewals="ab",
                                             fetches=True),
}
LARGE = {
    "late replies in a change": Scenario("abc", ("CHANGE d",), renewals="a", overlaps=True),
    "restoration with fetched names": Scenario("abc", ("RESTORE a",), may_lose="a", renewals="ab",
                                               fetches=True),
    "restoration with mixed releases": Scenario("abc", ("RESTORE a",), may_lose="a", renewals="ab",
                                                legacy="b"),
    "restorations in turn": Scenario("abc", ("RESTORE a", "RESTORE ab"), may_lose="ab"),
    "restoration and a reset": Scenario("abc", ("RESTORE a", "RESET b"), may_lose="a"),
    "mixed releases": Scenario("abc", ("CHANGE d",), renewals="ab", legacy="a"),
    "one of three is replaced": Scenario("abc", ("CHANGE bcd",), may_lose="a", renewals="ab"),
    "a lost disk is named again": Scenario("abc", ("CHANGE abc",), may_lose="a", renewals="ab"),
    "rival changes of three": Scenario("abc", ("CHANGE d", "CHANGE a"), may_lose="b"),
    "rival first lists of three": Scenario("", ("FIRST abc", "FIRST d"), may_lose="c"),
    "reset after a lost majority": Scenario("abc", ("RESET abc",), may_lose="ab", renewals="a"),
}
MUTATIONS = {
    "RESTART_FORGETS_GRANT": "lost disk",
    "NO_TOKEN_CHECK": "lost disk",
    "LATE_RENEWAL": "lost disk",
    "ANY_RENEWAL_WINS": "lost disk",
    "NO_VOTER_ID": "lost disk",
    "LATE_REPLY_COUNTS_FOR_THE_RETRY": "late replies",
    "NO_FREEZE": "replacement",
    "NO_WAIT": "replacement",
    "NO_FLOOR": "replacement",
    "NO_HANDOVER": "replacement",
    "RENEWAL_AFTER_ACCEPT": "replacement",
    "WAIT_ONLY_FOR_THE_REST": "replacement",
    "RENEWAL_OF_UNREPORTED_GRANT": "replacement",
    "IGNORE_ACCEPTED": "rival changes",
    "WAIT_NOT_PASSED_ON": "rival changes",
    "NO_MIN_GENERATION": "rival first lists",
    "NO_CONFIRMATION": "reset during a change",
    "RESET_WITHOUT_WAIT": "reset after a lost disk",
    "RETURNED_VOTER_DECIDES": "restoration",
    "RESTORATION_OUTLIVES_ITS_LIST": "restoration and a change",
    "ONE_REPORT_ENDS_THE_WAIT": "fetched names",
    "REPORT_WITHOUT_VOTER_ID": "fetched names",
    "REPORT_OMITS_EARLIER_WAIT": "fetched names of two changes",
}


class ModelTest(unittest.TestCase):
    work: str

    @classmethod
    def setUpClass(cls) -> None:
        directory = tempfile.TemporaryDirectory(prefix="sotto-model-")
        cls.addClassCleanup(directory.cleanup)
        cls.work = directory.name
        subprocess.run(["spin", "-o2", "-a", MODEL], cwd=cls.work, check=True)
        subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DMEMLIM=6000",
                        "-o", "pan", "pan.c"], cwd=cls.work, check=True)

    def search(self, scenario: Scenario, mutation: str = "0", hash_bits: int = 20) -> str:
        return subprocess.run(["./pan", "-n", f"-w{hash_bits}"], cwd=self.work, text=True,
                              env={**scenario.environment(), "MUTATION": mutation}, check=False,
                              stdout=subprocess.PIPE).stdout

    def expect_safe(self, scenarios: dict[str, Scenario], hash_bits: int) -> None:
        for name, scenario in scenarios.items():
            with self.subTest(name):
                output = self.search(scenario, hash_bits=hash_bits)
                self.assertIn("errors: 0", output)
                self.assertNotRegex(output, "not completed|too small|MEMLIM|out of memory")
                print(f"{name}: {re.findall(r'([0-9.e+]+) states, stored', output)[0]} states")

    def test_small_scenarios_are_safe(self) -> None:
        self.expect_safe(SMALL, 20)

    def test_each_mutation_is_found(self) -> None:
        for mutation, scenario in MUTATIONS.items():
            with self.subTest(mutation):
                output = self.search(SMALL[scenario], CONSTANTS[mutation])
                self.assertIn("assertion violated", output)

    if LONG:
        def test_large_scenarios_are_safe(self) -> None:
            self.expect_safe(LARGE, 25)


if __name__ == "__main__":
    unittest.main()
