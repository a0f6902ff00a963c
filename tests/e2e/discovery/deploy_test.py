"""Runs the deploy script of docs/services.md, unchanged, on three nodes."""

import contextlib
import os
import pathlib
import re
import shlex
import signal
import sys
import threading
import unittest

from discovery_case import ALL, DiscoveryCase, read
from web_traffic import Client, WebServer

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from service_cluster import ServiceCluster  # noqa: E402
from source_tree import BIN, ROOT  # noqa: E402
from waiting import wait_for  # noqa: E402

PORT = 8080
START_S = 12

# Replaces ssh. For a restart, it names the host in a file, and waits until the test deletes that.
SSH = """#!/bin/sh
host=$1 program=$2
shift 2
case $host:$program in
%s
  *:systemctl) echo "$host" >restart; while [ -e restart ]; do sleep 0.02; done ;;
  *) exit 255 ;;
esac
"""


class DeployCase(DiscoveryCase):
    def setUp(self):
        super().setUp()
        self.cluster = self.enterContext(ServiceCluster(self.folder, 3))
        self.cluster.form()
        self.running = {}

    def start_server(self, node, release):
        self.running[node] = WebServer(f"{release}-{node + 1}", self.cluster.addresses[node], PORT)
        self.addCleanup(self.running[node].close)

    def start_script(self):
        ssh = pathlib.Path(self.folder, "ssh")
        ssh.write_text(SSH % "\n".join(
            f'gw-{node + 1}:sotto) exec {shlex.join(self.cluster.cli(node))} "$@" ;;'
            for node in ALL))
        ssh.chmod(0o700)
        script, = re.findall(r"```sh\n(#!/bin/sh\n.*?)```", read(ROOT / "docs/services.md"), re.S)
        # The PATH has only these two programs, so the script cannot run the real ssh.
        os.symlink("/bin/sleep", f"{self.folder}/sleep")
        return self.spawn("deploy", ["/bin/sh", "-c", script], {"PATH": self.folder},
                          cwd=self.folder)


class RollingDeploy(DeployCase):
    def setUp(self):
        super().setUp()
        self.host = self.cluster.addresses[0]
        for node in ALL:
            self.start_server(node, "old")
            self.cluster.run(node, "services", "add", "web", str(PORT), "--http", "/")
        self.cluster.wait_for_addresses("web", ALL)
        self.client = self.enterContext(
            contextlib.closing(Client(self.host, self.start_balancer("nginx"))))

    def deploy(self, release_starts):
        """Performs the restarts that the script asks for, and returns its exit status."""
        script, request = self.start_script(), f"{self.folder}/restart"
        while True:
            wait_for("the next step", lambda: read(request) or script.poll() is not None, 180)
            if script.returncode is not None:
                return script.returncode
            # nginx retries a request, so the client alone would not notice a second outage.
            self.assertCountEqual(self.running, ALL, self.log("deploy"))
            node = int(read(request).removeprefix("gw-")) - 1
            self.running.pop(node).close()
            if release_starts:
                timer = threading.Timer(START_S, self.start_server, (node, "new"))
                self.addCleanup(timer.cancel)
                timer.start()
            os.remove(request)

    def expect_servers(self, *names):
        wait_for(f"nginx uses {names}", lambda: self.client.servers() == set(names))
        self.assertEqual(self.client.failures, [])

    def test_a_slow_start_fails_no_request(self):
        self.assertEqual(self.deploy(release_starts=True), 0, self.log("deploy"))
        self.assertCountEqual(self.running, ALL)
        self.expect_servers("new-1", "new-2", "new-3")

    def test_a_release_that_never_starts_stops_at_the_first_host(self):
        self.assertEqual(self.deploy(release_starts=False), 6, self.log("deploy"))
        self.expect_servers("old-2", "old-3")


class EmbeddedDeploy(DeployCase):
    """The node restarts with the program, which offers its instance once the port listens."""

    def start_program(self, node):
        self.cluster.spawn(self.cluster.name(node), [f"{BIN.parent}/tests/e2e/discovery/late_offer",
                                                     self.cluster.config(node)])
        self.cluster.wait_for_members()

    def listen_and_offer(self, node, release):
        self.start_server(node, release)
        self.cluster.send_signal(node, signal.SIGUSR2)

    def served_members(self, observer):
        rows = self.cluster.data(observer, "services", "web", "--served")
        return {row["member"] for row in rows}

    def test_the_script_waits_for_the_node_and_then_for_its_offer(self):
        for node in ALL:
            self.cluster.stop(node)
            self.start_program(node)
            self.listen_and_offer(node, "old")
        script, request = self.start_script(), f"{self.folder}/restart"
        for node in ALL:
            wait_for("the restart", lambda: read(request), details=lambda: self.log("deploy"))
            earlier = self.log("deploy")
            observer, others = (node + 1) % 3, set(self.cluster.names) - {self.cluster.name(node)}
            self.running.pop(node).close()
            self.cluster.stop(node)
            os.remove(request)
            self.wait_for_log("deploy", "DAEMON_UNREACHABLE",
                              earlier.count("DAEMON_UNREACHABLE") + 1)
            self.start_program(node)
            self.wait_for_log("deploy", "SERVICE_UNKNOWN", earlier.count("SERVICE_UNKNOWN") + 1)
            self.assertEqual(self.served_members(observer), others)
            self.listen_and_offer(node, "new")
        self.assertEqual(script.wait(180), 0, self.log("deploy"))
        wait_for("all are served", lambda: self.served_members(0) == set(self.cluster.names))


if __name__ == "__main__":
    unittest.main()
