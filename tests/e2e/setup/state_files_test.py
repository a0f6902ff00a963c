#!/usr/bin/python3
"""Damages and deletes each state file of a real daemon, and checks the documented loss policy.

  tests/e2e/setup/state_files_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import os
import re
import shutil
import sys
import unittest
import zlib

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import call_api, temporary_directory  # noqa: E402
from service_cluster import ServiceCluster  # noqa: E402
from source_tree import ROOT  # noqa: E402
from waiting import wait_for  # noqa: E402

# The mode and the policy of each file. tools/reference keeps this page equal to the table.
TABLE = {cells[0].strip("|*` "): (int(cells[2], 8), cells[6])
         for line in (ROOT / "docs/reference/state-files.md").read_text().splitlines()
         if "`" in line and len(cells := line.split(" | ")) == 8}
# Only an embedded agent, `sotto run`, an interrupted rejoin or a detached start writes these.
NOT_OF_THIS_DAEMON = {"enrollment", "pki", "preshared-tokens", "rejoin-unfinished", "sottod.log",
                      "embedded"}
# It exists only while events wait. handler_store_test.cc damages it.
NOT_OF_THIS_DAEMON.add("handled-events.queue")
# A change of the table must not excuse the loss of these.
GUARANTEES = {"apart", "evicted", "roster", "key-history", "known-keys", "node.state",
              "invitations", "preshared-tokens", "replaced-ca.pem", "ca-renew", "ca-rejoin"}
LOSS = "CORRUPT|DAMAGED"


def truncate(path):
    os.truncate(path, path.stat().st_size // 2)


def write_access_removals(path):
    """Only a node with a database server writes this file, but every node checks it."""
    header = b"sotto-access-removals 1\n"
    path.touch(0o600)
    path.write_bytes(header + b"crc32 %08x\n" % zlib.crc32(header))


class StateFiles(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(temporary_directory())
        self.cluster = ServiceCluster(directory, 2)
        self.addCleanup(self.cluster.close)
        self.cluster.form(with_tokens=True)
        self.samples = {}  # for each file, a node and a copy of its whole state directory

    def state(self, node):
        return self.cluster.home(node) / "state"

    def start(self, node):
        cluster = self.cluster
        cluster.launch(node)
        wait_for("the API or the exit", lambda: cluster.exit_code(node) is not None
                 or cluster.attempt(node, "members").returncode == 0)

    def findings(self, node):
        return self.cluster.attempt(node, "-o", "json", "status").stdout

    def sample(self, node, *awaited):
        """Stops the node and copies its state. An intact directory must report no loss."""
        for name in awaited:
            wait_for(name, (self.state(node) / name).exists)
        self.assertNotRegex(self.findings(node) + self.cluster.log(node), LOSS)
        self.cluster.stop_for_restart(node)
        copy = shutil.copytree(self.state(node), f"{self.cluster.folder}/with-{awaited[0]}")
        for path in self.state(node).iterdir():
            if not path.name.startswith("sotto.db-"):
                self.assertEqual(path.stat().st_mode & 0o777, TABLE[path.name][0], path)
                self.samples.setdefault(path.name, (node, copy))

    def use_every_file(self):
        cluster = self.cluster
        home = cluster.home(0)
        cluster.local(0, "kek", "generate", "--to", home / "kek")
        for node in (0, 1):
            cluster.stop_for_restart(node)
            write_access_removals(self.state(node) / "access-removals")
            (cluster.home(node) / "conf.d").mkdir(exist_ok=True)
            (cluster.home(node) / "conf.d/test.toml").write_text(
                f'[encryption]\nkek = "file:{home}/kek"\n'
                '[[handler]]\non = ["user_event"]\nrun = ["/bin/true"]\n')
            cluster.local(node, "--config", cluster.home(node) / "sottod.toml", "kek", "rekey",
                          "--accept-plain", "--yes")
            self.start(node)
        cluster.run(0, "wait", "--members", "2", "--key-agreed")
        cluster.run(0, "state", "set", "a", "b")
        cluster.run(0, "tags", "set", "--persist", "a=b")
        for node in (0, 1):
            cluster.run(node, "services", "add", "web", "8080")
        cluster.run(0, "lock", "voters", "set", "n1", "--yes")
        cluster.run(0, "event", "deploy")
        cluster.run(0, "ca", "rotate", "--yes", "--recovery", f"{home}/planned")
        call_api(cluster.socket_path(0), "render/report", {"file": "/rendered", "ttl_s": 3600})
        self.sample(0, "apart", "handled-events", "last-served", "renders")
        self.start(0)
        cluster.run(0, "wait", "--members", "2", "--key-agreed")
        cluster.run(0, "evict", "n2", "--yes")
        self.sample(1, "revoked")
        cluster.kill(0)
        self.restore("apart")
        self.start(0)
        cluster.attempt(0, "ca", "rotate", "--compromised", "--yes", "--recovery", f"{home}/new")
        self.sample(0, "replaced-ca.pem", "ca-rejoin")
        self.start(0)
        cluster.run(0, "leave", "--yes", "--yes-stop-locks")
        self.sample(0, "left")

    def restore(self, name):
        node, copy = self.samples[name]
        shutil.rmtree(self.state(node))
        shutil.copytree(copy, self.state(node))
        return node

    def check(self, node, name, fault):
        cluster, policy = self.cluster, TABLE[name][1]
        path = self.state(node) / name
        fault(path / "ca.key" if path.is_dir() else path)
        offset = len(cluster.log(node))
        self.start(node)

        def expect(pattern, read=lambda: self.findings(node)):
            wait_for(pattern, lambda: re.search(pattern, read()), 20, details=read)

        stops = policy == "stop" or name == "sotto.db"
        if stops or policy == "log":
            expect(f"(warn|error).*{name}", lambda: cluster.log(node)[offset:])
        elif name == "authority":
            expect("ISSUER")
        elif (name, fault) == ("invitations", truncate):
            self.assertIn("INVITATIONS_CORRUPT", cluster.attempt(node, "invite").stderr)
        elif policy == "none":
            self.assertNotRegex(self.findings(node), LOSS)
        else:
            code = {"warn": "STATE_FILE_DAMAGED", "relearn": "STATE_CORRUPT"}[policy]
            pattern = code + r'"[^}]*' + name
            expect(pattern)
            cluster.kill(node)  # a restart must not hide the loss
            self.start(node)
            expect(pattern)
            if policy == "warn":
                os.unlink(f"{path}.corrupt")
                wait_for("the finding ends", lambda: code not in self.findings(node))
        self.assertEqual(cluster.exit_code(node) is not None, stops, cluster.log(node)[offset:])

    def test_every_loss_follows_its_policy(self):
        self.assertLessEqual({TABLE[name][1] for name in GUARANTEES}, {"warn", "relearn", "stop"})
        self.use_every_file()
        self.assertEqual(set(TABLE) - set(self.samples), NOT_OF_THIS_DAEMON)
        for name in sorted(self.samples):
            for fault in (truncate, os.unlink):
                node = self.restore(name)
                with self.subTest(name=name, fault=fault.__name__):
                    self.check(node, name, fault)
                self.cluster.kill(node)


if __name__ == "__main__":
    unittest.main()
