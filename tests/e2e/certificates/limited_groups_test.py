#!/usr/bin/python3
"""What a worker in a limited group can and cannot do on real daemons.

  tests/e2e/certificates/limited_groups_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import json
import os
import pwd
import secrets
import shutil
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import BUILT, Cluster, loopback_addresses, temporary_directory  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

RULE = "service:batch,lock:batch-*,topic:jobs,event:done"
GROUP = ("--group", "workers")


class Fixture(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))

    def expect(self, what, condition):
        wait_for(what, condition, interval_s=0.1, retry_on=(Failure,),
                 details=self.cluster.log_tails)

    def expect_rule(self, rule, member="w"):
        for node in ("a", member):
            self.expect(f"{node} limits {member} to {rule}", lambda: self.cluster.data(
                node, "members", "show", member).get("allow") == rule)

    def change(self, *words):
        self.expect("all members confirm", lambda: self.cluster.run("a", "invite", *words))


class LimitedGroup(Fixture):
    def setUp(self):
        super().setUp()
        self.cluster.init("a", "--recovery", "first.recovery")
        self.cluster.join("w", self.cluster.invite("a", *GROUP, "--valid", "1d", "--allow", RULE))
        self.cluster.wait_for_members()

    def assert_fails(self, node, command, *texts):
        done = self.cluster.attempt(node, "--yes", "--config", self.cluster.config(node),
                                    *command.split())
        self.assertNotEqual(done.returncode, 0, command)
        for text in texts:
            self.assertIn(text, done.stderr, command)

    def expect_services(self, *names):
        self.expect(f"a serves {names}", lambda: set(names) == {
            row["service"] for row in self.cluster.data("a", "services", "--served")})

    def rejoin(self, *flags):
        self.cluster.stop("w")
        self.cluster.local("w", "join", self.cluster.invite("a", "w"), "--yes", "--no-start",
                           "--rejoin", "--dir", str(self.cluster.home("w")), *flags)
        self.cluster.start("w")
        self.cluster.wait_for_members()

    def lose_the_issuer_and_the_worker(self):
        """Makes b the issuer. It remembers the name w, but not the certificate."""
        cluster = self.cluster
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        cluster.run("a", "evict", "w", "--yes", "--keep-key")
        for node in "wab":
            cluster.kill(node)
        cluster.start("b")
        cluster.run("b", "--config", cluster.config("b"), "issuer", "add", "--recovery",
                    "first.recovery")
        cluster.run("b", "evict", "a", "--yes", "--keep-key", "--forgotten")

    def expect_limit_at_b(self):
        self.expect("b limits w", lambda: self.cluster.data(
            "b", "members", "show", "w").get("allow") == RULE)

    def test_an_issuer_that_never_knew_a_lost_worker_needs_its_group(self):
        cluster = self.cluster
        self.lose_the_issuer_and_the_worker()
        shutil.rmtree(cluster.home("w"))
        with self.assertRaisesRegex(Failure, "sotto invite w --host-group GROUP"):
            cluster.join("w", cluster.invite("b", "w"))
        self.assert_fails("b", "invite w --host-group wrokers", "INVITATION_INVALID")
        cluster.join("w", cluster.invite("b", "w", "--host-group", "workers"))
        self.expect_limit_at_b()
        cluster.kill("w")
        cluster.run("b", "evict", "w", "--yes", "--keep-key")
        shutil.rmtree(cluster.home("w"))
        with self.assertRaisesRegex(Failure, "w is in the limited group workers"):
            cluster.join("w", cluster.invite("b", "w", "--no-group"))

    def test_a_worker_tells_a_new_issuer_its_group_if_it_has_its_certificate(self):
        cluster = self.cluster
        self.lose_the_issuer_and_the_worker()
        rejoin = ("join", cluster.invite("b", "w"), "--yes", "--no-start", "--dir", "w")
        [certificate] = cluster.home("w").rglob("node.crt")
        text = certificate.read_text()
        certificate.write_text("")
        self.assertRaisesRegex(Failure, "--host-group", cluster.local, "w", *rejoin)
        certificate.write_text(text)
        cluster.local("w", *rejoin)
        cluster.start("w")
        self.expect_limit_at_b()

    def test_the_worker_does_its_job_and_nothing_else(self):
        self.cluster.run("a", "lock", "voters", "set", "a")
        for command in (
                "evict a --yes-stop-locks",
                "invite", "invite --group workers --unlimited", "invite --revoke-all",
                "issuer add w", "issuer add --recovery first.recovery", "ca rotate", "forget a",
                "keys rotate", "keys rotate --now", "keys prepare", "keys verify --repair",
                "keys export --to key", "keys import --prepared --from key",
                "lock voters set w", "lock voters reset w --token-floor 9", "lock cron -- true",
                "topic subscribe orders", "topic publish orders x", "event deploy v9",
                "query uptime", "services add web 80 --weight 256"):
            with self.subTest(command):
                self.assert_fails("w", command, "NOT_PERMITTED", "workers", RULE)
        self.assert_fails("a", "issuer add w", "limited")
        self.assert_fails("a", "lock voters set w", "limited")
        for command in ("services add batch 80", "lock batch-1 -- true", "topic publish jobs x",
                        "event done", "state set load 1", "tags set role=db", "keys status"):
            self.cluster.run("w", *command.split())
        self.expect_services("batch")
        self.cluster.run("a", "keys", "rotate")

    def test_lists_show_the_group_and_tsv_keeps_its_layout(self):
        for words in (("members",), ("certs",)):
            self.assertRegex(self.cluster.run("a", *words), r"(?m)^w .* workers$")
            self.assertNotIn("group", self.cluster.run("a", *words, "-o", "tsv").split())
        self.assertIn("w\tworkers\n",
                      self.cluster.run("a", "members", "--columns", "node,group", "-o", "tsv"))
        self.assertIn(" workers ", self.cluster.run("a", "invite", "--list"))
        [row] = self.cluster.data("w", "invite", "--rules")
        self.assertEqual((row["group"], row["allow"], row["changed_by"]), ("workers", RULE, "a"))

    def test_a_rule_changes_while_the_hosts_run(self):
        self.cluster.run("w", "services", "add", "batch", "80")
        self.cluster.stop("w")
        with open(self.cluster.config("w"), "a") as config:
            config.write('\n[[service]]\nname = "web"\nport = 81\n')
        self.cluster.start("w")
        self.expect_services("batch")
        self.assertIn("SERVICE_NOT_PUBLISHED", self.cluster.attempt("w", "status").stdout)
        tokens = len(self.cluster.data("a", "invite", "--list"))
        self.change(*GROUP, "--no-token", "--allow", "service:web")
        self.expect_services("web")
        self.cluster.run("w", "services", "drain", "--all")
        self.cluster.run("w", "services", "undrain", "--all")
        self.change(*GROUP, "--unlimited")
        self.expect_services("batch", "web")
        self.assertEqual(len(self.cluster.data("a", "invite", "--list")), tokens)
        self.assert_fails("a", "invite --group wrokers --no-token --allow none", "TOKEN_UNKNOWN")

    def test_events_name_the_host_that_changed_a_rule(self):
        self.cluster.join("b", self.cluster.invite("a"))
        self.cluster.wait_for_members()
        self.cluster.run("a", "issuer", "add", "b", "--yes")
        for asker, words, text in (
                ("a", "--no-token --allow service:web", "group workers to service:web"),
                ("b", "--valid 1d --allow lock:x", "group workers to lock:x"),
                ("b", "--unlimited", "lifted the limit of group workers")):
            self.expect(words, lambda: self.cluster.run(asker, "invite", *GROUP, *words.split()))
            for node in self.cluster.names:
                self.expect(f"{node} names {asker}", lambda: [asker] == [
                    row["member"] for row in self.cluster.data(node, "events")
                    if text in row["detail"]])
        user = f'"user":"{pwd.getpwuid(os.geteuid()).pw_name}"'
        self.expect("b logs the local user", lambda: any(
            "/v1/groups" in line and user in line for line in self.cluster.log("b").splitlines()))

    def test_the_first_rule_of_a_group_renews_its_certificates(self):
        def serials():
            return {row["serial"] for row in self.cluster.data("a", "certs")}

        self.cluster.join("x", self.cluster.invite("a", "--group", "late", "--valid", "1d"))
        self.cluster.wait_for_members()
        before = serials()
        self.change("--group", "late", "--no-token", "--allow", "none")
        self.expect("x has a new certificate", lambda: len(serials() - before) == 1)

    def test_a_group_with_a_voter_or_an_issuer_cannot_become_limited(self):
        limit = "invite --group workers --valid 1d --allow none"
        self.change(*GROUP, "--unlimited")
        self.cluster.run("a", "lock", "voters", "set", "w")
        self.assert_fails("a", limit, "GROUP_HOST_PRIVILEGED", "voters include w")
        self.cluster.run("a", "issuer", "add", "w", "--yes")
        self.assert_fails("a", limit, "GROUP_HOST_PRIVILEGED", "CA key is on w")
        self.expect_rule(None)

    def test_the_limit_outlasts_tokens_a_rejoin_and_both_ca_replacements(self):
        self.assertEqual(self.cluster.data("a", "invite", *GROUP, "--valid", "1d")["allow"], RULE)
        self.change("--revoke-all", "--yes")
        self.rejoin()
        self.expect_rule(RULE)
        self.cluster.run("a", "ca", "rotate", "--yes", "--recovery", "second.recovery")
        self.expect_rule(RULE)
        self.cluster.attempt("a", "ca", "rotate", "--yes", "--compromised", "--recovery", "third")
        self.cluster.wait_for_members("a")
        self.rejoin("--new-ca")
        self.expect_rule(RULE)


class LeaveAndReturn(Fixture):
    def test_a_worker_rejoins_with_its_group_token_and_is_reset(self):
        cluster = self.cluster
        cluster.init("a", "--recovery", "first.recovery")
        token = cluster.invite("a", *GROUP, "--valid", "1d", "--allow", RULE)

        def rejoins(*flags):
            return json.loads(cluster.local("w", "-o", "json", "join", token, "--no-start",
                                            "--dir", "w", *flags))["data"]["rejoined"]

        cluster.join("w", token)
        cluster.wait_for_members()
        cluster.stop("w")
        cluster.run("a", "keys", "rotate", "--now", "--yes", "--yes-lock-out", "w")
        self.assertEqual([rejoins(), rejoins("--rejoin"), rejoins("--rejoin")],
                         [False, True, False])
        cluster.start("w")
        cluster.wait_for_members()
        self.assertFalse(rejoins("--rejoin"))
        self.expect_rule(RULE)

        cluster.stop("w")
        self.change("--revoke-all", "--yes")
        for flag in ("--rejoin", "--new-ca"):
            self.assertRaises(Failure, rejoins, flag)
        self.assertFalse(rejoins())

        cluster.start("w")
        cluster.wait_for_members()
        self.assertNotIn("sotto forget",
                         cluster.local("w", "reset", "--dir", "w", "--yes", with_stderr=True))
        cluster.run("a", "keys", "rotate", "--now", "--yes")

    def test_a_failed_rejoin_is_a_warning_only_on_a_host_that_works(self):
        cluster = self.cluster
        cluster.init("a", "--recovery", "first.recovery")
        token = cluster.invite("a", *GROUP, "--valid", "1d")
        for node in "vw":
            cluster.join(node, token)
        cluster.wait_for_members()
        cluster.run("a", "lock", "voters", "set", "w")

        def rejoin(*flags, node="w"):
            return cluster.local(node, "join", token, "--dir", node, "--rejoin", *flags,
                                 with_stderr=True)

        cluster.kill("v")
        # A rejoin starts a sottod that the fixture does not know.
        self.addCleanup(cluster.attempt, "v", "leave", "--yes")
        self.assertRegex(rejoin(node="v"), "warning: nothing was renewed: the issuer reserves")
        self.expect("v sees the others", lambda: cluster.alive("v") == set("avw"))

        cluster.stop("w")
        self.assertRaisesRegex(Failure, "CONFIRMATION_NEEDED", rejoin, "--no-start")
        self.addCleanup(cluster.attempt, "w", "leave", "--yes", "--yes-stop-locks")
        self.assertRegex(rejoin(), "warning: nothing was renewed: .*CONFIRMATION_NEEDED")
        cluster.stop("a")
        self.assertRegex(rejoin(), "warning: nothing was renewed: .*JOIN_UNREACHABLE")

        cluster.start("a")
        self.expect("w sees a", lambda: "a" in cluster.alive("w"))
        cluster.attempt("a", "ca", "rotate", "--yes", "--compromised", "--recovery", "second")
        self.expect("w rejects a",
                    lambda: "CERT_UNTRUSTED" in cluster.attempt("w", "status").stdout)
        self.assertRaisesRegex(Failure, "JOIN_UNREACHABLE", rejoin)

    def test_no_set_up_command_succeeds_on_an_evicted_host(self):
        cluster = self.cluster
        cluster.init("a", "--recovery", "first.recovery")
        token = cluster.invite("a", *GROUP, "--valid", "1d")
        cluster.join("w", token)
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        cluster.run("a", "issuer", "add", "b")
        cluster.run("a", "evict", "w", "--yes")
        self.assertRaises(Failure, cluster.local, "w", "join", token, "--rejoin", "--dir", "w")
        cluster.attempt("a", "evict", "b", "--yes")
        self.expect("b learns of it", (cluster.home("b") / "state/revoked").exists)
        self.assertRaisesRegex(Failure, "HOST_SET_UP", cluster.init, "b", start=False)

    def test_init_is_a_repeat_on_any_issuer_and_a_silent_reset_warns(self):
        cluster = self.cluster
        cluster.init("a", "--recovery", "first.recovery")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        self.assertRaisesRegex(Failure, "HOST_SET_UP", cluster.init, "b", start=False)
        cluster.run("a", "issuer", "add", "b")
        self.assertIn("Nothing was changed", cluster.init("b", start=False))
        cluster.stop("b")
        self.assertIn("sotto forget b",
                      cluster.local("b", "reset", "--dir", "b", "--yes", with_stderr=True))


class MemberSecret(Fixture):
    def test_the_option_sets_the_rule_when_its_value_changes(self):
        addresses = dict(zip("awx", loopback_addresses(3)))
        member = {"SOTTO_MEMBER_SECRET": secrets.token_hex(32), "SOTTO_ISSUERS": addresses["a"]}
        issuer = {**member, "SOTTO_ISSUER_SECRET": secrets.token_hex(32)}

        def start(name, environment):
            self.cluster.spawn(name, [
                BUILT.sotto, "run", "--cluster", "edge", "--name", name, "--bind", addresses[name],
                "--dir", str(self.cluster.home(name))], environment)

        def restart_issuer(rule):
            self.cluster.stop("a")
            start("a", {**issuer, "SOTTO_MEMBER_ALLOW": rule})

        start("a", {**issuer, "SOTTO_MEMBER_ALLOW": RULE})
        self.assertEqual(self.cluster.execute([BUILT.sotto, "bootstrap"], issuer).returncode, 0)
        start("w", member)
        self.expect_rule(RULE)
        for rule in ("service:web", ""):
            restart_issuer(rule)
            self.expect_rule("service:web")
        self.expect("a notes the rule", lambda: "was removed" in self.cluster.run("a", "status"))
        self.change("--group", "preshared-members", "--no-token", "--allow", "none")
        restart_issuer("unlimited")
        self.expect_rule(None)
        self.expect("w has an event", lambda: "lifted the limit" in self.cluster.run("w", "events"))

        self.cluster.kill("w")  # the issuer then waits for it before it applies a new value
        restart_issuer(RULE)
        start("x", member)
        self.expect("x runs", lambda: self.cluster.attempt("x", "members").returncode == 0)
        self.assertIn("service:", self.cluster.run("a", "invite", "--rules"))


if __name__ == "__main__":
    unittest.main()
