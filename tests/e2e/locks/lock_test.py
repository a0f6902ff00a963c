#!/usr/bin/env python3
"""Tests `sotto lock` and the Python client's locks against three real daemons on loopback.

  tests/e2e/locks/lock_test.py      needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import base64
import calendar
import grp
import hmac
import json
import os
import pathlib
import pty
import re
import signal
import socket
import subprocess
import sys
import time
import unittest
import urllib.request

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, free_port, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client, SottoError  # noqa: E402

NAMES = ("a", "b", "c")
VIP = ROOT / "docs/examples/vip"
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().split(") ")[-1][0] != "Z"
    except OSError:
        return False


def start_nodes(cluster):
    cluster.add("a")
    seed = cluster.data("a", "members")[0]["addresses"][0]
    for name in NAMES[1:]:
        cluster.add(name, "--join", seed)
    cluster.wait_for_members()


class WaitingTest(unittest.TestCase):
    def expect(self, condition):
        wait_for("the condition", condition, interval_s=0.1, details=self.cluster.log_tails)


class LockTest(WaitingTest):
    @classmethod
    def setUpClass(cls):
        directory = temporary_directory()
        cls.addClassCleanup(directory.cleanup)
        cls.folder = pathlib.Path(directory.name)
        cls.cluster = Cluster(directory.name, profile="local")
        cls.addClassCleanup(cls.cluster.close)
        start_nodes(cls.cluster)
        cls.before_voters = cls.cluster.attempt("a", "lock", "job", "--", "true")
        cls.files_before_voters = list(cls.folder.glob("*/state/leases"))
        cls.cluster.run("a", "lock", "voters", "set", *NAMES)

    def sotto(self, node, *words, under=()):
        return self.cluster.execute([*under, *self.cluster.cli(node, *words)])

    def hold(self, node, name, script="", ttl="20s", options=()):
        """Returns the wrapper, and the ID of a process that its command has started."""
        script += "timeout 600 sh -c 'echo $$; exec sleep 600'; true"  # in another process group
        wrapper = subprocess.Popen(
            self.cluster.cli(node, "lock", name, "--ttl", ttl, "--grace", "0.5s", *options,
                             "--", "sh", "-c", script),
            env=self.cluster.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(wrapper.communicate)
        self.addCleanup(wrapper.kill)
        return wrapper, int(wrapper.stdout.readline())

    def client(self, node):
        return Client(self.cluster.socket_path(node), LIMIT_S)

    def holders(self):
        return {lease["name"]: lease["member"] for lease in self.client("a").leases()["leases"]}

    def findings(self, node):
        return json.dumps(self.client(node).call("GET", "/v1/status"))

    def test_without_voters_it_fails_and_stores_nothing(self):
        self.assertEqual(self.before_voters.returncode, 5)
        self.assertIn("LOCK_NO_VOTERS", self.before_voters.stderr)
        self.assertEqual(self.files_before_voters, [])

    def test_a_first_token_is_the_seconds_since_2026(self):
        epoch = calendar.timegm((2026, 1, 1, 0, 0, 0))
        before = int(time.time()) - epoch
        with self.client("c").lock("first") as lease:
            self.assertIn(lease.token, range(before, int(time.time()) - epoch + 1))

    def test_the_command_gets_its_words_and_a_rising_token(self):
        words = ["[a,b]", "--help", "--", "", "ls"]
        script = 'printf "%s|" "$SOTTO_LOCK_NAME" "$SOTTO_LOCK_TOKEN" "$@"; exit 42'
        tokens = []
        for node in NAMES:
            done = self.sotto(node, "lock", "words", "--", "sh", "-c", script, "sh", *words)
            name, token, *rest = done.stdout.split("|")
            self.assertEqual((done.returncode, name, rest), (42, "words", [*words, ""]))
            tokens.append(int(token))
        self.assertEqual(tokens, sorted(set(tokens)))

    def test_bad_commands_are_refused(self):
        for words, code in ((["job"], 2), (["job", "true"], 2), (["job", "--"], 2),
                            (["job", "--ttl", "1s", "--", "true"], 2),
                            (["job", "--grace", "6s", "--", "true"], 2),
                            (["job", "--if-held", "0", "--", "true"], 2),
                            (["job", "--every", "29s", "--", "true"], 2),
                            (["job", "--every", "1m", "--ttl", "35s", "--", "true"], 2),
                            (["job", "--every", "1m", "--wait", "1s", "--", "true"], 2),
                            (["job", "--preempt-after", "1s", "--", "true"], 2),
                            (["a b", "--", "true"], 1), (["voters", "set", "a", "b"], 1),
                            (["voters", "reset", "a"], 2), (["missing", "--", "/missing"], 127)):
            with self.subTest(words):
                self.assertEqual(self.sotto("a", "lock", *words).returncode, code)
        self.expect(lambda: "missing" not in self.holders())

    def test_a_held_lock_is_listed_and_sigterm_releases_it(self):
        wrapper, child = self.hold("b", "held", ttl="60s")
        self.assertRegex(self.sotto("c", "lock", "ls").stdout, r"held +b +\d+ +60s +held")
        refused = self.sotto("c", "lock", "held", "--no-wait", "--", "true")
        self.assertEqual(refused.returncode, 75)
        self.assertIn("held by b", refused.stderr)
        wrapper.terminate()
        self.assertEqual(wrapper.wait(LIMIT_S), 128 + signal.SIGTERM)
        self.assertFalse(is_running(child))
        after = self.sotto("c", "lock", "held", "--wait", "20s", "--", "true")
        self.assertEqual(after.returncode, 0)

    def test_children_may_finish_and_stopped_ones_are_named(self):
        for options in (("--ttl", "60s"), ("--grace", "0.1s", "--wait-for-children")):
            done = self.sotto("a", "lock", "child", "--quiet", *options, "--", "sh", "-c",
                              "(sleep 0.5; echo whole) & exit 3")
            self.assertEqual((done.returncode, done.stdout, done.stderr), (3, "whole\n", ""))
        done = self.sotto("a", "lock", "child", "--quiet", "--", "sh", "-c", "sleep 600 & echo $!")
        self.assertEqual(done.returncode, 0)
        self.assertIn(f"outlived the command: sleep ({int(done.stdout)})", done.stderr)

    def test_a_lease_for_a_client_that_has_gone_is_released(self):
        body = '{"name":"abandoned","ttl_s":60,"wait_s":30}'
        wrapper, _ = self.hold("b", "abandoned")
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(self.cluster.socket_path("a"))
            client.sendall(f"POST /v1/leases/acquire HTTP/1.1\r\nHost: sotto\r\n"
                           f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        wrapper.terminate()
        self.expect(lambda: len(re.findall(r"lock.released.*abandoned",
                                           self.sotto("a", "events").stdout)) >= 2)
        self.expect(lambda: "abandoned" not in self.holders())

    def test_a_suspended_command_is_resumed(self):
        done = self.sotto("a", "lock", "editor", "--", "sh", "-c", "kill -STOP 0; exit 9")
        self.assertEqual(done.returncode, 9)

    def test_a_finished_job_keeps_its_lock_and_the_loser_is_silent(self):
        wrapper, shell = self.hold("a", "cron", "echo $$; exit 6; ", "20s",
                                   ("--hold-at-least", "1h"))
        self.expect(lambda: not is_running(shell))
        done = self.sotto("b", "lock", "cron", "--no-wait", "--if-held", "9", "--", "echo", "ran")
        self.assertEqual((done.returncode, done.stdout, done.stderr), (9, "", ""))
        wrapper.terminate()
        self.assertEqual(wrapper.wait(LIMIT_S), 6)
        self.assertIn("cron", self.holders())
        self.assertIn("another node may run the command again", wrapper.stderr.read())

    def test_a_drain_stops_the_command_and_shows_in_events(self):
        self.sotto("b", "services", "add", "db", "5432")
        options = ("--while-service", "db", "--if-lost", "70", "--notify",
                   'echo "<$SOTTO_LOCK_STATE>" >&2')
        wrapper, child = self.hold("b", "drained", options=options)
        self.sotto("b", "services", "drain", "db")
        self.assertEqual(wrapper.wait(LIMIT_S), 70)
        self.assertFalse(is_running(child))
        self.assertRegex(wrapper.stderr.read(), "(?s)<holder>.*<stopped>")
        self.expect(lambda: re.search("(?s)lock_acquired +b +- +lock drained.*"
                                      "lock_released +b +- +lock drained",
                                      self.sotto("c", "events").stdout))
        done = self.sotto("b", "lock", "drained", "--no-wait", *options, "--", "true")
        self.assertEqual(done.returncode, 75)
        self.assertIn("service db is draining", done.stderr)

    def test_an_application_can_follow_a_service_of_the_operator(self):
        cluster = self.new_cluster("application")
        app_socket = f"{cluster.folder}/app/app.sock"
        os.mkdir(os.path.dirname(app_socket), 0o750)
        drop_ins = pathlib.Path(cluster.folder, "x", "conf.d")
        drop_ins.mkdir(parents=True)
        (drop_ins / "app.toml").write_text(f'[admin]\napp_socket = "{app_socket}"\n'
                                           f'app_group = "{grp.getgrgid(os.getegid()).gr_name}"\n')
        cluster.add("x")
        cluster.run("x", "lock", "voters", "set", "x")
        cluster.run("x", "services", "add", "db", "5432")
        lock = ("--target", f"unix:{app_socket}", "lock", "job", "--while-service", "db")
        cluster.local("x", *lock, "--wait", "20s", "--", "true")
        cluster.run("x", "services", "drain", "--all")
        with self.assertRaisesRegex(AssertionError, "service db is draining"):
            cluster.local("x", *lock, "--no-wait", "--", "true")

    def test_a_holder_yields_to_a_higher_priority(self):
        wrapper, child = self.hold("a", "ranked", "", "5s",
                                   ("--priority", "1", "--preempt-after", "0.1s"))
        self.hold("b", "ranked", options=("--priority", "2"))
        self.assertFalse(is_running(child))
        self.assertEqual(wrapper.wait(LIMIT_S), 75)
        self.assertIn("priority 2 is waiting", wrapper.stderr.read())

    def test_waiters_and_streams_leave_room_for_other_commands(self):
        cluster = self.new_cluster("crowded")
        cluster.add("x")
        cluster.run("x", "lock", "voters", "set", "x")
        body = json.dumps({"name": "job", "ttl_s": 60, "wait_s": 60})
        waiter = (f"POST /v1/leases/acquire HTTP/1.1\r\nHost: s\r\nContent-Length: {len(body)}\r\n"
                  f"Content-Type: application/json\r\n\r\n{body}")
        for request in ["GET /v1/stream HTTP/1.1\r\nHost: s\r\n\r\n"] * 40 + [waiter] * 250:
            connection = self.enterContext(socket.socket(socket.AF_UNIX))
            connection.connect(cluster.socket_path("x"))
            connection.sendall(request.encode())
            self.assertEqual(len(Client(cluster.socket_path("x"), LIMIT_S).members()), 1)
        self.assertIn(b"API_BUSY", connection.recv(9000))
        self.assertRegex(cluster.run("x", "lock", "ls"), "job +x")
        self.assertIn("x\tunhandled", cluster.attempt("x", "-o", "tsv", "query", "load").stdout)

    def test_a_killed_command_is_not_released(self):
        done = self.sotto("a", "lock", "crashed", "--ttl", "20s", "--", "sh", "-c", "kill -9 $$")
        self.assertEqual(done.returncode, 128 + signal.SIGKILL)
        self.assertIn("crashed", self.holders())

    def test_the_watchdog_stops_the_group_of_a_frozen_or_killed_wrapper(self):
        for number in (signal.SIGSTOP, signal.SIGKILL):
            wrapper, child = self.hold("a", number.name, "trap '' TERM; ", ttl="3s")
            wrapper.send_signal(number)
            with self.client("b").lock(number.name, wait=LIMIT_S):
                self.assertFalse(is_running(child))
            wrapper.send_signal(signal.SIGCONT)
            self.assertEqual(wrapper.wait(LIMIT_S), 75 if number == signal.SIGSTOP else -9)

    def test_the_wrapper_stops_the_group_of_a_killed_watchdog(self):
        wrapper, child = self.hold("a", "unguarded")
        children = pathlib.Path(f"/proc/{wrapper.pid}/task/{wrapper.pid}/children").read_text()
        self.assertNotIn(b"sotto", pathlib.Path(f"/proc/{int(children)}/cmdline").read_bytes())
        os.kill(int(children), signal.SIGKILL)
        self.assertEqual(wrapper.wait(LIMIT_S), 128 + signal.SIGKILL)
        self.expect(lambda: not is_running(child))

    def test_the_address_script_refuses_a_short_grace_period(self):
        script = VIP / "hold-address"
        done = self.sotto("a", "lock", "vip", "--", script, "192.0.2.1/32", "no-such-device")
        self.assertEqual(done.returncode, 2)
        self.assertIn("--grace 3s", done.stderr)

    @needs_root
    def test_the_address_script_gives_up_a_device_without_a_carrier(self):
        done = self.sotto("a", "lock", "carrier", "--grace", "3s", "--", VIP / "hold-address",
                          "192.0.2.1/32", "lo", under=("unshare", "--net"))
        self.assertEqual(done.returncode, 1)
        self.assertIn("lo has no carrier", done.stderr)

    @needs_root
    def test_the_address_script_holds_and_announces_an_ipv6_address(self):
        script = """
            mount -t tmpfs none /run
            ip netns add router
            ip link add eth0 address 02:00:00:00:00:02 up type veth peer name eth0 netns router
            ip -n router link set eth0 up
            ip address add fd09::1/64 dev eth0 nodad
            ip -n router neighbour add fd09::100 lladdr 02:00:00:00:00:01 dev eth0 nud stale
            "$0" fd09::100/64 eth0 &
            until ip -n router neighbour show fd09::100 | grep -q 00:02 &&
                  ip address show to fd09::100 -tentative | grep -q inet6; do
              kill -0 $!
              sleep 0.1
            done
            kill $!
            wait $!"""
        done = self.sotto("a", "lock", "ipv6", "--grace", "3s", "--", "unshare", "--net", "--mount",
                          "sh", "-ec", script, VIP / "hold-address")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_unit_works_with_any_prefix_and_states_its_restart_limit(self):
        unit = (VIP / "sotto-vip.service").read_text()
        ttl, grace = re.findall(r"(?m)^ExecStart=sotto lock vip --ttl (\d+)s --grace (\d+)s",
                                unit)[0]
        stated = re.findall(r"takes less than ([\d.]+) s", unit)[0]
        self.assertLessEqual(float(stated), 0.78 * int(ttl) - int(grace) - 0.1)

    @needs_root
    def test_it_refuses_to_run_if_proc_does_not_list_children(self):
        hidden = ("unshare", "--mount", "sh", "-c",
                  'mount -t tmpfs none /proc/$$/task/$$ && exec "$@"', "sh")
        done = self.sotto("a", "lock", "blind", "--", "echo", "ran", under=hidden)
        self.assertEqual((done.returncode, done.stdout), (126, ""))
        self.assertIn("children is missing", done.stderr)

    @needs_root
    def test_the_lock_is_held_while_a_process_survives_sigkill(self):
        script = "(setpriv --reuid=65534 sh -c 'echo $$; exec sleep 60' &) | head -1"
        with subprocess.Popen(
                ["setpriv", "--bounding-set=-kill", "--inh-caps=-kill",
                 *self.cluster.cli("a", "lock", "survivor", "--grace", "0.1s",
                                   "--", "sh", "-c", script)],
                env=self.cluster.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                text=True) as wrapper:
            survivor = int(wrapper.stdout.readline())
            try:
                self.assertIn("Acquired", wrapper.stderr.readline())
                self.assertIn(f"warning: cannot stop process {survivor}", wrapper.stderr.readline())
                left = [10.0]

                def is_renewed():
                    left.extend(lease["remaining_s"] for lease in
                                self.client("a").leases()["leases"] if lease["name"] == "survivor")
                    return left[-1] > min(left) + 1
                self.expect(is_renewed)
            finally:
                os.kill(survivor, signal.SIGKILL)
            self.assertEqual(wrapper.wait(LIMIT_S), 0)

    def test_sigtstp_is_refused_and_sigint_ends_the_wrapper_by_that_signal(self):
        self.addCleanup(signal.signal, signal.SIGINT,
                        signal.signal(signal.SIGINT, signal.default_int_handler))
        self.addCleanup(signal.signal, signal.SIGTSTP,
                        signal.signal(signal.SIGTSTP, signal.SIG_DFL))
        wrapper, _ = self.hold("a", "keys")
        wrapper.send_signal(signal.SIGTSTP)
        self.assertIn("Acquired", wrapper.stderr.readline())
        self.assertIn("Not suspended", wrapper.stderr.readline())
        wrapper.send_signal(signal.SIGINT)
        self.assertEqual(wrapper.wait(LIMIT_S), -signal.SIGINT)
        self.expect(lambda: "keys" not in self.holders())

    def test_sigusr1_is_forwarded_and_is_not_a_request_to_stop(self):
        wrapper, child = self.hold("a", "rotated", ttl="60s")
        wrapper.send_signal(signal.SIGUSR1)
        self.assertEqual(wrapper.wait(LIMIT_S), 128 + signal.SIGUSR1)
        self.assertFalse(is_running(child))
        self.assertIn("rotated", self.holders())

    def test_a_closed_stderr_does_not_end_the_wrapper(self):
        reader, writer = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, writer)
        done = subprocess.run(self.cluster.cli("a", "lock", "pipe", "--", "sh", "-c", "exit 7"),
                              env=self.cluster.environment, stderr=writer, timeout=LIMIT_S,
                              check=False)
        self.assertEqual(done.returncode, 7)

    def test_only_a_foreground_command_reads_the_terminal(self):
        argv = self.cluster.cli("a", "lock", "terminal", "--", "test", "-t", "0")
        for script, code in (('"$@"', 0), ('"$@" & wait $!', 1)):
            ends = pty.openpty()
            for end in ends:
                self.addCleanup(os.close, end)
            shell = ["setsid", "--wait", "--ctty", "bash", "-mc", script, "sh", *argv]
            done = subprocess.run(shell, env=self.cluster.environment, stdin=ends[1],
                                  stderr=ends[1], timeout=LIMIT_S, check=False)
            self.assertEqual(done.returncode, code)

    def test_a_limited_wait_also_waits_for_the_daemon(self):
        done = self.sotto("not-started", "lock", "job", "--wait", "0.3s", "--", "true")
        self.assertEqual(done.returncode, 75)
        self.assertIn("DAEMON_UNREACHABLE", done.stderr)

    def new_cluster(self, name):
        (self.folder / name).mkdir()
        return self.enterContext(Cluster(str(self.folder / name), profile="local"))

    def test_a_node_that_has_not_reached_its_cluster_waits(self):
        cluster = self.new_cluster("cut-off")
        cluster.add("x")
        seed = Client(cluster.socket_path("x")).members()[0]["addresses"][0]
        cluster.processes["x"].send_signal(signal.SIGSTOP)
        cluster.add("y", "--join", seed)
        lock = ("y", "lock")
        with self.assertRaisesRegex(AssertionError, "ls: exit 3"):
            cluster.run(*lock, "ls")
        with self.assertRaisesRegex(AssertionError, "(?s): exit 75.*has not reached its cluster"):
            cluster.run(*lock, "job", "--no-wait", "--", "true")

    def test_python_waits_through_a_restart_of_the_daemon(self):
        cluster = self.new_cluster("restarted")
        cluster.add("x")
        cluster.run("x", "lock", "voters", "set", "x")
        client, calls = Client(cluster.socket_path("x"), LIMIT_S), []
        first = client.call("POST", "/v1/leases/acquire", {"name": "job", "ttl_s": 3})
        real_open = client._open

        def open_during_restart(*arguments):
            calls.append(arguments)
            if len(calls) == 2:
                cluster.kill("x")
            if len(calls) == 4:
                cluster.start("x")
            return real_open(*arguments)
        client._open = open_during_restart
        with client.lock("job", wait=LIMIT_S) as lease:
            self.assertGreater(lease.token, first["data"]["token"])

    def test_a_restarted_voter_reports_no_new_holder(self):
        cluster = self.new_cluster("same-holder")
        start_nodes(cluster)
        cluster.run("a", "lock", "voters", "set", *NAMES)
        address = f"127.0.0.1:{free_port()}"

        def metrics():
            with urllib.request.urlopen(f"http://{address}/metrics", timeout=LIMIT_S) as response:
                return response.read().decode()

        def lock_events():
            return [event["event"] for event in cluster.data("a", "events")
                    if event["event"].startswith("lock_")]
        with Client(cluster.socket_path("b"), LIMIT_S).lock("job", ttl=6, wait=LIMIT_S):
            self.expect(lambda: lock_events() == ["lock_acquired"])
            cluster.stop_for_restart("a")
            cluster.host("a").settings["http.bind"] = address
            cluster.start("a")
            self.expect(lambda: 'sotto_lock_held{lock="job"} 1' in metrics())
            self.assertIn('acquisitions_total{lock="job"} 0', metrics())
        self.expect(lambda: "lock_released" in lock_events())
        self.assertEqual(lock_events(), ["lock_released"])

    def test_a_restored_only_voter_needs_a_reset(self):
        alone = self.new_cluster("alone")
        alone.add("x")
        lock = ("x", "lock")
        alone.run(*lock, "voters", "set", "x")
        os.truncate(self.folder / "alone/x/state/lock-voters", 3)  # a backup must still have it
        alone.local("x", "--config", "x/sottod.toml", "backup", "x.backup")
        alone.kill("x")
        alone.local("x", "restore", "x.backup", "--dir", "y", "--no-start")
        (self.folder / "alone/x/state").rename(self.folder / "alone/lost")
        (self.folder / "alone/y/state").rename(self.folder / "alone/x/state")
        alone.start("x")
        self.expect(lambda: "LOCK_RESET_NEEDED" in
                    json.dumps(Client(alone.socket_path("x")).call("GET", "/v1/status")))
        with self.assertRaisesRegex(AssertionError, "(?s)ls: exit 3.*LOCK_RESET_NEEDED"):
            alone.run(*lock, "ls")
        with self.assertRaisesRegex(AssertionError, "LOCK_RESET_NEEDED"):
            alone.run(*lock, "job", "--", "true")
        with self.assertRaisesRegex(AssertionError, "LOCK_RESET_NEEDED"):
            alone.run(*lock, "voters", "set", "x")
        self.assertIn("no new lease for the next 60 s",
                      alone.run(*lock, "voters", "reset", "x", "--token-floor", "500", "--yes",
                                with_stderr=True))
        with self.assertRaisesRegex(AssertionError, "LOCK_HELD"):
            alone.run(*lock, "job", "--no-wait", "--", "true")
        with self.assertRaisesRegex(AssertionError, "(?s): exit 75.*former voters"):
            alone.run(*lock, "job", "--no-wait", "--if-held", "0", "--", "true")

    def test_python_renews_and_notices_a_loss(self):
        with self.client("c").lock("python", ttl=4) as lease:
            self.expect(lambda: lease.remaining() < 3.4)
            self.expect(lambda: lease.remaining() > 3.4)
            with self.assertRaisesRegex(SottoError, "LOCK_HELD"):
                with self.client("a").lock("python", wait=0):
                    pass
            self.cluster.processes["c"].send_signal(signal.SIGSTOP)
            try:
                with self.client("a").lock("python", wait=LIMIT_S) as later:
                    self.assertFalse(lease.valid())
                    self.assertGreater(later.token, lease.token)
            finally:
                self.cluster.processes["c"].send_signal(signal.SIGCONT)
        self.assertFalse(later.valid())

    def test_python_keeps_a_lease_from_a_forked_child(self) -> None:
        with self.client("c").lock("forked", ttl=60) as lease:
            if (child := os.fork()) == 0:
                try:
                    was_valid = lease.valid()
                    lease.release()
                    os._exit(int(was_valid))
                finally:
                    os._exit(2)
            self.assertEqual(os.waitpid(child, 0)[1], 0)
            self.assertTrue(lease.valid())
            self.client("c").call("POST", "/v1/leases/renew", {"handle": lease._handle})

    def test_python_ends_a_lease_that_sottod_reports_as_lost(self) -> None:
        client = self.client("c")
        with client.lock("lost", ttl=4) as lease:
            client.call("POST", "/v1/leases/release", {"handle": lease._handle})
            lease._deadline = float("inf")  # so that it cannot simply expire
            self.expect(lambda: not lease.valid())

    def test_a_handle_works_only_at_its_node_and_until_its_release(self):
        granted = self.client("a").call("POST", "/v1/leases/acquire", {"name": "http"})["data"]
        body = {"handle": granted["handle"]}
        with self.assertRaisesRegex(SottoError, "API_BAD_REQUEST"):
            self.client("b").call("POST", "/v1/leases/renew", body)
        name, holder, token, rest = granted["handle"].split(":", 3)
        with self.assertRaisesRegex(SottoError, "API_BAD_REQUEST"):
            self.client("a").call("POST", "/v1/leases/renew",
                                  {"handle": f"{name}:{holder}:{int(token) + 1}:{rest}"})
        # The handle's tag is HKDF-SHA256. Its key is field 10 of the stored state.
        stored = (self.folder / "a/state/leases").read_text().split("\n")[1]
        secret = re.findall(rb"(?s)\x52\x20(.{32})(?:\x5a|\Z)", base64.b64decode(stored))[-1]
        key = hmac.digest(bytes(32), secret, "sha256")
        earlier_boot = granted["handle"].rsplit(":", 2)[0] + ":1"
        earlier_boot += ":" + hmac.digest(key, earlier_boot.encode() + b"\1", "sha256")[:16].hex()
        with self.assertRaisesRegex(SottoError, "LOCK_LOST"):
            self.client("a").call("POST", "/v1/leases/renew", {"handle": earlier_boot})
        self.client("a").call("POST", "/v1/leases/release", body)
        with self.assertRaisesRegex(SottoError, "LOCK_LOST"):
            self.client("a").call("POST", "/v1/leases/renew", body)

    def test_a_voter_with_a_damaged_file_gets_its_vote_back(self):
        # In the shared cluster, the change of voters would wait for the leases of other cases.
        self.cluster = self.new_cluster("damaged")
        start_nodes(self.cluster)
        self.cluster.run("a", "lock", "voters", "set", *NAMES)
        wrapper, _ = self.hold("b", "kept")
        backup = self.folder / "c.backup"
        self.cluster.local("c", "--config", "c/sottod.toml", "backup", str(backup))
        self.assertIn(b"node.state", backup.read_bytes())
        self.assertNotIn(b"sotto-leases", backup.read_bytes())
        self.cluster.kill("c")
        os.truncate(self.cluster.home("c") / "state/leases", 30)
        self.cluster.start("c")
        self.expect(lambda: "lock_state_lost" in self.cluster.log("c"))
        self.expect(lambda: {v["state"] for v in self.client("a").leases()["voters"]} == {"voting"})
        self.expect(lambda: "LOCK_VOTER_DOWN" not in self.findings("a"))
        self.expect(lambda: self.cluster.log("a").count("lock_voters_changed") > 1)
        self.assertIsNone(wrapper.poll())
        self.assertEqual(self.holders()["kept"], "b")


class VoterRemovalTest(WaitingTest):
    """Three voters that were set up with `sotto init` and `sotto join`."""

    def setUp(self):
        folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(Cluster(folder, profile="local"))
        self.cluster.init("a")
        for name in NAMES[1:]:
            self.join(name)
        self.cluster.wait_for_members()
        self.on("a", "lock", "voters", "set", *NAMES)

    def on(self, name, *words):
        return self.cluster.run(name, "--config", self.cluster.config(name), "--yes", *words,
                                with_stderr=True)

    def join(self, name):
        return self.cluster.join(name, self.cluster.invite("a", name, "--yes"))

    def hold(self, name):
        wrapper = subprocess.Popen(
            self.cluster.cli(name, "lock", "job", "--ttl", "5s", "--", "sh", "-c",
                             "trap '' TERM; echo $$; exec sleep 600"),
            env=self.cluster.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(wrapper.communicate)
        self.addCleanup(wrapper.kill)
        return wrapper, int(wrapper.stdout.readline())

    def status(self):
        return json.dumps(Client(self.cluster.socket_path("a"), LIMIT_S).call("GET", "/v1/status"))

    def voters(self):
        voters = Client(self.cluster.socket_path("a"), LIMIT_S).leases()["voters"]
        return [voter["state"] for voter in voters]

    def test_an_evicted_voter_loses_its_lock_and_votes_again_after_a_rejoin(self):
        wrapper, child = self.hold("c")
        self.assertIn("c is a lock voter", self.on("a", "evict", "c"))
        with Client(self.cluster.socket_path("b"), LIMIT_S).lock("job", wait=LIMIT_S):
            self.assertFalse(is_running(child))
        self.assertEqual(wrapper.wait(LIMIT_S), 75)
        self.assertIn("no majority of the lock voters", wrapper.stderr.read())

        self.cluster.kill("c")
        self.assertIn("this host is a lock voter", self.join("c"))
        self.expect(lambda: self.voters() == ["voting"] * 3)

    def test_a_second_run_of_the_setup_changes_nothing(self):
        for name in NAMES[1:]:
            token = self.cluster.invite("a", name)
            output = self.cluster.join(name, token, start=False)
            self.assertIn("Nothing was changed", output)
            self.assertRegex(output, "warning: .*--rejoin")
        self.assertFalse(self.cluster.data("a", "lock", "voters", "set", *NAMES)["changed"])
        for command in ("issuer add b", "services add web 80", "services add web 81",
                        "state set k v", "tags set --temporary k=v", "tags set k=v",
                        "tags set k=w", "lock voters set a"):
            for changed in (True, False):
                output = json.loads(self.cluster.run("a", "-o", "json", *command.split()))
                self.assertIs((output | output["data"])["changed"], changed, command)

    def test_no_command_stops_a_held_lock_without_consent(self):
        self.cluster.kill("c")
        self.hold("a")
        refusal = "(?s)exit 5.*no majority without b.*Held locks: job.*--yes-stop-locks"
        for command in (lambda: self.on("b", "leave"), lambda: self.on("a", "evict", "b"),
                        lambda: self.cluster.local("b", "reset", "--dir", "b", "--yes")):
            self.assertRaisesRegex(AssertionError, refusal, command)
        self.on("a", "evict", "b", "--keep-key", "--yes-stop-locks")

    def test_no_rejoin_destroys_the_majority_without_consent(self):
        self.cluster.kill("c")
        token = self.cluster.invite("a", "b")
        refusal = "(?s)exit 5.*no majority without b.*--yes-stop-locks"
        self.assertRaisesRegex(AssertionError, refusal,
                               self.cluster.join, "b", token, "--rejoin", "--yes")
        self.cluster.kill("b")
        self.assertRaisesRegex(AssertionError, refusal, self.cluster.join, "b", token)
        self.cluster.start("b")
        self.cluster.wait_for_members("a", "b")
        self.on("a", "lock", "job", "--", "true")

    def test_a_teardown_only_warns_while_no_lock_is_in_use(self):
        self.cluster.kill("c")
        self.on("a", "lock", "job", "--", "true")
        self.assertRegex(self.cluster.local("b", "reset", "--dir", "b", "--yes", with_stderr=True),
                         "warning: .*No lock is held")
        self.expect(lambda: "LOCK_NO_MAJORITY" in self.status())
        self.cluster.local("a", "reset", "--dir", "a", "--yes")

    def test_an_eviction_that_strands_a_waiter_needs_consent(self):
        self.expect(lambda: self.voters() == ["voting"] * 3)
        for name in "bc":
            self.cluster.kill(name)
        (self.cluster.home("c") / "state/leases").unlink()
        self.cluster.start("c")
        self.expect(lambda: self.voters() == ["voting", "unreachable", "lost_state"])
        self.cluster.spawn("waiter", self.cluster.cli("c", "lock", "job", "--", "true"))
        self.expect(lambda: Client(self.cluster.socket_path("a"), LIMIT_S).leases().get("awaited"))
        self.assertRaisesRegex(AssertionError, "(?s)exit 5.*no majority without b.*is waiting",
                               self.on, "a", "evict", "b", "--keep-key")
        self.cluster.start("b")
        self.expect(lambda: self.voters() == ["voting"] * 3)

    def test_a_worker_needs_consent_to_become_the_only_voter(self):
        self.cluster.join("w", self.cluster.invite("a", "--group", "workers", "--valid", "1d",
                                                   "--ephemeral", "10m"))
        self.cluster.wait_for_members()
        command = ("w", "lock", "voters", "set", "w")
        self.assertRaisesRegex(AssertionError, "(?s)exit 5.*--allow-ephemeral", self.on, *command)
        self.assertIn("warning: most lock voters", self.on(*command, "--allow-ephemeral"))
        self.expect(lambda: "LOCK_VOTERS_EPHEMERAL" in self.status())

    def test_the_former_voters_can_stop_once_a_change_has_returned(self):
        wrapper, _ = self.hold("a")
        for voter in ("b", "a"):
            self.on("c", "lock", "voters", "set", voter)
        for name in NAMES[1:]:
            self.cluster.kill(name)
        client = Client(self.cluster.socket_path("a"), LIMIT_S)
        age = client.leases()["leases"][0]["age_s"]
        self.expect(lambda: client.leases()["leases"][0]["age_s"] > age + 5)
        self.assertIsNone(wrapper.poll())

    def test_a_lost_majority_shows_in_health_and_a_reset_needs_the_former_voters(self):
        self.assertIn("b is a lock voter", self.on("b", "leave"))
        self.assertIn("this host is a lock voter",
                      self.cluster.local("c", "reset", "--dir", "c", "--yes", "--yes-stop-locks",
                                         with_stderr=True))
        self.expect(lambda: "LOCK_NO_MAJORITY" in self.status())
        reset = ("lock", "voters", "reset", "a", "--token-floor", "9")
        self.on("a", "forget", "b")
        with self.assertRaisesRegex(AssertionError, "LOCK_MEMBER_.*: c does not answer"):
            self.on("a", *reset)
        self.on("a", *reset, "--gone", "c")
        self.expect(lambda: "lock_voters_reset" in self.cluster.log("a"))

    def test_a_reset_is_logged_after_every_list_was_lost(self):
        for name in NAMES:
            self.cluster.kill(name)
        for name in NAMES:
            pathlib.Path(self.cluster.folder, name, "state/leases").unlink()
            self.cluster.start(name)
        self.on("a", "wait", "--members", "3")
        self.assertRegex(self.status(), "LOCK_NO_MAJORITY|LOCK_RESET_NEEDED")
        self.on("a", "lock", "voters", "reset", "a", "--token-floor", "9")
        self.expect(lambda: "LOCK_HELD" in self.status())
        self.expect(lambda: "lock_voters_reset" in self.cluster.log("a"))


if __name__ == "__main__":
    unittest.main()
