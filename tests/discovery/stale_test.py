#!/usr/bin/python3
"""The table of stale instances in docs/services.md, for every kind of lookup on real daemons."""

import json
import os
import pathlib
import sys
import unittest

from web_traffic import WebServer

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import BUILT, GOSSIP_PORT, skip_without_root, temporary_directory  # noqa: E402
from service_cluster import HTTP_PORT, HostCluster, ServiceCluster, get  # noqa: E402
from site_network import Link, SiteNetwork  # noqa: E402
from waiting import wait_for  # noqa: E402


class StaleInstances(unittest.TestCase):
    """n1 is the balancer. n2, n3 and n4 offer web, and their ports always accept connections."""

    def setUp(self):
        folder = self.enterContext(temporary_directory())
        self.template = pathlib.Path(folder, "template")
        self.cluster = cluster = self.enterContext(ServiceCluster(folder, 4))
        self.consul = cluster.host(0).settings["consul.bind"] = f"{cluster.addresses[0]}:8500"
        cluster.form()
        for node, tags in ((1, "red"), (2, "big"), (3, "red big blue")):
            server = WebServer(cluster.names[node], cluster.addresses[node])
            self.addCleanup(server.close)
            cluster.run(node, "services", "add", "web", str(server.port),
                        *(f"--tag={tag}" for tag in tags.split()))
        cluster.wait_for_addresses("web", [1, 2, 3])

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


class RestartDuringAPartition(unittest.TestCase):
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
