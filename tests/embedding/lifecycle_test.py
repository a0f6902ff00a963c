"""The CLI never starts, stops or signals a program that embeds a node."""

import fcntl
import json
import shutil
import unittest

from embedded_cluster import EXAMPLE, EmbeddedCluster
from local_cluster import BUILT, free_port, temporary_directory
from waiting import LIMIT_S, wait_for

SOTTOD_ADVICE = r"systemctl|journalctl|sottod --config|[Ss]tart sottod"


class LifecycleTest(unittest.TestCase):
    def setUp(self):
        folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(EmbeddedCluster(folder, EXAMPLE, profile="local"))
        self.assertIn("sotto::Server", self.cluster.init("a"))

    def in_directory(self, node, *words):
        return self.cluster.execute(
            [BUILT.sotto, "--yes", *words, "--dir", str(self.cluster.home(node))])

    def assert_refused(self, node, *words):
        done = self.in_directory(node, *words)
        self.assertRegex(done.stderr, r"(?s)refused STATE_IN_USE.*Stop the program")
        self.assertIn(node, self.cluster.alive(node))

    def assert_starts_nothing(self, node, *words):
        done = self.in_directory(node, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("Start the program", done.stdout + done.stderr)
        with open(self.cluster.home(node) / "state/lock", "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_reset_and_restore(self):
        self.assertEqual(self.in_directory("a", "backup", "a.backup").returncode, 0)
        self.assert_refused("a", "reset")
        self.assert_refused("a", "restore", "a.backup")
        self.cluster.stop("a")
        self.assert_starts_nothing("a", "init", "edge")
        self.assertIn("Start that program", self.in_directory("a", "run").stderr)
        self.assertEqual(self.in_directory("a", "reset").returncode, 0)
        self.assertFalse((self.cluster.home("a") / "state").exists())
        self.assert_starts_nothing("a", "restore", "a.backup")
        self.cluster.start("a")

    def test_rejoin(self):
        cluster = self.cluster
        self.assertIn("sotto::Server", cluster.join("b", cluster.invite("a")))
        token = cluster.invite("a", "b")
        self.assert_refused("b", "join", token, "--rejoin")
        cluster.stop("b")
        self.assert_starts_nothing("b", "join", token, "--rejoin")
        self.assert_starts_nothing("b", "join", token)
        cluster.start("b")
        cluster.wait_for_members()

    def test_a_program_that_lost_its_state_directory_keeps_running(self):
        shutil.move(self.cluster.home("a") / "state", self.cluster.home("a") / "lost")
        self.assert_refused("a", "reset")

    def test_a_failed_start_marks_the_directory_that_it_created(self):
        cluster = self.cluster
        cluster.stop("a")
        shutil.rmtree(cluster.home("a") / "state")
        self.assertNotEqual(cluster.execute(cluster.argv("a")).returncode, 0)
        self.assertIn("Start the program", cluster.attempt("a", "status").stderr)
        self.assertIn("--no-start", self.in_directory("a", "reset").stdout)

    def test_a_renamed_sottod_is_no_embedder(self):
        cluster = self.cluster
        cluster.stop("a")
        renamed = cluster.home("a").parent / "gossipd"
        renamed.symlink_to(BUILT.sottod)
        cluster.host("a").programs = BUILT._replace(sottod=str(renamed))
        cluster.start("a")
        shutil.move(cluster.home("a") / "state", cluster.home("a") / "lost")
        self.assertEqual(self.in_directory("a", "reset").returncode, 0)
        self.assertIsNotNone(cluster.processes["a"].wait(LIMIT_S))

    def test_advice_names_the_program(self):
        cluster = self.cluster
        cluster.configure("a", f'[http]\nbind = "127.0.0.1:{free_port()}"\n')
        for command in "reload", "status", "doctor", "check":
            output = cluster.attempt("a", command).stdout
            self.assertIn("estart the program", output)
            self.assertNotRegex(output, SOTTOD_ADVICE)
        self.assertNotRegex(cluster.attempt("a", "status", "-o", "json").stdout, SOTTOD_ADVICE)
        done = cluster.attempt("a", "leave", "--yes")
        self.assertNotIn("sottod", done.stdout + done.stderr)
        self.assertEqual(cluster.processes["a"].wait(LIMIT_S), 0)
        for words in ["status"], ["doctor"], ["check"], ["wait", "--healthy", "--timeout", "1s"]:
            for done in (cluster.attempt("a", *words),
                         cluster.execute([BUILT.sotto, "--config", "a/sottod.toml", *words])):
                output = done.stdout + done.stderr
                self.assertRegex(output, r"(?s)DAEMON_UNREACHABLE.*Start the program")
                self.assertNotRegex(output, SOTTOD_ADVICE)

    def test_sottod_clears_the_mark_only_if_it_starts(self):
        cluster = self.cluster
        cluster.host("a").programs = BUILT
        self.assertNotEqual(cluster.execute(cluster.argv("a")).returncode, 0)
        self.assert_refused("a", "reset")
        cluster.stop("a")
        cluster.start("a")
        self.assertEqual(self.in_directory("a", "reset").returncode, 0)
        self.assertIsNotNone(cluster.processes["a"].wait(LIMIT_S))

    def test_a_check_needs_its_exit_status(self):
        def check_says(text):
            cluster.stop("a")
            cluster.start("a")
            wait_for(text, lambda: text in json.dumps(cluster.data("a", "services", "local")))

        cluster = self.cluster
        cluster.configure("a", '[[service]]\nname = "web"\nport = 80\ncheck.run = ["/bin/true"]\n')
        cluster.host("a").prefix = ["env", "--ignore-signal=CHLD"]
        check_says("the exit status is lost")
        cluster.host("a").programs = BUILT
        check_says("exit code 0")

    def test_only_the_users_commands_get_the_database_variables(self):
        cluster = self.cluster
        cluster.environment["PGSERVICE"] = "shop"
        cluster.run("a", "lock", "voters", "set", "a", "--yes")
        self.assertEqual(cluster.run("a", "lock", "job", "--", "printenv", "PGSERVICE"), "shop\n")
        cluster.stop("a")
        # With the variable, libpq would report the unknown service instead of connecting.
        cluster.environment["SOTTO_STORE__URL"] = f"postgres://app@/app?host={cluster.folder}"
        for program, *words in (BUILT.sotto, "config", "check"), (BUILT.sottod, "--check"):
            done = cluster.execute([program, "--config", cluster.config("a"), *words])
            self.assertIn("DB_REFUSED", done.stdout + done.stderr)
