"""What setting up a host stores, and what its errors advise."""

import os
import pathlib
import re
import signal
import subprocess
import tomllib
import unittest

from local_cluster import BUILT, Cluster, free_port, skip_without_root, temporary_directory
from source_tree import BIN
from waiting import wait_for


class Setup(unittest.TestCase):
    def setUp(self):
        folder = self.enterContext(temporary_directory())
        self.cluster = self.enterContext(Cluster(folder, profile="local"))

    def group_token(self, *hosts):
        port = self.cluster.host("a").port
        return self.cluster.invite("a", "--group", "web", "--valid", "1d",
                                   *(f"--issuer-address={host}:{port}" for host in hosts))

    def test_join_keeps_the_tokens_dns_names(self):
        cluster = self.cluster
        cluster.init("a")
        # Resolvers read the second name as 127.0.0.1, without a DNS query.
        cluster.join("b", self.group_token("localhost", "0x7f000001"))
        with open(cluster.config("b"), "rb") as file:
            contacts = tomllib.load(file)["gossip"]["join"]
        self.assertEqual(contacts, [f"{host}:{cluster.host('a').port}"
                                    for host in ("127.0.0.1", "localhost", "0x7f000001")])
        cluster.run("b", "wait", "--healthy", "--timeout", "60s")
        self.assertIn(" 0 warnings", cluster.execute([*cluster.argv("b"), "--check"]).stderr)

    def test_the_process_list_does_not_show_a_token(self):
        cluster = self.cluster
        cluster.init("a")
        token = cluster.invite("a")
        cluster.send_signal("a", signal.SIGSTOP)  # keeps the command running
        join = cluster.spawn("join", [BUILT.sotto, "join", token, "--dir", str(cluster.home("b")),
                                      "--name", "b", "--bind", f"127.0.0.1:{free_port()}",
                                      "--no-start"])
        arguments = pathlib.Path(f"/proc/{join.pid}/cmdline")
        wait_for("the placeholder", lambda: "[token]" in arguments.read_text())
        self.assertEqual(arguments.read_text().split("\0")[2].strip(), "[token]")
        cluster.send_signal("a", signal.SIGCONT)
        self.assertEqual(join.wait(), 0, cluster.log("join"))

    def test_a_boot_script_works_with_the_groups_next_token(self):
        cluster = self.cluster
        cluster.init("a")
        cluster.join("b", self.group_token("localhost", "localhost"))
        cluster.wait_for_members()
        self.assertIn("already joined",
                      cluster.join("b", self.group_token("localhost"), start=False))
        cluster.stop("b")
        self.assertIn("already joined",
                      cluster.join("b", self.group_token("localhost"), start=False))

    def test_an_agent_finds_a_moved_issuer_by_the_tokens_name(self):
        cluster = self.cluster
        port = free_port()
        cluster.host("a").address, cluster.host("a").port = "127.0.0.2", port
        cluster.init("a")

        def run_agent(*token):
            cluster.spawn("app", [f"{BIN.parent}/docs/examples/agent", f"{cluster.folder}/app",
                                  "app", f"127.0.0.1:{free_port()}", *token], stdin=subprocess.PIPE)
            self.addCleanup(cluster.processes["app"].stdin.close)
            wait_for("the agent", lambda: "app" in cluster.alive("a"), details=cluster.log_tails)
            cluster.kill("app")

        run_agent(self.group_token("127.0.0.2", "localhost"))
        cluster.stop("a")
        cluster.host("a").settings["gossip.bind"] = f"127.0.0.1:{port}"
        cluster.start("a")
        run_agent()

    def test_a_large_admin_group_is_found(self):
        skip_without_root()
        cluster = self.cluster
        cluster.init("a", start=False)
        groups = cluster.home("a") / "group"
        groups.write_text(f"staff9:x:4711:{','.join(f'user{n}' for n in range(5000))}\n")
        with_groups = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/group && "$@"']
        done = cluster.execute([*with_groups, str(groups), *cluster.argv("a"), "--check"],
                               {"SOTTO_ADMIN__GROUP": "staff9"})
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_long_directory_is_named_as_the_cause(self):
        cluster = self.cluster
        cluster.init("a")
        longest = f"{cluster.folder}/".ljust(107 - len("/admin.sock"), "d")
        token = cluster.invite("a")
        for words in ("init", "edge"), ("join", token):
            done = cluster.execute([BUILT.sotto, *words, "--dir", longest + "d", "--name", "b",
                                    "--bind", f"127.0.0.1:{free_port()}", "--no-start"])
            self.assertRegex(done.stderr, r"(?s)CONFIG_INVALID.*--dir with a shorter")
            self.assertNotIn("config check", done.stderr)
        cluster.host("b").directory = longest
        cluster.join("b", token)

    def test_a_missing_configuration_names_the_setup_commands(self):
        cluster = self.cluster
        os.mkdir(cluster.home("a"), 0o700)
        advice = re.findall(r"`sotto (\w+)`", cluster.execute(cluster.argv("a")).stderr)
        self.assertEqual(advice, ["init", "join"])
        cluster.init("a")
