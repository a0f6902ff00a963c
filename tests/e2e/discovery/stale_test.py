#!/usr/bin/python3
"""The table of stale instances in docs/services.md, for every kind of lookup on real daemons."""

import json
import os
import pathlib
import sys
import time
import unittest

from web_traffic import WebServer

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import (BUILT, GOSSIP_PORT, loopback_addresses,  # noqa: E402
                           skip_without_root, temporary_directory)
from service_cluster import HTTP_PORT, HostCluster, ServiceCluster, get  # noqa: E402
from site_network import Link, SiteNetwork  # noqa: E402
from waiting import wait_for  # noqa: E402


class LookupTest(unittest.TestCase):
    """n1 answers the lookups."""

    def form(self, count):
        folder = self.enterContext(temporary_directory())
        self.template = pathlib.Path(folder, "template")
        self.cluster = cluster = self.enterContext(ServiceCluster(folder, count))
        self.consul = cluster.host(0).settings["consul.bind"] = f"{cluster.addresses[0]}:8500"
        cluster.form()
        wait_for("n1 has the state", lambda: cluster.attempt(0, "services").returncode == 0)

    def serve(self, node):
        server = WebServer(self.cluster.names[node], self.cluster.addresses[node])
        self.addCleanup(server.close)
        return server

    def add(self, node, server, *flags):
        self.cluster.run(node, "services", "add", "web", str(server.port), *flags)

    def ask_consul(self, *tags):
        query = "".join(f"&tag={tag}" for tag in tags if tag)
        status, body = get(f"http://{self.consul}/v1/health/service/web?passing{query}")
        return [entry["Node"]["Node"] for entry in (json.loads(body) if status == 200 else [])
                if all(check["Status"] == "passing" for check in entry["Checks"])]

    def lookups(self, tag):
        cluster = self.cluster
        addresses = cluster.resolve(0, f"{tag}.web".strip(".")) or ()
        rows = cluster.data(0, "services", "web", "--served", *([f"--tag={tag}"] if tag else []))
        section = f"services.web.{tag}".strip(".")
        self.template.write_text("{{#%s}}{{member}} {{/%s}}" % (section, section))
        rendered = cluster.attempt(0, "render", "--template", str(self.template)).stdout
        return {"dns": [cluster.names[cluster.addresses.index(one)] for one in addresses],
                "api": [row["member"] for row in rows],
                "consul": self.ask_consul(tag),
                "render": rendered.split()}

    def expect(self, members, tag=""):
        wait_for(f"every lookup of web {tag} finds {members}",
                 lambda: all(sorted(one) == members.split() for one in self.lookups(tag).values()),
                 details=lambda: str(self.lookups(tag)))

    def status(self):
        return json.loads(self.cluster.attempt(0, "-o", "json", "status").stdout)["data"]

    def note(self):
        return "".join(f"{note['level']} {note['text']}" for note in self.status()["notes"]
                       if note["code"] == "SERVICE_STALE")


class StaleInstances(LookupTest):
    """n1 is the balancer. n2, n3 and n4 offer web, and their ports always accept connections."""

    def setUp(self):
        self.form(4)
        for node, tags in ((1, "red"), (2, "big"), (3, "red big blue")):
            self.add(node, self.serve(node), *(f"--tag={tag}" for tag in tags.split()))
        self.cluster.wait_for_addresses("web", [1, 2, 3])

    def test_each_row_of_the_table(self):
        cluster = self.cluster
        self.assertEqual(self.note(), "")
        cluster.kill(3)
        for restarts in (True, False):
            self.expect("n2 n3")
            self.expect("n2", "red")
            self.expect("n4", "blue")
            self.assertEqual(self.ask_consul("red", "big"), ["n4"])
            self.assertRegex(self.note(), r"^note .*: web on n4 \(only by tag\)$")
            if restarts:
                cluster.stop_for_restart(0)
                cluster.launch(0)
                first = wait_for("an answer", lambda: cluster.resolve(0, "web"))
                self.assertNotIn(cluster.addresses[3], first)

        for command, served in (("drain", "n4"), ("undrain", "n2 n3")):
            for node in (1, 2):
                cluster.run(node, "services", command, "web")
            self.expect(served)

        cluster.kill(2)
        wait_for("half are dead", lambda: self.status()["members"]["dead"] == 2)
        self.expect("n2 n3 n4")
        self.expect("n2 n4", "red")
        self.assertRegex(self.note(), "web on n3.* web on n4$")
        cluster.run(0, "forget", "n4", "--yes")
        self.expect("n2")


class ACoveredInstance(LookupTest):
    def test_the_prober_sleeps_until_the_live_instances_go(self):
        self.form(4)
        cluster = self.cluster
        for node in 1, 2, 3:
            self.add(node, self.serve(node))
        cluster.wait_for_addresses("web", [1, 2, 3])
        cluster.kill(3)
        self.expect("n2 n3")
        tasks = pathlib.Path(f"/proc/{cluster.pid(0)}/task")
        wait_for("no reconciler has a thread", lambda: "sotto-reconcile\n" not in [
            name.read_text() for name in tasks.glob("*/comm")], retry_on=(OSError,))
        for node in 1, 2:
            cluster.run(node, "services", "drain", "web")
        self.expect("n4")


class ChecksInAPair(LookupTest):
    """n2's daemon is killed, and its backends keep accepting connections."""

    def setUp(self):
        self.form(2)
        self.add(0, self.serve(0), "--tag=primary")
        self.backend = self.serve(1)

    def lose_the_peer(self, members):
        self.expect(members)
        self.cluster.kill(1)
        wait_for("n2 is dead", lambda: self.status()["members"]["dead"] == 1)

    def test_the_repeated_check_decides(self):
        self.add(1, self.backend, "--tag=primary", "--http=/up")
        self.lose_the_peer("n1 n2")
        for status in 503, 302, 0:
            self.expect("n1 n2")
            self.backend.statuses["/up"] = status
            self.expect("n1")
            self.expect("n1", "primary")
            self.backend.statuses["/up"] = 200
        self.assertEqual(self.backend.requested_paths, {"/up"})
        self.cluster.stop_for_restart(0)
        self.cluster.launch(0)
        self.cluster.wait_for_addresses("web", [0, 1], [0])

    def test_a_slow_check_keeps_its_interval_until_the_roles_are_switched(self):
        self.cluster.run(0, "services", "drain", "web")
        self.add(1, self.backend, "--tag=primary", "--http=/up", "--interval=30s", "--rise=1",
                 "--fall=10")
        self.expect("n2")
        self.backend.requests.clear()
        self.lose_the_peer("n2")
        self.expect("n2")
        time.sleep(5)
        self.assertEqual(self.backend.requests, ["/up"])
        self.backend.statuses["/up"] = 404
        self.cluster.run(0, "services", "undrain", "web")
        self.expect("n1", "primary")
        self.expect("n1")

    def test_an_old_result_ends_when_the_live_instance_goes(self):
        self.add(1, self.backend, "--http=/up", "--interval=1h", "--rise=1")
        self.lose_the_peer("n1 n2")
        self.expect("n1 n2")
        self.backend.statuses["/up"] = 503
        self.cluster.run(0, "services", "drain", "web")
        self.expect("")

    def test_a_restart_does_not_excuse_a_404_after_a_pass(self):
        self.cluster.run(0, "services", "drain", "web")
        self.add(1, self.backend, "--http=/up")
        self.lose_the_peer("n2")
        self.expect("n2")
        self.backend.statuses["/up"] = 404
        self.expect("")
        self.cluster.stop_for_restart(0)
        self.backend.requests.clear()
        self.cluster.launch(0)
        wait_for("two checks", lambda: len(self.backend.requests) >= 2)
        wait_for("n1 is ready", lambda: self.cluster.attempt(0, "state").returncode == 0)
        self.assertFalse(self.cluster.resolve(0, "web"))

    def test_a_denied_or_blocked_check_counts_as_not_repeated(self):
        check_server = WebServer("n2", self.cluster.addresses[1])
        self.add(1, self.backend, "--id=denied", "--http=/up")
        self.add(1, self.serve(1), "--id=blocked", "--http=/up",
                 f"--check-port={check_server.port}")
        self.expect_instances("blocked denied web")
        self.cluster.kill(1)
        self.backend.statuses["/up"] = 403
        check_server.close()
        wait_for("both outnumber n1's instance", lambda: ["stale"] * 2 == [
            row["reason"] for row in self.cluster.data(0, "services", "web") if "unchecked" in row])
        self.add(0, self.serve(0), "--id=second")
        self.expect_instances("second web")

    def expect_instances(self, ids):
        wait_for(f"n1 serves {ids}", lambda: ids.split() == sorted(
            row["id"] for row in self.cluster.data(0, "services", "web", "--served")))

    def test_a_private_check_is_not_repeated(self):
        self.add(1, self.backend, "--tag=primary", "--http=/up?secret")
        self.lose_the_peer("n1 n2")
        self.backend.requested_paths.clear()
        self.expect("n1")
        self.expect("n1", "primary")
        self.cluster.run(0, "services", "drain", "web")
        self.expect("n2")
        self.assertEqual(self.backend.requested_paths, set())

    def test_a_check_that_a_full_state_omits_counts_as_private(self):
        self.add(1, self.backend, "--http=/" + "p" * 200)
        self.expect("n1 n2")
        keys = []
        for size in 16_000, 1_000, 100:
            value = "x" * size
            while self.cluster.attempt(1, "state", "set", f"k{len(keys)}", value).returncode == 0:
                keys.append(f"k{len(keys)}")
        wait_for("n1 has the full state",
                 lambda: keys[-1] in self.cluster.attempt(0, "state").stdout.split())
        self.lose_the_peer("n1 n2")
        self.backend.requested_paths.clear()
        self.expect("n1")
        self.cluster.run(0, "services", "drain", "web")
        self.expect("n2")
        self.assertEqual(self.backend.requested_paths, set())


class UncheckedInstances(LookupTest):
    def test_each_lookup_counts_its_own_instances(self):
        self.form(3)
        for node, tag in enumerate(("red", "red", "blue")):
            self.add(node, self.serve(node), f"--tag={tag}", "--http=/up?secret")
        self.expect("n1 n2 n3")
        for node in 1, 2:
            self.cluster.kill(node)
        wait_for("n1 is alone", lambda: self.status()["members"]["dead"] == 2)
        self.expect("n1 n2 n3")
        self.expect("n1", "red")
        self.expect("n3", "blue")


class AnAddressThatWasNeverReached(LookupTest):
    def test_it_gets_no_request(self):
        self.form(2)
        cluster = self.cluster
        second, = loopback_addresses(1)
        server = WebServer("n2", second)
        self.addCleanup(server.close)
        cluster.stop_for_restart(1)
        cluster.host(1).settings["gossip.advertise"] = ",".join(
            f"{address}:{GOSSIP_PORT}" for address in (cluster.addresses[1], second))
        cluster.launch(1)
        wait_for("n2 answers", lambda: cluster.attempt(1, "members").returncode == 0)
        self.add(1, server, f"--address={second}", "--http=/up")
        wait_for("n1 serves it", lambda: cluster.resolve(0, "web") == {second})
        cluster.kill(1)
        wait_for("n2 is dead", lambda: self.status()["members"]["dead"] == 1)
        server.requested_paths.clear()
        wait_for("it is served without a check", lambda: [("stale", True)] == [
            (row["reason"], row.get("unchecked")) for row in cluster.data(0, "services", "web")])
        self.assertEqual(server.requested_paths, set())


class RestartDuringAPartition(unittest.TestCase):
    def test_dns_keeps_answering_when_the_stale_instance_goes_away(self):
        folder = self.enterContext(temporary_directory())
        cluster = self.enterContext(ServiceCluster(folder, 2))
        cluster.form()
        server = WebServer("n2", cluster.addresses[1])
        self.addCleanup(server.close)
        for node in 0, 1:
            cluster.run(node, "services", "add", "web", str(server.port))
        cluster.wait_for_addresses("web", [0, 1])
        cluster.kill(1)
        wait_for("n1 is alone", lambda: "1 dead" in cluster.attempt(0, "members").stdout)
        cluster.stop_for_restart(0)
        cluster.launch(0)
        cluster.wait_for_addresses("web", [0, 1], [0])
        server.close()

        def has_dropped_it():
            addresses = cluster.resolve(0, "web") or set()
            self.assertIn(cluster.addresses[0], addresses)
            return len(addresses) == 1

        wait_for("n1 serves only its own instance", has_dropped_it)

    def test_dns_keeps_answering_while_the_state_arrives(self):
        skip_without_root()
        network = self.enterContext(SiteNetwork("abb"))
        folder = self.enterContext(temporary_directory())
        cluster = self.enterContext(HostCluster(folder, BUILT, network, 0))
        cluster.form()
        server = network.call_at(1, lambda: WebServer("n2", network.ip(1)))
        self.addCleanup(server.close)
        cluster.run(1, "services", "add", "web", str(server.port))
        cluster.wait_for_addresses("web", [1])
        for other in 1, 2:
            network.block_port(other, 0, GOSSIP_PORT)
        network.apply()
        wait_for("n1 is alone", lambda: "2 dead" in cluster.attempt(0, "members").stdout)
        cluster.stop_for_restart(0)
        cluster.launch(0)
        cluster.wait_for_addresses("web", [1], [0])

        def has_the_state():
            self.assertEqual(cluster.resolve(0, "web"), {network.ip(1)})
            metrics = network.call_at(0, lambda: get(f"http://{network.ip(0)}:{HTTP_PORT}/metrics"))
            return "sotto_state_ready 1" in metrics[1].splitlines()

        network.set_all_links(Link(round_trip_ms=400))  # the state follows the members that late
        network.heal()
        wait_for("n1 has the members' state", has_the_state, interval_s=0.02)


if __name__ == "__main__":
    unittest.main()
