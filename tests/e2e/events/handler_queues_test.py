#!/usr/bin/python3
"""Which user events the handlers of real daemons run across reloads, restarts and joins.

  tests/e2e/events/handler_queues_test.py  needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}, strace
"""

import os
import shutil
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from handler_case import HandlerCase  # noqa: E402
from local_cluster import call_api  # noqa: E402
from waiting import wait_for  # noqa: E402


class Queues(HandlerCase):
    def setUp(self):
        """n2's slow handler runs v1, with v2 and v3 in its queue. Its quick one has run all."""
        super().setUp()
        self.hold = self.folder / "slow.hold"
        self.hold.touch()
        self.cluster.init(0)
        self.enroll(1, self.handler("quick"), self.handler("slow"))
        self.cluster.start(1)
        self.cluster.wait_for_members(0, 1)
        for payload in ("v1", "v2", "v3"):
            self.send(payload)
            self.await_run("quick", payload)
        self.await_run("slow", "v1")

    def assert_each_ran_once(self):
        self.hold.unlink()
        self.cluster.wait_for_members(0, 1)
        self.await_arrival(1, "v3")
        self.assert_runs("slow", ["v1", "v2", "v3"])
        self.assert_runs("quick", ["v1", "v2", "v3"])

    def test_a_reload_keeps_the_queue_of_a_changed_handler(self):
        self.configure(1, self.handler("added"), self.handler("slow", "queue = 9", "/bin/bash"),
                       self.handler("quick"))
        self.cluster.run(1, "reload")
        self.await_run("slow", "v2")
        self.restart(1)
        self.assert_each_ran_once()
        self.assert_runs("added", [])

    def test_a_restart_of_all_members_keeps_the_queue(self):
        for node in (1, 0):
            self.cluster.stop_for_restart(node)
        for name in "handled-events", "handled-events.queue":
            self.assertEqual((self.cluster.home(1) / "state" / name).stat().st_mode & 0o777, 0o600)
        self.hold.unlink()
        for node in (0, 1):
            self.cluster.start(node)
        self.cluster.wait_for_members(0, 1)
        self.assert_runs("slow", ["v1", "v2", "v3"])
        self.assert_runs("quick", ["v1", "v2", "v3"])

    def test_a_backup_has_no_queue(self):
        home = str(self.cluster.home(1))
        self.cluster.local(1, "backup", "n2.backup", "--dir", home)
        for node in (1, 0):
            self.cluster.stop_for_restart(node)
        self.hold.unlink()
        shutil.rmtree(home)
        self.cluster.local(1, "restore", "n2.backup", "--dir", home, "--no-start", "--yes")
        for node in (0, 1):
            self.cluster.start(node)
        self.cluster.wait_for_members(0, 1)
        self.assert_runs("slow", ["v1"])

    def test_a_crash_repeats_no_run_and_keeps_the_queue(self):
        for running in ("v2", "v3"):
            self.cluster.kill(1)
            self.cluster.start(1)
            self.await_run("slow", running)
        self.assert_each_ran_once()


class FirstJoin(HandlerCase):
    def join_after_an_event(self, *handlers):
        self.cluster.init(0)
        self.send("old")
        self.enroll(1, *handlers)
        self.cluster.start(1)
        self.cluster.wait_for_members(0, 1)

    def test_a_new_host_skips_old_events_and_later_catches_up(self):
        self.join_after_an_event(self.handler("plain"), self.handler("all", "history = true"))
        self.send("new")
        self.await_run("plain", "new")
        self.await_run("all", "new")
        self.cluster.kill(1)
        self.send("missed")
        self.cluster.start(1)
        self.await_run("plain", "missed")
        self.assert_runs("plain", ["new", "missed"])
        self.assert_runs("all", ["old", "new", "missed"])

    def add_handler_after_an_event(self):
        self.join_after_an_event()
        self.send("since")
        self.await_arrival(1, "since")
        self.configure(1, self.handler("added"))

    def test_a_handler_that_is_added_at_a_restart_runs_only_what_the_host_had_not_received(self):
        self.add_handler_after_an_event()
        self.cluster.stop_for_restart(1)
        self.send("missed")
        self.cluster.start(1)
        self.await_run("added", "missed")
        self.assert_runs("added", ["missed"])

    def test_a_handler_that_a_reload_adds_runs_no_old_event_after_a_crash(self):
        self.add_handler_after_an_event()
        self.cluster.run(1, "reload")
        self.cluster.kill(1)
        self.send("missed")
        self.cluster.start(1)
        self.await_run("added", "missed")
        self.assert_runs("added", ["missed"])

    def test_a_handler_that_is_added_after_a_crash_runs_no_replayed_event(self):
        self.add_handler_after_an_event()
        self.cluster.kill(1)
        self.cluster.start(1)
        self.await_arrival(1, "since")
        self.assert_runs("added", [])

    def test_only_a_host_that_may_have_missed_events_gets_a_notice(self):
        def count_notices():
            self.send(marker := f"marker{next(self.markers)}")
            self.await_run("alarm", marker)
            return (self.folder / "alarm").read_text().count("node_events_missed")

        self.cluster.init(0)
        for number in range(64):
            self.send_paced("other", f"old{number}")
        self.enroll(1, self.handler("alarm", on=["user_event:deploy", "node_events_missed"]))
        self.cluster.start(1)
        self.await_arrival(1, "old63")
        self.restart(1)
        self.await_arrival(1, "old63")
        self.assertEqual(count_notices(), 0)
        self.cluster.stop_for_restart(1)
        for number in range(65):
            self.send_paced("other", f"new{number}")
        self.cluster.start(1)
        self.await_arrival(1, "new64")
        self.assertEqual(count_notices(), 1)
        self.assertIn('"events_missed"', self.cluster.run(1, "-o", "json", "events", "-n", "999"))

    def test_events_run_after_the_lamport_time_has_started_again(self):
        self.join_after_an_event(self.handler("plain"))
        for node in (1, 0):
            self.cluster.stop_for_restart(node)
        self.cluster.start(0)
        wait_for("n1 sends", lambda: self.cluster.attempt(
            0, "event", "deploy", "missed").returncode == 0)
        self.cluster.start(1)
        self.await_run("plain", "missed")
        self.assert_runs("plain", ["missed"])

    def test_a_start_that_reaches_nobody_is_not_the_first_join(self):
        self.cluster.init(0)
        self.enroll(1, self.handler("plain"))
        self.cluster.stop_for_restart(0)
        self.cluster.start(1)
        self.cluster.kill(1)
        self.cluster.start(0)
        self.send("old")
        self.cluster.start(1)
        self.await_arrival(1, "old")
        self.assert_runs("plain", [])

    def test_a_damaged_record_runs_no_old_event(self):
        self.join_after_an_event(self.handler("plain"))
        self.cluster.stop_for_restart(1)
        (self.cluster.home(1) / "state/handled-events").write_text("")
        self.cluster.start(1)
        wait_for("n2 skips the replay", lambda: "handler_replay_skipped" in self.cluster.log(1))
        self.assert_runs("plain", [])
        self.assertIn("node_events_missed", self.cluster.log(1))

    def test_a_host_that_was_reset_is_new(self):
        self.join_after_an_event(self.handler("plain"))
        self.assert_runs("plain", [])
        self.cluster.local(1, "--config", self.cluster.config(1), "reset", "--yes")
        wait_for("n2 exits", lambda: self.cluster.exit_code(1) is not None)
        self.send("between")
        self.enroll(1, self.handler("again"))
        self.cluster.start(1)
        self.await_arrival(1, "between")
        self.assert_runs("again", [])

    def test_the_first_host_catches_up(self):
        self.cluster.init(0, start=False)
        self.configure(0, self.handler("plain"))
        self.cluster.start(0)
        self.enroll(1)
        self.cluster.kill(0)
        self.cluster.start(1)
        wait_for("n2 sends", lambda: self.cluster.attempt(
            1, "event", "deploy", "missed").returncode == 0)
        self.cluster.start(0)
        self.await_run("plain", "missed")

    def test_a_host_without_contacts_joins_when_a_member_dials_it(self):
        for node in (0, 1):
            self.cluster.create(node)
        self.configure(1, self.handler("plain"))
        for node in (0, 1):
            self.cluster.start(node)
        self.send("old")
        self.cluster.run(1, "event", "deploy", "own")
        host = self.cluster.host(1)
        call_api(self.cluster.socket_path(0), "join",
                 {"contacts": [f"{host.address}:{host.port}"]})
        self.await_arrival(1, "old")
        self.assert_runs("plain", ["own"])


class FailingDisk(HandlerCase):
    def test_a_payload_whose_flush_fails_does_not_stay_in_the_file(self):
        self.cluster.init(0, start=False)
        self.configure(0, self.handler("slow"), self.handler("quick"))
        (self.folder / "slow.hold").touch()
        queue = self.cluster.home(0) / "state/handled-events.queue"
        self.cluster.spawn(self.cluster.name(0), [
            "strace", "-D", "-f", "-o", os.devnull, "-P", str(queue), "-e", "trace=fdatasync",
            "-e", "inject=fdatasync:error=EIO", *self.cluster.argv(0)])
        wait_for("n1 answers", lambda: self.cluster.alive(0), details=self.cluster.log_tails)
        sizes = []
        for payload in ("v1", "v2", "v3"):
            self.send(payload)
            self.await_run("quick", payload)
            sizes.append(queue.stat().st_size if queue.exists() else 0)
        wait_for("a flush fails", lambda: "handled_events_not_written" in self.cluster.log(0))
        wait_for("only v2 is stored", lambda: queue.stat().st_size == sizes[1])
        (self.folder / "slow.hold").unlink()
        self.assert_runs("slow", ["v1", "v2", "v3"])


class Scripts(HandlerCase):
    def test_config_check_and_a_run_name_the_fault_of_a_script(self):
        self.cluster.init(0, start=False)
        for name, text in ("crlf", b"#!/bin/sh\r\ntrue\r\n"), ("bare", b"true\n"):
            (self.folder / name).write_bytes(text)
            (self.folder / name).chmod(0o755)
        self.configure(0, f'[[handler]]\non = "user_event"\nrun = ["{self.folder}/crlf"]\n',
                       '[[service]]\nname = "web"\nport = 1\n'
                       f'check = {{ run = ["{self.folder}/bare"] }}\n')
        faults = "crlf: the script has CRLF line ends", "bare: the script has no #! line"
        checked = self.cluster.local(0, "--config", self.cluster.config(0), "config", "check",
                                     with_stderr=True)
        for fault in faults:
            self.assertIn(fault, " ".join(checked.split()))
        self.assertNotIn("warning default:", checked)
        self.cluster.start(0)
        self.send_paced("deploy", "v1")
        for fault, command in zip(faults, (["status"], ["services", "local"])):
            def shown():
                return self.cluster.attempt(0, "-o", "json", *command).stdout

            wait_for(fault, lambda: fault in shown(), details=shown)


if __name__ == "__main__":
    unittest.main()
