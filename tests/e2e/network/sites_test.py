"""Real daemons with the default settings work across long links and small paths."""

import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from local_cluster import call_api, skip_without_root
from side_by_side import load_tests  # noqa: F401
from site_cluster import cluster_at, formed_on_postgres
from site_network import Link, SiteNetwork
from waiting import LIMIT_S, wait_for

FAR = Link(round_trip_ms=600)
IDLE_S = 8  # a burst then begins in TCP's slow start, or on a new connection


class SitesTest(unittest.TestCase):
    def place(self, sites, link):
        skip_without_root()
        self.network = self.enterContext(SiteNetwork(sites))
        self.network.set_all_links(link)
        self.cluster = self.enterContext(cluster_at(self.network))
        return self.cluster

    def expect_burst(self, publisher, subscriber, count):
        cluster, topic = self.cluster, f"from-{publisher}"
        lines = [f"{number:01000}" for number in range(count)] + ["end"]
        cluster.spawn(topic, cluster.cli(subscriber, "topic", "subscribe", topic))

        def is_subscribed():
            cluster.run(publisher, "topic", "publish", topic, "hello")
            return "hello\n" in cluster.log(topic)

        wait_for("a first message arrives", is_subscribed, interval_s=1)
        time.sleep(IDLE_S)
        done = cluster.execute(cluster.cli(publisher, "topic", "publish", topic),
                               stdin="\n".join(lines) + "\n")
        self.assertEqual(done.returncode, 0, done.stderr)
        wait_for("the last line arrives", lambda: "\nend\n" in cluster.log(topic), interval_s=1)
        received = cluster.log(topic).rpartition("hello\n")[2].splitlines()
        self.assertTrue(received == lines, f"{len(received)} of {len(lines)} lines, including "
                        f"{[line for line in received if not line.isdigit()]}")

    def test_hosts_join_and_answer_commands(self):
        cluster = self.place("abc", FAR)
        cluster.form(with_tokens=True)
        with self.subTest("ping"):
            cluster.run("n3", "ping", "n2")
        with self.subTest("doctor"):
            self.assertNotIn("firewall", cluster.run("n3", "doctor", with_stderr=True))
        with self.subTest("query"):
            replies = cluster.attempt("n3", "-o", "tsv", "query", "anything").stdout
            for name in cluster.names:
                self.assertIn(f"{name}\tunhandled", replies)
        for name in cluster.names:
            self.assertNotIn("member_died", cluster.log(name))

    def test_far_voters_and_their_locks_are_listed(self):
        cluster = self.place("abc", FAR)
        cluster.form(with_tokens=True)
        cluster.run("n1", "lock", "voters", "set", *cluster.names)
        listing = cluster.run("n2", "lock", "job", "--wait", f"{LIMIT_S}s", "--",
                              *cluster.cli("n3", "lock", "ls"))
        self.assertRegex(listing, r"job +n2 ")
        for name in cluster.names:
            self.assertEqual(cluster.run(name, "lock", "voters").split().count("voting"), 3)

    def test_far_rivals_learn_that_the_lock_is_held(self):
        cluster = self.place("abc", FAR)
        cluster.form(with_tokens=True)
        cluster.run("n1", "lock", "voters", "set", *cluster.names)
        for name in cluster.names:
            cluster.run(name, "lock", name, "--wait", f"{LIMIT_S}s", "--", "true")
        rivals = [cluster.cli(name, "lock", "job", "--no-wait", "--", "sleep", "12")
                  for name in cluster.names]
        with ThreadPoolExecutor() as pool:
            errors = [done.stderr for done in pool.map(cluster.execute, rivals) if done.returncode]
        self.assertEqual(["LOCK_HELD" in error for error in errors], [True, True], errors)

    def test_a_burst_arrives_whole(self):
        self.place("ab", FAR).form(with_tokens=True)
        self.expect_burst("n1", "n2", 30_000)

    def test_a_host_far_from_postgres_joins_and_rotates_the_key(self):
        cluster = self.place("ab", FAR)
        self.enterContext(formed_on_postgres(cluster))
        for generation, words in enumerate((["n2", "keys", "rotate"],
                                            ["n1", "keys", "rotate", "--now", "--yes"]), 2):
            cluster.run(*words)
            for name in cluster.names:
                status = call_api(cluster.socket_path(name), "status")
                self.assertEqual(status["key"]["generation"], generation)

    def test_a_join_and_topics_cross_a_small_path_without_icmp(self):
        self.place("ab", FAR._replace(mtu=1280)).form(with_tokens=True)
        self.expect_burst("n1", "n2", 1000)
        self.expect_burst("n2", "n1", 1000)
