#!/usr/bin/env python3
"""Tests `sotto lock` and the Python client's locks against three real daemons on loopback.

  tests/lease/lock_test.py      needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "cmd/python"))
from sotto_client import Client, SottoError  # noqa: E402
from sotto_client_test import LIMIT_S, Cluster, program  # noqa: E402

NAMES = ("a", "b", "c")


def is_running(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().split(") ")[-1][0] != "Z"
    except OSError:
        return False


class LockTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="sotto-lock-")
        cls.addClassCleanup(directory.cleanup)
        cls.folder = pathlib.Path(directory.name)
        cls.cluster = Cluster(directory.name)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.add("a")
        seed = Client(cls.cluster.path("a")).members()[0]["addresses"][0]
        for name in NAMES[1:]:
            cls.cluster.add(name, "--join", seed)
        for name in NAMES:
            cls.cluster.run("--target", f"unix:{cls.cluster.path(name)}", "wait", "--members", "3")
        cls.before_voters = cls.sotto("a", "lock", "job", "--", "true")
        cls.files_before_voters = list(cls.folder.glob("*/state/leases"))
        cls.cluster.run("--target", f"unix:{cls.cluster.path('a')}", "lock", "voters", "set",
                        *NAMES)

    @classmethod
    def argv(cls, node, *words):
        return [program("sotto"), "--target", f"unix:{cls.cluster.path(node)}", *words]

    @classmethod
    def sotto(cls, node, *words):
        return subprocess.run(cls.argv(node, *words), env=cls.cluster.clean, capture_output=True,
                              text=True, timeout=LIMIT_S, check=False, stdin=subprocess.DEVNULL)

    def hold(self, node, name, script="", ttl="20s"):
        """Returns the wrapper, and the ID of a process that its command has started."""
        script += "timeout 600 sh -c 'echo $$; exec sleep 600'; true"  # in another process group
        wrapper = subprocess.Popen(
            self.argv(node, "lock", name, "--ttl", ttl, "--grace", "0.5s", "--", "sh", "-c",
                      script),
            env=self.cluster.clean, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(wrapper.communicate)
        self.addCleanup(wrapper.kill)
        return wrapper, int(wrapper.stdout.readline())

    def expect(self, condition):
        deadline = time.monotonic() + LIMIT_S
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)

    def client(self, node):
        return Client(self.cluster.path(node), LIMIT_S)

    def holders(self):
        return {lease["name"]: lease["member"] for lease in self.client("a").leases()["leases"]}

    def findings(self, node):
        return json.dumps(self.client(node).call("GET", "/v1/status"))

    def test_without_voters_it_fails_and_stores_nothing(self):
        self.assertEqual(self.before_voters.returncode, 5)
        self.assertIn("LOCK_NO_VOTERS", self.before_voters.stderr)
        self.assertEqual(self.files_before_voters, [])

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

    def test_a_killed_command_is_not_released(self):
        done = self.sotto("a", "lock", "crashed", "--ttl", "60s", "--", "sh", "-c", "kill -9 $$")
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
        script = pathlib.Path(__file__).resolve().parents[2] / "docs/examples/vip/hold-address"
        done = self.sotto("a", "lock", "vip", "--", script, "192.0.2.1/32", "no-such-device")
        self.assertEqual(done.returncode, 2)
        self.assertIn("--grace 3s", done.stderr)

    def test_a_restored_only_voter_needs_a_reset(self):
        (self.folder / "alone").mkdir()
        alone = Cluster(str(self.folder / "alone"))
        self.addCleanup(alone.stop)
        alone.add("x")
        lock = ("--target", f"unix:{alone.path('x')}", "lock")
        alone.run(*lock, "voters", "set", "x")
        alone.run("--config", "x/sottod.toml", "backup", "x.backup")
        alone.kill("x")
        alone.run("restore", "x.backup", "--dir", "y", "--no-start")
        (self.folder / "alone/x/state").rename(self.folder / "alone/lost")
        (self.folder / "alone/y/state").rename(self.folder / "alone/x/state")
        alone.start("x")
        with self.assertRaisesRegex(AssertionError, "LOCK_RESET_NEEDED"):
            alone.run(*lock, "voters", "set", "x")
        self.assertIn("no new lease for the next 60 s",
                      alone.run(*lock, "voters", "reset", "x", "--token-floor", "500", "--yes"))
        with self.assertRaisesRegex(AssertionError, "LOCK_HELD"):
            alone.run(*lock, "job", "--no-wait", "--", "true")

    def test_python_renews_and_notices_a_loss(self):
        with self.client("c").lock("python", ttl=4) as lease:
            self.expect(lambda: lease.remaining() < 3.4)
            self.expect(lambda: lease.remaining() > 3.4)
            with self.assertRaisesRegex(SottoError, "LOCK_HELD"):
                with self.client("a").lock("python", wait=0):
                    pass
            self.cluster.daemons["c"].send_signal(signal.SIGSTOP)
            try:
                with self.client("a").lock("python", wait=LIMIT_S) as later:
                    self.assertFalse(lease.valid())
                    self.assertGreater(later.token, lease.token)
            finally:
                self.cluster.daemons["c"].send_signal(signal.SIGCONT)
        self.assertFalse(later.valid())

    def test_a_handle_works_only_at_its_node_and_until_its_release(self):
        granted = self.client("a").call("POST", "/v1/leases/acquire", {"name": "http"})["data"]
        body = {"handle": granted["handle"]}
        with self.assertRaisesRegex(SottoError, "API_BAD_REQUEST"):
            self.client("b").call("POST", "/v1/leases/renew", body)
        earlier_boot = granted["handle"].rsplit(":", 2)[0] + ":1"
        earlier_boot += f":{zlib.crc32(f'a:{earlier_boot}'.encode())}"
        with self.assertRaisesRegex(SottoError, "LOCK_LOST"):
            self.client("a").call("POST", "/v1/leases/renew", {"handle": earlier_boot})
        self.client("a").call("POST", "/v1/leases/release", body)
        with self.assertRaisesRegex(SottoError, "LOCK_LOST"):
            self.client("a").call("POST", "/v1/leases/renew", body)

    def test_a_voter_with_a_damaged_file_must_be_named_again(self):
        wrapper, _ = self.hold("b", "kept")
        backup = self.folder / "c.backup"
        self.cluster.run("--config", "c/sottod.toml", "backup", str(backup))
        self.assertIn(b"node.state", backup.read_bytes())
        self.assertNotIn(b"sotto-leases", backup.read_bytes())
        self.cluster.kill("c")
        os.truncate(self.folder / "c/state/leases", 30)
        self.cluster.start("c")
        self.expect(lambda: "c has lost its voter state" in self.findings("a"))
        self.assertRegex(self.sotto("a", "lock", "voters").stdout, r"c +lost_state")
        self.assertEqual(self.sotto("c", "lock", "voters", "set", *NAMES).returncode, 0)
        self.expect(lambda: {v["state"] for v in self.client("a").leases()["voters"]} == {"voting"})
        self.assertNotIn("LOCK_VOTER_DOWN", self.findings("a"))
        self.assertIsNone(wrapper.poll())
        self.assertEqual(self.holders()["kept"], "b")


if __name__ == "__main__":
    unittest.main()
