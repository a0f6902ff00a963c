"""The verdict of tools/bench/everyday, and short runs of it. Those need root and the programs."""

import collections
import os
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
from ordinary_day import command, report  # noqa: E402
from ordinary_day.counts import Count  # noqa: E402
from ordinary_day.scenarios import SCENARIOS  # noqa: E402
from local_cluster import BUILT, skip_without_root  # noqa: E402


def flushes(*counts):
    return report.Pair(*(report.Result({Count.FLUSHES: count}, collections.Counter())
                         for count in counts))


class Verdict(unittest.TestCase):
    def test_only_a_rise_beyond_the_noise_counts(self):
        pairs = {"same": flushes(100, 110), "fewer": flushes(100, 0), "more": flushes(100, 130),
                 "new": flushes(0, 20)}
        self.assertEqual(report.find_rises(pairs),
                         [("more", Count.FLUSHES), ("new", Count.FLUSHES)])

    def test_a_reason_names_a_scenario_and_a_count(self):
        self.assertEqual(report.parse_reasons("# a\r\n\r\ndeploy, CPU ms: b: c\r\n", SCENARIOS),
                         {("deploy", Count.CPU): "b: c"})
        for line in "deploy, CPU ms:", "deploy, CPU: b", "deplo, CPU ms: b", "deploy":
            self.assertRaisesRegex(ValueError, "SCENARIO", report.parse_reasons, line, SCENARIOS)
        report.parse_reasons(command.REASONS.read_text(), SCENARIOS)


class ShortRuns(unittest.TestCase):
    def test_each_count_sees_its_cost(self):
        skip_without_root()
        pairs = command.compare(["dead-last-backend", "locks-mariadb", "deploy"], [BUILT] * 2, 18,
                                jobs=2)
        for count in set(Count) - {Count.WRITTEN}:  # the directory may be in memory
            self.assertGreater(max(pair.today.counts.get(count, 0) for pair in pairs.values()), 0,
                               count)
        self.assertGreater(pairs["deploy"].today.flushed["roster"], 0)


if __name__ == "__main__":
    unittest.main()
