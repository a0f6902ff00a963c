#!/usr/bin/env python3
"""Replicas go from the previous release to this tree and back, one at a time, while all publish.

One of them runs a job under a database lock, and the cluster key rotates during both deploys.
SOTTO_PREVIOUS names a directory with that release's programs. Otherwise it is built.
"""

import concurrent.futures
import contextlib
import itertools
import os
import signal
import sys
import threading
import unittest

for directory in ("../support", "../../cmd/python"):
    sys.path.append(os.path.join(os.path.dirname(__file__), directory))
from host_network import HostNetwork  # noqa: E402
from local_cluster import BUILT, skip_without_root, temporary_directory  # noqa: E402
from lock_databases import MariadbServer, PostgresServer, Replicas  # noqa: E402
from previous_programs import previous_programs  # noqa: E402
from sotto_client import Client  # noqa: E402
from waiting import wait_for  # noqa: E402

HOSTS = range(3)
KEY = "SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'"


class Application:
    """Publishes rising numbers through one replica, and records those of every application."""

    def __init__(self, name, socket_path):
        self.name, self.sent, self.received = name, 0, {}
        self._client = Client(socket_path)
        self._subscription = self._client.subscribe("numbers")
        self._stop = threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(2)
        self._tasks = [self._pool.submit(self._publish), self._pool.submit(self._receive)]

    def _publish(self):
        while not self._stop.wait(0.01):
            self._client.publish("numbers", f"{self.name} {self.sent + 1}")
            self.sent += 1

    def _receive(self):
        for item in self._subscription:
            if item.kind == "message":
                sender, number = item.payload.decode().split()
                self.received.setdefault(sender, []).append(int(number))

    def wait_to_receive(self, sender, number):
        wait_for(f"{self.name} receives message {number} of {sender.name}",
                 lambda: self.received.get(sender.name, [0])[-1] >= number)

    def stop(self):
        """Raises the error of any failed call."""
        self._stop.set()
        self._subscription.close()
        self._pool.shutdown()
        for task in self._tasks:
            task.result()


class Jobs:
    """Each replica runs `sotto lock`. The holder's job logs its fencing token and its replica."""

    SCRIPT = 'while sleep 0.05; do echo "$SOTTO_LOCK_TOKEN $0" >>"$1"; done'

    def __init__(self, replicas):
        self._replicas, self._log = replicas, replicas.root / "job.txt"
        self._log.touch()

    def start(self, name):
        command = ("lock", "report", "--", "sh", "-c", self.SCRIPT, name, str(self._log))
        self._replicas.spawn(f"job-{name}", self._replicas.cli(name, *command),
                             self._replicas.host(name).environment)

    def stop(self, name):
        """Fails if the command has already exited, as it does when it loses the lock."""
        self._replicas.check_running(f"job-{name}")
        self._replicas.stop(f"job-{name}", signal.SIGTERM)

    def entries(self):
        lines = self._log.read_text().split("\n")[:-1]
        return [(int(token), name) for token, name in map(str.split, lines)]

    def wait_for_work(self):
        before = len(self.entries())
        wait_for("a job runs", lambda: self.entries()[before:], details=self._replicas.log_tails)


class ReplicaUpgradeTest(unittest.TestCase):
    def start(self, host, programs, keep_state=False):
        name = self.replicas.deploy(host, programs=programs, keep_state=keep_state)
        application = Application(f"{name}/{len(self.started)}", self.replicas.socket_path(name))
        self.addCleanup(application.stop)
        self.started.append(application)
        self.running[host] = application
        self.jobs.start(name)

    def stop(self, host):
        application, name = self.running.pop(host), self.replicas.current[host]
        self.jobs.stop(name)
        application.stop()
        self.assertEqual(self.replicas.stop(name), 0)
        for other in self.running.values():
            other.wait_to_receive(application, application.sent)

    def expect_working_cluster(self):
        self.replicas.wait_for_current()
        for sender in self.running.values():
            for receiver in self.running.values():
                receiver.wait_to_receive(sender, sender.sent + 10)
        for host, name in self.replicas.current.items():
            self.replicas.run(name, "wait", "--ready", "--members", "3", "--key-agreed")
            kinds = {event["event"] for event in self.replicas.call(host, "events?limit=1000")}
            self.assertIn("joined", kinds)
            self.assertNotIn("died", kinds)
        self.jobs.wait_for_work()

    def rotate(self):
        """Host 1 is replaced second, so each version rotates the key in a mixed cluster."""
        before = self.replicas.server.sql(KEY)
        self.replicas.run(self.replicas.current[1], "keys", "rotate", "--yes")
        self.assertNotEqual(self.replicas.server.sql(KEY), before)
        self.expect_working_cluster()

    def expect_one_job_at_a_time(self):
        """Returns the number of holders. Each deploy stops every replica, so the lock must move."""
        holders = [entry for entry, _ in itertools.groupby(self.jobs.entries())]
        tokens = [token for token, _ in holders]
        self.assertEqual(tokens, sorted(set(tokens)), holders)
        self.assertGreaterEqual(len(holders), 3)
        return len(holders)

    def upgrade_and_roll_back(self, kind, keep_state):
        skip_without_root()
        release = previous_programs()
        folder = self.enterContext(temporary_directory())
        network = self.enterContext(contextlib.closing(HostNetwork(len(HOSTS))))
        self.replicas = self.enterContext(Replicas(folder, network, kind))
        self.started, self.running, self.jobs = [], {}, Jobs(self.replicas)
        for host in HOSTS:
            self.start(host, release)
        self.expect_working_cluster()
        for programs in BUILT, release:
            for host in HOSTS:
                self.stop(host)
                self.start(host, programs, keep_state)
                self.expect_working_cluster()
                if host == 0:
                    self.rotate()
        self.rotate()
        for host in HOSTS:
            self.stop(host)
        for receiver in self.started:
            for sender, numbers in receiver.received.items():
                jumps = [pair for pair in zip(numbers, numbers[1:]) if pair[1] != pair[0] + 1]
                self.assertEqual(jumps, [], f"from {sender} to {receiver.name}")
        holders = self.expect_one_job_at_a_time()
        print(f"{sum(one.sent for one in self.started)} messages, {holders} lock holders")

    def test_postgres_with_new_names(self):
        self.upgrade_and_roll_back(PostgresServer, keep_state=False)

    def test_postgres_with_volumes(self):
        self.upgrade_and_roll_back(PostgresServer, keep_state=True)

    def test_mariadb_with_new_names(self):
        self.upgrade_and_roll_back(MariadbServer, keep_state=False)


if __name__ == "__main__":
    unittest.main()
