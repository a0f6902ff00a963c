"""Runs the Go, Node.js and Python servers of docs/high-availability.md as one cluster."""

import contextlib
import grp
import http.client
import itertools
import os
import pathlib
import signal
import socket
import struct
import subprocess
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from host_network import HostNetwork  # noqa: E402
from local_cluster import Cluster, call_api, skip_without_root, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, Failure, wait_for  # noqa: E402

SOURCES = ROOT / "docs/examples/shop"
LANGUAGES = ("go", "node", "python")  # by host
WORKERS = (1, 1, 3)
HOSTS = range(3)
CLIENT = 3  # the test's own host, which no partition affects
TTL_S = 4
JOBS_PER_TTL = 4 * TTL_S  # at most
REQUEST_ERRORS = (OSError, http.client.HTTPException)


def others(host):
    return [other for other in HOSTS if other != host]


class JobLog:
    """The servers' shared standard output. The kernel orders the lines and names each writer."""

    def __init__(self):
        self.reader, self.writer = socket.socketpair()
        self.reader.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self.jobs = []  # (token, process)
        self.thread = threading.Thread(target=self.read)
        self.thread.start()

    def read(self):
        while (received := self.reader.recvmsg(1 << 20, socket.CMSG_SPACE(12)))[0]:
            process = struct.unpack("3i", received[1][0][2])[0]
            self.jobs += [(int(word), process) for word in received[0].split() if word.isdigit()]

    def check_one_leader_at_a_time(self):
        for before, after in itertools.pairwise(self.jobs):
            if after != before and after[0] <= before[0]:
                raise Failure(f"two leaders: (token, process) {after} ran a job after {before}")

    def close(self):
        self.writer.shutdown(socket.SHUT_WR)
        self.thread.join()
        self.reader.close()
        self.writer.close()


class HighAvailabilityTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.folder = self.enterContext(temporary_directory())
        self.store = pathlib.Path(self.folder, "store")
        self.store.mkdir()
        self.values = map(str, itertools.count())
        subprocess.run(["go", "build", "-o", f"{self.folder}/server", SOURCES / "server.go"],
                       env={**os.environ, "HOME": self.folder}, check=True)
        self.log = self.enterContext(contextlib.closing(JobLog()))
        self.network = self.enterContext(contextlib.closing(HostNetwork(CLIENT + 1)))
        self.network.enter(CLIENT)
        self.cluster = self.enterContext(Cluster(self.folder))
        self.cluster.place_all([self.network.ip(host) for host in HOSTS],
                               lambda host: self.network.command(host, []))
        for host in HOSTS:
            self.cluster.host(host).settings = {
                "admin.app_socket": f"{self.folder}/app{host}/app.sock",
                "admin.app_group": grp.getgrgid(os.getegid()).gr_name}
            self.start_server(host)  # before sottod, as it can happen at boot
        self.cluster.form(with_tokens=True)
        self.cluster.run(0, "lock", "voters", "set", *self.cluster.names)

    def start_server(self, host):
        argv = ([f"{self.folder}/server"], ["node", "server.mjs"],
                ["gunicorn", "--preload", f"--workers={WORKERS[host]}", "server:app"])[host]
        self.cluster.spawn(LANGUAGES[host], self.network.command(host, argv), {
            "SHOP_SOCKET": self.cluster.host(host).settings["admin.app_socket"],
            "SHOP_STORE": str(self.store), "SHOP_TTL": str(TTL_S),
            "PYTHONPATH": str(ROOT / "cmd/python"), "PYTHONDONTWRITEBYTECODE": "1",
        }, cwd=SOURCES, stdout=self.log.writer)

    def connect(self, host):
        connection = http.client.HTTPConnection(self.network.ip(host), 8080, timeout=LIMIT_S)
        connection.connect()
        return contextlib.closing(connection)

    def request(self, host, path, body=None):
        with self.connect(host) as connection:
            return self.exchange(connection, path, body)

    def exchange(self, connection, path, body=None):
        connection.request("PUT" if body else "GET", path, body)
        response = connection.getresponse()
        text = response.read().decode()
        if response.status != 200:
            raise http.client.HTTPException(f"{connection.host}{path}: {response.status} {text}")
        return text

    def read_from_each_worker(self, host, key):
        """A gunicorn worker serves one connection at a time, so each gets one of these."""
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(self.connect(host)) for _ in range(WORKERS[host])]
            return {self.exchange(each, f"/items/{key}") for each in reversed(connections)}

    def write(self, host, key):
        self.request(host, f"/items/{key}", next(self.values))

    def write_without_invalidation(self):
        """Has the effect of a write whose message was lost in a crash."""
        (self.store / "lost").write_text(next(self.values))

    def expect(self, what, condition):
        def check():
            self.log.check_one_leader_at_a_time()
            return condition()

        return wait_for(what, check, interval_s=0.05, retry_on=REQUEST_ERRORS,
                        details=self.cluster.log_tails)

    def expect_current_values(self, hosts=HOSTS, source="cache"):
        """The servers' maximum age is twice the time limit, so it cannot hide a stale entry."""
        for host, item in itertools.product(hosts, self.store.iterdir()):
            wanted = {f"{item.read_text()} (from the {source})\n"}
            self.expect(f"{LANGUAGES[host]} answers {wanted} for {item.name}",
                        lambda: self.read_from_each_worker(host, item.name) == wanted)

    def expect_peers(self, hosts=HOSTS):
        wanted = "".join(f"n{host + 1} {self.network.ip(host)} 8080\n" for host in hosts)
        for host in hosts:
            self.expect(f"{LANGUAGES[host]} lists {wanted}",
                        lambda: self.request(host, "/peers") == wanted)

    def expect_leader(self, hosts=HOSTS, jobs=1):
        """Returns one of the hosts once it has run that many more jobs under one lease."""
        start = len(self.log.jobs)
        groups = {self.cluster.pid(LANGUAGES[host]): LANGUAGES[host] for host in hosts}

        def leads():
            new = self.log.jobs[start:]
            return new and new.count(new[-1]) >= jobs and groups.get(os.getpgid(new[-1][1]))

        return LANGUAGES.index(self.expect(f"one of {list(groups.values())} leads", leads))

    def expect_invalidations(self, hosts=HOSTS):
        self.expect_current_values(hosts)
        for host in hosts:
            self.write(host, LANGUAGES[host])
        self.expect_current_values(hosts)

    @contextlib.contextmanager
    def traffic(self):
        """Writes and reads on all servers during the block. Every request must succeed."""
        done = threading.Event()

        def run():
            while not done.wait(0.05):
                for host in HOSTS:
                    self.write(host, LANGUAGES[host])
                    for other in others(host):
                        self.request(other, f"/items/{LANGUAGES[host]}")

        with ThreadPoolExecutor(1) as pool:
            requests = pool.submit(run)
            try:
                yield
            finally:
                done.set()
            requests.result()

    def make_leader(self, host):
        """Restarts the other servers. Their last writes must still be published."""
        for other in others(host):
            self.write(other, LANGUAGES[other])
            self.cluster.send_signal(LANGUAGES[other], signal.SIGTERM)
        for other in others(host):
            self.assertEqual(self.cluster.processes[LANGUAGES[other]].wait(LIMIT_S), 0)
        self.expect_leader([host], jobs=JOBS_PER_TTL)  # which takes a renewal
        self.expect_current_values([host])
        for other in others(host):
            self.start_server(other)
        self.expect_invalidations()

    def write_during_a_read(self):
        """A reader that has opened a file must get the whole old value."""
        for host in HOSTS:
            item = self.store / LANGUAGES[host]
            old = item.read_text()
            with item.open() as reader:
                self.write(host, item.name)
                self.assertEqual(reader.read(), old, item.name)

    def restart_each_daemon(self):
        for host in HOSTS:
            with self.traffic():
                self.cluster.stop_for_restart(host)
                self.cluster.start(host)
                self.cluster.wait_for_members()
                self.expect_leader()
            self.expect_invalidations()

    def kill_the_leaders_daemon(self, host):
        """Only the server's own deadline can end its lease."""
        self.make_leader(host)
        self.cluster.kill(host)
        self.write_without_invalidation()
        self.write(host, LANGUAGES[host])
        self.expect_current_values([host], source="store")
        self.expect_leader(others(host), jobs=3)
        self.expect_current_values([host], source="store")
        self.cluster.start(host)
        self.expect_invalidations()

    def kill_the_leader(self):
        host = self.expect_leader()
        os.killpg(self.cluster.pid(LANGUAGES[host]), signal.SIGKILL)
        self.write_without_invalidation()
        self.expect_leader(others(host))
        self.expect_peers(others(host))
        self.start_server(host)
        self.expect_invalidations()

    def isolate_the_leader(self):
        host = self.expect_leader()
        with self.traffic():
            for other in others(host):
                self.network.cut_one_way(host, other)
                self.network.cut_one_way(other, host)
            self.network.apply()
            self.expect_leader(others(host), jobs=3)
            self.expect_peers(others(host))
            self.expect_peers([host])
        self.network.heal()
        self.expect_invalidations()

    def rotate_the_key(self):
        def keys():
            return {call_api(self.cluster.socket_path(host), "status")["key"]["id"]
                    for host in HOSTS}

        old = keys()
        with self.traffic():
            self.cluster.run(0, "keys", "rotate")
            self.expect("every node uses the new key", lambda: not keys() & old)
            self.expect_leader()
        self.expect_invalidations()

    def test_one_leader_and_no_stale_cache(self):
        self.expect_peers()
        self.write_without_invalidation()
        self.expect_invalidations()
        self.write_during_a_read()
        self.restart_each_daemon()
        for host in HOSTS:
            self.kill_the_leaders_daemon(host)
        self.kill_the_leader()
        self.isolate_the_leader()
        self.expect_peers()
        self.rotate_the_key()
        self.expect_peers()


if __name__ == "__main__":
    unittest.main()
