#!/usr/bin/python3
"""Consul's unchanged clients against real daemons, and the replies beside those of a real Consul.

  tests/e2e/discovery/consul_clients_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}

It needs root, because it runs in its own network namespace. micromamba installs Consul, Traefik and
Prometheus from conda-forge. Debian's Prometheus has no consul_sd_configs.
"""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import unittest

import consul as python_consul

from discovery_case import ALL, FAST_CHECK, DiscoveryCase, read
from web_traffic import Client, WebServer

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from consul_cluster import (  # noqa: E402
    ADAPTER_PORT, CONSUL_PORT, AdapterCluster, ConsulCluster, conda_program, receive, send)
from local_cluster import (  # noqa: E402
    ENVIRONMENT, enter_private_network, free_port, skip_without_root)
from service_cluster import get  # noqa: E402
from waiting import holds_within, wait_for  # noqa: E402

TRAEFIK_TAGS = ("--tag", "traefik.enable=true",
                "--tag", "traefik.http.routers.web.rule=PathPrefix(`/`) && Method(`GET`)")


def setUpModule():
    skip_without_root()
    for program in ("consul", "traefik", "prometheus"):
        conda_program(program)
    # No proxy and no setting of another Consul reaches the clients.
    for name in list(ENVIRONMENT):
        if name.startswith("CONSUL_") or name.lower().endswith("_proxy"):
            del os.environ[name], ENVIRONMENT[name]
    enter_private_network()


class Hosts(DiscoveryCase):
    """Three nodes, each with a web server that is not registered yet. Clients run on n1."""

    def setUp(self):
        super().setUp()
        self.cluster = AdapterCluster(self.folder, 3)
        self.addCleanup(self.cluster.close)
        self.cluster.form()
        self.webs = [self.enterContext(contextlib.closing(WebServer(name, address)))
                     for name, address in zip(self.cluster.names, self.cluster.addresses)]
        self.host = self.cluster.addresses[0]
        self.api = f"{self.host}:{ADAPTER_PORT}"

    def add(self, *nodes):
        for node in nodes:
            self.cluster.run(node, "services", "add", "web", str(self.webs[node].port),
                             *FAST_CHECK, *TRAEFIK_TAGS)

    def drop(self, *rules):
        """Drops the packets that match these nftables rules, and no others."""
        chain = "".join(f"{rule} drop;" for rule in rules)
        subprocess.run(["nft", "-f", "-"], check=True, text=True, input=(
            "table ip cut\nflush table ip cut\n"
            f"table ip cut {{ chain in {{ type filter hook input priority 0; {chain} }}; }}\n"))

    def lose(self, *nodes):
        """Like a power failure: the hosts do not even refuse connections."""
        self.drop(*(f"ip daddr {self.cluster.addresses[node]}" for node in nodes))
        for node in nodes:
            self.cluster.kill(node)

    def start_traefik(self, name, option):
        port = free_port(self.host)
        self.spawn(name, [
            conda_program("traefik"), "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false", f"--entryPoints.web.address={self.host}:{port}",
            "--serversTransport.forwardingTimeouts.dialTimeout=1s",
            f"--providers.consulCatalog.endpoint.address={self.api}",
            "--providers.consulCatalog.exposedByDefault=false",
            f"--providers.consulCatalog.{option}"])
        wait_for(f"{name} answers", lambda: get(f"http://{self.host}:{port}/")[0] == 200)
        return port


class Clients(Hosts):
    """Each follow_ method starts a client, and returns a function that lists its healthy nodes."""

    def follow_traefik(self):
        client = Client(self.host, self.start_traefik("traefik", "watch=true"))
        self.addCleanup(client.close)

        def servers():
            # A request to a lost host fails, so the successful ones alone would prove nothing.
            client.failures.clear()
            wanted = client.count + client.recent.maxlen
            wait_for("more requests", lambda: client.count > wanted or client.failures)
            return None if client.failures else client.servers()
        return servers

    def follow_prometheus(self):
        pathlib.Path(f"{self.folder}/prometheus.yml").write_text(json.dumps({"scrape_configs": [{
            "job_name": "web",
            "consul_sd_configs": [{"server": self.api, "refresh_interval": "1s"}]}]}))
        address = f"{self.host}:{free_port(self.host)}"
        self.spawn("prometheus", [
            conda_program("prometheus"), f"--config.file={self.folder}/prometheus.yml",
            f"--storage.tsdb.path={self.folder}/data", f"--web.listen-address={address}"])

        def healthy():
            status, body = get(f"http://{address}/api/v1/targets")
            targets = json.loads(body)["data"]["activeTargets"] if status == 200 else []
            return {labels["__meta_consul_node"]
                    for labels in (target["discoveredLabels"] for target in targets)
                    if labels["__meta_consul_health"] == "passing"}
        return healthy

    def follow_consul_watch(self):
        output = f"{self.folder}/watched"
        self.spawn("watch", [conda_program("consul"), "watch", f"-http-addr={self.api}",
                             "-type=service", "-service=web", "-passingonly=true",
                             f"cat >{output}.new && mv {output}.new {output}"])
        return lambda: {entry["Node"]["Node"] for entry in json.loads(read(output) or "[]")}

    def follow_python_consul(self):
        replies = [[]]

        def follow():
            client, index = python_consul.Consul(self.host, ADAPTER_PORT), None
            with contextlib.suppress(OSError):  # the daemon ends with the test
                while True:
                    index, entries = client.health.service("web", index=index, passing=True)
                    replies.append(entries)

        threading.Thread(target=follow, daemon=True).start()
        self.addCleanup(lambda: self.assertLess(len(replies), 30, "the queries did not block"))
        return lambda: {entry["Node"]["Node"] for entry in replies[-1]}

    def test_the_clients_follow_an_add_a_drain_and_a_lost_host(self):
        self.add(0, 1)
        clients = {name: getattr(self, f"follow_{name}")()
                   for name in ("traefik", "prometheus", "consul_watch", "python_consul")}

        def expect(*nodes):
            for name, healthy in clients.items():
                wait_for(f"{name} has exactly {nodes}", lambda: healthy() == set(nodes))

        expect("n1", "n2")
        self.add(2)
        expect("n1", "n2", "n3")
        self.cluster.run(1, "services", "drain", "web")
        expect("n1", "n3")
        self.cluster.run(1, "services", "undrain", "web")
        expect("n1", "n2", "n3")
        self.lose(2)
        expect("n1", "n2")

    def test_500_waiting_queries_block_nothing_else(self):
        self.add(1)
        self.cluster.wait_for_addresses("web", [1])
        path = "health/service/db"
        _, index = receive(send(self.host, ADAPTER_PORT, path))
        waiting = [send(self.host, ADAPTER_PORT, f"{path}?index={index}") for _ in range(500)]
        self.assertEqual(len(receive(send(self.host, ADAPTER_PORT, "catalog/nodes"))[0]), 3)
        self.assertEqual(self.cluster.resolve(0, "web"), {self.cluster.addresses[1]})
        self.cluster.run(0, "services", "add", "db", "5432")
        self.assertEqual([len(receive(query)[0]) for query in waiting], [1] * 500)


class Traffic(Hosts):
    def start_traffic(self):
        """The balancers' host has no backend, which would hide an empty list."""
        self.add(1, 2)
        self.cluster.wait_for_addresses("web", [1, 2])
        ports = {name: self.start_balancer(name) for name in ("haproxy", "haproxy-dns")}
        for name, option in (("traefik", "watch=true"), ("traefik-poll", "refreshInterval=200ms")):
            ports[name] = self.start_traefik(name, option)
        self.clients = {name: self.enterContext(contextlib.closing(Client(self.host, port)))
                        for name, port in ports.items()}
        self.expect("n2", "n3")

    def expect(self, *servers, requests=60):
        counts = {name: client.count for name, client in self.clients.items()}
        for name, client in self.clients.items():
            wait_for(f"{name} uses exactly {servers}", lambda: (
                client.count > counts[name] + requests and client.servers() == set(servers)), 240)
        self.assertEqual({name: client.failures for name, client in self.clients.items()},
                         dict.fromkeys(self.clients, []))

    def expect_a_drain_to_arrive(self):
        self.cluster.run(2, "services", "drain", "web")
        self.expect("n2")

    def test_no_request_fails_while_every_sottod_restarts(self):
        self.start_traffic()
        # One after the other, then all at once, and then all with starts that are a second apart.
        for nodes, pause in (([0], 0), ([1], 0), ([2], 0), (ALL, 0), (ALL, 1)):
            for node in nodes:
                self.cluster.stop_for_restart(node)
            for node in nodes:
                self.cluster.launch(node)
                time.sleep(pause)
            self.cluster.wait_for_addresses("web", [1, 2])
            self.expect("n2", "n3")
        self.expect_a_drain_to_arrive()

    def test_no_request_fails_while_the_gossip_port_of_the_balancer_is_blocked(self):
        self.start_traffic()
        self.drop(*(f"ip {side} {self.host} th dport 7950" for side in ("saddr", "daddr")))
        wait_for("both backends are stale", lambda: ["stale"] * 2 == [
            row["reason"] for row in self.cluster.data(0, "services")])
        self.expect("n2", "n3", requests=400)
        self.drop()
        wait_for("no backend is stale", lambda: ["alive"] * 2 == [
            row["member_state"] for row in self.cluster.data(0, "services")])
        self.expect("n2", "n3")
        self.expect_a_drain_to_arrive()

    def test_dns_is_right_within_10_s_of_losing_two_of_three_hosts(self):
        self.add(*ALL)
        self.cluster.wait_for_addresses("web", ALL)
        began = time.monotonic()
        self.lose(1, 2)
        self.cluster.wait_for_addresses("web", [0], [0])
        taken = time.monotonic() - began
        print(f"DNS was right after {taken:.1f} s")
        self.assertLess(taken, 10)
        while time.monotonic() < began + taken + 5:  # two more probes for stale instances
            self.assertEqual(self.cluster.resolve(0, "web"), {self.host})
            time.sleep(0.1)
        entries, _ = receive(send(self.host, ADAPTER_PORT, "health/service/web?passing"))
        self.assertEqual([entry["Node"]["Node"] for entry in entries], ["n1"])


# Both have these fields, with the same type and different values.
OWN_VALUES = {"CreateIndex", "ModifyIndex", "Output", "Notes", "Type", "Definition", "Proxy",
              "ServiceProxy", "TaggedAddresses"}


def comparable(value):
    """Without the order of lists, and without what describes Consul's own servers."""
    if isinstance(value, list):
        return sorted((comparable(item) for item in value),
                      key=lambda item: json.dumps(item, sort_keys=True))
    if not isinstance(value, dict):
        return value
    is_node = "Datacenter" in value
    absent = {"consul", "consul-network-segment", "ServiceTaggedAddresses"}
    return {key: type(item).__name__ if key in OWN_VALUES
            else len(item) if key == "ID" and is_node else comparable(item)
            for key, item in value.items()
            if key not in absent and (is_node or key != "TaggedAddresses")}


class BesideConsul(Hosts):
    def assert_same_replies(self, *paths):
        """Waits, because both systems replicate in the background."""
        for path in paths:
            def replies():
                return [comparable(receive(send(self.host, port, path))[0])
                        for port in (ADAPTER_PORT, CONSUL_PORT)]

            def are_equal():
                ours, theirs = replies()
                return ours == theirs

            holds_within(are_equal, 60, 0.2)
            self.assertEqual(*replies(), path)

    def test_the_replies_equal_those_of_consul(self):
        self.maxDiff = None
        cluster = self.cluster
        real = ConsulCluster(f"{self.folder}/consul", cluster.addresses, conda_program("consul"))
        self.addCleanup(real.close)
        real.form()
        for node, tag in enumerate(("blue", "blue", "rule=Host(`a`)")):
            cluster.run(node, "services", "add", "web", "8080", "--id", "web-1", "--ttl", "1h",
                        "--tag", tag, "--tag", "all", "--label", "zone=a", "--weight", "3")
            real.call(node, "agent/service/register", {
                "Name": "web", "ID": "web-1", "Port": 8080, "Address": cluster.addresses[node],
                "Tags": [tag, "all"], "Meta": {"zone": "a"}, "Check": {"TTL": "1h"},
                "Weights": {"Passing": 3, "Warning": 1}})
        for node in (0, 2):
            cluster.run(node, "services", "pass", "web-1")
            real.call(node, "agent/check/pass/service:web-1", {})
        self.assert_same_replies(
            "health/service/web", "health/service/web?passing", "health/service/WEB?tag=Blue",
            "health/service/web?tag=blue&tag=all&passing=1&dc=dc1&stale", "health/service/none",
            "health/service/web?node-meta=a:b", "health/checks/web", "health/node/n2",
            "health/state/any", "health/state/critical", "health/state/warning",
            "catalog/services", "catalog/service/web", "catalog/service/web?tag=blue",
            "catalog/nodes", "catalog/node/n2", "catalog/node/none", "catalog/datacenters")
        ours, theirs = (receive(send(self.host, port, "agent/self"))[0]["Config"]
                        for port in (ADAPTER_PORT, CONSUL_PORT))
        for key in ("Datacenter", "NodeName"):
            self.assertEqual(ours[key], theirs[key])

        cluster.run(0, "services", "drain", "web-1")
        real.call(0, "agent/service/maintenance/web-1?enable=true", {})
        self.assert_same_replies("health/service/web?passing", "health/state/critical")
        cluster.kill(2)
        real.kill(2)
        wait_for("Consul has a leader and misses n3", lambda: get(
            f"http://{self.host}:{CONSUL_PORT}/v1/health/service/web?passing") == (200, "[]"))
        self.assert_same_replies("health/service/web?passing", "catalog/service/web")


if __name__ == "__main__":
    unittest.main()
