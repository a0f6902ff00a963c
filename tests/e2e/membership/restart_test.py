#!/usr/bin/python3
"""What real daemons report about dead hosts after a restart.

  tests/e2e/membership/restart_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import os
import re
import signal
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import temporary_directory  # noqa: E402
from service_cluster import HTTP_PORT, ServiceCluster, get  # noqa: E402
from waiting import wait_for  # noqa: E402


class Restart(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(temporary_directory())
        self.cluster = ServiceCluster(directory, 3)
        self.addCleanup(self.cluster.close)
        self.cluster.form()

    def file(self, node, name):
        return self.cluster.home(node) / "state" / name

    def listed(self, node, state):
        return [row["name"] for row in self.cluster.data(node, "members") if row["state"] == state]

    def restart(self, *nodes):
        for node in nodes:
            self.cluster.stop_for_restart(node)
            self.cluster.start(node)
            wait_for("n1 and n2 meet", lambda: all(
                {"n1", "n2"} <= set(self.listed(one, "alive")) for one in (0, 1)))

    def wait_until_stored(self, is_dead):
        for node in (0, 1):
            wait_for("the roster is saved", lambda: is_dead == bool(
                re.search(r"(?m)^n3 0 .* dead\b", self.file(node, "roster").read_text())))

    def test_health_names_the_listeners_that_lack_their_address(self):
        self.cluster.host(0).settings |= {"dns.bind": "192.0.2.1:7953",
                                          "consul.bind": "192.0.2.1:8500"}
        self.restart(0)
        for setting in ("dns.bind", "consul.bind"):
            wait_for("the note", lambda: f"ADDRESS_NOT_LOCAL: {setting}" in self.cluster.attempt(
                0, "status").stdout)

    def kill_n3(self):
        self.cluster.kill(2)
        self.wait_until_stored(is_dead=True)

    def wait_until_confirmed(self):
        """A node that restarts within moments of a death verifies it before it can forget."""
        for node in (0, 1):
            wait_for("no suspicion", lambda: all(
                row.get("state") != "suspect"
                for row in self.cluster.data(node, "keys", "status")["members"]))

    def wait_until_forgotten(self):
        """A node saves its roster before it removes the host from its member table."""
        self.wait_until_stored(is_dead=False)
        wait_for("n2 drops n3", lambda: not self.listed(1, "dead"))

    def assert_dead(self, names):
        for node in (0, 1):
            self.assertEqual(self.listed(node, "dead"), names)
            _, metrics = get(f"http://{self.cluster.addresses[node]}:{HTTP_PORT}/metrics")
            self.assertIn(f'sotto_members{{state="dead"}} {len(names)}\n', metrics)

    def test_a_dead_host_is_listed_until_it_is_forgotten(self):
        self.kill_n3()
        self.restart(0, 1, 0)
        self.assert_dead(["n3"])
        self.assertEqual(self.cluster.data(0, "members")[2]["addresses"],
                         [f"{self.cluster.addresses[2]}:7950"])
        self.wait_until_confirmed()
        self.assertEqual(self.cluster.log(0).count("member_died member=n3"), 1)
        self.assertNotIn("local_only", self.cluster.data(0, "forget", "n3"))
        self.wait_until_forgotten()
        self.assert_dead([])
        self.cluster.run(1, "keys", "rotate", "--now", "--yes")
        self.restart(0, 1)
        self.assert_dead([])
        wait_for("n3 leaves the peers", lambda: "peer n3" not in self.file(0, "peers").read_text())

    def test_gossip_about_the_death_does_not_repeat_it(self):
        self.cluster.kill(2)
        wait_for("n2 sees the death", lambda: "member_died member=n3" in self.cluster.log(1))
        gossiper = self.cluster.processes["n2"]
        gossiper.send_signal(signal.SIGSTOP)  # the death stays in its queue
        wait_for("the roster is saved", lambda: re.search(
            r"(?m)^n3 .* dead\b", self.file(0, "roster").read_text()))
        self.cluster.stop_for_restart(0)
        self.cluster.start(0)
        gossiper.send_signal(signal.SIGCONT)
        wait_for("n1 and n2 meet", lambda: "n2" in self.listed(0, "alive"))
        self.assertEqual(self.listed(0, "dead"), ["n3"])
        self.wait_until_confirmed()
        for event in ("member_joined", "member_died"):
            self.assertEqual(self.cluster.log(0).count(f"{event} member=n3"), 1)

    def test_forget_reaches_a_node_that_has_not_restarted(self):
        self.kill_n3()
        self.restart(0)
        self.wait_until_confirmed()
        self.cluster.run(0, "forget", "n3")
        self.wait_until_forgotten()
        self.assert_dead([])

    def test_forget_reaches_a_node_that_was_down(self):
        self.kill_n3()
        self.cluster.stop_for_restart(1)
        self.cluster.run(0, "forget", "n3")
        self.cluster.launch(1)
        self.wait_until_stored(is_dead=False)
        wait_for("n2 drops n3", lambda: not self.listed(1, "dead") + self.listed(1, "suspect"))
        self.assert_dead([])
        self.cluster.run(1, "keys", "rotate", "--now", "--yes")

    def test_a_restart_of_all_waits_for_a_missing_host_and_then_lists_it(self):
        for node in (1, 2):
            self.cluster.run(node, "services", "add", "web", "8080")
        self.cluster.wait_for_addresses("web", [1, 2])
        home = self.file(0, "roster").parents[1]
        (home / "died").touch()
        (home / "conf.d").mkdir(exist_ok=True)
        (home / "conf.d/handler.toml").write_text(
            '[[handler]]\non = ["member_died"]\n'
            f'run = ["/bin/sh", "-c", "echo $SOTTO_MEMBER >>{home}/died"]\n')
        for node in range(3):
            self.cluster.stop_for_restart(node)
        for node in (0, 1):
            self.cluster.launch(node)
        wait_for("n1 and n2 meet", lambda: self.cluster.attempt(0, "members").returncode == 0
                 and self.listed(0, "alive") == ["n1", "n2"])
        wait_for("n1 is ready", lambda: self.cluster.resolve(0, "web") is not None)
        self.assertGreaterEqual(self.cluster.data(0, "status")["up_s"], 9, "n1 waited for n3")
        self.wait_until_stored(is_dead=True)
        self.assert_dead(["n3"])
        wait_for("the handler runs", (home / "died").read_text)
        wait_for("n1 stores that", lambda: "unreported" not in self.file(0, "roster").read_text())
        self.assertEqual((home / "died").read_text(), "n3\n")

    def test_a_host_that_returns_and_leaves_is_not_dead(self):
        self.kill_n3()
        self.restart(0, 1)
        self.cluster.launch(2)
        self.wait_until_stored(is_dead=False)
        self.assert_dead([])
        wait_for("the API", lambda: self.cluster.attempt(2, "members").returncode == 0)
        self.cluster.run(2, "leave", "--yes")
        self.restart(0, 1)
        self.assert_dead([])


class LoneNode(unittest.TestCase):
    def test_it_learns_of_its_eviction_from_a_host_that_left(self):
        directory = self.enterContext(temporary_directory())
        cluster = ServiceCluster(directory, 2)
        self.addCleanup(cluster.close)
        cluster.form(with_tokens=True)
        cluster.run(0, "issuer", "add", "n2", "--yes")
        cluster.run(1, "leave", "--yes")
        wait_for("n2 exits", lambda: cluster.exit_code(1) is not None)
        wait_for("n1 drops n2", lambda: "n2" not in (cluster.home(0) / "state/peers").read_text())
        cluster.stop_for_restart(0)
        cluster.start(1)
        cluster.attempt(1, "evict", "n1", "--forgotten", "--yes")
        cluster.launch(0)
        wait_for("EVICTED", lambda: re.search(r"\bEVICTED\b", cluster.attempt(0, "status").stdout))


if __name__ == "__main__":
    unittest.main()
