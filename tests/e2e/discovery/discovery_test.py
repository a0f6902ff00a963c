#!/usr/bin/python3
"""Three real daemons with dig, HAProxy, nginx and Prometheus, and the load balancing guide.

  tests/e2e/discovery/discovery_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import unittest

from discovery_case import ALL, FAST_CHECK, DiscoveryCase, read
from examples import Installation
from web_traffic import Client, WebServer

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
import doc_commands  # noqa: E402
from local_cluster import BUILT, call_api, free_port  # noqa: E402
from service_cluster import DNS_PORT, HTTP_PORT, ServiceCluster, get  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import wait_for  # noqa: E402


class ThreeHosts(DiscoveryCase):
    def setUp(self):
        super().setUp()
        self.cluster = ServiceCluster(self.folder, 3)
        self.addCleanup(self.cluster.close)
        self.cluster.form()
        self.webs = []
        for node, name in enumerate(self.cluster.names):
            self.webs.append(WebServer(name, self.cluster.addresses[node]))
            self.addCleanup(self.webs[node].close)
            self.cluster.run(node, "services", "add", "web", str(self.webs[node].port),
                             "--label", f"zone=z{node}", *FAST_CHECK)
        self.cluster.wait_for_addresses("web", ALL)
        self.host = self.cluster.addresses[0]
        self.endpoints = [f"{self.cluster.addresses[node]}:{self.webs[node].port}" for node in ALL]

    def dig(self, *words):
        return subprocess.run(["dig", "-r", f"@{self.host}", "-p", str(DNS_PORT), *words],
                              capture_output=True, text=True, check=True).stdout

    def targets(self, query=""):
        return get(f"http://{self.host}:{HTTP_PORT}/sd{query}")

    def test_a_rolling_restart_and_a_drain_fail_no_request(self):
        cluster = self.cluster
        clients = {name: self.enterContext(contextlib.closing(
            Client(self.host, self.start_balancer(name))))
            for name in ("nginx", "haproxy", "haproxy-dns")}

        def wait_for_servers(*servers):
            for name, client in clients.items():
                wait_for(f"{name} uses exactly {servers}", lambda: client.servers() == set(servers))

        def restart_each(served):
            """Retries would hide a gap from the clients, so this also watches DNS and the files."""
            wanted = {cluster.addresses[node] for node in served}

            def is_back(node):
                answers = [cluster.resolve(observer, "web") for observer in ALL]
                for observer in ALL:
                    if observer != node or answers[node] is not None:
                        self.assertEqual(answers[observer], wanted)
                return answers[node]

            logs = [self.log("render-nginx"), self.log("render-haproxy")]
            for node in ALL:
                cluster.stop_for_restart(node)
                cluster.launch(node)
                wait_for(f"node {node} is ready", lambda: is_back(node))
                counts = {client: client.count for client in clients.values()}
                wait_for("30 more requests", lambda: is_back(node) and all(
                    client.count > count + 30 for client, count in counts.items()))
            for name, before in zip(("render-nginx", "render-haproxy"), logs):
                self.wait_for_log(name, "sottod is ready", before.count("sottod is ready") + 1)
                self.assertEqual(self.log(name).count("Wrote"), before.count("Wrote"))

        wait_for_servers("n1", "n2", "n3")
        cluster.run(2, "services", "drain", "web")
        wait_for_servers("n1", "n2")
        cluster.wait_for_addresses("web", [0, 1])
        restart_each([0, 1])
        cluster.run(2, "services", "undrain", "web")
        second = self.enterContext(contextlib.closing(WebServer("second", cluster.addresses[2])))
        cluster.run(2, "services", "add", "web", str(second.port), "--id", "second")
        wait_for_servers("n1", "n2", "n3", "second")
        self.assertEqual({name: client.failures for name, client in clients.items()},
                         dict.fromkeys(clients, []))

    def test_the_path_of_a_check_may_look_like_a_secret(self):
        path = "/?target=redis://user:word@127.0.0.1"
        self.cluster.run(0, "services", "add", "probe", str(self.webs[0].port), "--http", path)
        self.cluster.wait_for_addresses("probe", [0])

    def test_an_undrain_answers_with_the_result_of_a_new_check(self):
        cluster, port = self.cluster, self.webs[0].port
        cluster.run(0, "services", "add", "web", str(port), "--http", "/", "--interval", "1h",
                    "--rise", "1")
        for target in ("web", "--all"):
            cluster.run(0, "services", "drain", target)
            self.assertIn("'passing'", str(cluster.data(0, "services", "undrain", target)))
            self.assertIn(self.host, cluster.resolve(0, "web"))
        self.assertNotIn("service_failing", cluster.run(0, "events"))
        cluster.run(0, "services", "drain", "web")
        self.webs[0].close()
        with socket.create_server((self.host, port)):  # it never answers
            for timeout in "2s", "30s":
                undrained = cluster.data(0, "--timeout", timeout, "services", "undrain", "web")
                self.assertEqual(undrained["reason"], "starting")
            self.assertNotIn(self.host, cluster.resolve(0, "web"))
        self.addCleanup(WebServer("n1", self.host, port).close)
        cluster.wait_for_addresses("web", ALL)

    def test_an_undrain_waits_for_a_slower_check(self):
        with open(self.cluster.config(0), "a") as config:
            config.write('\n[[service]]\nname = "slow"\nport = 80\n'
                         'check = { run = ["/bin/sleep", "0.8"] }\n')
        self.cluster.run(0, "reload")
        self.cluster.wait_for_addresses("slow", [0])
        for target in "slow", "--all":
            self.cluster.run(0, "services", "drain", "slow")
            data = self.cluster.data(0, "services", "undrain", target)
            instances = data if target == "--all" else [data]
            self.assertEqual({instance["status"] for instance in instances}, {"passing"})

    def test_a_tls_check_offers_the_largest_finite_field_groups(self):
        key = f"{self.folder}/tls.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj=/CN=a",
                        "-keyout", key, "-out", key], check=True, capture_output=True)
        for group in ("ffdhe6144", "ffdhe8192"):
            port = str(free_port(self.host))
            self.spawn(group, ["openssl", "s_server", "-www", "-tls1_3", "-groups", group,
                               "-cert", key, "-accept", f"{self.host}:{port}"])
            self.cluster.run(0, "services", "add", group, port, "--tls", "--tls-skip-verify",
                             *FAST_CHECK)
            self.cluster.wait_for_addresses(group, [0])

    def test_dig_and_prometheus_follow_a_killed_backend(self):
        pathlib.Path(f"{self.folder}/prometheus.yml").write_text(json.dumps({"scrape_configs": [{
            "job_name": "web", "http_sd_configs": [{
                "url": f"http://{self.host}:{HTTP_PORT}/sd?service=web",
                "refresh_interval": "500ms"}]}]}))
        address = f"{self.host}:{free_port(self.host)}"
        self.spawn("prometheus", ["prometheus", f"--config.file={self.folder}/prometheus.yml",
                                  f"--storage.tsdb.path={self.folder}/data",
                                  f"--web.listen-address={address}"])
        for transport in ("+notcp", "+tcp"):
            self.assertCountEqual(self.dig("+short", transport, "WEB.sotto.internal").split(),
                                  self.cluster.addresses)
        records = [line.split() for line in
                   self.dig("+short", "_web._tcp.sotto.internal", "SRV").splitlines()]
        self.assertCountEqual([f"{self.dig('+short', target).strip()}:{port}"
                               for _, _, port, target in records], self.endpoints)
        self.assertRegex(self.dig("web.sotto.internal", "AAAA"), r"(?s)NOERROR.*ANSWER: 0,.*SOA")
        self.assertIn("NXDOMAIN", self.dig("nope.sotto.internal"))
        self.assertIn("REFUSED", self.dig("example.test"))
        self.assertEqual(self.targets("?service=nope"), (200, "[]\n"))
        self.assertEqual(self.targets("?servce=web")[0], 400)

        self.webs[2].close()
        self.cluster.wait_for_addresses("web", [0, 1])
        self.assertCountEqual(self.dig("+short", "web.all.sotto.internal").split(),
                              self.cluster.addresses)
        self.cluster.kill(1)
        self.cluster.wait_for_addresses("web", [0], [0, 2])

        def discovered():
            status, body = get(f"http://{address}/api/v1/targets")
            targets = json.loads(body)["data"]["activeTargets"] if status == 200 else []
            keys = ("__address__", "__meta_sotto_status", "__meta_sotto_member_state",
                    "__meta_sotto_label_zone")
            return {tuple(target["discoveredLabels"][key] for key in keys) for target in targets}

        wanted = set(zip(self.endpoints, ("passing", "passing", "failing"),
                         ("alive", "dead", "alive"), ("z0", "z1", "z2")))
        wait_for(f"Prometheus has {wanted}", lambda: discovered() == wanted)

    def restart_first_node(self, settings):
        cluster = self.cluster
        cluster.host(0).settings.update(settings)
        cluster.stop_for_restart(0)
        cluster.launch(0)
        cluster.wait_for_addresses("web", ALL)

    def test_a_cut_off_node_serves_the_backends_that_accept_connections(self):
        cluster, port = self.cluster, str(self.webs[1].port)
        self.restart_first_node({"catalog.never_stale": "db", "dns.ttl": "7s"})
        self.assertRegex(self.dig("web.sotto.internal"), r"\s7\sIN\sA")
        cluster.run(1, "services", "add", "db", port)
        cluster.run(2, "services", "add", "other", port, "--address", cluster.addresses[1])
        for name in ("db", "other"):
            cluster.wait_for_addresses(name, [1])
        template, output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"
        template.write_text("{{#services.web}}{{member}}{{/services.web}}")
        self.spawn("render", cluster.cli(0, "render", "--template", str(template), "--to", output))

        def stale():
            return [row["member"] for row in cluster.data(0, "services")
                    if row["reason"] == "stale"]

        cluster.kill(1)
        cluster.kill(2)
        wait_for("both are stale", lambda: stale() == ["n2", "n3"])
        cluster.wait_for_addresses("web", ALL, [0])
        wait_for("the file is complete", lambda: read(output) == "n1n2n3")
        for name in ("db", "other"):
            self.assertIn("SERVFAIL", self.dig(f"{name}.sotto.internal"))
        self.webs[2].close()
        wait_for("the file drops n3", lambda: read(output) == "n1n2")
        cluster.launch(2)
        wait_for("gossip decides again", lambda: "NOERROR" in self.dig("db.sotto.internal"))
        self.assertEqual(stale(), [])

    def test_two_connected_nodes_keep_the_lost_backend_of_a_service(self):
        cluster = self.cluster
        cluster.run(2, "services", "add", "api", str(self.webs[2].port))
        cluster.run(2, "services", "add", "other", "80", "--address", cluster.addresses[1])
        cluster.wait_for_addresses("other", [1])
        cluster.kill(2)
        for _ in ("before a restart", "after it"):
            cluster.wait_for_addresses("web", [0, 1], [0, 1])
            cluster.wait_for_addresses("api", [2], [0, 1])
            self.assertEqual(cluster.data(0, "services", "api")[0]["reason"], "stale")
            wait_for("not cut off", lambda: "NXDOMAIN" in self.dig("nope.sotto.internal"))
            self.assertIn("SERVFAIL", self.dig("other.sotto.internal"))
            cluster.stop_for_restart(0)
            cluster.launch(0)
        cluster.run(1, "services", "add", "api", "80")
        self.assertIn("only stale", cluster.attempt(1, "services", "drain", "api").stderr)
        self.webs[2].close()
        cluster.wait_for_addresses("api", [], [0, 1])

    def test_a_dead_member_keeps_its_targets_until_it_is_forgotten(self):
        cluster = self.cluster
        cluster.run(2, "services", "drain", "web")
        cluster.wait_for_addresses("web", [0, 1])
        cluster.kill(2)
        wait_for("n3 is dead", lambda: '"dead"' in self.targets()[1])
        before = self.targets()
        for _ in range(2):
            cluster.stop_for_restart(0)
            cluster.launch(0)
            wait_for("the same targets", lambda: self.targets() == before)
        cluster.run(1, "forget", "n3", "--yes")
        wait_for("the target is gone", lambda: len(json.loads(self.targets()[1])) == 2)

    def test_a_node_that_was_alone_answers_dns_before_its_state_is_ready(self):
        cluster = self.cluster
        cluster.kill(1)
        cluster.kill(2)
        wait_for("both are dead", lambda: "2 dead" in cluster.attempt(0, "members").stdout)
        cluster.stop_for_restart(0)
        cluster.launch(0)
        cluster.wait_for_addresses("web", ALL, [0])
        self.assertEqual(self.targets("?service=web")[0], 503)

    def test_a_node_that_starts_without_contact_probes_what_it_served_before(self):
        cluster = self.cluster
        cluster.run(0, "services", "add", "own", "80")
        cluster.run(1, "services", "add", "db", str(free_port(cluster.addresses[1])))
        template, output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"
        template.write_text("{{#services}}{{service}} {{/services}}")
        self.spawn("render", cluster.cli(0, "render", "--template", str(template), "--to", output))
        wait_for("the file is complete", lambda: read(output) == "db own web ")
        cluster.stop_for_restart(0)
        cluster.kill(1)
        cluster.kill(2)
        cluster.launch(0)
        wait_for("the node is ready", lambda: cluster.resolve(0, "own"))
        self.assertEqual(cluster.resolve(0, "web"), set(cluster.addresses))
        self.assertEqual([row["reason"] for row in cluster.data(0, "services", "web")],
                         [None, "stale", "stale"])
        self.assertEqual(len(json.loads(self.targets("?service=web")[1])), 3)
        self.webs[2].close()
        cluster.wait_for_addresses("web", [0, 1], [0])
        self.assertIn("SERVFAIL", self.dig("db.sotto.internal"))
        cluster.run(0, "services", "rm", "own")
        wait_for("only the removed service is dropped", lambda: read(output) == "db web ")
        wait_for("both are dead", lambda: json.loads(  # an isolated node's status exits 1
            cluster.attempt(0, "-o", "json", "status").stdout)["data"]["members"]["dead"] == 2)
        self.assertIn("SERVFAIL", self.dig("db.sotto.internal"))
        cluster.launch(2)
        wait_for("gossip decides again", lambda: "NOERROR" in self.dig("db.sotto.internal"))
        cluster.run(0, "forget", "n2", "--yes")
        wait_for("the service is gone", lambda: "NXDOMAIN" in self.dig("db.sotto.internal"))
        wait_for("the file drops db", lambda: read(output) == "web ")

    def test_a_new_instance_does_not_wait_for_a_long_interval(self):
        self.cluster.run(0, "services", "add", "slow", str(self.webs[0].port), "--http", "/",
                         "--interval", "1h")
        self.cluster.wait_for_addresses("slow", [0])

    def test_a_backend_that_starts_late_does_not_wait_for_a_long_interval(self):
        port = free_port(self.host)
        self.cluster.run(0, "services", "add", "late", str(port), "--tcp", "--interval", "1h")
        wait_for("the check fails",
                 lambda: self.cluster.data(0, "services", "late")[0]["reason"] == "refused")
        template = pathlib.Path(self.folder, "t")
        template.write_text("{{#services}}{{service}} {{/services}}")
        self.assertEqual(self.cluster.attempt(0, "render", "--template", template).returncode, 5)
        self.enterContext(socket.create_server((self.host, port)))
        self.cluster.wait_for_addresses("late", [0])
        self.assertEqual(self.cluster.run(0, "render", "--template", template), "late web ")

    def test_a_missing_script_fails_one_instance_and_output_is_shown(self):
        folder = pathlib.Path(self.folder, "n1", "conf.d")
        folder.mkdir(exist_ok=True)
        commands = {"missing": ["/no/such/script"], "verbose": ["/bin/sh", "-c", "seq 50000"],
                    "behind": ["/bin/sh", "-c", "echo replica is late; exit 2"]}
        (folder / "checks.toml").write_text("".join(
            f'[[service]]\nname = "{name}"\nport = 1\ncheck = {{ run = {json.dumps(run)} }}\n'
            for name, run in commands.items()))
        self.restart_first_node({})
        self.cluster.wait_for_addresses("verbose", [0])
        self.assertEqual(self.cluster.resolve(0, "missing"), set())
        wait_for("the output is shown",
                 lambda: "replica is late" in str(self.cluster.data(0, "services", "local")))

    def test_a_check_sends_its_headers_and_accepts_its_statuses(self):
        folder = pathlib.Path(self.folder, "n1", "conf.d")
        folder.mkdir(exist_ok=True)
        for host, served in (("busy.test", [0]), ("other.test", [])):
            (folder / "site.toml").write_text(
                f'[[service]]\nname = "site"\nport = {self.webs[0].port}\n'
                f'check = {{ http = "/", headers = {{ host = "{host}" }}, statuses = [429] }}\n')
            self.cluster.run(0, "reload")
            self.cluster.wait_for_addresses("site", served)

    def test_tags_select_instances_and_a_drained_host_holds_a_file(self):
        cluster = self.cluster
        cluster.run(1, "services", "add", "node_exporter", "9100", "--tag", "blue", "--tag", "a; b")
        cluster.run(2, "services", "add", "node_exporter", "9100")
        cluster.run(0, "wait", "--service", "node_exporter", "--instances", "2")
        for name in ("blue.node_exporter", f"{cluster.names[1]}.node"):
            self.assertEqual(self.dig("+short", f"{name}.sotto.internal").split(),
                             [cluster.addresses[1]])
        self.assertEqual([row["tags"] for row in cluster.data(0, "services", "--tag", "a; b")],
                         [["blue", "a; b"]])
        source, output = pathlib.Path(f"{self.folder}/t"), pathlib.Path(f"{self.folder}/out")
        source.write_text("{{#services.node_exporter.blue}}{{member}}"
                          "{{/services.node_exporter.blue}}{{#members}} {{member}}{{/members}}")
        self.spawn("render", cluster.cli(0, "render", "--template", source, "--to", output))
        text = " ".join([cluster.names[1], *cluster.names])
        wait_for("the file is written", lambda: read(output) == text)
        output.unlink()
        wait_for("the file is restored", lambda: read(output) == text)
        for verb, event, is_held in (("drain", "draining", True), ("undrain", "passing", False)):
            cluster.run(1, "services", verb, "--all")
            wait_for("health follows", lambda: is_held == (
                "RENDER_HELD" in cluster.attempt(0, "-o", "json", "status").stdout))
            self.assertIn(f"service_{event}", cluster.attempt(0, "events").stdout)

    def test_a_tls_check_verifies_the_certificate(self):
        key, port = f"{self.folder}/tls.pem", str(free_port(self.host))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj=/CN=a",
                        "-addext", f"subjectAltName=DNS:a.test,IP:{self.host}",
                        "-keyout", key, "-out", key], check=True, capture_output=True)
        self.spawn("tls", ["openssl", "s_server", "-www", "-cert", key,
                           "-accept", f"{self.host}:{port}"])
        trust, late = f"--tls-ca={key}", f"{self.folder}/late.pem"
        cases = {"ip": ("HTTP 200", trust),
                 "host": ("HTTP 200", trust, "--header=Host: a.test:443"),
                 "name": ("HTTP 200", trust, "--header=Host: b.test", "--tls-server-name=a.test"),
                 "skip": ("HTTP 200", "--tls-skip-verify"),
                 "default": ("set tls_ca",),
                 "other-host": ("hostname mismatch", trust, "--header=Host: b.test"),
                 "other-ip": ("IP address mismatch", trust, "--tls-server-name=127.0.0.0"),
                 "late": ("cannot load CA certificates", f"--tls-ca={late}")}
        export = ["openssl", "x509", "-in", key]
        saved = {"utf16": read(key).encode("utf-16"),
                 "der": subprocess.check_output([*export, "-outform", "DER"]),
                 "trusted": subprocess.check_output([*export, "-trustout"])}
        for name, content in saved.items():
            pathlib.Path(self.folder, name).write_bytes(content)
            cases[name] = ("HTTP 200", f"--tls-ca={self.folder}/{name}")
        for name, (result, *flags) in cases.items():
            self.cluster.run(0, "services", "add", name, port, "--tls", *flags, *FAST_CHECK)
            wait_for(f"{name}: {result}", lambda: any(
                row["id"] == name and result in str(row["detail"])
                for row in self.cluster.data(0, "services", "local")))
        os.link(key, late)
        self.cluster.run(0, "wait", "--service", "late")
        self.assertEqual({row["id"] for row in self.cluster.data(0, "services", "--served")},
                         {"web", "ip", "host", "name", "skip", "late", *saved})
        os.remove(late)
        self.cluster.run(0, "services", "add", "lost", port, "--tls", f"--tls-ca={late}",
                         *FAST_CHECK)
        self.cluster.run(0, "wait", "--service", "lost")
        self.cluster.run(0, "services", "add", "plain", str(self.webs[0].port), "--tls",
                         "--tls-skip-verify", *FAST_CHECK)
        wait_for("a server without TLS fails", lambda: self.cluster.data(
            0, "services", "plain")[0]["reason"] in ("error", "timeout"))

    def test_a_held_file_drops_an_evicted_member_and_a_killed_render_is_reported(self):
        cluster = self.cluster
        template, output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"
        template.write_text("{{#services.web}}{{member}}{{/services.web}}")
        argv = cluster.cli(0, "render", "--template", template, "--to", output, "--min", "3")
        self.spawn("render", argv)
        wait_for("the file is complete", lambda: read(output) == "n1n2n3")
        self.webs[2].close()
        self.wait_for_log("render", "RENDER_BELOW_MIN")
        self.assertEqual(read(output), "n1n2n3")
        cluster.run(0, "--config", f"{self.folder}/n1/sottod.toml", "issuer", "add",
                    "--ca-dir", f"{self.folder}/ca")
        cluster.run(0, "evict", "n3", "--yes")
        wait_for("the file drops n3", lambda: read(output) == "n1n2")

        def status():
            return cluster.attempt(0, "-o", "json", "status").stdout

        cluster.run(0, "services", "add", "web", str(self.webs[0].port), "--id", "third")
        wait_for("the file is up to date", lambda: "RENDER_HELD" not in status())
        self.others.kill("render")
        wait_for("health shows the kill", lambda: "was killed" in status())
        cluster.stop_for_restart(0)
        cluster.launch(0)
        wait_for("a restart keeps the finding", lambda: "has not reported" in status())
        self.spawn("render", argv)
        wait_for("a new process ends the finding", lambda: "RENDER_HELD" not in status())

    def test_a_held_file_drops_a_replaced_host_whose_name_is_not_evicted(self):
        cluster = self.cluster
        template, output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"
        template.write_text("{{#services.web}}{{member}}{{/services.web}}")
        self.spawn("render",
                   cluster.cli(0, "render", "--template", template, "--to", output, "--min", "3"))
        wait_for("the file is complete", lambda: read(output) == "n1n2n3")
        cluster.run(0, "--config", cluster.config(0), "issuer", "add",
                    "--ca-dir", f"{self.folder}/ca")
        cluster.stop(2)
        cluster.wait_for_members(0, 1)
        self.wait_for_log("render", "RENDER_BELOW_MIN")
        cluster.home(2).rename(f"{self.folder}/lost")
        cluster.join(2, cluster.invite(0, "n3"), start=False)
        wait_for("the file drops n3", lambda: read(output) == "n1n2")
        self.assertEqual(call_api(cluster.socket_path(0), "evictions"),
                         {"members": [], "replaced": ["n3"]})

    def test_an_empty_service_holds_back_no_other(self):
        cluster = self.cluster
        template, output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"
        template.write_text("{{#services.web}}{{member}}{{/services.web}}"
                            "{{#services.db}}:{{port}}{{/services.db}}")
        render = ("render", "--template", str(template))
        cluster.run(0, "services", "add", "db", "5432")
        cluster.run(0, "services", "add", "db", "5433", "--id", "starting", "--ttl", "1h")
        for option, code in (("--min=50%", 0), ("--min=51%", 5), ("--min=101%", 2),
                             ("--min=-1", 2), ("--wait=2s:1s", 2), ("--wait=:", 2)):
            self.assertEqual(cluster.attempt(0, *render, option).returncode, code, option)
        self.spawn("render", cluster.cli(0, *render, "--to", output, "--wait", "10ms:1s"))
        wait_for("the first file", lambda: read(output) == "n1n2n3:5432")
        cluster.run(0, "services", "drain", "db")
        self.wait_for_log("render", "RENDER_BELOW_MIN")
        cluster.run(1, "services", "drain", "web")
        wait_for("web follows", lambda: read(output) == "n1n3:5432")

    def test_render_reads_the_template_again_on_sighup(self) -> None:
        template, output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"
        self.cluster.run(0, "services", "add", "db", "5432")
        template.write_text("{{#services.web}}{{labels.zone}}{{/services.web}};")
        process = self.spawn("render", self.cluster.cli(
            0, "render", "--template", str(template), "--to", output, "--min", "0", "--",
            "sh", "-c", f"cat {output} >>{output}.history"))
        self.wait_for_log("render", "reload command succeeded")
        template.write_text("{{#services.db}}{{port}}{{/services.db}};")
        process.send_signal(signal.SIGHUP)
        self.wait_for_log("render", "reload command succeeded", 2)
        template.write_text("{{")
        process.send_signal(signal.SIGHUP)
        self.wait_for_log("render", "keeps the previous template")
        wait_for("health shows it", lambda: "RENDER_HELD" in self.cluster.attempt(
            0, "-o", "json", "status").stdout)
        self.cluster.run(0, "services", "add", "db", "5433")
        self.wait_for_log("render", "reload command succeeded", 3)
        self.assertEqual(read(f"{output}.history"), "z0z1z2;5432;5433;")
        process.terminate()
        self.assertEqual(process.wait(60), 0)

    def test_render_keeps_the_acl_and_adds_none(self) -> None:
        template, output = pathlib.Path(self.folder, "t"), pathlib.Path(self.folder, "out")
        template.write_text("{{#services.web}}x{{/services.web}}")
        subprocess.run(["setfacl", "--default", "-m", "u:4001:r", self.folder], check=True)
        for acl in ("u::rw,u:4002:r,g::-,o::-", "u::rw,g::r,o::-"):
            output.write_text("old")
            subprocess.run(["setfacl", "--set", acl, output], check=True)
            os.setxattr(output, "user.origin", b"test")
            before = subprocess.check_output(["getfacl", "-p", output])
            self.cluster.run(0, "render", "--template", str(template), "--to", str(output),
                             "--once")
            self.assertEqual(output.read_text(), "xxx")
            self.assertEqual(subprocess.check_output(["getfacl", "-p", output]), before)
            self.assertEqual(os.getxattr(output, "user.origin"), b"test")

    def test_render_keeps_the_file_until_it_can_do_better(self):
        cluster, template, output = self.cluster, f"{self.folder}/t", f"{self.folder}/out"
        pathlib.Path(template).write_text("{{#services.web}}{{labels.zone}} {{/services.web}}")
        render = ("render", "--template", template, "--to", output)

        def expect_once(code, text, *words):
            done = cluster.attempt(0, *render, "--once", *words)
            self.assertEqual(done.returncode, code, done.stderr)
            self.assertIn(text, done.stderr)

        self.assertEqual(cluster.run(0, *render[:3]), "z0 z1 z2 ")
        self.assertIn("is a loopback address", cluster.attempt(
            0, "services", "add", "db", "5432", "--address", self.host).stderr)
        self.assertIn("no instance of db", cluster.attempt(0, "services", "drain", "db").stderr)
        expect_once(5, "RENDER_BELOW_MIN", "--min", "4")
        expect_once(1, "RENDER_CHECK_FAILED", "--check", "grep -q z9")
        self.assertFalse(os.path.exists(output))
        expect_once(3, "RENDER_RELOAD_FAILED: `false -h [a,b]` exited with status 1",
                    "--check", "grep -q z2", "--", "false", "-h", "[a,b]")

        # The next process repeats the reload until it succeeds, although the text is unchanged.
        process = self.spawn("render", cluster.cli(0, *render, "--min", "2", "--", "test", "-e",
                                                   f"{self.folder}/healed"))
        self.wait_for_log("render", "RENDER_RELOAD_FAILED")
        expect_once(75, "RENDER_LOCKED")
        pathlib.Path(f"{self.folder}/healed").touch()
        self.wait_for_log("render", "reload command succeeded")
        self.assertEqual(cluster.attempt(2, "services", "drain", "web").stderr.count("warning"), 0)
        wait_for("the drained instance is gone", lambda: read(output) == "z0 z1 ")
        cluster.run(1, "services", "drain", "web")
        self.wait_for_log("render", "RENDER_BELOW_MIN")
        wait_for("a drain counts below the minimum too", lambda: read(output) == "z0 ")

        # A node that starts while its peers are down is not ready at first.
        for node in ALL:
            cluster.kill(node)
        cluster.launch(0)
        self.wait_for_log("render", "STATE_NOT_READY")
        self.assertEqual(self.targets()[0], 503)
        self.assertIn("SERVFAIL", self.dig("web.sotto.internal"))
        self.assertEqual(cluster.attempt(0, *render[:3], "--min", "0").returncode, 75)
        self.assertEqual(read(output), "z0 ")
        cluster.launch(2)
        wait_for("n3 runs", lambda: not cluster.attempt(2, "services", "undrain", "web").returncode)
        wait_for("the file follows again", lambda: read(output) == "z0 z2 ")
        process.terminate()
        self.assertEqual(process.wait(30), 0)


class OneHost(DiscoveryCase):
    def setUp(self):
        super().setUp()
        self.cluster = ServiceCluster(self.folder, 1)
        self.addCleanup(self.cluster.close)
        self.cluster.form()
        self.cluster.run(0, "services", "add", "web", "80")

    def restart(self):
        self.cluster.kill(0)
        self.cluster.launch(0)
        wait_for("the API answers", lambda: self.cluster.attempt(0, "status").returncode == 0)

    def configure_tags(self, tags):
        folder = pathlib.Path(self.folder, "n1", "conf.d")
        folder.mkdir(exist_ok=True)
        (folder / "tags.toml").write_text(f"[node]\ntags = {{ {tags} }}\n")

    def test_it_waits_for_no_peer(self):
        self.restart()
        self.assertEqual(self.cluster.resolve(0, "web"), set(self.cluster.addresses))

    def test_dns_replies_from_the_address_that_was_asked(self):
        port = free_port("0.0.0.0")
        self.cluster.host(0).settings["dns.bind"] = f"0.0.0.0:{port}"
        self.restart()
        address = self.cluster.addresses[0]
        dig = ["dig", "-r", "-b", "127.0.0.1", f"@{address}", "-p", str(port), "+short", "+tries=1",
               "web.sotto.internal"]
        wait_for("dig accepts the reply", lambda: address == subprocess.run(
            dig, capture_output=True, text=True).stdout.strip())

    def test_persistent_tags_last_until_the_configuration_changes_their_key(self):
        cluster = self.cluster
        self.configure_tags('role = "db", zone = "a"')
        cluster.run(0, "reload")
        cluster.run(0, "tags", "set", "--temporary", "load=high")
        self.assertEqual(cluster.attempt(0, "tags", "set", "role=web").stderr, "")
        cluster.run(0, "tags", "unset", "--persist", "zone")
        self.assertIn("TAGS_INVALID", cluster.attempt(0, "tags", "set", "--persist", "?=1").stderr)
        self.restart()
        self.assertEqual(cluster.data(0, "members")[0]["tags"], {"role": "web"})
        for zone, apply in (("b", lambda: cluster.run(0, "reload")), ("a", self.restart)):
            self.configure_tags(f'role = "db", zone = "{zone}"')
            apply()
            self.assertEqual(cluster.data(0, "tags"), {"role": "web", "zone": zone})

    def test_a_tag_that_cannot_be_stored_applies_unless_it_must_persist(self):
        cluster = self.cluster
        (cluster.home(0) / "state/tags").mkdir()  # nothing can replace it
        self.assertNotEqual(cluster.attempt(0, "tags", "set", "--persist", "a=1").returncode, 0)
        self.assertEqual(cluster.attempt(0, "tags", "set", "b=2").returncode, 75)
        self.assertEqual(cluster.data(0, "tags"), {"b": "2"})

    def test_stored_tags_that_no_longer_fit_do_not_prevent_a_start(self):
        cluster, value = self.cluster, "x" * 200
        cluster.run(0, "tags", "set", "--persist", f"a={value}")
        self.configure_tags(f'b = "{value}", c = "{value}"')
        self.assertIn("TAGS_INVALID", cluster.attempt(0, "reload").stderr)
        cluster.kill(0)
        cluster.launch(0)
        wait_for("a warning", lambda: "TAGS_INVALID" in cluster.attempt(0, "status").stdout)
        self.configure_tags("")
        cluster.run(0, "reload")
        self.assertEqual(cluster.data(0, "tags"), {"a": value})


class Guide(DiscoveryCase):
    """Runs docs/load-balancing.md on loopback. tests/package/first_week.py runs it with systemd."""

    def test_the_commands_balance_three_servers(self):
        page = (ROOT / "docs/load-balancing.md").read_text()
        commands = [command for command in doc_commands.commands_of(page) if command.host]
        self.assertLessEqual(len(commands), 10)
        reader = self.enterContext(contextlib.closing(doc_commands.Reader(self.folder)))
        port = free_port("127.0.0.1")
        place = Installation(f"{self.folder}/root", f"127.0.0.1:{port}")
        webs = {host: self.enterContext(contextlib.closing(WebServer(host, "127.0.0.1")))
                for host in ("gw-1", "gw-2", "gw-3")}
        seen = set()
        for command in commands:
            if command.text == "apt install nginx":
                nginx = self.spawn("nginx", place.nginx())
                wait_for("nginx runs", lambda: read(f"{place.root}/nginx.pid"))
            elif unit := re.fullmatch(r"systemctl enable --now sotto-render@(\w+)", command.text):
                words, environment = place.unit(unit[1], f"kill -HUP {nginx.pid}")
                environment["SOTTO_CONFIG"] = f"{self.folder}/hosts/{command.host}/sottod.toml"
                self.spawn("render", [BUILT.sotto, *words], environment)
            elif command.text == "curl http://localhost:8000/":
                wait_for("each server answers", lambda: seen.add(
                    get(f"http://127.0.0.1:{port}/")[1]) or seen >= set(webs))
            else:
                command.text = command.text.replace("8080", str(webs[command.host].port))
                reader.run(command)
        self.assertGreaterEqual(seen, set(webs))


if __name__ == "__main__":
    unittest.main()
