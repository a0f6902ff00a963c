"""Publishers and subscriptions in a server: forks, exits, timeouts and outages."""

import asyncio
import atexit
import contextlib
import json
import multiprocessing
import os
import pathlib
import pickle
import re
import signal
import socket
import subprocess
import sys
import threading
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path += [f"{ROOT}/cmd/python", f"{ROOT}/docs/examples"]
from cache import Cache  # noqa: E402
from sotto_client import Client, SottoError, TopicItem  # noqa: E402

NUMBERS = [b"%d" % number for number in range(1000)]


def publish_numbers(path, topic):
    publisher = Client(path).publisher(topic)
    for number in NUMBERS:
        publisher.publish(number)


def publish_after_the_main_thread(path, topic):
    def publish():
        threading.main_thread().join()
        publish_numbers(path, topic)
    threading.Thread(target=publish).start()


def publish_at_exit(path, topic):
    atexit.register(Client(path).publisher(topic).publish, "goodbye")


def wait_for_failure(publisher):
    """The publisher's thread stores the error shortly before it becomes idle."""
    wait_for("the failure", lambda: publisher._error and publisher._finished == publisher._taken)


class RealDaemon(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(temporary_directory())
        cls.cluster = cls.enterClassContext(Cluster(folder, profile="local"))
        cls.cluster.add("a")
        cls.path = cls.cluster.socket_path("a")
        cls.client = Client(cls.path, LIMIT_S)

    def setUp(self):
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test timed out"))
        signal.alarm(2 * LIMIT_S)
        self.addCleanup(signal.alarm, 0)
        self.topic = self._testMethodName
        self.items = self.enterContext(self.client.subscribe(self.topic, prefix=True))
        self.assertIn(TopicItem("ready"), self.items)

    def in_child(self, target, *args, method="fork"):
        child = multiprocessing.get_context(method).Process(target=target, args=args)
        child.start()
        self.addCleanup(child.kill)
        child.join(LIMIT_S)
        self.assertEqual(child.exitcode, 0)

    def received(self):
        self.client.publish(self.topic, "end")
        # A publisher that has dropped a message causes a gap.
        payloads = (item.payload for item in self.items if item.reason != "late_subscription")
        return list(iter(lambda: next(payloads), b"end"))

    def test_a_child_gets_a_gap_and_takes_nothing_from_its_parent(self):
        def read():
            self.assertEqual([next(self.items).reason for _ in range(2)],
                             ["disconnected", "reconnected"])
            self.assertIn(TopicItem("ready"), self.items)
            self.client.publish(self.topic, "d")
            self.assertEqual(next(self.items).payload, b"d")
            self.items.close()

        self.client.publish_all(self.topic, ["a", "b", "c"])
        self.assertEqual(next(self.items).payload, b"a")
        self.in_child(read)
        self.in_child(self.items.close)
        self.assertEqual(self.received(), [b"b", b"c", b"d"])

    def test_a_child_takes_nothing_from_its_parents_watch(self):
        self.client.set_state({"key": "1"})
        changes = self.client.watch_state("key")
        self.assertEqual(next(changes).value, b"1")
        self.client.set_state({"key": "2"})
        self.in_child(lambda: self.assertEqual(next(changes).value, b"2"))
        self.assertEqual(next(changes).value, b"2")

    def test_an_inherited_cache_is_invalidated(self):
        store = pathlib.Path(self.enterContext(temporary_directory()))

        def change(cache, value):
            Cache(self.client, store).set("key", value)
            wait_for("a cache hit", lambda: cache.get("key") == (value, True))

        def preload():
            change(cache := Cache(self.client, store), "old")
            self.in_child(lambda: [change(cache, value) for value in ("new", "newer")])
        self.in_child(preload)

    def test_a_child_flushes_when_it_ends(self):
        for method in multiprocessing.get_all_start_methods():
            self.in_child(publish_numbers, self.path, self.topic, method=method)
            self.assertTrue(self.received() == NUMBERS, method)
        self.in_child(publish_after_the_main_thread, self.path, self.topic)
        self.assertTrue(self.received() == NUMBERS)
        self.in_child(publish_at_exit, self.path, self.topic, method="spawn")
        self.assertEqual(self.received(), [b"goodbye"])

    def test_an_inherited_publisher_sends_each_message_once(self):
        with self.client.publisher(self.topic) as publisher:
            for number in NUMBERS:
                publisher.publish(number)
            self.in_child(publisher.publish, "child")
        self.assertCountEqual(self.received(), [*NUMBERS, b"child"])

    def test_one_thread_keeps_the_order_across_topics(self):
        threads = threading.active_count()
        rooms = [f"{self.topic}/{number // 2}" if number % 7 else None for number in range(1000)]
        with self.client.publisher(self.topic) as publisher:
            for number, room in zip(NUMBERS, rooms):
                publisher.publish(number, topic=room)
            for bad in ("", "a b", "/a", "a\n", "a" * 129):
                self.assertRaisesRegex(SottoError, "TOPIC_INVALID", publisher.publish, "x", bad)
            self.assertLessEqual(threading.active_count(), threads + 1)
        for number, room, item in zip(NUMBERS, rooms, self.items):
            self.assertEqual((item.topic, item.payload), (room or self.topic, number))
        with self.client.publisher() as publisher:
            self.assertRaisesRegex(TypeError, "no default topic", publisher.publish, "x")

    @contextlib.contextmanager
    def publisher_that_logged_for(self, payload):
        link = self.enterContext(temporary_directory()) + "/link"
        publisher = Client(link).publisher(patience=0)
        publisher.publish("lost", self.topic)
        wait_for_failure(publisher)
        os.symlink(self.path, link)
        with self.assertLogs("sotto_client", "WARNING"):
            publisher.publish(payload, self.topic)
        with self.assertNoLogs("sotto_client"):
            yield publisher
        with self.assertRaisesRegex(SottoError, "DAEMON_UNREACHABLE") as caught:
            publisher.close()
        self.assertEqual(pickle.loads(pickle.dumps(caught.exception)).code, "DAEMON_UNREACHABLE")

    def test_an_old_error_discards_no_new_message(self):
        with self.publisher_that_logged_for("new") as publisher:
            self.assertEqual(self.items.read(timeout=LIMIT_S).payload, b"new")
            publisher.publish("new", self.topic)
        self.assertEqual(self.received(), [b"new"])

    def test_each_call_after_an_old_error_sends_its_message(self):
        for size in (1, 600_000):
            for later in ("", "a", "aa", "ba"):
                with self.publisher_that_logged_for("a" * size) as publisher:
                    for letter in later:
                        publisher.publish(letter * size, self.topic)
                self.assertEqual("".join(chr(each[0]) for each in self.received()), "a" + later)

    def test_a_retry_is_sent_if_the_first_copy_failed(self):
        link = self.enterContext(temporary_directory()) + "/link"
        with Client(link).publisher(patience=0) as publisher:
            publisher.publish("a", self.topic)
            self.assertRaises(SottoError, publisher.flush)
            os.symlink(self.path, link)
            publisher.publish("a", self.topic)
        self.assertEqual(self.received(), [b"a"])

    def test_an_exception_from_a_signal_handler_loses_nothing(self):
        def interrupt(*_):
            raise TimeoutError("from the application")
        signal.signal(signal.SIGALRM, interrupt)
        signal.setitimer(signal.ITIMER_REAL, 0.5)
        self.assertRaisesRegex(TimeoutError, "application", self.items.read, LIMIT_S)
        self.client.publish(self.topic, "next")
        self.assertEqual(self.items.read(LIMIT_S).payload, b"next")

    def test_a_cancelled_asyncio_read_loses_nothing(self):
        async def read():
            for number in NUMBERS[:3]:
                with self.assertRaises(TimeoutError):
                    await asyncio.wait_for(anext(self.items), 0.01)
                asyncio.get_running_loop().call_later(0.01, self.client.publish, self.topic, number)
                self.assertEqual((await anext(self.items)).payload, number)
            asyncio.get_running_loop().call_later(0.01, self.items.close)
            self.assertEqual([item async for item in self.items], [])
        asyncio.run(read())
        self.assertIsNone(self.items.read())


class LimitedHost(unittest.TestCase):
    def test_a_publisher_loses_only_the_messages_of_a_refused_topic(self):
        cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        cluster.init("a")
        cluster.join("w", cluster.invite("a", "--group", "workers", "--valid", "1d",
                                         "--allow", "topic:jobs"))
        client = Client(cluster.socket_path("w"), LIMIT_S)
        items = self.enterContext(client.subscribe("jobs"))
        self.assertIn(TopicItem("ready"), items)
        publisher, codes = client.publisher("jobs"), set()

        @contextlib.contextmanager
        def noting_errors():
            try:
                yield
            except SottoError as error:
                codes.add(error.code)

        for number in range(200):
            with noting_errors():
                publisher.publish(b"%d" % number, "orders" if number % 10 == 5 else None)
        with noting_errors():
            publisher.close()
        self.assertEqual(codes, {"NOT_PERMITTED"})
        client.publish("jobs", "end")
        read = iter(lambda: items.read(LIMIT_S).payload, b"end")
        self.assertEqual([int(payload) for payload in read if payload],
                         [number for number in range(200) if number % 10 != 5])


def response(status, code=""):
    body = json.dumps({"code": code, "detail": "", "title": "", "fix": ""})
    return f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


class ScriptedDaemon(unittest.TestCase):
    def setUp(self):
        self.path = self.enterContext(temporary_directory()) + "/s"
        self.listener = self.enterContext(socket.socket(socket.AF_UNIX))
        self.listener.settimeout(LIMIT_S)
        self.listener.bind(self.path)
        self.listener.listen(128)

    def answer(self, payload, reply):
        """It refuses watches and batches of several topics, so each topic gets a request."""
        while True:
            with self.listener.accept()[0] as connection:
                request = connection.recv(4096)
                is_mixed = re.search(rb"\r\n\r\n\w+ \d", request)
                if not request.startswith(b"POST /v1/publishers") and not is_mixed:
                    self.assertEqual(request.split()[-1], payload)
                    return connection.sendall(reply)
                connection.sendall(response(403, "API_FORBIDDEN"))

    def test_a_publisher_repeats_only_what_had_no_effect(self):
        publisher = Client(self.path).publisher()
        for name in "abcd":
            publisher.publish(name, topic=name)
        self.answer(b"a", response(503, "API_BUSY"))
        self.answer(b"a", response(200) + response(503, "API_BUSY"))
        self.answer(b"b", b"")
        self.answer(b"c", response(403, "API_FORBIDDEN"))
        self.answer(b"d", response(200))
        self.assertRaisesRegex(SottoError, "API_FORBIDDEN", publisher.close)

    def test_a_mixed_batch_continues_after_its_published_part(self):
        def post(expected, reply):
            while True:
                connection = self.enterContext(self.listener.accept()[0])
                head, body = connection.recv(4096).split(b"\r\n\r\n")
                if not head.startswith(b"POST /v1/publishers"):
                    break
                connection.sendall(b'HTTP/1.1 200 OK\r\n\r\ndata: {"data":{"id":"1"}}\n\n')
            self.assertEqual(body, expected)
            connection.sendall(reply())
            connection.close()

        def accept(count):
            body = b'{"data":{"published":%d}}' % count
            return (b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%b"
                    % (len(body), body))

        def queue_and_accept():
            for name in "abc":
                publisher.publish(name, topic=name)
            return accept(1)

        publisher = Client(self.path, timeout=0.1).publisher()
        publisher.publish("first", topic="a")
        post(b"5\nfirst\n", queue_and_accept)
        post(b"a 1\na\nb 1\nb\nc 1\nc\n", lambda: response(503, "API_BUSY"))
        post(b"a 1\na\nb 1\nb\nc 1\nc\n", lambda: accept(1))
        post(b"b 1\nb\nc 1\nc\n", lambda: b"")
        self.assertRaisesRegex(SottoError, "DAEMON_GONE", publisher.close)

    def test_a_timeout_at_any_byte_loses_nothing(self):
        with Client(self.path).subscribe("t") as items:
            self.assertRaises(TimeoutError, items.read, 0.01)
            with self.listener.accept()[0] as connection:
                for byte in b"HTTP/1.1 200 OK\r\n\r\n: comment\n\nmessage a 3\nx\ny\n":
                    self.assertRaises(TimeoutError, items.read, 0)
                    connection.send(bytes([byte]))
                self.assertEqual(items.read(0), TopicItem("message", "a", b"x\ny"))
                connection.send(b"message a 3\nx")
            self.assertEqual(items.read(LIMIT_S).reason, "disconnected")
            self.assertRaises(TimeoutError, items.read, 0.2)

    def test_a_child_connects_while_its_parent_still_awaits_the_response(self):
        with Client(self.path).subscribe("t") as items:
            self.assertRaises(TimeoutError, items.read, 0)
            self.enterContext(self.listener.accept()[0])
            child = multiprocessing.get_context("fork").Process(
                target=self.assertRaises, args=(TimeoutError, items.read, 0))
            child.start()
            child.join(LIMIT_S)
            self.assertEqual(child.exitcode, 0)
            self.listener.setblocking(False)
            self.listener.accept()[0].close()

    def test_the_waits_at_exit_do_not_add_up_while_sottod_hangs(self):
        program = ("import sys, sotto_client\nfor _ in range(100):\n"
                   "  sotto_client.Client(sys.argv[1]).publisher(patience=1).publish('x', 't')")
        done = subprocess.run([sys.executable, "-c", program, self.path], cwd=f"{ROOT}/cmd/python",
                              capture_output=True, text=True, timeout=30, check=True)
        self.assertEqual(done.stderr.count("queued messages may be lost"), 100)


if __name__ == "__main__":
    unittest.main()
