"""Replicas that embed sotto stop cleanly, and leave no trace.

DEPLOY_REPLACEMENTS is the number of replaced replicas. DEPLOY_MINUTES lists the minutes after the
deploy at which the key commands must work. The long run has 30 and 0,2,3,4.
"""

import contextlib
import os
import pathlib
import re
import signal
import subprocess
import time
import unittest

from host_network import HostNetwork
from local_cluster import BUILT, Programs, skip_without_root, temporary_directory
from lock_databases import PostgresServer, Replicas
from source_tree import BIN
from waiting import wait_for

APP = Programs(str(BIN.parent / "tests/embedding/deployed_app"), BUILT.sotto)
DRAIN = Programs(str(BIN.parent / "tests/examples/drain"), BUILT.sotto)
REPLACEMENTS = int(os.environ.get("DEPLOY_REPLACEMENTS", "3"))
MINUTES = [int(word) for word in os.environ.get("DEPLOY_MINUTES", "0").split(",")]
HOSTS = 4


class Applications(Replicas):
    """The standard output of APP goes to NAME.out, and that of DRAIN to a pipe."""

    def launch(self, node, *flags):
        host = self.host(node)
        with open(self.root / f"{node}.out", "wb") as output:
            self.spawn(node, [*host.prefix, *self.argv(node)], host.environment,
                       stdout=subprocess.PIPE if host.programs == DRAIN else output)

    def lines(self, name):
        return [line.split() for line in (self.root / f"{name}.out").read_text().split("\n")[:-1]]

    def values(self, name, *start):
        """The numbers in the lines that begin with these words."""
        return [int(words[-1]) for words in self.lines(name) if tuple(words[:-1]) == start]


class DeployTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        folder = self.enterContext(temporary_directory())
        network = self.enterContext(contextlib.closing(HostNetwork(HOSTS)))
        self.apps = self.enterContext(Applications(folder, network, PostgresServer))
        self.running = []
        self.settled = {}  # for each replica, the number of lines that it had printed by then

    def wait_for(self, what, condition):
        wait_for(what, condition, details=self.apps.log_tails)

    def start(self):
        apps = self.apps
        new = apps.deploy(len(apps.names) % HOSTS, programs=APP)
        self.wait_for(f"{new} is ready", lambda: ["ready"] in apps.lines(new))
        for old in self.running:
            self.wait_for(f"{new} and {old} hear each other", lambda: (
                apps.values(new, "message", old) and apps.values(old, "message", new)))
        self.running.append(new)

    def settle(self):
        for name in self.running:
            self.settled.setdefault(name, len(self.apps.lines(name)))

    def stop_oldest(self):
        apps, old = self.apps, self.running.pop(0)
        self.assertEqual(apps.stop(old), 0, apps.log(old))
        apps.wait_for_members(*self.running)
        last, = apps.values(old, "last")
        for name in self.running:
            self.wait_for(f"{name} has the last message of {old}",
                          lambda: last in apps.values(name, "message", old))

    def wait_for_holder(self):
        self.wait_for("a running replica has the lock",
                      lambda: any(self.apps.values(name, "token") for name in self.running))

    def check_items(self, name):
        # On an overloaded machine, a long pause can isolate a replica, which causes a gap.
        pauses = re.findall(r"(\d+) ms (?:late|suspended)", self.apps.log(name))
        excused = [["*", "overflow"]] if any(int(ms) >= 1000 for ms in pauses) else []
        latest = {}
        for index, (kind, *words) in enumerate(self.apps.lines(name)):
            is_settled = index >= self.settled[name]
            if kind == "last":
                break
            if kind == "gap" and is_settled:
                self.assertIn(words, excused, f"{name} got a gap")
            if kind == "message":
                sender, number = words[0], int(words[1])
                if is_settled:
                    self.assertEqual(number, latest.get(sender, 0) + 1, f"{sender} to {name}")
                latest[sender] = number

    def test_a_deploy_causes_no_gap_and_the_key_commands_work(self):
        for _ in range(3):
            self.start()
        self.settle()
        self.wait_for_holder()
        for _ in range(REPLACEMENTS):
            self.start()
            self.settle()
            self.stop_oldest()
        deployed_at = time.monotonic()
        for name in self.apps.names:
            self.check_items(name)
        for minute in MINUTES:
            time.sleep(max(0, deployed_at + 60 * minute - time.monotonic()))
            for command in "keys rotate", "keys rotate --now --yes", "doctor":
                self.apps.run(self.running[minute % 3], *command.split())
        self.wait_for_holder()
        for name in self.running:
            self.check_items(name)
        tokens = [token for name in self.apps.names for token in self.apps.values(name, "token")]
        self.assertEqual(len(tokens), len(set(tokens)))

    def test_the_manuals_example_drains_its_backlog(self):
        apps = self.apps
        publisher, reader = apps.deploy(0), apps.deploy(1, programs=DRAIN)
        output = self.enterContext(apps.processes[reader].stdout)
        self.wait_for("the subscription is known",
                      lambda: apps.call(0, "topics/audit", "first")["subscribers"])
        # The callback blocks when the pipe is full.
        messages = [f"{number:01000}" for number in range(500)]
        done = apps.execute(apps.cli(publisher, "topic", "publish", "audit"),
                            stdin="\n".join(messages) + "\n")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(apps.stop(publisher), 0)  # it flushes
        apps.send_signal(reader, signal.SIGTERM)
        self.wait_for("the reader has left", lambda: reader not in apps.alive(reader))
        self.assertEqual(output.read().decode().split()[-len(messages):], messages)
        self.assertEqual(apps.processes[reader].wait(60), 0)

    def test_only_sottod_erases_the_password_of_the_database_client(self):
        self.apps.environment.update(PGPASSWORD="hunter2", SOTTO_STORE__PASSWORD="env:PGPASSWORD")
        for host, (programs, is_kept) in enumerate(((BUILT, False), (APP, True))):
            pid = self.apps.pid(self.apps.deploy(host, programs=programs))
            try:
                variables = pathlib.Path(f"/proc/{pid}/environ").read_bytes()
            except PermissionError:
                self.skipTest("the environment of sottod needs CAP_SYS_PTRACE")
            self.assertEqual(b"hunter2" in variables, is_kept)
