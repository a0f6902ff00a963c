#!/usr/bin/python3
"""How real daemons treat a host that was evicted, replaced or readmitted before they started.

  tests/e2e/certificates/removal_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import os
import re
import shutil
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, call_api, temporary_directory  # noqa: E402
from waiting import wait_for  # noqa: E402


class Removal(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        self.cluster.init("a")
        self.cluster.join("x", self.cluster.invite("a", "x"))
        self.cluster.wait_for_members()

    def evict_x(self):
        self.cluster.kill("x")
        self.cluster.run("a", "evict", "x", "--yes", "--keep-key")
        shutil.rmtree(self.cluster.home("x"))

    def replacement_entries(self):
        record = (self.cluster.home("a") / "state/evicted").read_text()
        return re.findall(r"(?m)^\+replaced x \d+", record)

    def restart_a(self):
        """Ends all gossip about x."""
        self.cluster.stop_for_restart("a")
        self.cluster.start("a")

    def assert_a_newcomer_keeps_the_keys_for_x(self):
        self.cluster.stop("x")
        self.cluster.wait_for_members("a")
        self.restart_a()
        self.cluster.join("new", self.cluster.invite("a"))
        self.cluster.wait_for_members("a", "new")
        rotation = self.cluster.attempt("new", "keys", "rotate", "--now")
        self.assertEqual(rotation.returncode, 5, rotation.stderr)
        self.assertIn("--yes-lock-out x", rotation.stderr)

    def test_revoking_all_tokens_stays_unfinished_while_an_issuer_is_down(self):
        self.cluster.run("a", "issuer", "add", "x", "--yes")
        for group in ("web", "db", "cache", "batch"):
            self.cluster.invite("a", "--group", group, "--valid", "1d")
        self.cluster.stop("x")
        revoke = ("a", "invite", "--revoke-all", "--yes")
        self.assertEqual([self.cluster.attempt(*revoke).returncode for _ in range(2)], [3, 3])
        answer = call_api(self.cluster.socket_path("a"), "invite/end", {})
        self.assertEqual(answer["unconfirmed"], ["x"])
        self.cluster.start("x")
        wait_for("x confirms", lambda: self.cluster.attempt(*revoke).returncode == 0)

    def has_ca_key(self, node):
        return (self.cluster.home(node) / "state/authority/ca.key").exists()

    def test_an_issuer_is_removed_only_while_another_has_the_key(self):
        cluster = self.cluster
        self.assertFalse(cluster.data("x", "issuer", "remove")["changed"])
        cluster.run("a", "issuer", "add", "x")
        cluster.kill("x")
        self.assertIn("--yes-last-issuer", cluster.attempt("a", "issuer", "remove").stderr)
        self.assertTrue(self.has_ca_key("a"))
        cluster.start("x")
        wait_for("the removal", lambda: cluster.attempt("a", "issuer", "remove").returncode == 0)
        self.restart_a()
        wait_for("the withdrawal", lambda: ["no", "yes"] == [
            row["ca_key"] for row in call_api(cluster.socket_path("x"), "certs/members")])
        self.assertFalse(self.has_ca_key("a"))
        self.assertTrue(cluster.data("x", "issuer", "remove", "--yes-last-issuer")["changed"])
        self.assertFalse(self.has_ca_key("x"))

    def test_a_removed_issuer_keeps_its_revocation_list(self):
        cluster, authority = self.cluster, self.cluster.home("a") / "state/authority"
        cluster.run("a", "issuer", "add", "x")
        cluster.local("a", "certs", "issue", "old", "--dir", str(authority))
        cluster.local("a", "certs", "revoke", "old", "--dir", str(authority), "--yes")
        cluster.host("a").settings["sync.tls.crl"] = str(authority / "ca.crl")
        before = set(os.listdir(authority))
        wait_for("the removal", lambda: cluster.attempt("a", "issuer", "remove").returncode == 0)
        self.assertEqual(before - set(os.listdir(authority)), {"ca.key", "ca.crt"})
        self.restart_a()
        wait_for("the return", lambda: cluster.attempt("x", "issuer", "add", "a").returncode == 0
                 and self.has_ca_key("a"))

    def test_a_removed_issuer_revokes_its_tokens_except_those_of_groups(self):
        cluster = self.cluster
        cluster.run("a", "issuer", "add", "x")
        cluster.invite("x", "new")
        cluster.invite("x", "--group", "web", "--valid", "1d")
        wait_for("the removal", lambda: cluster.attempt("x", "issuer", "remove").returncode == 0)
        wait_for("the return", lambda: cluster.attempt("a", "issuer", "add", "x").returncode == 0
                 and self.has_ca_key("x"))
        states = {row["group"] or row["name"]: row["state"]
                  for row in cluster.data("x", "invite", "--list")}
        self.assertEqual(states, {"new": "revoked", "web": "valid"})

    def test_an_unfinished_issuer_removal_revokes_the_tokens_too(self):
        cluster, state = self.cluster, self.cluster.home("x") / "state"
        cluster.run("a", "issuer", "add", "x")
        cluster.invite("x", "new")
        cluster.kill("x")
        shutil.rmtree(state / "authority")
        (state / "issuer-withdrawal").unlink()
        cluster.start("x")
        self.assertIn("ISSUER_PENDING", cluster.attempt("x", "issuer", "remove").stderr)
        wait_for("the return", lambda: cluster.attempt("a", "issuer", "add", "x").returncode == 0
                 and self.has_ca_key("x"))
        token, = cluster.data("x", "invite", "--list")
        self.assertEqual(token["state"], "revoked")

    def test_a_ca_key_behind_a_link_is_not_reported_as_deleted(self):
        for name in ("authority", "authority/ca.key"):
            link, target = self.cluster.home("a") / "state" / name, self.cluster.home("a") / "copy"
            link.symlink_to(link.rename(target))
            removal = self.cluster.attempt("a", "issuer", "remove", "--yes-last-issuer")
            self.assertIn(f"{name} is a symbolic link", removal.stderr)
            self.assertNotEqual(removal.returncode, 0)
            self.assertTrue(self.has_ca_key("a"))
            link.unlink()
            target.rename(link)

    def test_two_issuers_that_are_removed_at_once_keep_one_key(self):
        cluster = self.cluster
        cluster.run("a", "issuer", "add", "x")
        commands = {node: cluster.spawn(f"remove-{node}", cluster.cli(node, "issuer", "remove"))
                    for node in "ax"}
        for node, command in commands.items():
            self.assertEqual(command.wait(cluster.limit_s) != 0, self.has_ca_key(node))
        self.assertTrue(self.has_ca_key("a") or self.has_ca_key("x"))

    def test_only_an_issuer_can_revoke_all_tokens(self):
        self.assertIn("NO_ISSUER", self.cluster.attempt("x", "invite", "--revoke-all").stderr)

    def test_revoking_all_tokens_waits_for_one_that_only_a_stopped_issuer_knows(self):
        self.cluster.run("a", "issuer", "add", "x", "--yes")
        self.cluster.stop("a")
        self.cluster.invite("x", "--group", "web", "--valid", "1d")
        self.cluster.stop("x")
        self.cluster.start("a")
        revoke = ("a", "invite", "--revoke-all")
        self.assertEqual(self.cluster.attempt(*revoke).returncode, 3)
        self.cluster.start("x")
        wait_for("x confirms", lambda: self.cluster.attempt(*revoke).returncode == 0)
        tokens = self.cluster.data("x", "invite", "--list")
        self.assertEqual([token["state"] for token in tokens], ["revoked"])

    def test_a_host_that_is_locked_out_cannot_rotate_the_key(self):
        self.cluster.stop("x")
        self.cluster.run("a", "keys", "rotate", "--now", "--yes-lock-out", "x", "--yes")
        later = self.cluster.run("a", "keys", "rotate", with_stderr=True)
        self.cluster.start("x")
        wait_for("x notices", lambda: "LOCKED_OUT" in self.cluster.attempt("x", "check").stdout)
        rotation = self.cluster.attempt("x", "keys", "rotate")
        self.assertNotEqual(rotation.returncode, 0)
        self.assertIn("LOCKED_OUT", rotation.stderr)
        self.assertIn("unless it was locked out earlier", later)
        agreed = self.cluster.attempt("x", "wait", "--key-agreed", "--timeout", "1s")
        self.assertEqual(agreed.returncode, 6)

    def test_a_host_with_a_named_token_keeps_its_keys_until_it_is_forgotten(self):
        self.assert_a_newcomer_keeps_the_keys_for_x()
        self.cluster.run("new", "forget", "x", "--yes")
        self.cluster.run("new", "keys", "rotate", "--now")

    def test_a_host_that_was_readmitted_with_an_unnamed_token_is_not_locked_out(self):
        self.evict_x()
        before = self.replacement_entries()
        self.cluster.join("x", self.cluster.invite("a"))
        self.cluster.wait_for_members()
        self.assert_a_newcomer_keeps_the_keys_for_x()
        self.assertNotEqual(self.replacement_entries(), before)
        self.cluster.start("x")
        self.cluster.wait_for_members()

    def test_a_reset_host_can_still_be_forgotten(self):
        cluster = self.cluster
        cluster.join("worker", cluster.invite("a", "--group", "workers", "--valid", "1d",
                                              "--ephemeral", "1h"))
        cluster.wait_for_members()
        for node in ("worker", "x"):
            cluster.local(node, "reset", "--dir", str(cluster.home(node)), "--yes")
        self.restart_a()
        cluster.run("a", "forget", "x", "worker")
        cluster.join("new", cluster.invite("a"))
        cluster.wait_for_members("a", "new")
        cluster.run("new", "forget", "x")
        for node in ("a", "new", "a"):
            self.assertIn("MEMBER_UNKNOWN", cluster.attempt(node, "forget", "y").stderr)

    def evict_the_only_voter(self):
        self.cluster.run("a", "lock", "voters", "set", "x")
        wait_for("a stores the list", (self.cluster.home("a") / "state/lock-voters").exists)
        self.evict_x()

    def test_a_voter_reset_skips_an_evicted_voter_after_a_restart(self):
        self.evict_the_only_voter()
        self.restart_a()
        self.cluster.run("a", "lock", "voters", "reset", "a", "--token-floor", "9", "--yes")

    def test_a_voter_reset_waits_for_the_successor_of_an_evicted_voter(self):
        self.evict_the_only_voter()
        self.cluster.join("x", self.cluster.invite("a"), start=False)
        self.restart_a()
        reset = ("lock", "voters", "reset", "a", "--token-floor", "9", "--yes")
        self.assertRegex(self.cluster.attempt("a", *reset).stderr, "(?s)x does not.*--gone NAME")
        self.cluster.run("a", *reset, "--gone", "x")


if __name__ == "__main__":
    unittest.main()
