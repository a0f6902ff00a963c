"""Tests of the faults' own parts: what is read off the logs, what counts, and the page."""

import os
import pathlib
import sys
import tempfile
import unittest
import unittest.mock

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from comparing.plan import Plan  # noqa: E402
from comparing.programs import Program  # noqa: E402
from comparing.results import Results, Series  # noqa: E402
from faulting import clusters, freeze, mass, parts, report, troubles  # noqa: E402


def section(part, runs):
    with tempfile.TemporaryDirectory() as folder:
        results = Results(pathlib.Path(folder, "results.json"))
        for run in runs:
            results.add(Series(part, Program("sotto", __file__, "")), run, False)
        return "\n".join(report.section(results, Plan()))


class FaultFigures(unittest.TestCase):
    def test_the_lines_of_both_logs_are_read(self):
        serf, sotto = clusters.Serf("", []), clusters.Sotto("", [])
        for line, found in (
                ("2026/01/02 03:04:05 [INFO] serf: EventMemberJoin: n1 10.0.0.1", ("alive", "n1")),
                ("2026/01/02 03:04:05 [INFO] serf: EventMemberFailed: n1 10.0.0.1", ("dead", "n1")),
                ("2026/01/02 03:04:05 [INFO] memberlist: Suspect n1 has failed, no acks received",
                 ("suspected", "n1")),
                ("2026/01/02 03:04:05 [WARN] memberlist: Refuting a suspect message (from: n2)",
                 ("refuted", "")),
                ("2026/01/02 03:04:05 [INFO] agent: joined: 1 nodes", None)):
            self.assertEqual(serf.parse(line), found)
        for line, found in (
                ("2026-01-02T03:04:05.006Z info member_died member=n1 by=n2,n3", ("dead", "n1")),
                ("2026-01-02T03:04:05.006Z warn node_isolated member=n1", ("isolated", "n1")),
                ("2026-01-02T03:04:05.006Z info member_updated member=n1", None),
                ("2026-01-02T03:04:05.006Z info ready cluster=c node=n1", None)):
            self.assertEqual(sotto.parse(line), found)


class TroubleFigures(unittest.TestCase):
    OTHERS = ["n1", "n2"]

    def figures(self, *said):
        events = [clusters.Event(at, observer, "dead", member) for at, observer, member in said]
        return troubles.figures(events, 100.0, "n3", self.OTHERS)

    def test_known_is_when_the_last_of_the_others_says_so(self):
        run = self.figures((102.0, "n1", "n3"), (103.5, "n2", "n3"), (109.0, "n1", "n3"))
        self.assertEqual(run, troubles.Trial(3.5, 2, 0, True))

    def test_not_by_all_is_not_known(self):
        run = self.figures((102.0, "n1", "n3"), (103.0, "n3", "n1"), (104.0, "n1", "n2"))
        self.assertEqual(run, troubles.Trial(None, 1, 1, True))

    def test_the_table_tells_what_was_missed_and_whom_it_cost(self):
        trials = [troubles.Trial(3.0, 2, 0, True), troubles.Trial(4.0, 2, 1, True),
                  troubles.Trial(None, 0, 0, False)]
        killed, paused = troubles.TROUBLES[0], troubles.TROUBLES[-1]
        self.assertIn("| 20 | 4.00 s; runs without recovery: 1 | – | – | over 45 / – | 1 / – | 3 /",
                      section("many/killed", [troubles.summarise(killed, trials)]))
        self.assertIn("| 20 | dead in 2 trials | – |",
                      section("many/paused", [troubles.summarise(paused, trials[:2])]))


class MassFailures(unittest.TestCase):
    def time(self, *said):
        events = [clusters.Event(*words) for words in said]
        return mass.time_until_correct(["a", "b"], ["a", "b", "c"], events, 100)

    def test_the_last_node_of_the_side_sets_the_time(self):
        first = (102, "a", "dead", "c"), (103, "c", "dead", "a"), (104, "b", "suspected", "c")
        self.assertEqual(self.time(*first), ">60")
        self.assertEqual(self.time(*first, (105, "b", "dead", "c")), 5)
        self.assertEqual(self.time(*first, (161, "b", "dead", "c")), ">60")

    def test_a_false_death_must_be_corrected_first(self):
        self.assertEqual(self.time((101, "a", "dead", "b"), (102, "a", "dead", "c"),
                                   (103, "b", "dead", "c"), (109, "a", "alive", "b")), 9)


class Freezes(unittest.TestCase):
    def test_the_search_finds_the_step_below_the_limit(self):
        for limit, expected in ((0.2, 0), (3.2, 3), (7.9, 7.5), (15.2, 15)):
            durations = dict(enumerate(freeze.search(lambda _, seconds: seconds < limit)))
            dead = {node for node, seconds in durations.items() if seconds >= limit}
            self.assertEqual(freeze.longest(durations, dead), expected)

    def test_a_survival_above_a_fatal_freeze_does_not_count(self):
        self.assertEqual(freeze.longest({"a": 4, "b": 6, "c": 7}, {"b"}), 4)


class Rejoins(unittest.TestCase):
    def test_only_two_of_the_lagging_nodes_join_again(self):
        cluster = unittest.mock.Mock(names="abcd", alive_at=lambda name: set("abc" + name))
        cluster.wait.side_effect = [False, True]
        self.assertTrue(troubles.reunite(cluster))
        self.assertIn({call.args[0] for call in cluster.rejoin.call_args_list},
                      ({0, 1}, {0, 2}, {1, 2}))


class Batches(unittest.TestCase):
    PARTS = parts.of(Plan())

    def sizes(self, keys):
        missing = [(number, Series(key, Program(name, "", ""))) for number in (1, 2, 3)
                   for key in keys for name in self.PARTS[key].programs]
        return [sum(self.PARTS[series.part].hosts for series in batch)
                for batch in parts.batches(missing, self.PARTS, 300)]

    def test_no_batch_exceeds_the_limit(self):
        self.assertLessEqual(max(self.sizes(self.PARTS)), 300)

    def test_the_runs_of_a_small_part_share_a_batch(self):
        self.assertEqual(self.sizes(["freeze"]), [3 * 4 * 20])


if __name__ == "__main__":
    unittest.main()
