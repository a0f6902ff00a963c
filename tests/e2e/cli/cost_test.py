#!/usr/bin/python3
"""Warnings, prompts and strict requests for commands that do harm, on real daemons.

  tests/e2e/cli/cost_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import os
import pty
import subprocess
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, call_api, temporary_directory  # noqa: E402
from waiting import LIMIT_S, Failure, wait_for  # noqa: E402


class CostTest(unittest.TestCase):
    def setUp(self):
        folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(Cluster(folder, profile="local"))
        self.cluster.init("a")

    def join(self, names, *terms):
        for name in names:
            self.cluster.join(name, self.cluster.invite("a", *terms))
        self.cluster.wait_for_members()

    def api(self, route, body=None, node="a"):
        return call_api(self.cluster.socket_path(node), route, body)

    def expect_cost(self, query, *codes, node="a"):
        wait_for(f"{query} costs {codes}", lambda: codes == tuple(
            one["code"] for one in self.api(f"cost?{query}", node=node)), interval_s=0.1)

    def assert_refused(self, route, body, code, node="a"):
        with self.assertRaisesRegex(Failure, f"409.*CONFIRMATION_NEEDED.*{code}"):
            self.api(route, {**body, "strict": True}, node)

    def script(self, command):
        """The standard error of a command that must succeed without a terminal."""
        done = self.cluster.attempt("a", *command.split())
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def terminal(self, command, answer, code):
        """What a command prints on a terminal, where the user types `answer`."""
        ours, theirs = pty.openpty()
        for end in (ours, theirs):
            self.addCleanup(os.close, end)
        os.write(ours, f"{answer}\n".encode())
        done = subprocess.run(self.cluster.cli("a", *command.split()), cwd=self.cluster.folder,
                              env=self.cluster.environment, stdin=theirs, stdout=theirs,
                              stderr=theirs, timeout=LIMIT_S, check=False)
        os.write(theirs, b"<end>")
        output = b""
        while not output.endswith(b"<end>"):
            output += os.read(ours, 4096)
        self.assertEqual(done.returncode, code, output)
        return output.decode()

    def test_voters(self):
        self.join("bc")
        self.expect_cost("evict=b")
        self.assertNotIn("warning", self.terminal("lock voters set a b c", "n", 0))
        self.join("d")  # it has to fetch the list
        for node in "da":
            self.assert_refused("leases/voters", {"voters": ["a"]}, "LOCK_VOTER_DOWN", node)
        self.assertIn("tolerates no failure", self.terminal("lock voters set a", "n", 5))
        self.assertEqual(len(self.api("leases")["voters"]), 3)
        self.assertEqual(self.script("lock voters set a").count("warning: "), 1)
        self.assertNotIn("warnings",
                         self.api("leases/voters", {"voters": list("abc"), "strict": True}))
        self.expect_cost("evict=b", "LOCK_VOTER_DOWN")
        self.cluster.kill("c")
        self.assert_refused("evict", {"name": "b"}, "LOCK_NO_MAJORITY")
        self.assert_refused("leave", {}, "LOCK_NO_MAJORITY", node="b")
        self.script("lock job -- true")
        (warning,) = self.api("evict", {"name": "b"})["warnings"]
        self.assertEqual((warning["code"], warning["level"]), ("LOCK_NO_MAJORITY", "red"))

    def test_the_last_ca_key(self):
        def reset_warns():
            done = self.cluster.attempt("a", "reset", "--dir", str(self.cluster.home("a")))
            self.assertIn("CONFIRMATION_NEEDED", done.stderr)
            return "This host is the last issuer" in done.stderr

        self.expect_cost("leave=1")  # no cluster remains
        self.assertTrue(reset_warns())
        self.join("b")
        self.assertTrue(reset_warns())
        self.expect_cost("evict=a", "NO_ISSUER", node="b")
        self.assert_refused("leave", {}, "NO_ISSUER")
        self.assertRegex(self.terminal("leave", "n", 5), r"(?s)warning: a is the last.*\[y/N\]")
        self.script("issuer add b")
        self.expect_cost("leave=1")
        self.assertFalse(reset_warns())
        self.expect_cost("evict=b")
        self.assertNotIn("warnings", self.api("leave", {"strict": True}, "b"))
        self.expect_cost("leave=1")
        self.assertRegex(self.script("issuer remove --yes --yes-last-issuer"), r"warning.*\(b\)")

    def test_a_group_rule(self):
        self.join("w", "--group", "web", "--valid", "1d", "--allow", "service:web,lock:job")
        self.script("lock voters set a")
        self.script("services add other 81")
        self.cluster.run("w", "services", "add", "web", "80")
        self.api("leases/acquire", {"name": "job", "ttl_s": 60, "wait_s": 20}, "w")
        self.expect_cost("group=web&allow=none", "SERVICE_NOT_PUBLISHED", "LOCK_LOST")
        self.expect_cost("group=web&allow=service:w*,lock:job")
        self.expect_cost("group=batch&allow=none")
        for route, flag in (("invite", "--valid 1d"), ("groups", "--no-token")):
            self.assert_refused(route, {"group": "web", "allow": "none"}, "SERVICE_NOT_PUBLISHED")
            self.terminal(f"invite --group web {flag} --allow none", "n", 5)
        self.assertEqual(self.api("groups")[0]["allow"], "service:web,lock:job")
        self.assertIn("takes the lock job from w", self.terminal(
            "invite --group web --valid 1d --allow service:web --yes", "n", 0))
        self.assertRegex(self.script("invite --group web --valid 1d --allow service:Web"),
                         '^warning: .*service web from w.*"service:web"')

    def test_a_guessed_subcommand(self):
        for guess in ("invite ls", "invite revoke", "backup list", "event ls", "init help"):
            self.assertIn("[y/N]", self.terminal(guess, "n", 5))
        self.assertEqual(self.api("invite/tokens"), [])
        for command, answer in (("invite ls", "y"), ("invite ls --yes", "n"), ("invite b", "n")):
            self.assertIn("sotto join", self.terminal(command, answer, 0))
        self.assertRegex(self.script("invite ls"), "^warning: ")

    def test_a_machine_format_only_warns_on_a_terminal(self):
        self.join("bc")
        self.script("lock voters set a b c")
        for command in ("lock voters set a -o json", "event log -o jsonl", "invite ls -o tsv"):
            output = self.terminal(command, "n", 0)
            self.assertIn("warning: ", output)
            self.assertNotIn("[y/N]", output)
        for command in ("invite ls -o wide", "evict b -o json"):
            self.assertIn("[y/N]", self.terminal(command, "n", 5))

    def test_only_the_local_list_shows_the_target_of_a_check(self):
        output = self.cluster.run("a", *"services add web 1 --http /?pw=hunter2 -o json".split())
        for shown in (self.cluster.run("a", "services", "local"),
                      self.terminal("services local", "", 0)):
            self.assertRegex(shown, r"http://127[.\d]+:1/\?pw=hunter2")
        for command in ("services", "status", "events", "services drain --all"):
            output += self.cluster.attempt("a", *command.split(), "-o", "json").stdout
        output += self.cluster.run("a", "services", "local", "-o", "tsv")
        self.assertNotIn("hunter2", output + self.cluster.log("a"))


if __name__ == "__main__":
    unittest.main()
