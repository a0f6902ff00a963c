"""Replays short schedules on real daemons, with time limits that suit a saturated machine."""

import contextlib
import os
import pathlib
import unittest

from history import Goal
from local_cluster import BUILT, Programs, skip_without_root, temporary_directory
from schedule import HOSTS, Schedule
from side_by_side import load_tests  # noqa: F401
from trial import Trial

PATIENCE = 4

# Commands exit 0 without an effect, evictions fail, and the job runs without the lock.
FAULTY_SOTTO = f"""#!/bin/bash
case "$*" in
  *"keys rotate"* | *"ca rotate"* | *reload* | *"issuer add h3"* | *"set h1 h2 h3"*) exit 0 ;;
  *" evict "*) exit 1 ;;
  *"lock job"*) SOTTO_LOCK_TOKEN=1 exec "${{@: -3}}" ;;
esac
exec {BUILT.sotto} "$@"
"""
# The second start crashes. The third leaks descriptors and loses the member state.
FAULTY_SOTTOD = f"""#!/bin/bash
echo >>"$2.starts"
case $(wc -l <"$2.starts") in
  2) echo "==1==ERROR: AddressSanitizer: planted" >&2; ulimit -c 0; kill -SEGV $$ ;;
  3) for _ in {{1..50}}; do exec {{leaked}}</dev/null; done
     rm "${{2%/*}}"/state/{{inventory,document}} ;;
esac
exec {BUILT.sottod} "$@"
"""


class ReplayTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        with contextlib.suppress(PermissionError):  # a container may lack CAP_SYS_NICE
            os.setpriority(os.PRIO_PROCESS, 0, -10)
        self.directory = pathlib.Path(self.enterContext(temporary_directory()))

    def replay(self, text, programs=BUILT, failures=frozenset()):
        logs = self.directory / "logs"
        verdict = Trial(Schedule.parse(text), programs, logs, PATIENCE).run()
        self.assertEqual(set(verdict.failures), failures,
                         f"{verdict.failures}\n{(logs / 'steps.log').read_text()}")
        return verdict

    def test_two_operators_under_faults_need_no_manual_step(self):
        verdict = self.replay(
            "two_operators vip prefix worker voters:0:3:0 "
            "busy:0:1:0 cut_one_way:0:2:1 rotate:0:1:0 rotate:1:0:0.1 kill:4:0:1 "
            "clock_ahead:2:1:1 set_up_again:3:0:0 fill_disk:3:0:0 restart:3:0:1")
        self.assertEqual(verdict.manual_steps, {})

    def test_an_eviction_between_two_restores_of_a_shared_database(self):
        verdict = self.replay("postgres kek rotate:1:0:0 db_restore:0:1:1 other_cluster:0:1:0 "
                              "evict:3:0:0 lose_removal:0:1:1")
        self.assertEqual(verdict.manual_steps["remove database access"], 1)

    def test_restarts_with_a_wrong_clock_or_a_lost_disk_need_no_manual_step(self):
        verdict = self.replay("postgres clock_behind:1:4:0 restart:1:0:2 heal:0:1:0 kill:3:0:0.5 "
                              "restart:3:2:2 restore:2:0:0")
        self.assertEqual(verdict.manual_steps, {})
        for host in range(HOSTS):  # the key has never changed
            self.assertNotIn("KEY_TROUBLE", (self.directory / f"logs/h{host}.log").read_text())

    def test_a_clock_jump_repeats_no_message_of_a_starting_sender(self):
        self.replay("no_tcp:2:0:0 restart:0:1:4 clock_ahead:1:2:4")

    def test_a_pair_makes_progress_after_a_reset(self):
        self.replay("pair drain:0:1:0 reset:1:0:0 lose_packets:1:0:2")

    def test_faulty_programs_are_reported(self):
        for name, script in ("sotto", FAULTY_SOTTO), ("sottod", FAULTY_SOTTOD):
            (self.directory / name).write_text(script)
            (self.directory / name).chmod(0o700)
        # A command is not checked on a member that is suspected meanwhile, so each is repeated.
        verdict = self.replay(
            3 * ("rotate:0:1:0 rotate_now:0:1:0 ca_rotate:0:1:0 reload:0:1:0 issuer_add:3:0:0 "
                 "voters:0:3:1 ") + "join:0:1:0 restart:3:0:0", Programs.at(self.directory),
            {"exit_0_is_true", "a_lock_has_one_holder", "fencing_tokens_rise", "nothing_leaks",
             "nothing_crashes_or_hangs", "sanitizers_report_nothing", "state_writes_last",
             "the_recovered_cluster_makes_progress"})
        for words in "keys rotate`", "--now", "ca rotate", "reload", "issuer add", "lock voters":
            self.assertIn(words, str(verdict.failures["exit_0_is_true"]))
        for goal in Goal.ROTATION, Goal.CA_REPLACEMENT, Goal.EVICTION:
            self.assertIn(goal.value, str(verdict.failures["the_recovered_cluster_makes_progress"]))
