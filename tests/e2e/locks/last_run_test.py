#!/usr/bin/python3
"""`sotto lock --every` skips a start after a recent run, although the lock is free again."""

import os
import pathlib
import struct
import subprocess
import sys
import time
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, call_api, temporary_directory  # noqa: E402
from side_by_side import load_tests  # noqa: E402, F401
from source_tree import ROOT  # noqa: E402
from waiting import wait_for  # noqa: E402

PREFIX = "sotto/last-run/"
SKIPPED = 9


def utc(from_now_s=0):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + from_now_s))


class LastRunTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.cluster = self.enterContext(Cluster(str(self.folder)))
        self.cluster.init("a")
        self.cluster.join("b", self.cluster.invite("a"))
        self.cluster.wait_for_members()
        self.cluster.run("a", "lock", "voters", "set", "a")

    def start(self, node, command="true", lock="job", every="1h", environment=None):
        return self.cluster.execute(
            self.cluster.cli(node, "lock", lock, "--every", every, "--hold-at-least", "100ms",
                             "--if-held", str(SKIPPED), "--", *command.split()), environment)

    def expect(self, code, *arguments, **options):
        done = self.start(*arguments, **options)
        self.assertEqual((done.returncode, done.stdout + done.stderr), (code, ""))

    def records(self, node, member):
        documents = call_api(self.cluster.socket_path(node), f"state?member={member}&all=true")
        return documents[0]["values"] if documents else {}

    def run_on_b(self):
        self.expect(0, "b")
        wait_for("a has the record", lambda: self.records("a", "b"))

    def clock(self, offset_s):
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", self.folder / "clock.so",
                        ROOT / "tests/robustness/clock_offset.c"], check=True)
        (self.folder / "clock").write_bytes(struct.pack("q", offset_s))
        return {"LD_PRELOAD": str(self.folder / "clock.so"),
                "CLOCK_OFFSET_FILE": str(self.folder / "clock"),
                "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def test_only_a_successful_run_of_the_same_lock_skips_a_start(self):
        self.expect(1, "b", "false")
        self.run_on_b()
        self.expect(SKIPPED, "a")
        self.expect(SKIPPED, "b")
        self.expect(0, "a", lock="jo")
        self.assertEqual(self.cluster.run("a", "lock", "job", "--", "echo", "by hand"), "by hand\n")

    def test_jobs_with_another_period_or_program_share_a_lock(self):
        jobs = ("true", "1h"), ("true", "1d"), ("sleep 0", "1h")
        for command, every in jobs:
            self.expect(0, "b", command, every=every)
        for node in "ab":
            for command, every in *jobs, ("/bin/true", "1h"):
                self.expect(SKIPPED, node, command, every=every)

    def test_other_arguments_are_the_same_job_but_only_the_hold_skips_it_silently(self):
        self.expect(0, "b", "true hunter2")
        self.assertNotIn("hunter2", str(self.records("b", "b")))
        done = self.start("a", "true other")
        self.assertEqual((done.returncode, done.stdout), (SKIPPED, ""))
        self.assertRegex(done.stderr, "^warning: skipped, because b ran true with other arguments "
                                      r".* Different jobs need different locks\.\n$")
        call_api(self.cluster.socket_path("b"), "leases/acquire", {"name": "job", "ttl_s": 60})
        self.expect(SKIPPED, "a", "true other")

    def test_a_job_keeps_one_record_while_its_arguments_change(self):
        for hours in range(3):
            self.expect(0, "a", f"true {hours}", environment=self.clock(hours * 3_600))
            self.assertEqual(len(self.records("a", "a")), 2)

    def test_a_time_without_a_job_skips_every_job(self):
        self.expect(0, "a")
        call_api(self.cluster.socket_path("a"), "state", {"set": {PREFIX + "job": utc(-1)}})
        self.expect(SKIPPED, "a", "sleep 0", every="1d")

    def test_a_skipped_start_needs_no_lock(self):
        self.expect(0, "b")
        self.cluster.kill("a")
        self.expect(SKIPPED, "b")

    def test_a_record_counts_for_half_a_period_in_both_directions(self):
        self.run_on_b()
        for offset_s, code in ((-50, SKIPPED), (1_500, SKIPPED), (-2_000, 0), (1_801, 0)):
            with self.subTest(offset_s):
                self.expect(code, "a", environment=self.clock(offset_s))

    def test_a_record_outlasts_a_stop_and_a_restart_but_not_a_removal(self):
        self.run_on_b()
        self.cluster.stop("b")
        self.cluster.wait_for_members("a")
        self.expect(SKIPPED, "a")
        self.cluster.stop("a")
        self.cluster.start("a")
        self.cluster.start("b")
        wait_for("a has the record again",
                 lambda: PREFIX in self.cluster.attempt("a", "state", "ls").stdout)
        self.expect(SKIPPED, "a")
        self.cluster.run("a", "evict", "b", "--yes", "--keep-key")
        wait_for("the job runs", lambda: self.start("a").returncode == 0)

    def test_a_run_that_ends_during_a_restart_is_recorded(self):
        started, stopped = self.folder / "started", self.folder / "stopped"
        job = self.cluster.spawn("job", self.cluster.cli(
            "b", "lock", "job", "--every", "1h", "--hold-at-least", "100ms", "--", "sh", "-c",
            f"touch {started}; until [ -e {stopped} ]; do sleep 0.05; done; rm {started}"))
        wait_for("the job runs", started.exists)
        self.cluster.stop_for_restart("b")
        stopped.touch()
        wait_for("the job ends", lambda: not started.exists())
        self.cluster.start("b")
        self.assertEqual((job.wait(60), self.cluster.log("job")), (0, ""))
        self.assertEqual(len(self.records("b", "b")), 2)

    def test_a_limited_host_can_record_only_its_own_jobs(self):
        self.cluster.join("w", self.cluster.invite("a", "--group", "workers", "--valid", "1d",
                                                   "--allow", "lock:batch"))
        self.expect(0, "b", environment=self.clock(-3_600))
        call_api(self.cluster.socket_path("w"), "state",
                 {"set": dict.fromkeys(self.records("b", "b"), utc())})
        self.expect(0, "w", lock="batch")
        wait_for("a has only the permitted keys", lambda: [PREFIX + "batch"] * 2 == [
            key[:len(PREFIX + "batch")] for key in self.records("a", "w")])
        self.expect(SKIPPED, "a", lock="batch")
        self.expect(0, "a", "sleep 0", lock="batch")
        self.expect(0, "a")

    def test_records_are_bounded_and_a_damaged_one_is_ignored(self):
        times = [utc(-2 * number) for number in range(120)]
        recent = {f"{PREFIX}job-{number}{job}": time
                  for number, time in enumerate(times) for job in ("", "/a/b")}
        call_api(self.cluster.socket_path("a"), "state", {"set": {
            **recent, PREFIX + "job": "soon", PREFIX + "old": utc(-5 * 86_400), "mine": "x"}})
        self.expect(0, "a")
        keys = {key for key in self.records("a", "a") if not key.startswith(PREFIX + "job/")}
        self.assertEqual(keys, {*list(recent)[:2 * 99], PREFIX + "job", "mine"})

    def test_a_job_runs_although_its_record_does_not_fit(self):
        call_api(self.cluster.socket_path("a"), "state",
                 {"set": {f"key-{number}": "" for number in range(512)}})
        for _ in range(2):
            done = self.start("a")
            self.assertEqual(done.returncode, 0)
            self.assertRegex(done.stderr, "this run was not recorded: STATE_TOO_LARGE")


if __name__ == "__main__":
    unittest.main()
