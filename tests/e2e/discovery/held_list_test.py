#!/usr/bin/python3
"""What `sotto render` does with a service's last instance, on real daemons."""

import pathlib
import unittest

from discovery_case import DiscoveryCase, read
from local_cluster import free_port
from service_cluster import ServiceCluster, get
from side_by_side import load_tests  # noqa: F401
from waiting import wait_for
from web_traffic import WebServer

LIST = "{{#services.web}}{{member}}{{/services.web}}"
BRANCH = "{{^services.web}}none{{/services.web}}"


class LastInstanceTest(DiscoveryCase):
    def setUp(self):
        super().setUp()
        self.cluster = self.enterContext(ServiceCluster(self.folder, 2))
        self.cluster.form(with_tokens=True)
        self.host = self.cluster.addresses[0]
        self.output = f"{self.folder}/out"

    def offer(self, port=None):
        self.cluster.run(1, "services", "add", "web", str(port or free_port(self.host)))

    def render(self, text, first="n2"):
        template = pathlib.Path(self.folder, "t")
        template.write_text(text)
        self.spawn("render", self.cluster.cli(0, "render", "--template", template, "--to",
                                              self.output))
        self.offer()
        self.expect(first)

    def expect(self, text):
        wait_for(f"the file is {text}", lambda: read(self.output) == text,
                 details=lambda: self.log("render"))

    def status(self):
        return self.cluster.attempt(0, "-o", "json", "status").stdout

    def test_a_drain_a_removal_and_a_reset_empty_the_list(self):
        self.render(LIST + BRANCH)
        # The renderer rightly warns if it starts before the first instance arrives.
        wait_for("the first write is logged", lambda: "Wrote" in self.log("render"))
        start = self.log("render")
        self.cluster.run(1, "services", "drain", "web")
        self.expect("none")
        self.cluster.run(1, "services", "undrain", "web")
        self.expect("n2")
        self.cluster.run(1, "services", "rm", "web")
        self.expect("none")
        self.assertNotIn("warning", self.log("render").removeprefix(start))
        self.offer()
        self.expect("n2")
        self.cluster.local(1, "--config", self.cluster.config(1), "reset", "--yes")
        self.expect("none")

    def test_a_stop_and_a_start_without_the_instance_keep_it(self):
        self.render(LIST + BRANCH + "{{#members}} {{member}}{{/members}}", "n2 n1 n2")
        self.cluster.stop(1)
        self.expect("n2 n1")
        (self.cluster.home(1) / "state/services").unlink()
        self.cluster.start(1)
        self.cluster.run(1, "services", "add", "other", "80")
        self.cluster.run(0, "wait", "--service", "other")
        self.expect("n2 n1 n2")
        self.assertIn("RENDER_HELD", self.status())
        self.offer()
        wait_for("the file is up to date", lambda: "RENDER_HELD" not in self.status())
        self.cluster.run(1, "services", "rm", "web")
        self.expect("none n1 n2")

    def test_health_names_the_missing_branch(self):
        self.render(LIST)
        self.cluster.run(1, "services", "drain", "web")
        wait_for("health names it", lambda: "has no {{^services.web}} section" in self.status())
        self.assertEqual(read(self.output), "n2")

    def test_the_shipped_templates_accept_an_empty_list(self):
        web = WebServer("n2", self.cluster.addresses[1])
        self.addCleanup(web.close)
        self.offer(web.port)
        self.cluster.run(0, "wait", "--service", "web")
        ports = [self.start_balancer(name) for name in ("nginx", "haproxy")]
        self.cluster.run(1, "services", "drain", "web")
        for port in ports:
            wait_for("the balancer has no backend",
                     lambda: get(f"http://{self.host}:{port}/")[0] in (502, 503))


if __name__ == "__main__":
    unittest.main()
