"""`sotto keys import --replace` brings back a locked-out host, and never undoes a lock-out."""

import functools
import unittest

from local_cluster import Cluster, call_api, temporary_directory
from waiting import wait_for


class ImportedKeyTest(unittest.TestCase):
    """Both hosts know one leak. The host c misses a second one, and is down."""

    def setUp(self):
        self.nodes = Cluster(self.enterContext(temporary_directory()), profile="local")
        self.enterContext(self.nodes)
        self.nodes.init("a")
        self.nodes.join("c", self.nodes.invite("a"))
        self.nodes.wait_for_members()
        self.nodes.run("a", "keys", "rotate", "--now", "--yes")
        self.nodes.kill("c")
        self.nodes.wait_for_members("a")
        self.nodes.run("a", "keys", "rotate", "--now", "--yes", "--yes-lock-out", "c")

    def key(self, node):
        return call_api(self.nodes.socket_path(node), "status")["key"]["id"]

    def keys(self, node, *words):
        return self.nodes.attempt(node, "--config", self.nodes.config(node), "keys", *words)

    def copy_key(self, source, target):
        path = self.nodes.folder + "/copied.key"
        exported = self.keys(source, "export", "--to", path)
        self.assertEqual(exported.returncode, 0, exported.stderr)
        return functools.partial(self.keys, target, "import", "--replace", "--yes", "--from", path)

    def test_the_advice_brings_the_host_back(self):
        key = self.key("a")
        self.nodes.start("c")
        run_import = self.copy_key("a", "c")
        own_store = f"sqlite:{next(self.nodes.home('c').rglob('sotto.db'))}"
        for refused in (run_import(), run_import("--store", own_store)):
            self.assertEqual(refused.returncode, 5, refused.stderr)
            self.assertIn("Stop the node, run this command again", refused.stderr)
        self.nodes.stop("c")
        imported = run_import()
        self.assertEqual(imported.returncode, 0, imported.stderr)
        self.assertIn("Start the node while it can reach a member", imported.stderr)
        self.nodes.start("c")
        self.nodes.wait_for_members()
        self.nodes.run("c", "wait", "--healthy", "--key-agreed", "--timeout", "30s")
        self.assertEqual((self.key("a"), self.key("c")), (key, key))

    def test_a_later_key_of_the_locked_out_host_is_not_trusted(self):
        self.nodes.stop("a")
        self.nodes.start("c")
        self.nodes.run("c", "keys", "rotate", "--yes")
        untrusted = self.key("c")
        self.nodes.stop("c")
        imported = self.copy_key("c", "a")()
        self.assertEqual(imported.returncode, 0, imported.stderr)
        self.nodes.start("a")
        wait_for("a replaces the key", lambda: self.key("a") != untrusted)


if __name__ == "__main__":
    unittest.main()
