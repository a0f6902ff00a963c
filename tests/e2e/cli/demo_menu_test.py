#!/usr/bin/python3
"""The interactive demo on a terminal.

  tests/e2e/cli/demo_menu_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import os
import pty
import signal
import subprocess
import sys
import termios
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import BUILT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402


class DemoMenuTest(unittest.TestCase):
    def test_the_tour_ends_on_the_menu(self):
        ours, theirs = pty.openpty()
        screen = self.enterContext(open(ours, encoding="utf-8"))
        demo = subprocess.Popen([BUILT.sotto, "demo", "--sottod", BUILT.sottod],
                                stdin=theirs, stdout=theirs, stderr=theirs)
        os.close(theirs)
        self.addCleanup(demo.wait, LIMIT_S)
        self.addCleanup(demo.send_signal, signal.SIGINT)

        def lines_until_menu():
            return next(count for count, line in enumerate(screen) if "[q]" in line)
        lines_until_menu()
        wait_for("the demo reads keys", lambda: not termios.tcgetattr(ours)[3] & termios.ICANON)
        os.write(ours, b"t")
        lines_until_menu()
        os.write(ours, b"?")  # the demo prints pending events before it shows the menu again
        self.assertLess(lines_until_menu(), 20)


if __name__ == "__main__":
    unittest.main()
