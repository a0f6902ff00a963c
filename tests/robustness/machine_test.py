"""How the harness records the end of a daemon after a `sotto leave` that has timed out."""

import pathlib
import subprocess
import tempfile
import unittest
from unittest import mock

import checker
from history import History, State
from machine import Machine


class UndecidedLeaveTest(unittest.TestCase):
    def setUp(self):
        self.history = History(patience=0.05)
        cluster = mock.Mock()
        cluster.home.return_value = pathlib.Path(
            self.enterContext(tempfile.TemporaryDirectory()), "disk/home")
        with mock.patch("subprocess.run"):  # it would mount the disk
            self.machine = Machine(cluster, self.history, 0, "h0", mock.Mock())
        self.machine.start = mock.Mock()
        # The daemon exits 0 when its input ends.
        self.daemon = self.enterContext(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
        self.machine.daemon = self.daemon

    def leave(self, exit_code):
        self.machine.attempt = lambda _: subprocess.CompletedProcess([], exit_code, "", "")
        return self.machine.depart("leave", {0, 3}, undecided={6})

    def violations_after_the_exit(self):
        self.daemon.stdin.close()
        self.daemon.wait()
        self.machine.supervise()
        return list(checker.nothing_crashes_or_hangs(self.history))

    def test_the_daemon_may_leave(self):
        self.history.patience = 1
        self.daemon.stdin.close()
        self.assertTrue(self.leave(6))
        self.assertEqual(self.violations_after_the_exit(), [])

    def test_the_daemon_may_stay_but_must_not_exit_later(self):
        self.assertFalse(self.leave(6))
        self.assertFalse(self.machine.is_in(State.DOWN))
        self.assertEqual(len(self.violations_after_the_exit()), 1)

    def test_the_daemon_must_not_exit_after_a_refusal(self):
        self.daemon.stdin.close()
        self.assertFalse(self.leave(5))
        self.assertEqual(len(self.violations_after_the_exit()), 1)


if __name__ == "__main__":
    unittest.main()
