"""Joins and topics on a path of 1,280 bytes that sends no ICMP error."""

import contextlib
import os
import signal
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import (GOSSIP_PORT, Cluster, enter_private_network,  # noqa: E402
                           skip_without_root, temporary_directory)
from source_tree import ROOT  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402
sys.path.append(f"{ROOT}/cmd/python")
from sotto_client import Client, TopicItem  # noqa: E402

IPV4, IPV6 = ("127.0.0.2", "127.0.0.3"), ("[fd00::2]", "[fd00::3]")
TO_LISTENER, TO_DIALER = f"tcp dport {GOSSIP_PORT}", f"tcp sport {GOSSIP_PORT}"


@contextlib.contextmanager
def two_hosts(addresses):
    enter_private_network()
    subprocess.run(["ip", "-batch", "-"], text=True, check=True, input=(
        "link set lo mtu 1500 gso_max_segs 1\n"
        "addr add fd00::2 dev lo nodad\naddr add fd00::3 dev lo nodad\n"))
    with temporary_directory() as folder, Cluster(folder, profile="wan") as cluster:
        cluster.place_all(addresses)
        yield cluster


def drop_large_packets(direction="", mtu=1280):
    subprocess.run(["nft", "-f", "-"], text=True, check=True, input=(
        "table inet tunnel {\nchain input { type filter hook input priority 0;\n"
        f"{direction} meta length > {mtu} drop\n}}\n}}\n"))


class SmallPaths(unittest.TestCase):
    @contextlib.contextmanager
    def topic(self, cluster, sender):
        """Yields a function that passes a large message to the other node."""
        def pass_message(meanwhile=lambda: None):
            payload = os.urandom(20_000)
            Client(cluster.socket_path(sender), LIMIT_S).publish(f"t{sender}", payload)
            meanwhile()
            self.assertEqual(payload, next(i.payload for i in items if i.kind == "message"))

        with Client(cluster.socket_path(1 - sender), LIMIT_S).subscribe(f"t{sender}") as items:
            self.assertIn(TopicItem("ready"), items)
            yield pass_message

    def join_and_publish(self, addresses, direction):
        with two_hosts(addresses) as cluster:
            drop_large_packets(direction)
            cluster.form(with_tokens=True)
            with self.topic(cluster, 0) as pass_there, self.topic(cluster, 1) as pass_back:
                pass_there()
                pass_back()

    def freeze_and_then_shrink(self):
        def freeze():
            wait_for("a control connection waits for the frozen node",
                     lambda: subprocess.check_output(["ss", "-Ht", "state", "close-wait"]))
            cluster.send_signal(1, signal.SIGCONT)

        with two_hosts(IPV4) as cluster:
            cluster.form()
            with self.topic(cluster, 0) as pass_message:
                wait_for("the idle streams close", lambda: not subprocess.check_output(
                    ["ss", "-Ht", "state", "established"]))
                cluster.send_signal(1, signal.SIGSTOP)
                pass_message(freeze)
                self.assertNotIn("small_segments", cluster.log(0))
                drop_large_packets()
                pass_message()
                wait_for("the switch is logged", lambda: "small_segments" in cluster.log(0))

    def test_small_segments_replace_large_ones_that_stall(self):
        skip_without_root()
        with ThreadPoolExecutor(4) as threads:  # each has its own network
            runs = [threads.submit(self.join_and_publish, *path)
                    for path in ((IPV6, ""), (IPV4, TO_LISTENER), (IPV4, TO_DIALER))]
            runs.append(threads.submit(self.freeze_and_then_shrink))
        for number, run in enumerate(runs):
            with self.subTest(number):
                run.result()


if __name__ == "__main__":
    unittest.main()
