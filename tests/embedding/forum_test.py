"""The forum example on three replicas with PostgreSQL: calls, the leader and a stuck callback."""

import base64
import contextlib
import os
import subprocess
import threading
import time
import unittest

from host_network import HostNetwork
from local_cluster import BUILT, Programs, skip_without_root, temporary_directory
from lock_databases import PostgresServer, Replicas
from source_tree import BIN
from waiting import wait_for

FORUM = Programs(str(BIN.parent / "docs/examples/forumd"), BUILT.sotto)
HOSTS = 3


class Forums(Replicas):
    """Each replica reads commands from a pipe, and its answers go to NAME.out."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.inputs = {}

    def launch(self, node, *flags):
        host = self.host(node)
        with open(self.root / f"{node}.out", "wb") as output:
            process = self.spawn(node, [*host.prefix, *self.argv(node)], host.environment,
                                 stdin=subprocess.PIPE, stdout=output, cwd=self.root)
        self.inputs[node] = process.stdin

    def tell(self, name, command):
        os.write(self.inputs[name].fileno(), f"{command}\n".encode())

    def lines(self, name):
        return (self.root / f"{name}.out").read_text().split("\n")[:-1]

    def ask(self, name, command):
        count = len(self.lines(name))
        self.tell(name, command)
        wait_for(f"{name} answers", lambda: len(self.lines(name)) > count, details=self.log_tails)
        return self.lines(name)[count]


class ForumTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        folder = self.enterContext(temporary_directory())
        network = self.enterContext(contextlib.closing(HostNetwork(HOSTS)))
        self.forums = self.enterContext(Forums(folder, network, PostgresServer))
        self.names = [self.forums.deploy(host, programs=FORUM) for host in range(HOSTS)]
        self.forums.wait_for_current()
        for name in self.names:
            self.wait_for("all replicas serve",
                          lambda: self.forums.ask(name, "visits") == "0 visits")

    def wait_for(self, what, condition):
        wait_for(what, condition, details=self.forums.log_tails)

    def metric(self, host, series):
        lines = self.forums.metrics(host).splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"{series} "))

    def test_no_call_is_lost_in_three_key_rotations(self):
        forums, is_over = self.forums, threading.Event()
        before = {name: len(forums.lines(name)) for name in self.names}
        rounds = 0

        def call():
            nonlocal rounds
            while not is_over.wait(0.02):
                for name in self.names:
                    forums.tell(name, "visits")
                rounds += 1

        def active_keys():
            return {forums.call(host, "status")["key"]["id"] for host in range(HOSTS)}

        caller = threading.Thread(target=call)
        caller.start()
        try:
            forums.run(self.names[0], "keys", "rotate")
            forums.run(self.names[1], "keys", "rotate", "--now", "--yes")
            old = active_keys()
            key = base64.b64encode(os.urandom(32)).decode()
            forums.server.sql(f"UPDATE Systems SET Value = '{key}' "
                              "WHERE Name = 'ClusterEncryptionKey'")
            self.wait_for("all use the third key", lambda: not active_keys() & old)
            time.sleep(0.2)
        finally:
            is_over.set()
            caller.join()
        for name in self.names:
            self.wait_for("all calls end", lambda: len(forums.lines(name)) == before[name] + rounds)
            self.assertEqual(set(forums.lines(name)[before[name]:]), {"0 visits"})
        self.assertGreaterEqual(self.metric(0, 'sotto_calls_sent_total{result="ok"}'),
                                HOSTS * rounds)
        self.assertGreaterEqual(self.metric(0, "sotto_callback_seconds_count"), HOSTS * rounds)

    def test_a_stuck_callback_is_critical_and_changes_neither_readiness_nor_the_leader(self):
        forums = self.forums
        self.wait_for("all know one leader", lambda: (
            {forums.ask(name, "leader") for name in self.names} in [{one} for one in self.names]))
        leader = forums.ask(self.names[0], "leader")
        other = next(name for name in self.names if name != leader)
        # The leader reads this page under its cache's mutex, which its callback then needs.
        os.mkfifo(forums.root / "page")
        forums.tell(leader, "get page")
        with open(forums.root / "page", "w"):
            forums.tell(other, "changed page")
            self.wait_for("the finding is logged", lambda: "CALLBACK_STUCK" in forums.log(leader))
            host = self.names.index(leader)
            self.assertEqual(forums.call(host, "status")["health"], "critical")
            self.assertGreaterEqual(self.metric(host, "sotto_callback_running_seconds"), 15)
            forums.run(leader, "wait", "--ready", "--timeout", "5s")
            self.assertEqual(forums.ask(other, "leader"), leader)
            self.assertEqual(forums.ask(other, "visits"), f"0 visits, without {leader}")
        self.wait_for("the finding ends",
                      lambda: forums.call(host, "status")["health"] != "critical")
        self.assertEqual(forums.stop(leader), 0, forums.log(leader))


if __name__ == "__main__":
    unittest.main()
