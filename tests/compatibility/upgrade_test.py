#!/usr/bin/env python3
"""Hosts and replicas go from the previous release to this tree and back, one at a time.

All of them publish, and one runs a job under a lock. Each version changes the keys and the CA
while the cluster is mixed. previous_programs.py says where the release's programs come from.
"""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import socket
import sys
import threading
import unittest

for directory in ("../support", "../../cmd/python"):
    sys.path.append(os.path.join(os.path.dirname(__file__), directory))
from handler_case import HandlerCase  # noqa: E402
from host_network import HostNetwork  # noqa: E402
from local_cluster import (  # noqa: E402
    BUILT, Cluster, call_api, loopback_addresses, skip_without_root, temporary_directory)
from lock_databases import MariadbServer, PostgresServer, Replicas  # noqa: E402
from previous_programs import previous_programs  # noqa: E402
from service_cluster import ServiceCluster  # noqa: E402
from sotto_client import Client  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

HOSTS = range(3)


class Application:
    """Publishes rising numbers through one node, and records those of every application."""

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
    """Each node runs `sotto lock`. The holder's job logs its fencing token and its node."""

    SCRIPT = 'while sleep 0.05; do echo "$SOTTO_LOCK_TOKEN $0" >>"$1"; done'

    def __init__(self, cluster):
        self._cluster, self._log = cluster, pathlib.Path(cluster.folder, "job.txt")
        self._log.touch()

    def start(self, name):
        command = ("lock", "report", "--", "sh", "-c", self.SCRIPT, name, str(self._log))
        self._cluster.spawn(f"job-{name}", self._cluster.cli(name, *command),
                            self._cluster.host(name).environment)

    def stop(self, name):
        """Fails if the command has already exited, as it does when it loses the lock."""
        self._cluster.check_running(f"job-{name}")
        self._cluster.stop(f"job-{name}", signal.SIGTERM)

    def entries(self):
        lines = self._log.read_text().split("\n")[:-1]
        return [(int(token), name) for token, name in map(str.split, lines)]

    def wait_for_work(self):
        before = len(self.entries())
        wait_for("a job runs", lambda: self.entries()[before:], details=self._cluster.log_tails)


class UnderTraffic(unittest.TestCase):
    """A subclass sets `cluster`, and says how a node starts and stops."""

    def start_node(self, host, programs):
        """Returns the node's name."""
        raise NotImplementedError

    def stop_node(self, name):
        raise NotImplementedError

    def start_traffic(self, names):
        self.names, self.started, self.running, self.jobs = {}, [], {}, Jobs(self.cluster)
        for host, name in enumerate(names):
            self.start_clients(host, name)
        self.expect_working_cluster()

    def start_clients(self, host, name):
        application = Application(f"{name}/{len(self.started)}", self.cluster.socket_path(name))
        self.addCleanup(application.stop)
        self.started.append(application)
        self.names[host], self.running[host] = name, application
        self.jobs.start(name)

    def stop(self, host):
        application = self.running.pop(host)
        self.jobs.stop(self.names[host])
        application.stop()
        self.stop_node(self.names[host])
        for other in self.running.values():
            other.wait_to_receive(application, application.sent)

    def deploy(self, programs, while_mixed=lambda name: None):
        """Calls `while_mixed` for a node of each version."""
        for host in HOSTS:
            self.stop(host)
            self.start_clients(host, self.start_node(host, programs))
            self.expect_working_cluster()
            for name in (self.names[0], self.names[1]) if host == 0 else ():
                while_mixed(name)
                self.expect_working_cluster()

    def expect_working_cluster(self):
        self.cluster.wait_for_members(*self.names.values())
        for sender in self.running.values():
            for receiver in self.running.values():
                receiver.wait_to_receive(sender, sender.sent + 10)
        for name in self.names.values():
            self.cluster.run(name, "wait", "--ready", "--members", "3", "--key-agreed")
            events = call_api(self.cluster.socket_path(name), "events?limit=1000")
            kinds = {event["event"] for event in events}
            self.assertIn("joined", kinds)
            self.assertNotIn("died", kinds)
        self.jobs.wait_for_work()

    def held_keys(self, name):
        return [key["id"] for key in self.cluster.data(name, "keys", "ls") if key["held_here"]]

    def expect_no_node_holds(self, key):
        for name in self.names.values():
            wait_for(f"{name} drops the key {key}", lambda: key not in self.held_keys(name),
                     details=self.cluster.log_tails)

    def change_keys(self, name):
        first = self.cluster.data(name, "status")["key"]["id"]
        self.cluster.run(name, "keys", "rotate", "--yes")
        second = self.cluster.data(name, "status")["key"]["id"]
        self.assertLessEqual({first, second}, set(self.held_keys(name)))
        self.assertNotEqual(first, second)
        self.cluster.run(name, "keys", "remove", first, "--yes")
        self.expect_no_node_holds(first)
        self.cluster.run(name, "keys", "rotate", "--now", "--yes")
        self.expect_no_node_holds(second)

    def finish(self):
        """No message is lost, and one job runs at a time. Each deploy moves the lock."""
        for host in HOSTS:
            self.stop(host)
        for receiver in self.started:
            for sender, numbers in receiver.received.items():
                jumps = [pair for pair in zip(numbers, numbers[1:]) if pair[1] != pair[0] + 1]
                self.assertEqual(jumps, [], f"from {sender} to {receiver.name}")
        holders = [entry for entry, _ in itertools.groupby(self.jobs.entries())]
        tokens = [token for token, _ in holders]
        self.assertEqual(tokens, sorted(set(tokens)), holders)
        self.assertGreaterEqual(len(holders), 3)
        print(f"{sum(one.sent for one in self.started)} messages, {len(holders)} lock holders")


class HostsTest(UnderTraffic):
    """Each host has its own SQLite file, is an issuer, and votes for locks."""

    def start_node(self, host, programs):
        self.cluster.host(host).programs = programs
        self.cluster.start(host)
        wait_for("all voters are available", lambda: self.voter_states(host) == {"voting"},
                 retry_on=(Failure,), details=lambda: self.voter_states(host))
        return self.cluster.name(host)

    def stop_node(self, name):
        self.assertEqual(self.cluster.stop(name, signal.SIGUSR1), 0)

    def voter_states(self, host):
        return {voter["state"] for voter in self.cluster.data(host, "lock", "voters")["voters"]}

    def authorities(self, name):
        return [ca["fingerprint"] for ca in self.cluster.data(name, "ca", "status")["cas"]]

    def change_keys_and_ca(self, name):
        self.change_keys(name)
        [old] = self.authorities(name)
        self.cluster.run(name, "ca", "rotate", "--yes", "--recovery", f"{old}.recovery")
        [new] = self.authorities(name)
        self.assertNotEqual(new, old)
        for other in self.cluster.names:
            wait_for(f"{other} trusts only the new CA", lambda: self.authorities(other) == [new])
            wait_for(f"{other} has the CA key",
                     lambda: self.cluster.data(other, "ca", "status")["has_key"])

    def test_upgrade_and_rollback(self):
        folder = self.enterContext(temporary_directory())
        self.cluster = cluster = self.enterContext(Cluster(folder, previous_programs()))
        cluster.place_all(loopback_addresses(len(HOSTS)))
        cluster.form(with_tokens=True)
        for name in cluster.names[1:]:
            cluster.run(0, "issuer", "add", name, "--yes")
        cluster.run(0, "lock", "voters", "set", *cluster.names)
        self.start_traffic(cluster.names)
        for programs in BUILT, previous_programs():
            self.deploy(programs, self.change_keys_and_ca)
        self.change_keys_and_ca(cluster.name(0))
        self.finish()


class HandlersTest(HandlerCase):
    """n1 runs the previous release and sends the events."""

    def switch(self, programs, *missed):
        self.cluster.stop_for_restart(1)
        self.send(*missed)
        self.cluster.host(1).programs = programs
        self.cluster.start(1)
        self.cluster.wait_for_members()

    def test_a_host_from_the_release_is_not_new(self):
        self.cluster.programs = previous_programs()
        self.cluster.form(with_tokens=True)
        self.configure(1, self.handler("h"))
        self.switch(BUILT, "missed")
        self.await_run("h", "missed")

    def test_a_rollback_and_a_second_upgrade_repeat_no_run(self):
        self.cluster.host(0).programs = previous_programs()
        self.cluster.init(0)
        self.send("old")
        self.enroll(1, self.handler("h"))
        (self.folder / "h.hold").touch()
        self.cluster.start(1)
        self.cluster.wait_for_members()
        self.send("v1")
        self.await_run("h", "v1")
        self.send("v2", "v3")
        self.await_arrival(1, "v2")
        self.await_arrival(1, "v3")
        self.switch(previous_programs())
        self.await_run("h", "v2")
        self.switch(BUILT, "v4")
        (self.folder / "h.hold").unlink()
        self.await_run("h", "v4")
        self.assert_runs("h", ["v1", "v2", "v3", "v4"])

    def test_a_crash_before_a_rollback_repeats_no_run(self):
        self.cluster.host(0).programs = previous_programs()
        self.cluster.init(0)
        self.enroll(1, self.handler("quick"), self.handler("slow"))
        (self.folder / "slow.hold").touch()
        self.cluster.start(1)
        self.cluster.wait_for_members()
        for payload in "v1", "v2":
            self.send(payload)
            self.await_run("quick", payload)
        self.await_run("slow", "v1")
        self.cluster.kill(1)
        (self.folder / "slow.hold").unlink()
        self.cluster.host(1).programs = previous_programs()
        self.cluster.start(1)
        self.await_arrival(1, "v2")
        self.assert_runs("quick", ["v1", "v2"])
        self.switch(BUILT)
        self.await_arrival(1, "v2")
        self.assert_runs("quick", ["v1", "v2"])
        self.assert_runs("slow", ["v1"])  # 0.10.0 loses an event that another handler has started

    def test_a_query_without_a_handler_is_answered_for_the_release(self):
        self.cluster.host(0).programs = previous_programs()
        self.cluster.form(with_tokens=True)
        self.assertEqual(self.cluster.data(0, "query", "load")["answered"], 2)
        asked = self.cluster.attempt(1, "query", "load")
        self.assertEqual((asked.returncode, asked.stdout), (3, "n1 (empty answer)\n"))


class BackendsTest(unittest.TestCase):
    def test_a_cut_off_node_keeps_the_backends_of_both_releases(self):
        cluster = self.enterContext(ServiceCluster(self.enterContext(temporary_directory()), 3))
        cluster.host(1).programs = previous_programs()
        cluster.form()
        for node, address in enumerate(cluster.addresses):
            port = self.enterContext(socket.create_server((address, 0))).getsockname()[1]
            cluster.run(node, "services", "add", "web", str(port), "--ttl", "1h")
            cluster.run(node, "services", "pass", "web")
        cluster.wait_for_addresses("web", [0, 1, 2])
        cluster.kill(1)
        cluster.kill(2)
        wait_for("both are stale", lambda: [None, "stale", "stale"] == [
            row["reason"] for row in cluster.data(0, "services", "--served")])


class ReplicasTest(UnderTraffic):
    """The replicas share a database, which grants the lock."""

    def start_node(self, host, programs):
        return self.cluster.deploy(host, programs=programs, keep_state=self.keep_state)

    def stop_node(self, name):
        self.assertEqual(self.cluster.stop(name), 0)

    def start(self, kind, keep_state):
        skip_without_root()
        folder = self.enterContext(temporary_directory())
        network = self.enterContext(contextlib.closing(HostNetwork(len(HOSTS))))
        self.cluster = self.enterContext(Replicas(folder, network, kind))
        self.keep_state = keep_state
        self.start_traffic([self.cluster.deploy(host, programs=previous_programs())
                            for host in HOSTS])

    def upgrade_and_roll_back(self, kind, keep_state):
        self.start(kind, keep_state)
        for programs in BUILT, previous_programs():
            self.deploy(programs, self.change_keys)
        self.change_keys(self.names[0])
        self.finish()

    def test_postgres_with_new_names(self):
        self.upgrade_and_roll_back(PostgresServer, keep_state=False)

    def test_postgres_with_volumes(self):
        self.upgrade_and_roll_back(PostgresServer, keep_state=True)

    def test_mariadb_with_new_names(self):
        self.upgrade_and_roll_back(MariadbServer, keep_state=False)

    def replace_ca(self, *versions):
        """The three deploys of docs/replicas.md. The second version first uses the new key."""
        self.start(PostgresServer, keep_state=False)
        root = self.cluster.root
        self.cluster.local(self.names[0], "certs", "ca", "create", "--cluster", "shop",
                           "--dir", "new")
        old, new = ((root / folder / "ca.crt").read_text() for folder in ("ca", "new"))
        for step, (programs, trusted) in enumerate(zip(versions, (old + new, old + new, new))):
            (root / "next.crt").write_text(trusted)
            (root / "next.crt").rename(root / "ca/ca.crt")
            if step == 1:
                shutil.copy(root / "new/ca.key", root / "ca/ca.key")
            self.deploy(programs)
        self.finish()

    def test_this_tree_is_the_first_to_use_a_new_ca(self):
        self.replace_ca(previous_programs(), BUILT, previous_programs())

    def test_the_release_is_the_first_to_use_a_new_ca(self):
        self.replace_ca(BUILT, previous_programs(), BUILT)


if __name__ == "__main__":
    unittest.main()
