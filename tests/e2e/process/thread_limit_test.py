"""At a limit on threads or open files, a program reports an error or continues. It never aborts."""

import os
import pathlib
import random
import resource
import signal
import unittest

from local_cluster import BUILT, Cluster, Host, free_port, skip_without_root, temporary_directory
from source_tree import BIN, program
from waiting import LIMIT_S, wait_for

HANDLER = '[[handler]]\non = "user_event:{0}"\nrun = ["/usr/bin/touch", "{1}/{0}"]\n'
SERVICE = '[[service]]\nname = "{0}"\nport = 1\ncheck = {{ run = ["/usr/bin/touch", "{1}/{0}"] }}\n'


class ThreadLimitTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        # The limit counts all threads of a user, and does not apply to root. The capability lets
        # that user run the programs of the build.
        user = random.randrange(40_000, 60_000)
        os.chown(self.cluster.folder, user, user)
        self.as_user = ("setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups",
                        "--inh-caps=+dac_override", "--ambient-caps=+dac_override",
                        "--pdeathsig=keep")
        self.cluster.place("a", Host(prefix=self.as_user))
        self.cluster.init("a", start=False)

    def add_handler(self, event):
        with open(self.cluster.config("a"), "a", encoding="utf-8") as config:
            config.write(HANDLER.format(event, self.cluster.folder))

    def set_limit(self, threads):
        done = self.cluster.execute([*self.as_user, "prlimit", f"--pid={self.cluster.pid('a')}",
                                     f"--nproc={threads}:"])
        self.assertEqual(done.returncode, 0, done.stderr)

    def raise_limit_until_it_runs(self, argv, is_running, exit_codes, environment=None):
        errors = ""
        for threads in range(1, 40):
            name = f"limit{threads}"
            process = self.cluster.spawn(
                name, [*self.as_user, "prlimit", f"--nproc={threads}", *argv], environment)
            wait_for("an exit or a start", lambda: process.poll() is not None or is_running(name),
                     details=self.cluster.log_tails)
            process.terminate()
            if process.wait(LIMIT_S) == 0:
                return self.assertIn("PROCESS_START_FAILED", errors)
            errors += self.cluster.log(name)
            self.assertIn(process.returncode, exit_codes, self.cluster.log(name))
        return self.fail(errors)

    def raise_limit_of_node(self, argv, exit_codes):
        self.add_handler("first")
        self.raise_limit_until_it_runs(
            argv, lambda name: self.cluster.alive("a"), exit_codes,
            {"SOTTO_DISCOVERY__ENABLED": "true", "SOTTO_GOSSIP__JOIN": f"localhost:{free_port()}",
             **{f"SOTTO_{part}__BIND": str(free_port()) for part in ("HTTP", "DNS", "CONSUL")}})

    def test_a_start_of_sottod_asks_for_a_retry(self):
        self.raise_limit_of_node([BUILT.sottod, "--config", self.cluster.config("a")],
                                 [os.EX_TEMPFAIL])

    def test_an_embedded_start_returns_an_error(self):
        # The API can answer just before the start fails, which then passes the signal on.
        self.raise_limit_of_node([str(BIN.parent / "docs/examples/daemon/catalogd"),
                                  self.cluster.config("a"), str(self.cluster.home("a"))],
                                 [1, -signal.SIGTERM])

    def test_a_start_of_the_web_ui_fails_with_an_error(self):
        config = pathlib.Path(self.cluster.folder, "web.toml")
        config.write_text(f'[web]\nbind = "127.0.0.1:{free_port()}"\nnodes = ["none.sock"]\n')
        self.raise_limit_until_it_runs([program("sotto-web"), "--config", str(config)],
                                       lambda name: "is listening" in self.cluster.log(name), [1])

    def test_a_reload_adds_a_handler_that_runs_later(self):
        self.cluster.start("a")
        self.set_limit(1)
        self.add_handler("second")
        self.cluster.send_signal("a", signal.SIGHUP)
        # The log's thread still runs, because it has just reported the start.
        wait_for("the reload", lambda: "reloaded" in self.cluster.log("a"),
                 details=self.cluster.log_tails)
        self.set_limit(100)
        self.cluster.run("a", "event", "second")
        wait_for("the handler", pathlib.Path(self.cluster.folder, "second").exists,
                 details=self.cluster.log_tails)

    def test_a_stop_is_clean(self):
        for how in signal.SIGUSR1, signal.SIGTERM:
            self.cluster.start("a")
            self.set_limit(1)
            self.assertEqual(self.cluster.stop("a", how), 0, self.cluster.log("a"))


class FileLimitTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        self.cluster.init("a", start=False)

    def add(self, template, names):
        with open(self.cluster.config("a"), "a", encoding="utf-8") as config:
            config.writelines(template.format(name, self.cluster.folder) for name in names)

    def raise_limit_until_it_runs(self, argv):
        self.add(HANDLER, ["first"])
        self.add(SERVICE, ["web"])
        variables = {f"SOTTO_{part}__BIND": str(free_port()) for part in ("HTTP", "DNS", "CONSUL")}
        errors = ""
        for files in range(4, 100):
            name = f"limit{files}"
            process = self.cluster.spawn(name, ["prlimit", f"--nofile={files}", *argv], variables)
            wait_for("an exit or a start",
                     lambda: process.poll() is not None or "ready" in self.cluster.log(name),
                     details=self.cluster.log_tails)
            process.terminate()
            if process.wait(LIMIT_S) == 0:
                return self.assertIn("Raise the limit on open files", " ".join(errors.split()))
            errors += self.cluster.log(name)
            self.assertGreater(process.returncode, 0, self.cluster.log(name))
            self.assertNotRegex(self.cluster.log(name), "FILE_UNREADABLE|ADDRESS_NOT_LOCAL")
        return self.fail(errors)

    def test_the_node_does_not_report_its_address_as_lost(self):
        self.cluster.start("a")
        pid = self.cluster.pid("a")
        usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        in_use = len(os.listdir(f"/proc/{pid}/fd"))
        for free in 2, 1, 0:
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (in_use + free, usual[1]))
            self.assertNotIn("ADVERTISE_UNREACHED", self.cluster.attempt("a", "status").stdout)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)

    def test_a_start_of_sottod_fails_with_an_error(self):
        self.raise_limit_until_it_runs([BUILT.sottod, "--config", self.cluster.config("a")])

    def test_an_embedded_start_returns_an_error(self):
        self.raise_limit_until_it_runs([str(BIN.parent / "docs/examples/daemon/catalogd"),
                                        self.cluster.config("a"), str(self.cluster.home("a"))])

    def test_the_checks_and_handlers_of_a_reload_run_once_files_are_free(self):
        self.cluster.start("a")
        pid = self.cluster.pid("a")
        names = [f"n{number}" for number in range(12)]
        self.add(SERVICE, [f"check-{name}" for name in names])
        self.add(HANDLER, names)
        usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE,
                         (len(os.listdir(f"/proc/{pid}/fd")) + 6, usual[1]))
        self.cluster.send_signal("a", signal.SIGHUP)
        wait_for("the reload",
                 lambda: "reload" in self.cluster.log("a") or self.cluster.exit_code("a"),
                 details=self.cluster.log_tails)
        self.cluster.check_running("a")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)
        self.cluster.run("a", "reload")
        self.cluster.run("a", "event", names[-1])
        for file in names[-1], *(f"check-{name}" for name in names):
            wait_for(file, pathlib.Path(self.cluster.folder, file).exists,
                     details=self.cluster.log_tails)
