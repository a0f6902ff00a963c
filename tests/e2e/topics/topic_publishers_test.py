"""Clients that sottod watches while they publish, and their promise that all is published."""

import contextlib
import http.client
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, temporary_directory  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client, SottoError, TopicItem  # noqa: E402

LOSS = "late_subscription"
PROLOGUE = """import multiprocessing, os, signal, sys, sotto_client
client = sotto_client.Client(sys.argv[1], 60)
def die(): os.kill(os.getpid(), signal.SIGKILL)
"""


class Fixture(unittest.TestCase):
    """Clients publish through the node `sender`, and subscribe at the node "a"."""
    sender = "b"

    def setUp(self):
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test timed out"))
        signal.alarm(2 * LIMIT_S)
        self.addCleanup(signal.alarm, 0)
        self.cluster = self.enterContext(
            Cluster(self.enterContext(temporary_directory()), profile="local"))
        self.form()
        self.cluster.wait_for_members()
        self.path = self.cluster.socket_path(self.sender)
        self.client = Client(self.path, LIMIT_S)
        self.observer = Client(self.cluster.socket_path("a"), LIMIT_S)
        self.cache = self.subscribe(self.observer, "cache")
        self.other = self.subscribe(self.observer, "other")

    def form(self):
        self.cluster.add("a")
        self.cluster.add("b", "--join", self.cluster.data("a", "members")[0]["addresses"][0])

    def subscribe(self, client, topic):
        items = self.enterContext(client.subscribe(topic))
        self.assertIn(TopicItem("ready"), items)
        return items

    def start(self, *argv):
        process = self.enterContext(subprocess.Popen(
            argv, cwd=f"{ROOT}/cmd/python", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            bufsize=0))
        self.addCleanup(process.kill)
        return process

    def python(self, program):
        return self.start(sys.executable, "-B", "-c", PROLOGUE + program, self.path)

    def expect_loss(self, items):
        self.assertIn(TopicItem("gap", self.sender, reason=LOSS), items)

    def gaps_until_marker(self, items, topic, client):
        """A gap that was reported earlier comes before the marker."""
        client.publish(topic, "marker")
        before = itertools.takewhile(lambda item: item.payload != b"marker", items)
        return [item.reason for item in before if item.kind == "gap"]

    def expect_no_loss(self, items, topic):
        self.client.finish()  # sottod has now seen the end of every publisher
        self.assertNotIn(LOSS, self.gaps_until_marker(items, topic, self.client))

    def is_watching(self):
        try:
            self.client.finish()
        except SottoError as error:
            self.assertRegex(str(error), "API_BUSY: a publisher is still open")
            return True
        return False

    def request(self, path, body):
        connection = http.client.HTTPConnection("sotto")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(self.path)
        connection.request("POST", path, json.dumps(body))
        with contextlib.closing(connection.sock):  # the response keeps the socket open
            return self.enterContext(connection.getresponse())

    def leave_causes_gap(self):
        self.cluster.stop(self.sender)
        wait_for("the leave", lambda: self.sender not in self.cluster.alive("a"))
        return "sender_gone" in self.gaps_until_marker(self.cache, "cache", self.observer)


class Ends(Fixture):
    def test_a_death_is_a_gap_for_the_publishers_topic(self):
        local = self.subscribe(self.client, "cache")
        self.python("p = client.publisher('cache'); p.publish('x', 'cache'); die()").wait()
        self.expect_loss(self.cache)
        self.expect_loss(local)
        self.expect_no_loss(self.other, "other")

    def test_a_death_is_a_gap_for_all_topics_if_messages_name_theirs(self):
        for program in ("p = client.publisher()",
                        "p = client.publisher('cache')\nfor _ in range(1000): p.publish('x')"):
            self.python(program + "\np.publish('x', 'third'); die()").wait()
            self.expect_loss(self.other)

    def test_a_clean_end_is_no_gap(self):
        for program in (
                "with client.publisher('cache') as p: p.publish('x'); p.publish('y', 'b')\ndie()",
                "client.publisher('cache').publish('x')",
                "client.publisher()",
                "p = client.publisher('cache')\nif not os.fork(): die()\nos.wait(); p.publish('x')",
                "p = client.publisher('cache')\nif not os.fork(): p.publish('x')\nelse: os.wait()",
                "p = client.publisher('cache')\n"
                "multiprocessing.get_context('fork').Process(target=p.publish, args='x').start()"):
            with self.subTest(program):
                self.python(program).wait()
                self.expect_no_loss(self.cache, "cache")

    def test_a_child_does_not_hide_its_parents_death(self):
        for child in ("pass", "p.publish('x')"):
            parent = self.python(f"p = client.publisher('cache')\nif not os.fork():\n  {child}\n"
                                 "  print(flush=True); sys.stdin.read()\nelse: os.wait()")
            parent.stdout.readline()
            parent.kill()
            self.expect_loss(self.cache)
            self.assertEqual(self.is_watching(), child != "pass")
            parent.communicate()
            self.expect_no_loss(self.cache, "cache")

    def test_the_death_of_a_child_that_published_is_a_gap(self):
        parent = self.python("p = client.publisher('cache')\n"
                             "if not os.fork(): p.publish('x'); die()\nsys.stdin.read()")
        self.expect_loss(self.cache)
        parent.communicate()
        self.expect_no_loss(self.cache, "cache")

    def test_a_dropped_message_is_a_gap_at_once_and_at_the_end(self):
        link = self.enterContext(temporary_directory()) + "/link"
        os.symlink(self.path, link)
        with Client(link).publisher(patience=0) as publisher:
            os.unlink(link)
            publisher.publish("lost", "cache")
            self.assertRaisesRegex(SottoError, "DAEMON_UNREACHABLE", publisher.flush)
            self.expect_loss(self.cache)
            os.symlink(self.path, link)
            publisher.publish("sent", "cache")
        self.expect_loss(self.cache)

    def test_a_pipeline_is_watched(self):
        command = self.cluster.cli("b", "topic", "publish", "cache")
        self.start(*command).communicate(b"all\n")
        self.expect_no_loss(self.cache, "cache")
        pipeline = self.start(*command)
        pipeline.stdin.write(b"first\nunfinished")
        self.assertIn(b"first", (item.payload for item in self.cache))
        pipeline.kill()
        self.expect_loss(self.cache)

    def test_an_idle_client_is_watched_again_after_a_restart(self):
        for start in (lambda: self.python("client.publisher('cache'); sys.stdin.read()"),
                      lambda: self.start(*self.cluster.cli("b", "topic", "publish", "cache"))):
            process = start()
            wait_for("the watch", self.is_watching)
            self.cluster.stop_for_restart("b")
            self.cluster.start("b")
            wait_for("the new watch", self.is_watching)
            local = self.subscribe(self.client, "cache")
            process.kill()
            self.expect_loss(local)

    def test_the_first_publish_after_an_outage_is_watched(self):
        self.cluster.kill("b")
        with self.client.publisher(patience=LIMIT_S) as publisher:
            publisher.publish("while down", "cache")
            self.cluster.start("b")
            publisher.publish("afterwards", "cache")
            self.assertTrue(self.is_watching())

    def test_an_ordinary_http_library_can_be_watched(self):
        def open_publisher():
            stream = self.request("/v1/publishers", {"topic": "cache"})
            self.assertEqual(stream.readline(), b"event: open\n")
            return stream, json.loads(stream.readline().removeprefix(b"data: "))["data"]

        stream, publisher = open_publisher()
        self.assertEqual(self.request("/v1/publishers/close", publisher).status, 200)
        self.assertEqual(stream.read(), b"\n")
        self.expect_no_loss(self.cache, "cache")
        self.assertEqual(self.request("/v1/publishers/close", publisher).status, 404)
        for bad in ({"topic": "a b"}, {"topic": 1}, {"name": "cache"}):
            self.assertEqual(self.request("/v1/publishers", bad).status, 400)
        open_publisher()[0].close()
        self.expect_loss(self.cache)


class Finish(Fixture):
    def test_a_clean_deploy_causes_no_gap(self):
        self.python("client.publisher('cache').publish('x')").wait()
        self.client.finish()
        self.assertFalse(self.leave_causes_gap())

    def test_a_killed_worker_causes_its_gap_and_does_not_block_the_call(self):
        self.python("client.publisher('cache').publish('x'); die()").wait()
        self.client.finish()
        self.expect_loss(self.cache)
        self.assertFalse(self.leave_causes_gap())

    def test_python_does_not_finish_by_itself(self):
        self.python("client.publisher('cache').publish('x')").wait()
        self.assertTrue(self.leave_causes_gap())

    def test_it_fails_while_a_publisher_is_open(self):
        with self.client.publisher("other"):
            self.assertRaisesRegex(SottoError, f"in process {os.getpid()}", self.client.finish)
            self.assertTrue(self.leave_causes_gap())

    def test_a_later_publisher_cancels_it(self):
        self.client.finish()
        self.client.publisher().close()
        self.assertTrue(self.leave_causes_gap())

    def test_a_later_message_cancels_it(self):
        self.client.finish()
        self.client.publish("other", "x")
        self.assertTrue(self.leave_causes_gap())


class LimitedHost(Fixture):
    def form(self):
        self.cluster.init("a")
        self.cluster.join("b", self.cluster.invite(
            "a", "--group", "workers", "--valid", "1d", "--allow", "topic:cache"))

    def test_it_opens_publishers_within_its_rule_and_can_finish(self):
        self.assertEqual(self.request("/v1/publishers", {"topic": "other"}).status, 403)
        self.python("client.publisher().publish('x', 'cache'); die()").wait()
        self.expect_loss(self.cache)
        self.assertNotIn(LOSS, self.gaps_until_marker(self.other, "other", self.observer))
        self.client.finish()
        self.assertFalse(self.leave_causes_gap())


if __name__ == "__main__":
    unittest.main()
