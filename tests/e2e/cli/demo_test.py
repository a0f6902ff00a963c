"""The demo without a terminal."""

import signal
import subprocess
import unittest

from local_cluster import BUILT


class DemoTest(unittest.TestCase):
    def test_the_tour_reaches_the_end_of_its_partition(self):
        with subprocess.Popen([BUILT.sotto, "demo", "--once", "--sottod", BUILT.sottod], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as demo:
            told = ""
            for line in demo.stdout:
                told += line
                if "Healing the network" in line:
                    break
            demo.send_signal(signal.SIGINT)
            demo.stdout.read()
        self.assertIn("n1 and n2 see only each other", told)
        self.assertIn("n3, n4 and n5 see only each other", told)
