"""tools/bench/scale and changes with a few hundred members, and their checks.

Needs sottod, sotto and crowd, in bazel-bin or in the parent of $SOTTO_BIN. SOTTO_LONG=1 adds
real daemons, which need root.
"""

import collections
import json
import os
import pathlib
import subprocess
import sys
import unittest
from unittest import mock

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from comparing.common import Trouble  # noqa: E402
from large_clusters import changes, command, measure, table  # noqa: E402
from local_cluster import temporary_directory  # noqa: E402
from source_tree import BIN, ROOT  # noqa: E402

BENCH, BUILT = ROOT / "tools/bench", BIN.parent
PAGE = f"before\n{command.BEGIN}\nold\n{command.END}\nafter\n"


def scale(*arguments):
    """The finished process, the page afterwards, and the saved runs."""
    with temporary_directory() as directory:
        page = pathlib.Path(directory, "page.md")
        page.write_text(PAGE)
        done = subprocess.run([BENCH / "scale", "--programs", BUILT, "--out", page, "--results",
                               directory, "--seconds", "1", *arguments], capture_output=True,
                              text=True, check=False, env=os.environ | {"TMPDIR": directory})
        runs = [json.loads(path.read_text()) for path in sorted(page.parent.glob("*.json"))]
        return done, page.read_text(), runs


class Scale(unittest.TestCase):
    def test_a_node_follows_churn_and_rotates_the_key(self):
        # With more than 256 members, answers are paced and keys also pass between members.
        done, page, runs = scale("crowd:300")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(page, r"(?s)\Abefore\n[^\n]*\n\n\| Per daemon \| One among 300 .*after\n")
        self.assertGreaterEqual(runs[0]["figures"]["rotation_answers"], 2 * 300)
        self.assertGreater(runs[0]["figures"]["rotation_lost"], 0)

    def test_a_node_replaces_the_ca(self):
        done, page, _ = scale("ca:5")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("| CA: 1 of 1 |", page)

    @unittest.skipUnless(os.environ.get("SOTTO_LONG"), "takes a minute")
    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_real_daemons(self):
        done, page, _ = scale("daemons:10")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("| 10 daemons |", page)

    def test_a_failed_run_is_saved_and_leaves_the_page_unchanged(self):
        done, page, runs = scale("crowd:60001")
        self.assertEqual((done.returncode, page), (1, PAGE))
        self.assertIn("1 to 60000 members", runs[0]["failure"])

    def test_the_table_has_medians_and_counts_failed_runs(self):
        run = {"kind": "ca", "members": 9,
               "machine": {"commit": "c", "date": "d", "cores": 2, "cpu": "x"}}
        lines = table.lines([run | {"failure": "wrong"}] + [
            run | {"figures": {"ca_s": n, "ca_cpu_s": 1, "suspicions": n}} for n in (9, 1, 2)])
        self.assertIn("| `sotto ca rotate`: time; CPU time | 2 s; 1.0 s |", lines)
        self.assertIn("| Worst run: false suspicions | 9 |", lines)
        self.assertIn("| Runs that passed | CA: 3 of 4 |", lines)

    def test_each_check_can_fail(self):
        def check(states=("alive", "dead"), ports=(80,), deaths=0, users=2, health="healthy"):
            daemon = mock.Mock(memory_bytes=len, call={
                "members": [{"name": name, "state": state} for name, state in zip("ab", states)],
                "services": [{"member": name, "port": port} for name, port in zip("ab", ports)],
                "status": {"health": health, "notes": []}}.get)
            cluster = mock.Mock(states={"a": "alive", "b": "dead"}, ports={"a": 80, "b": 80},
                                daemons=lambda: [daemon], counters=lambda: {"deaths": deaths},
                                credentials=lambda: collections.Counter(new=users))
            scenario = measure.Scenario(cluster, print, settle_limit_s=0)
            scenario.check_lists()
            scenario.check_users("key", "new")
            scenario.finish()

        check()
        for wrong, fault in (({"states": ("alive", "alive")}, "b is alive, but should be dead"),
                             ({"states": ("alive",)}, "b is missing"),
                             ({"ports": (81,)}, "a is 81"),
                             ({"ports": (80, 80)}, "b is 80, but should be missing"),
                             ({"deaths": 1}, "declared dead"),
                             ({"users": 1}, "1 of 2 members use the new key"),
                             ({"health": "degraded"}, "is degraded")):
            with self.assertRaisesRegex(Trouble, fault):
                check(**wrong)


class Changes(unittest.TestCase):
    def test_two_sets_of_programs_fill_the_table(self):
        done = subprocess.run([BENCH / "changes", "--programs", BUILT, "--previous", BUILT,
                               "--members", "50", "--seconds", "3"], capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("| One node among 50 members | Previous | Today | Ratio |", done.stdout)
        self.assertRegex(done.stdout, r"written to files \| [1-9][\d,]+ \| [1-9][\d,]+ \| \d")

    def test_the_ratio_needs_two_sets(self):
        old, new = ({figure: value for _, figure, _ in changes.ROWS} for value in (8, 2))
        self.assertIn("| A leave: CPU time | 8.0 ms | 2.0 ms | 0.25 |",
                      changes.table({"Previous": old, "Today": new}, 50))
        self.assertIn("| A leave: CPU time | 2.0 ms |", changes.table({"Today": new}, 50))


if __name__ == "__main__":
    unittest.main()
