"""A seed's schedule can be printed and replayed."""

import pathlib
import unittest

from faults import Faults
from operators import Operators
from schedule import COMMANDS, FAULTS, Schedule, size_of

SCHEDULES = [Schedule.from_seed(seed) for seed in range(60)]


class ScheduleTest(unittest.TestCase):
    def test_the_printed_text_gives_the_same_schedule(self):
        for seed, schedule in enumerate(SCHEDULES):
            self.assertEqual(Schedule.parse(str(schedule)), Schedule.from_seed(seed))

    def test_the_saved_schedules_can_be_replayed(self):
        lines = pathlib.Path(__file__).with_name("regressions.txt").read_text().splitlines()
        self.assertTrue(lines)
        self.assertEqual([str(Schedule.parse(line)) for line in lines], lines)

    def test_the_seeds_use_every_action(self):
        used = {step.action for schedule in SCHEDULES for step in schedule.steps}
        self.assertEqual(used, {*FAULTS, *COMMANDS})

    def test_the_seeds_use_every_size(self):
        self.assertEqual({size_of(schedule.features) for schedule in SCHEDULES}, {2, 3, 5})

    def test_some_seeds_draw_sites_up_to_600_ms(self):
        self.assertEqual({max(schedule.round_trips_ms, default=0) for schedule in SCHEDULES},
                         {0, 80, 250, 600})

    def test_sites_change_nothing_else(self):
        for seed, schedule in enumerate(SCHEDULES):
            far, near = Schedule.from_seed(seed, True), Schedule.from_seed(seed, False)
            self.assertTrue(far.round_trips_ms)
            self.assertEqual(far._replace(round_trips_ms=()), near)
            self.assertIn(schedule, (far, near))

    def test_every_action_has_a_method(self):
        self.assertLessEqual(set(FAULTS), set(dir(Faults)))
        self.assertLessEqual(set(COMMANDS), set(dir(Operators)))

    def test_a_step_implies_its_feature(self):
        self.assertEqual(Schedule.parse("kek db_stop:0:1:2").features, {"kek", "postgres"})

    def test_invalid_text_is_rejected(self):
        for text in ("mysql", "kill", "kil:0:1:0", "kill:5:1:0", "kill:0:1:-1", "kill:a:1:0",
                     "pair kill:0:2:0", "trio worker", "sites", "sites:1:2", "sites:1:2:-3"):
            with self.subTest(text), self.assertRaises(ValueError):
                Schedule.parse(text)
