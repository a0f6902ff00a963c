#!/usr/bin/env python3
"""Runs the crontab line of docs/locks.md 200 times, with a 20 ms round trip and one voter down.

The rounds overlap to save time, so each has its own lock. A late start stands for a slow clock.
One of the two remaining voters also pauses for 2 s.
"""

import os
import re
import sched
import signal
import sys
import unittest

from namespace_case import NamespaceCase, systems

ROUNDS = 200
SKEWS_S = (0, 0, 0, 0, 0.02, 0.3, 30)


class CronTest(NamespaceCase):
    maxDiff = None

    def setUp(self):
        self.start_system(systems.SottoLock)
        self.system.cluster.kill(2)
        self.system.spawn(0, [sys.executable, systems.ROOT / "tests/lease/slow_link.py",
                              str(self.system.daemon_pid(1))], "link")
        self.expect(lambda: "slow1" in self.on(1, "ip", "link"))
        for host in (0, 1):
            self.on(host, "sh", "-ec", f"ip link set slow{host} up; "
                    f"ip route add {self.system.network.ip(1 - host)} dev slow{host}")

    def line(self, host, number):
        page = (systems.ROOT / "docs/locks.md").read_text()
        options = re.findall(r"\* sotto lock report (.*) -- ", page)[0].split()
        return self.system.sotto(host, "lock", f"job{number}", *options, "--", "echo", str(number))

    def test_each_round_runs_once(self):
        jobs, cron = [], sched.scheduler()

        def start(host, number):
            jobs.append(self.system.spawn(host, self.line(host, number), "cron"))
        for number in range(ROUNDS):
            for host in (0, 1):
                skew = SKEWS_S[number % len(SKEWS_S)] if host == number % 2 else 0
                cron.enter(number * 0.4 + skew, 0, start, (host, number))
        for at_s, number in ((20, signal.SIGSTOP), (22, signal.SIGCONT)):
            cron.enter(at_s, 0, os.kill, (self.system.daemon_pid(1), number))
        cron.run()
        codes = {job.wait(120) for job in jobs}
        output = "".join(log.read_text() for log in self.folder.glob("cron-*"))
        self.assertCountEqual(output.splitlines(), map(str, range(ROUNDS)))
        self.assertEqual(codes, {0})

        self.assertIn("DAEMON_UNREACHABLE", self.on(2, *self.line(2, 0), code=4))
        self.system.cluster.kill(1)
        self.assertIn("LOCK_NO_MAJORITY", self.on(0, *self.line(0, 0), code=75))


if __name__ == "__main__":
    unittest.main()
