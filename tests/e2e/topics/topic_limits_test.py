"""Many local clients of one daemon: subscriptions, their memory, bursts and a planned stop."""

import contextlib
import grp
import os
import pathlib
import resource
import signal
import socket
import sys
import time
import unittest
from unittest import mock

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client, SottoError, TopicItem  # noqa: E402

MIB = 1 << 20
POST = b"POST /v1/topics/t HTTP/1.1\r\nHost: s\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx"


class Limits(unittest.TestCase):
    def start(self, files="1024:4096"):
        resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
        folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(Cluster(folder))
        host = self.cluster.host("a")
        host.prefix = ("prlimit", f"--nofile={files}")
        host.settings = {"admin.app_socket": f"{folder}/app/s",
                         "admin.app_group": grp.getgrgid(os.getgid()).gr_name}
        self.cluster.add("a")
        self.app = Client(f"{folder}/app/s", LIMIT_S)
        self.operator = Client(self.cluster.socket_path("a"), LIMIT_S)

    def subscribe(self, client, topics):
        opened = [self.enterContext(client.subscribe(topic)) for topic in topics]
        for items in opened:
            self.assertIn(TopicItem("ready"), items)
        return opened

    def connect(self):
        connection = self.enterContext(socket.socket(socket.AF_UNIX))
        connection.connect(self.cluster.socket_path("a"))
        connection.settimeout(LIMIT_S)
        return connection

    def assert_peak_below(self, mib):
        process = pathlib.Path(f"/proc/{self.cluster.pid('a')}")
        if int((process / "statm").read_text().split()[0]) < 1 << 28:  # no sanitizer
            peak = int((process / "status").read_text().split("VmHWM:")[1].split()[0])
            self.assertLess(peak // 1024, mib)

    def fill_the_application_socket(self, limit):
        opened = self.subscribe(self.app, [f"t{number}" for number in range(limit)])
        with self.assertRaisesRegex(SottoError, f"API_BUSY.* {limit} subscriptions"):
            self.app.subscribe("t0").read(20)  # a client that retries would take 35 s
        self.assertIn("TOPICS_EXHAUSTED", self.cluster.attempt("a", "-o", "json", "status").stdout)
        self.subscribe(self.operator, ["own"])
        self.cluster.add("b", "--join", self.operator.members()[0]["addresses"][0])
        self.cluster.wait_for_members()
        with Client(self.cluster.socket_path("b")).publisher() as publisher:
            for number in range(limit):
                publisher.publish(str(number), f"t{number}")
        for number, items in enumerate(opened):
            self.assertIn(TopicItem("message", "b", b"%d" % number),
                          iter(lambda: items.read(LIMIT_S), None))
        opened[0].close()

        def has_room():
            with contextlib.suppress(SottoError):
                return self.subscribe(self.app, ["t0"])
        wait_for("a free subscription", has_room)

    def test_a_thousand_subscriptions_leave_room_for_the_operator_and_members(self):
        self.start()
        self.fill_the_application_socket(1000)

    def test_the_cli_does_not_retry_at_the_limit(self):
        self.start("640:640")
        self.subscribe(self.operator, ["t"] * 64)
        refused = self.connect()
        refused.sendall(b"GET /v1/topics/t HTTP/1.1\r\nHost: s\r\n\r\n")
        self.assertRegex(refused.recv(4096), rb"(?s)^HTTP/1.1 503.*Sotto-Limit: subscriptions")
        done = self.cluster.attempt("a", "--timeout", "1h", "topic", "subscribe", "t")
        self.assertRegex(done.stderr, "API_BUSY.* 64 subscriptions")

    def test_beyond_the_limit_of_publishers_each_message_waits_for_sottod(self):
        self.start("640:640")
        watched = [self.enterContext(self.app.publisher("t")) for _ in range(32)]
        wait_for("the note", lambda: "application socket watches 32 of 32 publishers"
                 in self.cluster.attempt("a", "-o", "json", "status").stdout)
        extra = self.enterContext(self.app.publisher("t"))
        wait_for("the refusal", extra._is_at_limit)
        for count in range(1, 100):
            extra.publish("x")
            self.assertEqual(extra._finished, count)
        with mock.patch.object(extra, "_post", side_effect=SottoError("API_FORBIDDEN", "")):
            self.assertRaisesRegex(SottoError, "API_FORBIDDEN", extra.publish, "refused")
        extra.flush()  # that error was the message's own, and is raised once
        with self.operator.publisher("t") as own:
            wait_for("the operator's watch", lambda: own._watches["t"]._id)
        self.subscribe(self.app, ["t"] * 64)
        watched.pop().close()
        wait_for("a watch in the free place", lambda: extra._watches["t"]._id)

    def test_a_handler_gets_the_original_limit_of_open_files(self):
        self.start()
        with open(self.cluster.config("a"), "a") as config:
            config.write('[[handler]]\non = ["query:files"]\n'
                         'run = ["/bin/sh", "-c", "ulimit -n"]\n')
        self.cluster.run("a", "reload")
        self.assertEqual(self.operator.query("files").answers["a"].strip(), b"1024")

    def test_few_descriptors_lower_the_limit(self):
        self.start("1024:1024")
        self.fill_the_application_socket(280)

    def test_stalled_subscribers_share_a_message(self):
        self.start()
        opened, payload = self.subscribe(self.app, ["t"] * 400), os.urandom(MIB)
        self.app.publish("t", payload)
        for items in opened[::57]:
            self.assertTrue(items.read(LIMIT_S).payload == payload)
        self.assert_peak_below(150)

    def test_the_longest_stalled_subscribers_give_up_their_memory(self):
        self.start()
        topics = [f"t{number}" for number in range(250)]
        opened = self.subscribe(self.app, topics)
        for topic in topics:
            self.app.publish(topic, bytes(MIB))
        self.assertEqual(opened[0].read(LIMIT_S).kind, "gap")
        self.assertEqual(len(opened[-1].read(LIMIT_S).payload), MIB)
        self.assert_peak_below(200)

    def test_a_busy_client_keeps_its_new_connections(self):
        self.start()
        connections = [self.connect() for _ in range(300)]
        time.sleep(1.2)  # a full listener closes idle connections after a second
        self.assertEqual(len(self.operator.members()), 1)
        for connection in connections:
            connection.sendall(POST)
        for connection in connections:
            with connection:
                self.assertEqual(connection.recv(12), b"HTTP/1.1 200")

    def test_a_stop_answers_only_requests(self):
        self.start()
        new, kept, unfinished = (self.connect() for _ in range(3))
        unfinished.sendall(POST[:-1])
        kept.sendall(POST.replace(b"close", b"keep-alive"))
        self.assertIn(b"published", kept.recv(4096))
        self.cluster.stop("a", signal.SIGUSR1)
        self.assertIn(b"API_BUSY", unfinished.recv(4096))
        for connection in (new, kept, unfinished):
            self.assertEqual(connection.recv(4096), b"")
            self.assertRaises(BrokenPipeError, connection.sendall, POST)


if __name__ == "__main__":
    unittest.main()
