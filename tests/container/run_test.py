#!/usr/bin/python3
"""Tests `sotto run` and `sotto bootstrap` with real daemons on loopback addresses.

  tests/container/run_test.py     needs bazel-bin/cmd/{sotto/sotto,sottod/sottod}
"""

import http.client
import io
import json
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import time
import unittest
from contextlib import closing
from pathlib import Path
from typing import Any, Callable

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import (Cluster, loopback_addresses, skip_without_root,  # noqa: E402
                           temporary_directory)
from side_by_side import load_tests  # noqa: E402, F401
from source_tree import ROOT, program  # noqa: E402
from waiting import wait_for  # noqa: E402

SOTTO = program("sotto")
LIMIT_S = 90
PORT = 17950
NODES = ("a", "b", "c", "m", "n")
AS_PID_1 = ("unshare", "--pid", "--kill-child", "--mount-proc")
# Runs its arguments under a seccomp filter that answers ENOSYS to pidfd_open and close_range.
OLD_KERNEL = """
import ctypes, os, struct, sys
LOAD, JUMP_IF, RETURN, ENOSYS, ALLOW = 0x20, 0x15, 0x06, 0x50026, 0x7fff0000
program = [(LOAD, 0, 0, 0), (JUMP_IF, 2, 0, 434), (JUMP_IF, 1, 0, 436),
           (RETURN, 0, 0, ALLOW), (RETURN, 0, 0, ENOSYS)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in program))
prctl, NO_NEW_PRIVS, SECCOMP = ctypes.CDLL(None).prctl, 38, 22
assert prctl(NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert prctl(SECCOMP, 2, struct.pack("HP", len(program), ctypes.addressof(code)), 0, 0) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""


class RunTest(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(temporary_directory()))
        self.cluster = self.enterContext(Cluster(str(self.directory), limit_s=LIMIT_S))
        self.cluster.environment = {}  # as in a container
        self.processes, self.log = self.cluster.processes, self.cluster.log
        self.ips = dict(zip(NODES, loopback_addresses(len(NODES))))
        self.issuer_secret, self.member_secret = secrets.token_hex(32), secrets.token_hex(32)

    def tearDown(self) -> None:
        for name in self.processes:
            if self.cluster.exit_code(name) is None:
                self.stop(name, signal.SIGKILL)
        for name in NODES:
            self.assert_no_secret(self.log(name))

    def assert_no_secret(self, text: str) -> None:
        for secret in (self.issuer_secret, self.member_secret, "PRIVATE KEY", "sotto1-"):
            self.assertNotIn(secret, text)

    def address(self, name: str) -> str:
        return f"{self.ips[name]}:{PORT}"

    def member(self, issuers: str) -> dict[str, str]:
        return {"SOTTO_ISSUERS": ",".join(map(self.address, issuers)),
                "SOTTO_MEMBER_SECRET": self.member_secret}

    def issuer(self, issuers: str, **more: str) -> dict[str, str]:
        return self.member(issuers) | {"SOTTO_CLUSTER": "edge",
                                       "SOTTO_ISSUER_SECRET": self.issuer_secret} | more

    def node(self, name: str) -> dict[str, str]:
        return {"SOTTO_CONFIG": self.cluster.config(name), "SOTTO_NAME": name,
                "SOTTO_BIND": self.address(name), "SOTTO_GOSSIP__PROFILE": "local"}

    def start(self, name: str, variables: dict[str, str], *wrapper: str) -> None:
        self.cluster.spawn(name, [*wrapper, SOTTO, "run"], self.node(name) | variables)

    def stop(self, name: str, how: signal.Signals = signal.SIGTERM) -> int:
        children = self.children(self.cluster.pid(name))
        code = self.cluster.stop(name, how)
        self.wait_for("the child has ended", lambda: not any(map(self.is_running, children)))
        return code

    @staticmethod
    def status_of(pid: int | str) -> list[str]:
        """The fields of /proc/PID/stat from the state on. Empty if there is no such process."""
        try:
            return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        except OSError:
            return []

    def children(self, pid: int) -> list[int]:
        return [int(entry) for entry in os.listdir("/proc")
                if entry.isdigit() and self.status_of(entry)[1:2] == [str(pid)]]

    def is_running(self, pid: int) -> bool:
        return self.status_of(pid)[:1] not in ([], ["Z"])

    def sotto(self, variables: dict[str, str], *words: str) -> tuple[int, str]:
        done = self.cluster.execute([SOTTO, *words], variables)
        return done.returncode, done.stdout + done.stderr

    def ask(self, name: str, *words: str) -> Any:
        """The `data` of a command's JSON output, or an empty dict."""
        done = self.cluster.execute([SOTTO, *words, "-o", "json"],
                                    {"SOTTO_CONFIG": self.cluster.config(name)})
        return json.loads(done.stdout).get("data", {})

    def wait_for(self, what: str, holds: Callable[[], object]) -> None:
        wait_for(what, holds, LIMIT_S, 0.2, details=self.cluster.log_tails)

    def wait_for_cluster(self, observer: str, issuers: str, members: str = "") -> None:
        wanted = {name: "yes" for name in issuers} | {name: "no" for name in members}
        self.wait_for(f"{observer} sees {wanted}", lambda: wanted == {
            row["member"]: row["ca_key"] for row in self.ask(observer, "certs")
            if row["state"] == "alive"})

    def start_single_issuer(self) -> None:
        self.start("a", self.issuer("a"))
        self.assertEqual(self.sotto(self.issuer("a"), "bootstrap", "--quiet")[0], 0)

    def ca_of(self, name: str) -> str:
        return (self.directory / name / "pki/ca.crt").read_text()

    def test_founder_without_its_disk_waits_for_the_last_volume(self) -> None:
        variables = self.issuer("abc", SOTTO_BOOTSTRAP="true")
        for name in "abc":
            self.start(name, variables)
        self.wait_for_cluster("c", "abc")
        ca = self.ca_of("c")
        self.assertEqual([self.stop(name, signal.SIGKILL) for name in "cba"], [-9] * 3)
        for name in "ab":
            shutil.rmtree(self.directory / name)
            (self.directory / f"{name}.log").unlink()
            self.start(name, variables)
        self.wait_for("a has asked the others", lambda: "BOOTSTRAP_UNCONFIRMED" in self.log("a"))
        code, text = self.sotto(variables, "bootstrap", "--timeout", "100ms")
        self.assertEqual(code, 6, text)
        self.assertIn(self.address("c"), text)
        self.assertFalse((self.directory / "a/pki/ca.crt").exists())

        self.start("c", variables)
        self.start("m", self.member("abc"))
        self.wait_for_cluster("a", "abc", "m")
        self.assertEqual({self.ca_of(name) for name in "abcm"}, {ca})
        self.wait_for("a is healthy", lambda: self.ask("a", "status")["health"] == "healthy")
        self.assertIn("already exists", self.sotto(variables, "bootstrap")[1])

    def test_single_issuer_needs_a_bootstrap_for_each_empty_disk(self) -> None:
        self.start_single_issuer()
        self.assertEqual(self.stop("a"), 0)
        shutil.rmtree(self.directory / "a")
        code, text = self.sotto(self.node("a") | self.issuer("a"), "run", "--timeout", "500ms")
        self.assertEqual(code, 6, text)
        self.assertIn("error CLUSTER_NOT_CREATED", text)

    def reset_in_container(self, name: str) -> subprocess.CompletedProcess[str]:
        init, = self.children(self.cluster.pid(name))
        done = self.cluster.execute(["nsenter", f"--target={init}", "--pid", "--mount",
                                     SOTTO, "reset", "--yes"], self.node(name))
        self.processes[name].wait(LIMIT_S)
        return done

    def test_a_reset_finishes_before_the_container_ends(self) -> None:
        skip_without_root()
        self.start_single_issuer()
        self.start("b", self.issuer("ab"), *AS_PID_1)
        self.wait_for_cluster("a", "ab")
        done = self.reset_in_container("b")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(os.listdir(self.directory / "b"), ["run.lock"])
        self.start("b", self.issuer("ab"))
        self.wait_for_cluster("a", "ab")
        self.assertEqual(self.stop("b"), 0)
        self.assertEqual(self.log("b").count("Waiting for the command"), 1)

    def test_a_reset_of_the_last_issuer_needs_its_own_consent(self) -> None:
        self.start_single_issuer()
        self.start("b", self.member("a"))
        self.wait_for_cluster("a", "a", "b")
        code, text = self.sotto(self.node("a"), "reset", "--yes")
        self.assertEqual(code, 5, text)
        self.assertIn("--yes-last-issuer", text)
        self.wait_for_cluster("a", "a", "b")
        code, text = self.sotto(self.node("a"), "reset", "--yes", "--yes-last-issuer")
        self.assertEqual(code, 0, text)
        self.assertNotIn("have the recovery file", text)

    def test_sottod_as_pid_1_reaps_orphans_but_not_its_checks(self) -> None:
        skip_without_root()
        self.cluster.init("a", start=False)
        with open(self.cluster.config("a"), "a", encoding="utf-8") as config:
            config.write('[[service]]\nname = "web"\nport = 1\ncheck = { interval = "500ms", '
                         'run = ["/bin/sh", "-c", "sleep 60 & exit 0"] }\n')
        self.cluster.spawn("a", [*AS_PID_1, *self.cluster.argv("a")])
        self.wait_for("the check passes", lambda: "service_passing" in self.log("a"))
        daemon, = self.children(self.cluster.pid("a"))
        self.wait_for("no child is left", lambda: not self.children(daemon))
        self.assertNotIn("service_failing", self.log("a"))

    def copy_sottod(self, folder: Path) -> str:
        # Another case's child could inherit a descriptor of this process, and keep the file busy.
        subprocess.run(["cp", self.cluster.programs.sottod, folder], check=True)
        return str(folder / "sottod")

    def test_sottod_names_the_owner_of_another_users_node(self) -> None:
        skip_without_root()
        self.cluster.init("a", start=False)
        self.directory.chmod(0o755)
        files = sorted(self.directory.rglob("*"))
        for path in files:
            shutil.chown(path, "nobody")
        sottod = self.copy_sottod(Path(self.enterContext(temporary_directory())))
        Path(sottod).parent.chmod(0o755)
        for user in ("root", "daemon"):
            done = self.cluster.execute(
                ["setpriv", "--reuid", user, sottod, "--config", self.cluster.config("a")])
            self.assertEqual(done.returncode, 78, done.stderr)
            self.assertRegex(done.stderr, "^error .* user nobody.*\n.*runuser -u nobody")
            self.assertNotRegex(done.stderr, "chown|install -d")
        self.assertEqual(sorted(self.directory.rglob("*")), files)

    def test_sottod_does_not_take_roots_volume_for_a_node(self) -> None:
        skip_without_root()
        self.cluster.init("a", start=False)
        self.directory.chmod(0o755)
        for path in self.directory.rglob("*"):
            shutil.chown(path, "nobody")
        volume = Path(self.enterContext(temporary_directory()))
        volume.chmod(0o755)
        (volume / "lost+found").mkdir()
        sottod = self.copy_sottod(volume)
        done = self.cluster.execute(
            ["setpriv", "--reuid", "nobody", "env", f"SOTTO_NODE__STATE_DIR={volume}", sottod,
             "--config", self.cluster.config("a")])
        self.assertRegex(done.stderr, "chown|install -d")
        self.assertNotIn("runuser -u root", done.stderr)

    def test_a_tag_that_cannot_be_stored_needs_the_command_again(self) -> None:
        self.cluster.init("a")
        blocker = self.cluster.home("a") / "state/tags"
        blocker.unlink(missing_ok=True)
        blocker.mkdir()
        with self.assertRaisesRegex(Exception, "(?s)would undo that: .*same command again"):
            self.cluster.run("a", "tags", "set", "role=web")

    def test_a_reset_that_cannot_finish_keeps_the_ca_key(self) -> None:
        skip_without_root()
        self.cluster.init("a", start=False)
        self.cluster.spawn("a", [*AS_PID_1, *self.cluster.argv("a")])
        self.wait_for_cluster("a", "a")
        done = self.reset_in_container("a")
        self.assertTrue((self.directory / "a/state/authority/ca.key").exists())
        self.assertIn("sottod is PID 1", done.stderr)

    def test_a_lost_list_of_registered_secrets_is_reported(self) -> None:
        self.start_single_issuer()
        path = self.directory / "a/state/preshared-tokens"
        for fault in (path.unlink, lambda: os.truncate(path, 5)):
            self.wait_for("a runs", lambda: self.ask("a", "status"))
            self.assertNotIn("STATE_FILE_DAMAGED", str(self.ask("a", "status")))
            self.stop("a")
            fault()
            self.start("a", self.issuer("a"))
            self.wait_for("a warns", lambda: "STATE_FILE_DAMAGED" in str(self.ask("a", "status")))
            path.with_suffix(".corrupt").unlink()

    def test_bootstrap_needs_the_issuer_secret_and_distinct_issuers(self) -> None:
        self.start("a", self.issuer("ab"))
        self.wait_for("a waits", lambda: "CLUSTER_NOT_CREATED" in self.log("a"))
        for variables, reason in (
                (self.issuer("aa"), "answered twice"),
                (self.issuer("a"), "another list of issuers"),
                (self.issuer("a", SOTTO_ISSUER_SECRET=self.member_secret, SOTTO_MEMBER_SECRET=""),
                 "another issuer secret")):
            code, text = self.sotto(variables, "bootstrap", "--timeout", "100ms")
            self.assertEqual(code, 6, text)
            self.assertIn(reason, text)
        self.assertEqual(self.stop("a"), 0)
        self.assertFalse((self.directory / "a/state").exists())

    def test_lists_in_different_orders_create_one_cluster(self) -> None:
        for issuers in ("bca", "cab", "abc"):
            self.start(issuers[0], self.issuer(issuers, SOTTO_BOOTSTRAP="true"))
        self.wait_for_cluster("c", "abc")
        self.assertEqual([name for name in "abc" if "Created the new" in self.log(name)], ["a"])

    def test_bootstrap_does_nothing_after_its_deadline(self) -> None:
        self.start("a", self.issuer("a", SOTTO_BOOTSTRAP="false"))
        self.wait_for("a waits", lambda: "CLUSTER_NOT_CREATED" in self.log("a"))
        for offset_s, expected in ((-5, "No cluster was created"), (3600, "Created a new cluster")):
            code, text = self.sotto(self.issuer("a"), "bootstrap",
                                    "--not-after", str(int(time.time()) + offset_s))
            self.assertEqual(code, 0, text)
            self.assertIn(expected, text)

    def test_idle_connections_do_not_block_a_waiting_issuer(self) -> None:
        self.start("a", self.issuer("ab"))
        self.wait_for("a waits", lambda: "CLUSTER_NOT_CREATED" in self.log("a"))
        for _ in range(20):
            self.enterContext(socket.create_connection((self.ips["a"], PORT)))
        text = self.sotto(self.issuer("ab"), "bootstrap", "--timeout", "1ms")[1]
        self.assertIn(self.address("b"), text)
        self.assertNotIn(self.address("a"), text)

    def test_an_interrupted_founder_creates_no_second_cluster(self) -> None:
        (self.directory / "b").mkdir(mode=0o700)
        (self.directory / "b/creating-cluster").touch()
        founder = self.node("b") | self.issuer("ab")
        code, text = self.sotto(founder, "run", "--timeout", "100ms")
        self.assertEqual(code, 6, text)
        self.assertIn("BOOTSTRAP_UNCONFIRMED", text)
        self.start_single_issuer()
        self.assertIn("refused BOOTSTRAP_OBSOLETE", self.sotto(founder, "run")[1])
        self.assertFalse((self.directory / "b/pki/ca.crt").exists())

    def test_a_locked_out_issuer_admits_nobody(self) -> None:
        self.start_single_issuer()
        self.start("b", self.issuer("a"))
        self.wait_for_cluster("b", "ab")
        self.stop("b")
        self.wait_for_cluster("a", "a")
        code, text = self.sotto(self.node("a"), "keys", "rotate", "--now", "--yes",
                                "--yes-lock-out", "b")
        self.assertEqual(code, 0, text)
        self.start("b", self.issuer("ab"))
        self.wait_for("b is locked out", lambda: "KEY_MISMATCH" in str(self.ask("b", "status")))
        # An issuer that merely finds nobody accepts the secrets after 10 s.
        self.wait_for("b has waited", lambda: self.ask("b", "status")["up_s"] > 10)
        code, text = self.sotto(self.node("m") | self.member("b"), "run", "--timeout", "100ms")
        self.assertEqual(code, 6, text)
        self.assertIn("may be locked out", text)
        self.start("m", self.member("ba"))
        self.wait_for_cluster("a", "a", "m")

    def lock_out_a_member(self) -> None:
        self.start_single_issuer()
        self.start("m", self.member("a"))
        self.wait_for_cluster("m", "a", "m")
        self.ask("m", "state", "set", "kept", "yes")
        self.stop("m", signal.SIGKILL)
        self.wait_for("m is dead", lambda: "dead" in [
            row["state"] for row in self.ask("a", "members")])
        code, text = self.sotto(self.node("a"), "keys", "rotate", "--now", "--yes",
                                "--yes-lock-out", "m")
        self.assertEqual(code, 0, text)

    def test_an_evicted_member_does_not_rejoin_with_a_newer_secret(self) -> None:
        self.lock_out_a_member()
        code, text = self.sotto(self.node("a"), "evict", "m", "--yes")
        self.assertEqual(code, 0, text)
        self.stop("a")
        self.member_secret = secrets.token_hex(32)
        self.start("a", self.issuer("a"))
        self.start("n", self.member("a"))
        self.wait_for_cluster("a", "a", "n")
        # The node had already asked to rejoin when it was evicted.
        pending = self.directory / "m/pki/node.key.join"
        pending.touch(0o600)
        self.start("m", self.member("a"))
        self.wait_for("m has given up", lambda: not pending.exists())
        self.assertNotIn("has rejoined", self.log("m"))
        self.wait_for_cluster("a", "a", "n")

    def test_a_locked_out_member_rejoins_once_its_name_is_free(self) -> None:
        self.lock_out_a_member()
        self.start("m", self.member("a"))
        self.wait_for("m has asked", lambda: "cannot rejoin yet" in self.log("m"))
        self.assertIn("LOCKED_OUT", self.sotto(self.node("m"), "wait", "--ready", "--timeout=3")[1])
        self.assertEqual(self.sotto(self.node("a"), "wait", "--ready")[0], 0)
        self.stop("m", signal.SIGKILL)
        shutil.copytree(self.directory / "m", self.directory / "before",
                        ignore=shutil.ignore_patterns("*.sock"))
        self.start("m", self.member("a"))
        self.sotto(self.node("a"), "forget", "m", "--yes")
        self.wait_for_cluster("a", "a", "m")
        self.wait_for("m has its state", lambda: "kept" in str(self.ask("a", "state", "ls")))
        self.assertEqual(self.stop("m"), 0)

        # The former directory is what remains if the issuer's reply is lost.
        shutil.rmtree(self.directory / "m")
        (self.directory / "before").rename(self.directory / "m")
        self.start("m", self.member("a"))
        self.wait_for("m has rejoined again", lambda: self.log("m").count("has rejoined") == 2)
        self.wait_for_cluster("a", "a", "m")

    def test_a_waiting_issuer_resumes_from_a_restored_backup(self) -> None:
        mounted = self.directory / "mounted"
        mounted.mkdir()
        (mounted / "web.toml").write_text('[[service]]\nname = "web"\nport = 80\n')
        image = {"SOTTO_DROP_INS": str(mounted), "TMPDIR": "/nonexistent", "PATH": "/nonexistent"}
        self.start("a", self.issuer("a") | image)
        self.assertEqual(self.sotto(self.issuer("a"), "bootstrap")[0], 0)

        def run(*words: str, stdin: bytes = b"") -> bytes:
            return subprocess.run([SOTTO, *words], env=self.node("a") | image, input=stdin,
                                  capture_output=True, timeout=LIMIT_S, check=True).stdout

        ca, backup = self.ca_of("a"), run("backup", "-")
        self.assertIn(b"PRIVATE KEY", run("ca", "export", "--recovery", "-"))
        with tarfile.open(fileobj=io.BytesIO(run("debug", "bundle", "--out", "-"))) as bundle:
            self.assertIn("SUMMARY.txt", map(os.path.basename, bundle.getnames()))
        self.stop("a")
        shutil.rmtree(self.directory / "a")
        (self.directory / "a.log").unlink()
        self.start("a", self.issuer("a") | image)
        self.wait_for("a waits", lambda: "CLUSTER_NOT_CREATED" in self.log("a"))
        run("restore", "/dev/stdin", "--no-start", stdin=backup)
        run("wait", "--service", "web", "--timeout", "80s")
        self.assertEqual(self.ca_of("a"), ca)

    def test_checks_run_on_an_old_kernel_and_under_any_openssl_policy(self) -> None:
        mounted = self.directory / "mounted"
        mounted.mkdir()
        (mounted / "web.toml").write_text(
            '[[service]]\nname = "web"\nport = 80\ncheck = { run = ["/usr/bin/true"] }\n')
        (mounted / "policy").write_text(
            "openssl_conf = init\n[init]\nalg_section = a\n[a]\ndefault_properties = fips=yes\n")
        variables = self.issuer("a", SOTTO_DROP_INS=str(mounted), OPENSSL_CONF=f"{mounted}/policy")
        self.start("a", variables, sys.executable, "-c", OLD_KERNEL)
        self.assertEqual(self.sotto(variables, "bootstrap")[0], 0)
        code, text = self.sotto(self.node("a"), "wait", "--service", "web", "--timeout", "80s")
        self.assertEqual(code, 0, text)

    def test_options_take_addresses_in_brackets(self) -> None:
        code, text = self.sotto({"SOTTO_ADVERTISE": "[fd00::1],[fd00::2]"}, "init", "edge",
                                "--name", "a", "--bind", "[::1]", "--no-start",
                                "--dir", str(self.directory / "a"))
        self.assertEqual(code, 0, text)
        for address in ("[::1]:7950", "[fd00::1]:7950", "[fd00::2]:7950"):
            self.assertIn(address, (self.directory / "a/sottod.toml").read_text())
        self.assertIn("DAEMON_UNREACHABLE", self.sotto(self.node("a"), "join", "[::1]")[1])

    def test_a_stranger_cannot_stop_a_lone_issuer_from_admitting(self) -> None:
        self.start_single_issuer()
        self.start("b", self.issuer("a"))
        self.wait_for_cluster("b", "ab")
        for name in "ab":
            self.stop(name, signal.SIGKILL)
        self.start("a", self.issuer("a"))
        self.start("n", self.issuer("n"))  # a cluster with another CA
        self.assertEqual(self.sotto(self.issuer("n"), "bootstrap", "--quiet")[0], 0)
        self.wait_for_cluster("n", "n")
        self.wait_for_cluster("a", "a")
        self.sotto(self.node("n"), "join", self.address("a"), "--timeout", "1s")
        self.wait_for("a has seen the stranger",
                      lambda: "TLS_REFUSED_UNKNOWN_CA" in str(self.ask("a", "status")))
        self.start("m", self.member("a"))
        self.wait_for_cluster("a", "a", "m")

    def test_an_issuer_is_ready_only_with_the_ca_key(self) -> None:
        def probe(path: str) -> int:
            with closing(http.client.HTTPConnection(self.ips["m"], PORT + 1)) as client:
                client.request("GET", path)
                return client.getresponse().status

        self.start_single_issuer()
        self.start("m", self.member("a") | {
            "SOTTO_HTTP__BIND": f"{self.ips['m']}:{PORT + 1}"})
        self.wait_for_cluster("m", "a", "m")
        obstacle = self.directory / "m/state/authority"
        obstacle.touch()
        self.sotto(self.node("a"), "issuer", "add", "m", "--yes", "--timeout", "2s")
        self.wait_for("m is not ready as an issuer", lambda: probe("/readyz/issuer") == 503)
        self.assertEqual(probe("/readyz"), 200)
        obstacle.unlink()
        self.sotto(self.node("a"), "issuer", "add", "m", "--yes")
        self.wait_for("m is ready as an issuer", lambda: probe("/readyz/issuer") == 200)
        self.assertTrue((obstacle / "ca.key").exists())

    def test_wait_waits_for_the_bootstrap(self) -> None:
        wait = ("wait", "--ready", "--progress", "plain", "--timeout")
        self.assertEqual(self.sotto(self.node("a"), *wait, "1h")[0], 78)
        self.start("a", self.issuer("a"))
        self.wait_for("a waits", lambda: "CLUSTER_NOT_CREATED" in self.log("a"))
        self.assertEqual(self.sotto(self.node("a"), *wait, "300ms")[0], 78)
        waiting = self.cluster.spawn("wait", [SOTTO, *wait, "1h"], self.node("a"))
        self.wait_for("the command has started", lambda: self.log("wait"))
        self.assertEqual(self.sotto(self.issuer("a"), "bootstrap")[0], 0)
        self.assertEqual(waiting.wait(LIMIT_S), 0, self.log("wait"))

    def test_invite_works_in_the_environment_of_an_issuer(self) -> None:
        variables = self.issuer("a", SOTTO_FORGET_MEMBERS_AFTER="1m")
        self.start("a", variables)
        self.assertEqual(self.sotto(variables, "bootstrap")[0], 0)
        code, text = self.sotto(self.node("a") | variables, "invite", "gw-9")
        self.assertEqual(code, 0, text)
        self.assertIn(("preshared-members", 60), [
            (row["group"], row["ephemeral_s"]) for row in self.ask("a", "invite", "--list")])

    def test_other_files_in_the_directory_keep_their_permissions(self) -> None:
        top = self.directory / "a"
        paths = [top, top / "src", top / "state"]
        for path in paths:
            path.mkdir()
            path.chmod(0o775)
        self.assertIn("holds no node", self.sotto(self.node("a"), "run")[1])
        self.assertEqual([path.stat().st_mode & 0o777 for path in paths], [0o775] * 3)
        (top / "creating-cluster").touch()
        self.assertIn("holds no node", self.sotto(self.node("a"), "run")[1])
        self.assertEqual([path.stat().st_mode & 0o777 for path in paths], [0o705, 0o775, 0o705])

    def test_a_kill_at_any_step_of_the_setup_is_harmless(self) -> None:
        def kill_at(name: str, variables: dict[str, str], files: list[str]) -> None:
            for file in files:
                self.start(name, variables)
                paths = [self.directory / name / one for one in (file, "sottod.toml")]
                wait_for(f"{name} writes {file}", lambda: any(map(Path.exists, paths)), LIMIT_S,
                         0.001, details=self.cluster.log_tails)
                self.processes[name].kill()
                self.stop(name, signal.SIGKILL)
            self.start(name, variables)

        variables = self.issuer("ab", SOTTO_BOOTSTRAP="true")
        self.start("b", variables)
        kill_at("a", variables, ["run.lock", "creating-cluster", "state/authority/ca.key",
                                 "pki/node.crt", "state/sotto.db", "sottod.toml"])
        kill_at("m", self.member("a"), ["pki/node.key.join", "state/rejoin-unfinished",
                                        "state/sotto.db", "pki/node.crt", "sottod.toml"])
        self.wait_for_cluster("m", "ab", "m")
        self.assertFalse((self.directory / "a/creating-cluster").exists())

    def test_resumes_at_a_new_address_after_kubernetes_opened_the_volume(self) -> None:
        self.start_single_issuer()
        self.start("m", {"SOTTO_TOKEN": self.ask("a", "invite")["token"]})
        self.wait_for_cluster("a", "a", "m")
        code, text = self.sotto(self.node("m"), "run")
        self.assertEqual(code, 5, text)
        self.assertIn("STATE_IN_USE", text)
        self.assertEqual(self.stop("m"), 0)
        self.assertIn("HOST_SET_UP", self.sotto(self.node("m"), "run", "--cluster", "other")[1])
        subprocess.run(["chmod", "-R", "g+rwX", self.directory / "m"], check=True)
        self.start("m", {"SOTTO_BIND": self.address("n")})
        self.wait_for("m has moved", lambda: ("alive", [self.address("n")]) in [
            (row["state"], row["addresses"]) for row in self.ask("a", "members")])

    def test_a_revoked_secret_stays_revoked_and_a_new_one_works(self) -> None:
        self.start_single_issuer()
        ids = {row["group"]: row["id"] for row in self.ask("a", "invite", "--list")}
        self.ask("a", "invite", "--revoke", ids["preshared-members"], "--yes")
        old = self.member("a")
        for secret in (self.member_secret, secrets.token_hex(32)):
            self.stop("a")
            self.member_secret = secret
            self.start("a", self.issuer("a"))
            code, text = self.sotto(self.node("m") | old, "run")
            self.assertEqual(code, 7, text)
            self.assertIn("TOKEN_ENDED", text)
            self.assertIn("Give a new join secret", text)
        self.start("m", self.member("a"))
        self.wait_for_cluster("a", "a", "m")

    def test_secrets_outlast_a_ca_rotation_but_not_a_ca_theft(self) -> None:
        self.start_single_issuer()
        self.assertEqual(self.sotto(self.node("a"), "ca", "rotate", "--yes")[0], 0)
        self.start("b", self.issuer("a"))
        self.wait_for_cluster("a", "ab")
        self.stop("b")
        code, text = self.sotto(self.node("a"), "ca", "rotate", "--compromised", "--yes")
        self.assertIn(code, (0, 3), text)
        self.stop("a")
        self.start("a", self.issuer("a"))
        self.wait_for("a is running", lambda: self.ask("a", "status"))
        self.assertNotIn("valid", [row["state"] for row in self.ask("a", "invite", "--list")])

    def test_evicting_the_founder_revokes_the_issuer_secret(self) -> None:
        self.start_single_issuer()
        self.start("b", self.issuer("a"))
        self.wait_for_cluster("b", "ab")
        self.stop("a")
        self.assertEqual(self.sotto(self.node("b"), "evict", "a", "--yes")[0], 0)
        code, text = self.sotto(self.node("c") | self.issuer("b"), "run")
        self.assertEqual(code, 7, text)
        self.assertIn("TOKEN_ENDED", text)

    def test_forwards_signals_reaps_orphans_and_hides_secrets(self) -> None:
        self.start_single_issuer()
        supervisor = self.processes["a"].pid
        daemon, = self.children(supervisor)
        self.assert_no_secret(Path(f"/proc/{supervisor}/environ").read_text())
        if os.geteuid() == 0:  # sottod hides its environment from its own user
            self.assert_no_secret(Path(f"/proc/{daemon}/environ").read_text())
        (self.directory / "a/conf.d").mkdir()
        (self.directory / "a/conf.d/orphan.toml").write_text(
            '[[handler]]\non = ["user_event:go"]\n'
            'run = ["/usr/bin/setsid", "--wait", "sh", "-c", "sleep 100 >/dev/null 2>&1 &"]\n')
        self.processes["a"].send_signal(signal.SIGHUP)
        self.wait_for("sottod has reloaded", lambda: self.ask("a", "status")["handlers"])
        self.ask("a", "event", "go")
        self.wait_for("the orphan is adopted", lambda: len(self.children(supervisor)) == 2)
        orphan, = set(self.children(supervisor)) - {daemon}
        os.kill(orphan, signal.SIGKILL)
        self.wait_for("the orphan is reaped", lambda: not self.status_of(orphan))
        os.kill(daemon, signal.SIGKILL)
        self.assertEqual(self.processes["a"].wait(LIMIT_S), 128 + signal.SIGKILL)

    def test_a_node_with_another_cluster_name_is_not_admitted(self) -> None:
        self.start_single_issuer()
        token = {"SOTTO_TOKEN": self.ask("a", "invite")["token"]}
        for variables in (self.member("a"), self.issuer("a"), token):
            code, text = self.sotto(self.node("m") | variables | {"SOTTO_CLUSTER": "egde"}, "run")
            self.assertEqual(code, 5, text)
            self.assertIn("JOIN_OTHER_CLUSTER", text)
            self.assertFalse((self.directory / "m/pki/node.crt").exists())
        shutil.rmtree(self.directory / "m")
        self.start("m", token | {"SOTTO_CLUSTER": "edge"})  # the name and the token are unused
        self.wait_for_cluster("a", "a", "m")

    def test_issuers_with_different_cluster_names_create_no_cluster(self) -> None:
        self.start("a", self.issuer("ab", SOTTO_CLUSTER="egde"))
        self.start("b", self.issuer("ab"))
        self.wait_for("both wait", lambda: all("CLUSTER_NOT_CREATED" in self.log(n) for n in "ab"))
        code, text = self.sotto(self.issuer("ab"), "bootstrap", "--timeout", "100ms")
        self.assertEqual(code, 6, text)
        self.assertIn("its cluster name is edge, but another issuer's is egde", text)
        code, text = self.sotto(self.node("a"), "status")
        self.assertEqual(code, 78, text)
        self.assertIn("Read the log of `sotto run`", text)
        text = self.sotto(self.node("c"), "status")[1]
        self.assertIn("sottod.toml: no such file", text)
        self.assertNotIn("sottod.toml: /", text)

    def test_secret_files_from_windows_work_and_are_not_needed_to_resume(self) -> None:
        self.start_single_issuer()
        variables = {"SOTTO_ISSUERS": self.address("a")}
        for name, encoding in (("m", "utf-8-sig"), ("n", "utf-16")):
            file = self.directory / f"{name}.secret"
            file.write_bytes(f"{self.member_secret}\r\n".encode(encoding))
            self.start(name, variables | {"SOTTO_MEMBER_SECRET_FILE": str(file)})
        self.wait_for_cluster("a", "a", "mn")
        self.stop("n")
        file.unlink()
        self.start("n", variables | {"SOTTO_MEMBER_SECRET_FILE": str(file)})
        self.wait_for_cluster("n", "a", "mn")
        self.assertIn("warning FILE_MISSING", self.log("n"))

    def test_a_wrong_secret_is_named_as_a_possible_cause(self) -> None:
        self.start_single_issuer()
        wrong = self.member("a") | {"SOTTO_MEMBER_SECRET": secrets.token_hex(32)}
        code, text = self.sotto(self.node("m") | wrong, "run", "--timeout", "100ms")
        self.assertEqual(code, 6, text)
        self.assertIn("same join secret", text)
        self.assertNotIn("sotto invite", text)

    def test_a_damaged_directory_gets_advice_that_fits_a_container(self) -> None:
        self.start_single_issuer()
        self.stop("a")
        top, variables = self.directory / "a", self.node("a") | self.issuer("a")
        (top / "sottod.toml").unlink()
        code, text = self.sotto(variables, "run", "--timeout", "100ms")
        self.assertEqual(code, 6, text)
        self.assertIn("sottod.toml is missing", text)
        code, text = self.sotto(self.node("a"), "config", "init", "--cluster", "edge", "--name",
                                "a", "--bind", "auto", "--socket", str(top / "admin.sock"))
        self.assertEqual(code, 0, text)
        self.start("a", variables)
        self.wait_for_cluster("a", "a")
        self.stop("a")

        # With a file size limit of 16 KiB, SQLite cannot extend its WAL index, as on a full disk.
        done = subprocess.run(["/bin/sh", "-c", 'trap "" XFSZ; ulimit -f 32; exec "$0" run', SOTTO],
                              env=variables, text=True, timeout=LIMIT_S, capture_output=True,
                              check=False)
        self.assertIn("DB_FULL", done.stdout + done.stderr)

        (top / "state/sotto.db").unlink()
        code, text = self.sotto(variables, "run")
        self.assertEqual(code, 78, text)
        self.assertIn("Repair a node", text)

        (top / "run.lock").unlink()
        (top / "run.lock").mkdir()  # not even root can open this for writing
        text = self.sotto(variables, "run")[1]
        self.assertIn(f"run.lock, which belongs to user {os.geteuid()}", text)
        self.assertNotIn("Mount a volume", text)

    def test_bad_settings_are_refused_without_quoting_a_secret(self) -> None:
        for change, expected in (
                ({"SOTTO_ISSUER_SECRET": "", "SOTTO_MEMBER_SECRET": ""}, "holds no node"),
                ({"SOTTO_ISSUER_SECRET": "short"}, "JOIN_SECRET_INVALID"),
                ({"SOTTO_ISSUER_SECRET": "x" * 64}, "JOIN_SECRET_INVALID"),
                ({"SOTTO_MEMBER_SECRET": self.issuer_secret + "\r\n"}, "are equal"),
                ({"SOTTO_ISSUER_SECRET_FILE": self.issuer_secret}, "takes a file name"),
                ({"SOTTO_ISSUERS": " "}, "needs the addresses"),
                ({"SOTTO_ISSUERS": "a:b:c"}, "ADDRESS_INVALID"),
                ({"SOTTO_CLUSTER": ""}, "needs the cluster's name"),
                ({"SOTTO_CLUSTER": "a b"}, "CLUSTER_NAME_INVALID"),
                ({"SOTTO_NAME": "a b"}, "MEMBER_NAME_INVALID"),
                ({"SOTTO_NAME": "ca"}, "is reserved"),
                ({"SOTTO_BOOTSTRAP": "true"}, "at least two addresses"),
                ({"SOTTO_DIR": "/dev/null/node"}, "Mount a volume")):
            with self.subTest(expected):
                code, text = self.sotto(self.node("a") | self.issuer("a", **change), "run")
                self.assertNotEqual(code, 0)
                self.assertIn(expected, text)
                self.assertNotIn("option is misspelled", text)
                self.assert_no_secret(text)

    def test_the_chart_and_the_examples_name_this_version(self) -> None:
        version = re.findall(r"\d+\.\d+\.\d+", self.sotto({}, "--version")[1])[0]
        for file in ("tools/package/helm/sotto/Chart.yaml", "docs/examples/compose/compose.yaml",
                     "docs/examples/kubernetes/sidecar.yaml"):
            named = re.findall(r"(?:[vV]ersion: |sotto:)(\d[\d.]+)", (ROOT / file).read_text())
            self.assertEqual(set(named), {version}, file)


if __name__ == "__main__":
    unittest.main()
