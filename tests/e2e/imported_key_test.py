"""`sotto keys import --replace` brings back a host that was locked out."""

import unittest

from local_cluster import Cluster, call_api, temporary_directory


class ImportedKeyTest(unittest.TestCase):
    def setUp(self):
        self.nodes = Cluster(self.enterContext(temporary_directory()), profile="local")
        self.enterContext(self.nodes)
        self.nodes.init("a")
        self.nodes.join("c", self.nodes.invite("a"))
        self.nodes.wait_for_members()

    def key(self, node):
        return call_api(self.nodes.socket_path(node), "status")["key"]["id"]

    def export(self, node):
        path = f"{self.nodes.folder}/{self.key(node)}.key"
        self.nodes.local(node, "--config", self.nodes.config(node), "keys", "export", "--to", path)
        return path

    def attempt_import(self, node, path):
        return self.nodes.attempt(node, "--config", self.nodes.config(node), "keys", "import",
                                  "--replace", "--yes", "--from", path)

    def bring_back_c(self):
        imported = self.attempt_import("c", self.export("a"))
        self.assertEqual(imported.returncode, 0, imported.stderr)

    def lock_out_c(self):
        self.nodes.kill("c")
        self.nodes.wait_for_members("a")
        self.nodes.run("a", "keys", "rotate", "--now", "--yes", "--yes-lock-out", "c")

    def expect_one_key(self):
        self.nodes.wait_for_members("a", "c")
        for node in "a", "c":
            self.nodes.run(node, "wait", "--key-agreed", "--timeout", "20s")
        self.assertEqual(self.key("a"), self.key("c"))

    def test_a_running_host_that_knows_an_earlier_leak_uses_the_key(self):
        self.nodes.run("a", "keys", "rotate", "--now", "--yes")
        self.lock_out_c()
        key = self.key("a")
        self.nodes.start("c")
        self.bring_back_c()
        self.expect_one_key()
        self.assertEqual(self.key("c"), key)

    def test_a_stopped_host_keeps_the_key_until_a_member_answers(self):
        self.nodes.run("a", "keys", "rotate", "--now", "--yes")
        self.lock_out_c()
        key = self.key("a")
        self.bring_back_c()
        self.nodes.stop("a")
        self.nodes.start("c")
        self.assertNotIn("KEY_EXPOSED", self.nodes.attempt("c", "status").stdout)
        self.nodes.start("a")
        self.expect_one_key()
        self.assertEqual(self.key("c"), key)

    def test_a_host_that_knows_a_leak_and_an_eviction_returns(self):
        self.nodes.run("a", "keys", "rotate", "--now", "--yes")
        self.nodes.join("e", self.nodes.invite("a"))
        self.nodes.wait_for_members()
        self.nodes.kill("e")
        self.nodes.wait_for_members("a", "c")
        self.nodes.run("a", "evict", "e", "--yes")
        self.lock_out_c()
        self.nodes.start("c")
        self.bring_back_c()
        self.expect_one_key()

    def test_a_leaked_key_is_refused(self):
        leaked = self.export("a")
        self.lock_out_c()
        key = self.key("a")
        self.nodes.stop("a")
        refused = self.attempt_import("a", leaked)
        self.nodes.start("a")
        self.assertIn("KEY_RETURNS", refused.stderr)
        self.assertIn("sotto keys export", refused.stderr)
        self.assertEqual(self.key("a"), key)


if __name__ == "__main__":
    unittest.main()
