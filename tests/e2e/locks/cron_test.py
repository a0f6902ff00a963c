#!/usr/bin/env python3
"""Runs the crontab line of docs/cron.md 200 times, with a 20 ms round trip and one voter down.

The rounds overlap to save time, so each has its own lock. A late start stands for a slow clock.
One of the two remaining voters also pauses for 2 s.
"""

import os
import re
import sched
import signal
import unittest

from namespace_case import NamespaceCase, systems
from local_cluster import call_api
from site_network import Link, SiteNetwork

ROUNDS = 200
SKEWS_S = (0, 0, 0, 0, 0.02, 0.3, 30)


class LockAtTwoSites(systems.SottoLock):
    def create_network(self):
        return SiteNetwork("abaa")


class CronTest(NamespaceCase):
    maxDiff = None

    def setUp(self):
        self.start_system(LockAtTwoSites)
        self.system.cluster.kill(2)
        self.system.network.set_all_links(Link(round_trip_ms=20))

    def line(self, host, number):
        page = (systems.ROOT / "docs/cron.md").read_text()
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
        self.assertIn("LOCK_NO_MAJORITY", self.on(0, *self.line(0, ROUNDS), code=75))


class SkippedRunTest(NamespaceCase):
    def setUp(self):
        self.start_system(systems.SottoLock)

    def line(self, host, period, *command):
        return self.system.sotto(host, "lock", "job", "--every", period, "--", *command)

    def leases(self):
        return self.system.cluster.data(1, "lock", "ls")["leases"]

    def test_a_job_that_outlasts_its_period_is_reported(self):
        self.system.spawn(0, self.line(0, "30s", "sleep", "600"), "contender")
        self.expect(lambda: any(lease["age_s"] >= 15 for lease in self.leases()))
        self.assertEqual(self.leases()[0]["ttl_s"], 12.5)
        self.assertEqual(self.on(1, *self.line(1, "1h", "echo", "ran")), "")
        self.assertIn("an earlier run", self.on(1, *self.line(1, "30s", "true"), code=75))

    def test_a_lease_from_before_a_power_loss_is_reported_until_it_is_renewed(self):
        cluster = self.system.cluster
        lease = call_api(cluster.socket_path(0), "leases/acquire", {"name": "job", "ttl_s": 60})
        for step in (cluster.kill, cluster.start):
            for host in systems.HOSTS:
                step(host)
        cluster.wait_for_members()
        line = self.line(1, "1h", "echo", "ran")
        self.assertIn("before the voters restarted", self.on(1, *line, code=75))
        call_api(cluster.socket_path(0), "leases/renew", {"handle": lease["handle"]})
        self.assertEqual(self.on(1, *line), "")


if __name__ == "__main__":
    unittest.main()
