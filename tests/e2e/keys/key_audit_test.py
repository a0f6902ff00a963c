"""The log and the metrics say which key each node uses, and since when."""

import json
import os
import re
import sys
import time
import unittest
import urllib.request

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Cluster, free_port, temporary_directory  # noqa: E402
from waiting import LIMIT_S, wait_for  # noqa: E402


class KeyAudit(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(
            Cluster(self.enterContext(temporary_directory()), profile="local"))
        for name in "ab":
            self.cluster.host(name).settings = {"http.bind": f"127.0.0.1:{free_port()}"}
        self.cluster.init("a")
        self.cluster.join("b", self.cluster.invite("a"))
        self.cluster.wait_for_members()

    def active_key(self):
        return self.cluster.data("a", "keys", "status")["active"]["id"]

    def expect_log(self, name, expected):
        def records():
            lines = (line for line in self.cluster.log(name).splitlines() if "key_in_use" in line)
            return [(one["key"], one.get("previous", "")) for one in map(json.loads, lines)]

        wait_for(f"{name} logs {expected}", lambda: records() == expected, details=records)

    def activation(self, name, key):
        def sample():
            url = f"http://{self.cluster.host(name).settings['http.bind']}/metrics"
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    url, timeout=LIMIT_S) as response:
                return re.search(
                    rf'^sotto_key_activated_timestamp_seconds{{key_id="{key}"}} (\d+)$',
                    response.read().decode(), re.MULTILINE)

        wait_for(f"{name} reports the activation of {key}", sample)
        return int(sample()[1])

    def test_every_node_records_its_start_and_each_switch(self):
        first, began = self.active_key(), int(time.time())
        self.cluster.run("a", "keys", "rotate")
        second = self.active_key()
        for name in "ab":
            self.expect_log(name, [(first, ""), (second, first)])
            self.assertTrue(began - 1 <= self.activation(name, second) <= time.time())

        activated = self.activation("b", second)
        self.cluster.stop_for_restart("b")
        wait_for("a later second", lambda: time.time() > activated + 2)
        self.cluster.start("b")
        self.expect_log("b", [(first, ""), (second, first), (second, "")])
        self.assertLessEqual(self.activation("b", second), activated + 1)


if __name__ == "__main__":
    unittest.main()
