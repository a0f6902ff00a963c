"""Tests of the client against real daemons of this tree: two nodes on loopback.

  tests/e2e/clients/sotto_client_test.py      needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import concurrent.futures
import itertools
import json
import os
import pathlib
import socket
import sys
import threading
import time
import unittest
import unittest.mock

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../../cmd/python"))
from sotto_client import Client, SottoError  # noqa: E402

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402


class Told:
    """Collects the events of watch() on a separate thread."""

    def __init__(self, client, **options):
        self.events, self.error = [], None
        threading.Thread(target=self._read, args=(client, options), daemon=True).start()

    def _read(self, client, options):
        try:
            for event in client.watch(**options):
                self.events.append(event)
        except SottoError as error:
            self.error = error

    def expect_event(self, **fields):
        wait_for(f"an event with {fields}",
                 lambda: any(fields.items() <= event.items() for event in self.events),
                 details=lambda: (self.events, self.error))


class RealDaemons(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = temporary_directory()
        cls.addClassCleanup(folder.cleanup)
        cls.cluster = Cluster(folder.name, profile="local")
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.add("gw-1")
        cls.one = Client(cls.cluster.socket_path("gw-1"))
        address = next(row for row in cls.one.members() if row["self"])["addresses"][0]
        cls.cluster.add("gw-2", "--join", address)
        cls.cluster.wait_for_members()
        cls.two = Client(cls.cluster.socket_path("gw-2"))

    def test_members_and_tags(self):
        self.assertEqual([(row["name"], row["state"], row["self"]) for row in self.one.members()],
                         [("gw-1", "alive", True), ("gw-2", "alive", False)])
        self.assertEqual(self.two.set_tags({"role": "db", "zone": "a"}), self.two.tags())
        self.assertEqual(self.two.set_tags({}, unset=["zone"]), {"role": "db"})

    def test_state_is_read_and_watched(self):
        changes = self.two.watch_state("py/", patience=LIMIT_S)
        self.one.set_state({"py/a": b"\xff"})
        self.assertEqual(next(changes), ("gw-1", "py/a", b"\xff"))
        self.assertEqual(self.two.state("py/"), {"gw-1": {"py/a": b"\xff"}, "gw-2": {}})
        version = self.one.set_state({"py/b": "text"}, unset="py/a")
        self.assertEqual([next(changes), next(changes)],
                         [("gw-1", "py/a", None), ("gw-1", "py/b", b"text")])
        self.assertEqual(self.one.own_state()[0], {"py/b": b"text"})
        with self.assertRaisesRegex(SottoError, "STATE_VERSION_CONFLICT"):
            self.one.set_state({}, unset="py/b", if_version=version - 1)

    def test_services_are_offered_and_watched(self):
        lists = self.two.watch_services("web", patience=LIMIT_S)
        self.assertEqual(next(lists), [])
        self.one.add_service("web", 8080, check={"ttl_s": 3600})
        self.one.report("web")
        self.assertEqual([row["port"] for row in next(lists)], [8080])
        self.assertEqual(self.two.owners("web", "a key+&"), self.two.services("web"))
        self.one.drain("web")
        self.assertEqual(next(lists), [])
        self.one.remove_service("web")
        self.assertEqual(self.one.local_services(), [])

    def test_a_string_is_one_name(self):
        self.one.set_tags({"r": "1", "role": "db"})
        left = self.one.set_tags({}, unset="role")
        self.assertEqual((left.get("r"), left.get("role")), ("1", None))
        self.assertEqual(list(self.one.query("load", names="gw-1", timeout=LIMIT_S).answers),
                         ["gw-1"])

    def test_many_threads_share_a_client(self):
        client = Client(pathlib.Path(self.cluster.socket_path("gw-1")), timeout=LIMIT_S)
        with concurrent.futures.ThreadPoolExecutor(200) as pool:
            counts = list(pool.map(lambda _: len(client.members()), range(1000)))
        self.assertEqual(counts, [2] * 1000)

    def test_only_sottod_reports_evictions(self):
        told = Told(self.one, since=1)
        self.two.call("POST", "/v1/event",
                      {"name": "sotto:evicted", "payload": "gw-9", "coalesce": False})
        told.expect_event(name="sotto:evicted", payload="gw-9", detail="")

    def test_a_query_returns_answers_and_silent_members(self):
        self.assertEqual(self.one.query("load", "now", names=["gw-*"]).silent, [])
        self.assertEqual(self.one.query("load", tags={"role": "none"}).answers, {})

    def test_events_are_read_and_watched(self):
        told = Told(self.one, since=1)
        told.expect_event(event="joined", member="gw-2")
        self.two.say("deploy", b"\x00v7")
        told.expect_event(event="user_event", name="deploy", payload_base64="AHY3")
        seq = told.events[-1]["seq"]
        self.assertEqual(self.one.events(since=seq)[0], told.events[-1])

    def test_watching_outlives_a_restart(self):
        # Pass a sequence number, because the thread may start watching after the change.
        told = Told(self.two, since=self.two.events(limit=1)[-1]["seq"] + 1)
        self.one.set_tags({"round": "1"})
        told.expect_event(event="updated", member="gw-1")
        self.cluster.kill("gw-2")
        self.cluster.start("gw-2")
        told.expect_event(event="resync", member="gw-2")
        Told(self.two, since=1).expect_event(event="announced")  # it cannot send earlier
        self.two.say("after", "restart")
        told.expect_event(event="user_event", name="after")

    def test_a_huge_request_is_refused_as_too_large(self):
        with self.assertRaisesRegex(SottoError, "API_TOO_LARGE"):
            self.one.set_state({"py/huge": "x" * 5_000_000})

    def test_a_refusal_says_what_why_and_what_to_do(self):
        with self.assertRaises(SottoError) as caught:
            self.one.call("GET", "/v1/members/nobody")
        self.assertEqual(caught.exception.code, "MEMBER_UNKNOWN")
        self.assertIn("nobody", caught.exception.what)
        self.assertTrue(caught.exception.why and caught.exception.do)


class NoDaemon(unittest.TestCase):
    def setUp(self):
        folder = temporary_directory()
        self.addCleanup(folder.cleanup)
        self.path = f"{folder.name}/s"

    def assert_code(self, code, call):
        with self.assertRaises(SottoError) as caught:
            call()
        self.assertEqual(caught.exception.code, code)
        self.assertTrue(caught.exception.what and caught.exception.do)

    def answer(self, *texts, after=0.0):
        """Sends each client the next of `texts`, repeating the last, and disconnects `after`
        seconds later. For None, it keeps the connection open and sends nothing."""
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(self.path)
        listener.listen()
        self.addCleanup(listener.close)

        def serve():
            kept = []
            for text in itertools.chain(texts, itertools.repeat(texts[-1])):
                try:
                    caller, _ = listener.accept()
                except OSError:
                    return
                if text is None:
                    kept.append(caller)
                    continue
                caller.recv(65536)
                caller.sendall(text)
                time.sleep(after)
                caller.close()
        threading.Thread(target=serve, daemon=True).start()

    def test_a_missing_socket_means_unreachable(self):
        self.assert_code("DAEMON_UNREACHABLE", Client(self.path).members)
        self.assert_code("DAEMON_UNREACHABLE", lambda: next(Client(self.path).watch()))

    def test_a_silent_daemon_causes_a_timeout(self):
        self.answer(None)
        self.assert_code("DAEMON_TIMEOUT", Client(self.path, timeout=0.2).members)

    def test_another_program_answers(self):
        self.answer(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi")
        self.assert_code("API_BAD_ANSWER", Client(self.path).members)

    def test_a_busy_daemon_is_asked_again(self):
        problem = json.dumps({"code": "API_BUSY", "detail": "full", "title": "", "fix": "retry"})
        self.answer(b"HTTP/1.1 503 Busy\r\n\r\n" + problem.encode(),
                    b'HTTP/1.1 200 OK\r\n\r\n{"data": []}')
        self.assertEqual(Client(self.path, timeout=LIMIT_S).members(), [])

    def refuse_lock(self, *refusals):
        """Answers with each status and code in turn, and then grants the lock."""
        problems = [json.dumps({"code": code, "detail": "no", "title": "", "fix": "retry"})
                    for _, code in refusals]
        grant = json.dumps({"data": {"name": "job", "token": 7, "handle": "h", "valid_s": 9}})
        self.answer(*(f"HTTP/1.1 {status} No\r\n\r\n{problem}".encode()
                      for (status, _), problem in zip(refusals, problems)),
                    f"HTTP/1.1 200 OK\r\n\r\n{grant}".encode())
        return Client(self.path, timeout=LIMIT_S).lock("job", wait=0)

    def test_a_lock_without_a_known_holder_is_awaited(self):
        with self.refuse_lock((503, "LOCK_HELD"), (503, "LOCK_HELD")) as lease:
            self.assertEqual(lease.token, 7)

    def test_a_known_holder_ends_that_wait(self):
        lock = self.refuse_lock((503, "LOCK_HELD"), (409, "LOCK_HELD"))
        self.assert_code("LOCK_HELD", lock.__enter__)

    def test_an_outage_does_not_extend_the_wait_for_a_lock(self):
        self.assert_code("LOCK_NO_MAJORITY", self.refuse_lock((503, "LOCK_NO_MAJORITY")).__enter__)

    def test_the_wait_for_an_unknown_holder_is_bounded(self):
        lock = self.refuse_lock((503, "LOCK_HELD"), (503, "LOCK_HELD"))
        clock = iter([0, 0, 64, 64, 65])
        with unittest.mock.patch("sotto_client._uptime", clock.__next__):
            self.assert_code("LOCK_HELD", lock.__enter__)
        self.assertEqual(list(clock), [])

    def test_a_full_connection_queue_means_busy(self):
        with socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as first:
            listener.bind(self.path)
            listener.listen(0)
            first.connect(self.path)
            self.assert_code("API_BUSY", Client(self.path, timeout=0.2).members)

    def test_a_closed_connection_means_daemon_gone(self):
        self.answer(b"")
        self.assert_code("DAEMON_GONE", Client(self.path).members)

    def test_patience_begins_when_the_stream_ends(self):
        head = b"HTTP/1.1 200 OK\r\n\r\n"
        now = {"as_of": "", "observer": "gw-1", "data": [{"self": True, "boot_id": "b"}]}
        snapshot = b"event: snapshot\nid: 1\ndata: " + json.dumps(now).encode() + b"\n\n"
        event = b'event: event\nid: 2\ndata: {"event": "joined"}\n\n'
        self.answer(head + snapshot, head + snapshot + event, after=1.0)  # quiet for that long
        watch = Client(self.path).watch(patience=0.5)
        self.assertEqual(next(watch), {"event": "joined"})

    def test_watch_stops_retrying_after_its_patience(self):
        self.answer(b"HTTP/1.1 200 OK\r\n\r\n")
        start = time.monotonic()
        self.assert_code("DAEMON_GONE", lambda: next(Client(self.path).watch(patience=0.3)))
        self.assertLess(time.monotonic() - start, LIMIT_S)


if __name__ == "__main__":
    unittest.main()
