"""Topics through three real daemons: HTTP, the Python client, the CLI and the cache example."""

import contextlib
import http.client
import json
import os
import pathlib
import pickle
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client, SottoError, TopicItem  # noqa: E402

NAMES = ("gw-1", "gw-2", "gw-3")
MIB = 1 << 20
FLUSH_LIMIT_S = 1


class Topics(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = temporary_directory()
        cls.addClassCleanup(folder.cleanup)
        cls.cluster = Cluster(folder.name, profile="local")
        cls.addClassCleanup(cls.cluster.close)
        cls.one, cls.two, cls.three = (Client(cls.cluster.socket_path(name), LIMIT_S)
                                       for name in NAMES)
        cls.cluster.add("gw-1")
        for name in NAMES[1:]:
            cls.cluster.add(name, "--join", cls.one.members()[0]["addresses"][0])

    def setUp(self):
        self.topic = f"app/{self._testMethodName}"
        self.wait_for_members()
        # A subscription never ends by itself, so a lost message would hang the test.
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test timed out"))
        signal.alarm(2 * LIMIT_S)
        self.addCleanup(signal.alarm, 0)

    def wait_for_members(self):
        for name in NAMES:
            self.cluster.run(name, "wait", "--members", "3",
                             "--views-agree", "--timeout", f"{LIMIT_S}s")

    def subscribe(self, client):
        items = client.subscribe(self.topic)
        self.addCleanup(items.close)
        next(item for item in items if item.kind == "ready")
        return items

    @contextlib.contextmanager
    def frozen(self, name):
        self.cluster.processes[name].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.cluster.processes[name].send_signal(signal.SIGCONT)

    def connect(self, name):
        connection = http.client.HTTPConnection("sotto")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(self.cluster.socket_path(name))
        self.addCleanup(connection.close)
        return connection

    def post(self, target, body, connection=None):
        connection = connection or self.connect("gw-1")
        with contextlib.suppress(BrokenPipeError):
            connection.request("POST", target, body)
        answer = connection.getresponse()
        return answer.status, json.load(answer)

    def start(self, *command, **options):
        process = self.enterContext(subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            env=self.cluster.environment | {"PYTHONPATH": f"{ROOT}/cmd/python"}, **options))
        self.addCleanup(process.kill)
        return process

    def cli(self, name, *words):
        return self.start(*self.cluster.cli(name, "topic", *words), stderr=subprocess.PIPE)

    def test_any_bytes_reach_every_subscriber_in_order(self):
        subscribers = [self.subscribe(client) for client in (self.one, self.two, self.three)]
        payloads = [b"", b"\n", b"ready\n\0\xff", os.urandom(MIB)]
        payloads += [b"%d" % number for number in range(2000)]
        self.one.publish_all(self.topic, payloads)
        status, answer = self.post(f"/v1/topics/{self.topic}", b"{ raw")
        self.assertEqual((status, answer["data"]), (200, {"published": 1, "subscribers": 3}))
        for items in subscribers:
            for payload in [*payloads, b"{ raw"]:
                self.assertEqual(next(items), TopicItem("message", "gw-1", payload))

    def test_a_prefix_names_the_topics_and_keeps_their_order(self):
        items = self.enterContext(self.two.subscribe(f"{self.topic}/", prefix=True))
        next(item for item in items if item.kind == "ready")
        words = ("subscribe", "--prefix", f"{self.topic}/", "-c", "1")
        plain = self.cli("gw-1", *words)
        tsv, jsonl = (self.cli("gw-1", *words, "-o", form) for form in ("tsv", "jsonl"))
        next(line for line in plain.stderr if b"subscribed" in line)
        for process in (tsv, jsonl):
            next(line for line in process.stdout if b"ready" in line)
        wait_for("the subscription", lambda: self.post(
            f"/v1/topics/{self.topic}/?batch=1", b"")[1]["data"]["subscribers"] == 2)
        rooms = [f"{self.topic}/{number}" for number in range(1100)]
        for topic in (self.topic, *rooms):
            self.one.publish(topic, "a b")
        for room, item in zip(rooms, (item for item in items if item.kind == "message")):
            self.assertEqual((item.topic, *item), (room, "message", "gw-1", b"a b", ""))
        self.assertEqual(plain.communicate()[0].decode(), f"{rooms[0]} a b\n")
        self.assertIn(f"message\tgw-1\ta b\t{rooms[0]}\n".encode(), tsv.stdout)
        self.assertEqual(json.loads(jsonl.stdout.readlines()[-1])["topic"], rooms[0])
        with self.assertRaisesRegex(SottoError, "TOPIC_INVALID"):
            next(self.one.subscribe("a*", prefix=True))

    def test_a_restart_waits_for_a_paused_subscriber_and_serves_other_calls(self):
        # With this profile, the paused member stays alive for longer than sottod waits.
        folder = self.enterContext(temporary_directory())
        cluster = self.enterContext(Cluster(folder, profile="wan"))
        sender, receiver = (Client(cluster.socket_path(name), LIMIT_S) for name in "ab")
        cluster.add("a")
        cluster.add("b", "--join", sender.members()[0]["addresses"][0])
        cluster.wait_for_members("a", "b")
        items = self.subscribe(receiver)
        path = f"/v1/topics/{self.topic}?batch=1"
        wait_for("the subscription", lambda: sender.call("POST", path, b"")["data"]["subscribers"])
        cluster.send_signal("b", signal.SIGSTOP)
        sender.publish_all(self.topic, [bytes(MIB)] * 6 + [b"last"])
        cluster.send_signal("a", signal.SIGUSR1)
        self.assertRaises(subprocess.TimeoutExpired, cluster.processes["a"].wait, 2)
        self.assertEqual(len(sender.members()), 2)
        cluster.send_signal("b", signal.SIGCONT)
        self.assertIn(b"last", (item.payload for item in items))
        self.assertEqual(cluster.processes["a"].wait(), 0)

    def test_a_batch_can_name_the_topic_of_each_message(self):
        near, far = self.subscribe(self.one), self.subscribe(self.two)
        body = b"1\na\nother 1\nb\n%b 3\nc d\n1\ne\n" % self.topic.encode()
        status, answer = self.post(f"/v1/topics/{self.topic}?batch=1", body)
        self.assertEqual((status, answer["data"]["published"]), (200, 4))
        for items in near, far:
            self.assertEqual([next(items).payload for _ in range(3)], [b"a", b"c d", b"e"])

    def test_a_publisher_of_many_topics_loses_nothing_to_back_pressure(self):
        items = self.enterContext(self.two.subscribe(self.topic, prefix=True))
        self.assertIn(TopicItem("ready"), items)
        messages = [(f"{self.topic}/{n % 7}", b"%10000d" % n) for n in range(2_000)]
        with self.one.publisher() as publisher:
            for topic, payload in messages:
                publisher.publish(payload, topic)
        for message, item in zip(messages, items):
            self.assertTrue(message == (item.topic, item.payload), item.reason)

    def test_bad_input_publishes_nothing(self):
        items = self.subscribe(self.two)
        path = f"/v1/topics/{self.topic}"
        for target, body, code in (
                (path, bytes(MIB + 1), "MESSAGE_TOO_LARGE"),
                (path, bytes(2 * MIB + 1), "API_TOO_LARGE"),
                (path + "?batch=1", b"1\na\n2\nb\n", "API_BAD_REQUEST"),
                (path + "?batch=1", b"1\na\n-1\n", "API_BAD_REQUEST"),
                (path + "?batch=1", b"1\na\n99999999999\n", "MESSAGE_TOO_LARGE"),
                (path + "?batch=1", b"0\n\n" * 65_537, "API_BAD_REQUEST"),
                (path + "?batch=1", b"1\na\nother 1 1\nb\n", "API_BAD_REQUEST"),
                (path + "?batch=1", b"1\na\n/other 1\nb\n", "TOPIC_INVALID"),
                (path + "?bacth=1", b"", "API_BAD_REQUEST"),
                ("/v1/topics/a%20b", b"x", "TOPIC_INVALID")):
            status, problem = self.post(target, body)
            self.assertEqual((status // 100, problem["code"]), (4, code), target)
        with self.assertRaisesRegex(SottoError, "MESSAGE_TOO_LARGE"):
            self.one.publish(self.topic, bytes(3 * MIB))
        with self.assertRaisesRegex(SottoError, "TOPIC_INVALID"):
            next(self.one.subscribe("a?b"))
        self.one.publish(self.topic, "first")
        self.assertEqual(next(items).payload, b"first")

    def test_a_slow_subscriber_gets_a_gap_and_delays_nobody(self):
        slow, fast = self.subscribe(self.two), self.subscribe(self.two)
        for number in range(40):
            self.one.publish(self.topic, bytes([number]) * MIB)
            self.assertEqual(next(fast).payload[0], number)
        self.assertEqual(next(item for item in slow if item.kind == "gap"),
                         TopicItem("gap", reason="slow_subscriber"))

    def test_memory_returns_after_a_stalled_subscriber_disconnects(self):
        process = pathlib.Path(f"/proc/{self.cluster.pid('gw-2')}")

        def used_mib():
            return int((process / "status").read_text().split("RssAnon:")[1].split()[0]) // 1024

        if int((process / "statm").read_text().split()[0]) > 1 << 28:
            self.skipTest("a sanitizer has replaced the allocator")
        with self.subscribe(self.two):
            self.one.publish_all(self.topic, [bytes(1000)] * 30_000)
            wait_for("a long queue", lambda: used_mib() > 25)
        wait_for("the release of the memory", lambda: used_mib() < 20)

    def test_a_publisher_outlasts_a_frozen_member(self):
        items = self.subscribe(self.three)
        with self.frozen("gw-3"):
            self.one.publish_all(self.topic, [bytes(MIB)] * 24)
        self.assertIn("gw-1", (item.sender for item in items if item.kind == "gap"))

    def prepare_publish(self, payload):
        """Sends a request to gw-1. It lacks the last byte, which the caller appends."""
        connection = self.connect("gw-1")
        connection.request("POST", f"/v1/topics/{self.topic}", payload,
                           {"Content-Length": len(payload) + 1})
        return connection

    def test_an_abandoned_publish_is_dropped(self):
        wait_for("a publish that the full queue blocks", self.abandon_a_publish)

    def abandon_a_publish(self):
        """False if the machine was too slow to abandon it while the queue blocked."""
        self.topic += "x"
        self.wait_for_members()
        local = self.subscribe(self.one)
        self.subscribe(self.three)
        # A frozen member blocks publishers for only 500 ms, so the uploads happen before that.
        fillers = [self.prepare_publish(bytes(MIB - 1)) for _ in range(8)]
        impatient, patient = map(self.prepare_publish, (b"abandoned", b"awaited"))
        with self.frozen("gw-3"):
            for filler in fillers:
                filler.send(b"!")
            self.assertEqual([filler.getresponse().status for filler in fillers], [200] * 8)
            impatient.send(b"!")
            patient.send(b"!")
            self.one.members()  # sottod has now read both requests
            impatient.sock.shutdown(socket.SHUT_RDWR)
            if impatient.sock.recv(100):
                return False
            self.assertEqual(patient.getresponse().status, 200)
            self.one.publish(self.topic, "newer")
        payloads = (item.payload[:10] for item in local if item.kind == "message")
        self.assertEqual([next(payloads) for _ in range(10)],
                         [bytes(10)] * 8 + [b"awaited!", b"newer"])
        return True

    def test_a_stopping_daemon_delivers_its_last_messages(self):
        for stop in (signal.SIGTERM, signal.SIGUSR1):
            items, daemon = self.subscribe(self.three), self.cluster.processes["gw-2"]
            started = time.monotonic()
            with self.frozen("gw-3"):
                # This is more than the sockets hold.
                self.two.publish_all(self.topic, [bytes(MIB)] * 6 + [b"last"])
                daemon.send_signal(stop)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    daemon.wait(0.2)
            daemon.wait()
            may_have_given_up = time.monotonic() - started >= FLUSH_LIMIT_S
            self.cluster.start("gw-2")
            self.wait_for_members()
            end = next(item for item in items
                       if item.sender == "gw-2" and (item.kind == "gap" or item.payload == b"last"))
            self.assertTrue(end.kind == "message" or may_have_given_up, (stop, end))

    def test_topics_leave_room_for_other_calls(self):
        for _ in range(64):
            wait_for("a subscription", lambda: self.open_subscription("gw-3") == 200)
        publishers = [self.connect("gw-3") for _ in range(40)]
        for connection in publishers:
            self.assertEqual(self.post("/v1/topics/unread", b"x", connection)[0], 200)
        self.assertLessEqual(sum(each.sock is not None for each in publishers), 32)
        self.assertEqual(next(self.three.watch(since=1))["seq"], 1)
        self.assertEqual(self.three.query("load", names="gw-3", timeout=LIMIT_S).silent, [])

    def open_subscription(self, name):
        connection = self.connect(name)
        connection.request("GET", f"/v1/topics/{self.topic}")
        answer = connection.getresponse()
        self.addCleanup(answer.close)
        return answer.status

    def test_the_cli_has_one_message_per_line(self):
        plain = self.cli("gw-2", "subscribe", self.topic, "-c", "4")
        rows = self.cli("gw-3", "subscribe", self.topic, "-c", "1", "-o", "jsonl")
        # On a loaded machine, a gap can come first.
        next(line for line in plain.stderr if b"subscribed" in line)
        next(line for line in rows.stdout if json.loads(line)["kind"] == "ready")
        publisher = self.cli("gw-1", "publish", self.topic)
        publisher.stdin.write(b"a\tb\n")  # it must not wait for more input
        self.assertEqual(json.loads(rows.communicate()[0]), {
            "kind": "message", "from": "gw-1", "payload": "a\tb", "payload_base64": "YQli"})
        self.assertIn(b"Published 3 messages", publisher.communicate(b"\n\xfflast")[0])
        self.assertEqual(self.cli("gw-1", "publish", self.topic, "x\ny").wait(), 0)
        self.assertEqual(plain.communicate()[0], b"a\tb\n\n\xfflast\nx\\ny\n")
        self.assertEqual((plain.returncode, rows.returncode, publisher.returncode), (0, 0, 0))

        publisher = self.cli("gw-1", "publish", self.topic)
        self.assertIn(b"MESSAGE_TOO_LARGE: after 1 message",
                      publisher.communicate(b"a\n" + bytes(2 * MIB))[1])
        self.assertNotEqual(publisher.returncode, 0)

    def test_the_cli_reads_a_file_from_standard_input(self):
        items = self.subscribe(self.two)
        words = ("publish", self.topic, "--file", "-")
        self.assertIn(b"MESSAGE_TOO_LARGE", self.cli("gw-1", *words).communicate(bytes(MIB + 1))[1])
        self.cli("gw-1", *words).communicate(b"a\n\0b\n")
        self.assertEqual(next(items).payload, b"a\n\0b\n")
        setter = self.start(*self.cluster.cli("gw-1", "state", "set", "piped", "--file", "-"))
        setter.communicate(b"value")
        self.assertEqual(self.one.own_state()[0]["piped"], b"value")

    def test_a_timeout_ends_the_cli_subscription(self):
        words = ("subscribe", self.topic, "--timeout", "2s")
        unlimited, counting = self.cli("gw-1", *words), self.cli("gw-1", *words, "-c", "2")
        self.assertIn(b"WAIT_DEADLINE: timed out after 0 of 2", counting.communicate()[1])
        self.assertEqual((unlimited.wait(), counting.wait()), (0, 6))

    def test_the_cli_takes_arguments_literally(self):
        items = self.subscribe(self.two)
        for word in ("[::1]", "[]", "++"):
            self.cluster.run("gw-1", "topic", "publish", self.topic, word)
            self.assertEqual(next(items).payload, word.encode())
        # These commands take a list of arguments.
        with self.assertRaisesRegex(AssertionError, r"\[::1\]"):
            self.cluster.run("gw-1", "forget", "--yes", "[::1]")
        self.one.set_state({"a": "kept", "b": "kept"})
        self.start(*self.cluster.cli("gw-1", "state", "unset", "[a,b]"),
                   stderr=subprocess.DEVNULL).wait()
        self.assertLessEqual({"a", "b"}, set(self.one.own_state()[0]))

    def test_a_restart_is_a_gap_at_both_ends(self):
        local, remote = self.subscribe(self.three), self.subscribe(self.two)
        rows = self.cli("gw-3", "subscribe", self.topic, "-o", "tsv")
        self.assertIn(b"ready\t\t\n", rows.stdout)
        self.cluster.kill("gw-3")
        self.assertEqual(next(local), TopicItem("gap", reason="disconnected"))
        self.cluster.start("gw-3")
        self.assertEqual(next(local), TopicItem("gap", reason="reconnected"))
        self.assertEqual(next(remote)[:2], ("gap", "gw-3"))
        self.assertEqual([rows.stdout.readline() for _ in range(2)],
                         [b"gap\t\tdisconnected\n", b"gap\t\treconnected\n"])
        stop = threading.Event()
        self.addCleanup(stop.set)

        def publish():
            while not stop.wait(0.05):
                self.one.publish(self.topic, "again")
        threading.Thread(target=publish, daemon=True).start()
        self.assertIn(b"again", (item.payload for item in local))

    def test_publishers_lose_nothing_in_a_planned_restart(self):
        items = self.subscribe(self.one)
        payloads = (item.payload for item in items if item.kind == "message")
        pipeline = self.cli("gw-2", "publish", self.topic)
        pipeline.stdin.write(b"first\n")
        self.assertEqual(next(payloads), b"first")
        with self.two.publisher(self.topic, LIMIT_S) as publisher:
            for stop in (signal.SIGUSR1, signal.SIGTERM):
                self.cluster.processes["gw-2"].send_signal(stop)
                publisher.publish("stopping")
                self.cluster.processes["gw-2"].wait()
                publisher.publish("stopped")
                pipeline.stdin.write(b"line\n")
                self.cluster.start("gw-2")
                self.assertCountEqual([next(payloads) for _ in range(3)],
                                      [b"stopping", b"stopped", b"line"])
        self.assertIn(b"Published 3 messages", pipeline.communicate()[0])

    def test_a_burst_of_connections_is_served(self):
        connections = [self.connect("gw-1") for _ in range(100)]
        for connection in connections:
            connection.request("POST", f"/v1/topics/{self.topic}", b"x")
        for connection in connections:
            with connection.getresponse() as answer:
                self.assertEqual(answer.status, 200)

    def test_the_queueing_publisher_keeps_the_order(self):
        items = self.subscribe(self.two)
        payloads = [b"%01000d" % number for number in range(4000)] + [b"", bytes(MIB)]
        with self.one.publisher(self.topic) as publisher:
            for payload in payloads:
                publisher.publish(payload)
            self.assertRaisesRegex(SottoError, "TOO_LARGE", publisher.publish, bytes(MIB + 1))
        self.assertTrue([next(items).payload for _ in payloads] == payloads)
        self.assertRaisesRegex(ValueError, "closed", publisher.publish, "late")
        self.assertRaisesRegex(SottoError, "TOPIC_INVALID", self.one.publisher, "a b")

    def test_the_queueing_publisher_reports_a_failure_once(self):
        with self.three.publisher(self.topic, patience=0) as publisher:
            self.cluster.kill("gw-3")
            try:
                publisher.publish("lost")
                self.assertRaisesRegex(SottoError, "DAEMON_UNREACHABLE", publisher.flush)
            finally:
                self.cluster.start("gw-3")
            publisher.publish("accepted")

    def test_a_kept_connection_is_not_shared_with_another_process(self):
        link = self.enterContext(temporary_directory()) + "/link"
        os.symlink(self.cluster.socket_path("gw-1"), link)
        client = Client(link)
        client.publish(self.topic, "connects")
        os.unlink(link)
        with self.assertRaisesRegex(SottoError, "DAEMON_UNREACHABLE"):
            pickle.loads(pickle.dumps(client)).publish(self.topic, "from a copy")
        if (child := os.fork()) == 0:
            try:
                client.publish(self.topic, "from a child")
            finally:
                os._exit(0 if isinstance(sys.exception(), SottoError) else 1)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        client.publish(self.topic, "needs no new connection")

    def test_another_thread_closes_a_subscription(self):
        items = self.subscribe(self.one)
        threading.Timer(0.05, items.close).start()
        self.assertEqual(list(items), [])
        wait_for("the end of the subscription",
                 lambda: self.post(f"/v1/topics/{self.topic}", b"")[1]["data"]["subscribers"] == 0)

    def test_the_request_and_reply_example(self):
        example = (sys.executable, f"{ROOT}/docs/examples/request_reply.py")
        server = self.start(*example, self.cluster.socket_path("gw-1"))
        self.assertEqual(server.stdout.readline(), b"ready\n")
        self.one.publish("uppercase", b"\xff has no reply topic")
        client = self.start(*example, self.cluster.socket_path("gw-2"), "two words")
        self.assertEqual(client.communicate()[0], b"TWO WORDS\n")

    def test_the_cache_example(self):
        store = self.enterContext(temporary_directory())
        caches = [self.start(sys.executable, f"{ROOT}/docs/examples/cache.py", store,
                             self.cluster.socket_path(name)) for name in NAMES]

        def ask(cache, line):
            cache.stdin.write(line.encode() + b"\n")
            return cache.stdout.readline().decode().strip()

        for writer, value in zip(caches, ("red", "green", "blue")):
            self.assertEqual(ask(writer, f"set colour {value}"), "ok")
            for cache in caches:
                wait_for("a cache hit", lambda: ask(cache, "get colour") == f"hit {value}")
        # The write is stored, but its invalidation is never sent.
        self.cluster.kill("gw-3")
        try:
            self.assertIn("may be stale", ask(caches[2], "set colour black"))
            for cache in caches:
                wait_for("the new value", lambda: ask(cache, "get colour").endswith(" black"))
        finally:
            self.cluster.start("gw-3")


if __name__ == "__main__":
    unittest.main()
