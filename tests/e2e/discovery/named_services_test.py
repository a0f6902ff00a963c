#!/usr/bin/python3
"""Requests that name several services, and `sotto render` with such a template."""

import pathlib
import signal
import unittest

from discovery_case import DiscoveryCase, read
from local_cluster import call_api
from service_cluster import ServiceCluster
from side_by_side import load_tests  # noqa: F401
from waiting import Failure, wait_for


def template_of(*services):
    return "".join(f"{{{{#services.{name}}}}}{{{{port}}}};{{{{/services.{name}}}}}"
                   for name in services)


class NamedServicesTest(DiscoveryCase):
    def setUp(self):
        super().setUp()
        self.cluster = self.enterContext(ServiceCluster(self.folder, 1))
        self.cluster.form()
        for name, port in ("web", 1), ("db", 2), ("other", 3):
            self.offer(name, port)
        self.template, self.output = pathlib.Path(self.folder, "t"), f"{self.folder}/out"

    def offer(self, name, port):
        self.cluster.run(0, "services", "add", name, str(port))

    def render(self):
        return self.spawn("render", self.cluster.cli(
            0, "render", "--template", self.template, "--to", self.output, "--min", "0"))

    def expect(self, text):
        wait_for(f"the file is {text}", lambda: read(self.output) == text,
                 details=lambda: self.log("render"))

    def test_render_follows_each_named_service_and_a_new_template(self):
        self.template.write_text(template_of("web", "db"))
        self.assertEqual(self.cluster.run(0, "render", "--template", str(self.template)), "1;2;")
        process = self.render()
        self.expect("1;2;")
        self.offer("web", 4)
        self.expect("4;2;")
        self.offer("db", 5)
        self.expect("4;5;")
        self.template.write_text(template_of("web", "other"))
        process.send_signal(signal.SIGHUP)
        self.expect("4;3;")
        self.assertNotIn("warning", self.log("render"))

    def test_the_api_lists_the_named_services_in_order(self):
        def services(query):
            instances = call_api(self.cluster.socket_path(0), f"services?{query}")
            return [instance["service"] for instance in instances]

        self.assertEqual(services("names=web,db,web,unknown"), ["db", "web"])
        self.assertEqual(services("name=web&names=other"), ["other", "web"])
        with self.assertRaisesRegex(Failure, "SERVICE_INVALID"):
            services("names=web,")

    def test_render_takes_more_names_than_fit_in_a_request(self):
        self.template.write_text(template_of("web", *(f"{'x' * 30}{i}" for i in range(100))))
        self.render()
        self.expect("1;")


if __name__ == "__main__":
    unittest.main()
