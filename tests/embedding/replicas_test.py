"""Identical replicas form a cluster from PostgreSQL and a mounted CA, as an ordinary user.

Each replica has its own network namespace. The even ones run sottod, and the odd ones catalogd.
Some tests run the README's daemon instead.
"""

import base64
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import signal
import subprocess
import time
import unittest
import urllib.parse

from company_pki import CompanyPki
from embedded_cluster import EXAMPLE
from host_network import HostNetwork
from local_cluster import BUILT, Cluster, Host, skip_without_root, temporary_directory
from postgres import Postgres
from source_tree import BIN
from waiting import holds_within, wait_for

USER = 65534
AS_USER = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--pdeathsig=keep"]
DATABASE_HOST = 6
README_DAEMON = BIN.parent / "tests/examples/app"
SHORT_TIMERS = {"SOTTO_DISCOVERY__INTERVAL": "1s", "SOTTO_STORE__POLL": "1s",
                "SOTTO_GOSSIP__KEEP_DEAD": "3s", "SOTTO_GOSSIP__KEEP_LEFT": "3s"}


def writable_memory(pid):
    with open(f"/proc/{pid}/maps") as maps, open(f"/proc/{pid}/mem", "rb", 0) as memory:
        for span, mode, *_ in map(str.split, maps):
            begin, end = (int(address, 16) for address in span.split("-"))
            if mode.startswith("rw"):
                with contextlib.suppress(OSError):  # unmapped meanwhile
                    yield os.pread(memory.fileno(), end - begin, begin)


class ReplicasTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.root = pathlib.Path(self.enterContext(temporary_directory()))
        self.timers = SHORT_TIMERS
        self.variables = {}
        self.root.chmod(0o755)
        for program in (*BUILT, EXAMPLE.sottod):  # the user cannot enter the build directory
            shutil.copy(program, self.root)
        self.network = self.enterContext(contextlib.closing(HostNetwork(DATABASE_HOST + 1)))
        self.pods = self.enterContext(Cluster(str(self.root)))
        self.database = Postgres(self.pods, self.root / "db", self.network.ip(DATABASE_HOST),
                                 prefix=self.network.command(DATABASE_HOST, []))
        self.addCleanup(self.database.crash)
        self.key = base64.b64encode(os.urandom(32)).decode()
        self.database.query(
            "SET ROLE sotto; CREATE TABLE Systems (Name varchar(64) PRIMARY KEY, "
            "Value varchar(1024)); "
            f"INSERT INTO Systems VALUES ('ClusterEncryptionKey', '{self.key}')")
        for ca in "old", "new":
            self.pods.local("admin", "certs", "ca", "create", "--cluster", "shop", "--dir", ca)
        self.mount("old", "old")

    def mount(self, signer, *trusted):
        """Writes the secret with the owner and mode that Kubernetes gives it."""
        for name, sources in ("ca.key", [signer]), ("ca.crt", trusted):
            path = self.root / name
            path.write_text("".join((self.root / ca / name).read_text() for ca in sources))
            os.chown(path, 0, USER)
            path.chmod(0o440)

    def use_variables(self):
        """Moves all secrets into variables, and returns the settings that name them."""
        key, password = (self.root / "ca.key").read_text(), self.database.password
        settings = {"SOTTO_SYNC__TLS__CA": "env:CA", "SOTTO_SYNC__TLS__CA_KEY": "env:CA_KEY",
                    "SOTTO_STORE__URL": "env:DATABASE_URL", "SOTTO_STORE__PASSWORD": ""}
        self.variables = {
            **settings, "CA": (self.root / "ca.crt").read_text().replace("\n", "\\n"),
            "CA_KEY": base64.b64encode(key.encode()).decode(),
            "DATABASE_URL": self.database.url.replace("@", f":{urllib.parse.quote(password, '')}@")}
        for name in "ca.key", "ca.crt":
            (self.root / name).unlink()
        return settings

    def host(self, pod):
        volume = self.root / f"p{pod}"
        volume.mkdir(exist_ok=True)
        volume.chmod(0o2777)  # an emptyDir
        return Host(prefix=self.network.command(pod, AS_USER), directory=f"{volume}/state",
                    environment={"SOTTO_NODE__CLUSTER": "shop", "SOTTO_NODE__NAME": f"p{pod}",
                                 "SOTTO_NODE__STATE_DIR": str(volume),
                                 "SOTTO_STORE__URL": self.database.url,
                                 "SOTTO_STORE__PASSWORD": "env:DB_PASSWORD",
                                 "DB_PASSWORD": self.database.password,
                                 "SOTTO_SYNC__TLS__CA": f"{self.root}/ca.crt",
                                 "SOTTO_SYNC__TLS__CA_KEY": f"{self.root}/ca.key", **self.timers,
                                 **self.variables})

    def launch(self, *pods):
        for pod in pods:
            host = self.host(pod)
            self.pods.place(f"p{pod}", host)
            argv = ["./catalogd", "", f"p{pod}"] if pod % 2 else ["./sottod"]
            self.pods.spawn(f"p{pod}", [*host.prefix, *argv], host.environment, cwd=self.root)

    def launch_readme_daemon(self, pod, *wrapper, **options):
        """Its output goes to pN.out. An empty variable in self.timers is left out."""
        if not (self.root / "app").exists():
            shutil.copy(README_DAEMON, self.root)
        host = self.host(pod)
        self.pods.place(f"p{pod}", host)
        variables = {name: value for name, value in host.environment.items() if value}
        argv = self.network.command(pod, [*wrapper, *AS_USER, "./app"])
        with open(self.root / f"p{pod}.out", "w") as output:
            self.pods.spawn(f"p{pod}", argv, variables, cwd=self.root, stdout=output, **options)

    def ticks(self, receiver, sender):
        """The numbers that the README's daemon got from a sender, with None for each gap."""
        lines = (self.root / f"p{receiver}.out").read_text().split("\n")[:-1]
        return [None if tick == "gap" else int(tick)
                for name, tick in (line.split(" ") for line in lines) if name in ("", f"p{sender}")]

    def attempt(self, pod, *argv):
        host = self.host(pod)
        return self.pods.execute([*host.prefix, *argv], host.environment)

    def sotto(self, pod, *words):
        done = self.attempt(pod, "./sotto", *words)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr + self.pods.log_tails())
        return done.stdout + done.stderr

    def meet(self, *pods):
        self.pods.wait_for_members(*(f"p{pod}" for pod in pods))

    def codes(self, pod):
        status = json.loads(self.attempt(pod, "./sotto", "-o", "json", "status").stdout)
        return {note["code"] for note in status["data"]["notes"]}

    def stored_key(self):
        return self.database.query(
            "SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'")[0]

    def age_member_rows(self):
        self.database.query("UPDATE ClusterMembers SET LastSeenAt = LastSeenAt - 600000")

    def launch_with_handler(self):
        """Starts p0. Returns a function that lists the payloads for which its handler has run."""
        ran = self.root / "p0/ran"
        config = self.root / "handler.toml"
        config.write_text('[[handler]]\non = ["user_event:deploy"]\n'
                          f'run = ["/bin/sh", "-c", "echo $(cat) >>{ran}"]\n')
        host = self.host(0)
        self.pods.place("p0", host)
        self.pods.spawn("p0", [*host.prefix, "./sottod", "--config", str(config)],
                        host.environment, cwd=self.root)
        return lambda: ran.read_text().split() if ran.exists() else []

    def test_the_first_replica_runs_its_handler_for_an_event_that_it_missed(self):
        self.launch_with_handler()
        self.meet(0)
        self.pods.stop("p0")
        self.launch(2)
        self.meet(2)
        self.sotto(2, "event", "deploy", "missed")
        runs = self.launch_with_handler()
        wait_for("the handler runs", lambda: runs() == ["missed"], details=self.pods.log_tails)

    def test_a_new_replica_that_cannot_read_the_discovery_table_skips_old_events(self):
        self.launch(2)
        self.meet(2)
        self.sotto(2, "event", "deploy", "old")
        self.database.query("REVOKE SELECT ON ClusterDiscovery FROM sotto")
        runs = self.launch_with_handler()
        self.meet(0)
        self.database.query("GRANT SELECT ON ClusterDiscovery TO sotto")
        self.meet(0, 2)
        wait_for("the old event arrives", lambda: '"old"' in self.sotto(0, "-o", "json", "events"))
        self.sotto(2, "event", "deploy", "new")
        wait_for("the handler runs", lambda: "new" in runs(), details=self.pods.log_tails)
        self.assertEqual(runs(), ["new"])

    def test_replicas_keep_the_existing_key_and_rotate_it(self):
        self.sotto(0, "config", "check")
        for command in "status", "check", "doctor":
            done = self.attempt(0, "./sotto", command)
            self.assertIn("Start the replica", done.stdout + done.stderr)
        self.launch(0, 1, 2)
        self.meet(0, 1, 2)
        self.assertEqual(self.stored_key(), self.key)
        self.sotto(0, "wait", "--healthy")
        self.sotto(1, "keys", "rotate")
        self.sotto(2, "keys", "verify")
        self.assertNotEqual(self.stored_key(), self.key)
        self.assertIn("nothing to restore", self.attempt(0, "./sotto", "backup", "p0/b").stderr)
        self.assertIn("is a replica", self.sotto(0, "lock", "voters", "set", "p0"))
        for command in "issuer add --ca-dir .", "ca rotate --compromised --yes", "evict p1 --yes":
            self.assertIn("docs/replicas.md", self.attempt(0, "./sotto", *command.split()).stderr)

    def test_variables_replace_every_secret_file(self):
        key, password = (self.root / "ca.key").read_text(), self.database.password
        settings = self.use_variables()
        self.launch(0, 1)
        self.meet(0, 1)
        commands = "config check", "config show", "reload", "keys rotate", "status", "certs ls"
        output = "".join(self.sotto(pod, *line.split()) for pod in (0, 1) for line in commands)
        files = [path.read_bytes() for path in self.root.glob("p[01]/**/*") if path.is_file()]
        for secret in password, key.splitlines()[2], self.variables["CA_KEY"][100:140]:
            self.assertNotIn(secret, output + self.pods.log_tails())
            self.assertFalse(any(secret.encode() in content for content in files))
        environment = pathlib.Path(f"/proc/{self.pods.pid('p1')}/environ").read_text()
        self.assertIn(self.variables["DATABASE_URL"], environment)
        self.assertNotIn(self.variables["CA_KEY"], environment)
        self.variables = settings
        self.assertRegex(self.sotto(0, "certs"), r"(?s)p0.* replica\n.*p1.* replica\n")
        self.assertIn("DATABASE_URL is not set", self.sotto(0, "config", "check"))
        self.assertEqual(self.attempt(2, "./sottod").returncode, os.EX_CONFIG)

    def test_the_readmes_daemon_prints_a_bad_setting_as_sottod_does(self):
        shutil.copy(README_DAEMON, self.root)
        self.variables = {"SOTTO_STORE__URL": "postgres:/db"}
        self.assertEqual(self.attempt(0, "./app").stderr, self.attempt(0, "./sottod").stderr)

    def publish_while_cut_off(self, *statements):
        """Starts p0, runs the SQL, and lets p1 publish and stop. Returns p1's log."""
        self.timers = {}
        self.network.cut_one_way(0, 1)
        self.network.cut_one_way(1, 0)
        self.network.apply()
        self.launch(0)
        wait_for("p0 writes its row", lambda: "discovery_row_written" in self.pods.log("p0"),
                 details=self.pods.log_tails)
        for statement in statements:
            self.database.query(statement)
        self.launch_readme_daemon(1)
        wait_for("p1 publishes", lambda: any(self.ticks(1, 1)), details=self.pods.log_tails)
        self.assertEqual(self.pods.stop("p1"), 0)
        return self.pods.log("p1")

    def test_a_leave_warns_about_messages_that_reached_nobody(self):
        self.assertIn("topics_not_flushed", self.publish_while_cut_off())

    def test_a_leave_also_warns_if_the_discovery_table_is_unreadable(self):
        log = self.publish_while_cut_off("REVOKE SELECT ON ClusterDiscovery FROM sotto")
        self.assertRegex(log, "topics_not_flushed.*could not be read")

    def test_a_leave_also_warns_after_a_start_from_the_key_cache(self):
        self.timers = {"SOTTO_STORE__WHEN_DOWN": "cached-plain"}
        self.launch(1)
        wait_for("p1 writes its row", lambda: "discovery_row_written" in self.pods.log("p1"),
                 details=self.pods.log_tails)
        self.assertEqual(self.pods.stop("p1"), 0)
        self.database.crash()
        self.launch_readme_daemon(1)
        wait_for("p1 publishes", lambda: any(self.ticks(1, 1)), details=self.pods.log_tails)
        self.assertEqual(self.pods.stop("p1"), 0)
        self.assertIn("topics_not_flushed", self.pods.log("p1"))

    def test_no_option_quotes_a_key(self):
        key = (self.root / "ca.key").read_text()
        for secret in key, base64.b64encode(key.encode()).decode(), self.key:
            for argv in (["./sottod", "--config", secret], ["./sottod", "--set", secret],
                         ["./sottod", *secret.split()], ["./sotto", "certs", "show", secret],
                         ["./sotto", "keys", "import", "--from", *secret.split()],
                         ["./sotto", "--config", secret, "config", "check"]):
                done = self.attempt(0, *argv)
                self.assertNotEqual(done.returncode, 0)
                self.assertNotIn(max(secret.split(), key=len)[8:40], done.stdout + done.stderr)
        self.variables = {"SOTTO_SYNC__TLS__CA": "Hunter2!x"}
        for line in "certs ls", "backup p0/b", "keys import --from Hunter2!x", "doctor":
            done = self.attempt(0, "./sotto", *line.split())
            self.assertNotIn("Hunter2", done.stdout + done.stderr)

    def test_a_replica_survives_a_remount_with_fs_group(self):
        self.launch(0)
        self.meet(0)
        self.pods.stop("p0")
        for path in (self.root / "p0").rglob("*"):
            path.chmod(path.stat().st_mode | (0o2070 if path.is_dir() else 0o060))
        self.launch(0)
        self.meet(0)
        self.assertEqual((self.root / "p0/state/pki/node.key").stat().st_mode & 0o077, 0)

    def test_the_readmes_daemon_survives_a_rolling_deploy_and_two_rotations(self):
        def start(pod, *others):
            self.launch_readme_daemon(pod)
            self.meet(pod, *others)
            wait_for(f"p{pod} publishes", lambda: any(self.ticks(pod, pod)))

        def stop(pod, *others):
            self.assertEqual(self.pods.stop(f"p{pod}"), 0, self.pods.log_tails())
            last = max(filter(None, self.ticks(pod, pod)))  # its own leave gives it a gap
            for other in others:
                wait_for(f"p{other} has the last message of p{pod}, or a gap",
                         lambda: self.ticks(other, pod)[-1:] in ([last], [None]))

        self.timers = {}
        self.use_variables()
        keys = {self.key}
        for pod in range(3):
            start(pod, *range(pod))
        for old in range(3):
            start(old + 3, old, old + 1, old + 2)
            if old < 2:
                self.sotto(old + 1, "keys", "rotate", *(["--now", "--yes"] if old else []))
                keys.add(self.stored_key())
            stop(old, old + 1, old + 2, old + 3)
        self.assertEqual(len(keys), 3)
        self.assertNotRegex(self.sotto(5, "keys", "status"), r"\bp[012]\b")
        self.sotto(3, "keys", "verify")
        self.sotto(3, "wait", "--healthy")
        for pod in 3, 4, 5:
            stop(pod, *range(pod + 1, 6))

        for receiver in range(6):
            log = self.pods.log(f"p{receiver}")
            self.assertIn('"member_joined"', log)
            self.assertNotIn('"member_died"', log)
            for sender in range(max(receiver - 3, 0), min(receiver + 4, 6)):
                # A receiver that ran first must get the sender's messages from the first one on.
                ticks = [0 if receiver <= sender else None, *self.ticks(receiver, sender)]
                for before, tick in zip(ticks, ticks[1:]):
                    self.assertTrue(None in (before, tick) or tick == before + 1,
                                    f"p{receiver} got {ticks} from p{sender}")

    def test_the_readmes_daemon_leaves_as_pid_1_with_a_full_stderr(self):
        reader, writer = os.pipe2(os.O_NONBLOCK)
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.write(writer, bytes(1 << 20))
        os.set_blocking(writer, True)
        self.launch(0)
        self.launch_readme_daemon(1, "unshare", "--pid", "--kill-child", stderr=writer)
        self.meet(0, 1)
        parent = self.pods.pid("p1")
        daemon = int(pathlib.Path(f"/proc/{parent}/task/{parent}/children").read_text())
        os.kill(daemon, signal.SIGHUP)
        self.sotto(1, "keys", "rotate")
        os.kill(daemon, signal.SIGTERM)
        self.assertEqual(self.pods.processes["p1"].wait(60), 0)
        wait_for("p1 has left", lambda: '"member_left"' in self.pods.log("p0"))

    def test_replicas_named_localhost_get_unique_names_and_keep_them(self):
        def launch(pod):
            self.launch_readme_daemon(pod, "unshare", "--uts", "sh", "-c",
                                      'hostname localhost && exec "$@"', "sh")

        self.timers = {"SOTTO_NODE__NAME": ""}
        launch(0)
        launch(1)
        wait_for("they meet", lambda: len(self.pods.alive("p0")) == 2, details=self.pods.log_tails)
        names = self.pods.alive("p0")
        self.pods.stop("p1")
        launch(1)
        wait_for("p1 returns", lambda: self.pods.alive("p1") == names, details=self.pods.log_tails)

    def stop_before_the_order(self, pod):
        """Stops the pod during `keys rotate --now`. Returns whether it missed the order."""
        def count(name, event):
            return self.pods.log(name).count(event)

        name, host = f"p{pod}", self.host(0)
        changes, orders = count(name, "keys_changed"), count("p0", "leaked_keys_destroyed")
        command = self.pods.spawn(
            "rotate", [*host.prefix, "./sotto", "keys", "rotate", "--now", "--yes"],
            host.environment, cwd=self.root)
        wait_for(f"{name} switches", lambda: count(name, "keys_changed") >= changes + 2,
                 interval_s=0.01)
        time.sleep(0.25)  # the order follows the switch after half a second
        self.pods.send_signal(name, signal.SIGSTOP)
        has_missed = (count("p0", "leaked_keys_destroyed") == orders
                      and holds_within(lambda: count("p0", "leaked_keys_destroyed") > orders, 1.5))
        self.pods.send_signal(name, signal.SIGTERM)
        self.pods.stop(name, signal.SIGCONT)
        self.assertEqual(command.wait(120), 0, self.pods.log("rotate"))
        return has_missed

    def test_rotate_now_does_not_await_a_replica_that_has_left(self):
        self.timers = {}  # the short ones soon forget the replica, which also ends the wait
        self.launch(0)
        for pod in range(1, DATABASE_HOST):
            self.launch(pod)
            self.meet(0, pod)
            if self.stop_before_the_order(pod):
                return
        self.skipTest("no stop came just before the order")

    def test_no_file_or_memory_keeps_the_ca_key(self):
        lines = (self.root / "ca.key").read_bytes().splitlines()[1:-1]
        scalar = base64.b64decode(b"".join(lines))[36:68]  # its place in a PKCS #8 key for P-256
        forms = {"PEM": lines[1][:24], "DER": scalar[8:24], "BIGNUM": scalar[8:24][::-1]}
        self.launch(0, 1)
        self.meet(0, 1)
        for name in "p0", "p1":
            files = [path.read_bytes() for path in (self.root / name).rglob("*") if path.is_file()]
            places = [*files, *writable_memory(self.pods.pid(name))]
            self.assertTrue(any(self.database.password.encode() in place for place in places))
            found = [form for form, text in forms.items() if any(text in place for place in places)]
            self.assertEqual(found, [], name)

    def test_blocked_replicas_warn_and_stay_ready(self):
        self.network.cut_one_way(0, 1)
        self.network.cut_one_way(1, 0)
        self.network.apply()
        self.launch(0, 1)
        for pod in 0, 1:
            self.sotto(pod, "wait", "--ready")
            wait_for("the warning", lambda: "CONTACTS_UNREACHED" in self.codes(pod))
            self.sotto(pod, "wait", "--ready")
        self.network.heal()
        self.meet(0, 1)
        self.sotto(0, "wait", "--healthy")

    def test_a_minority_lasts_while_the_lost_replicas_refresh_their_rows(self):
        def is_minority():
            status = json.loads(self.attempt(0, "./sotto", "-o", "json", "status").stdout)
            return status["data"]["standing"]["minority"]

        self.timers = {**SHORT_TIMERS, "SOTTO_GOSSIP__KEEP_DEAD": "6s",
                       "SOTTO_GOSSIP__PROFILE": "local"}
        self.launch(*range(5))
        self.meet(*range(5))
        for near, far in itertools.product((0, 1), (2, 3, 4)):
            self.network.cut_one_way(near, far)
            self.network.cut_one_way(far, near)
        self.network.apply()
        wait_for("the minority", is_minority)
        wait_for("the member table drops the others", lambda: len(json.loads(
            self.attempt(0, "./sotto", "-o", "json", "members", "--all").stdout)["data"]) == 2)
        self.assertIn("MINORITY", self.codes(0))
        self.assertNotIn("node_reconnected", self.pods.log("p0").split("node_minority")[1])
        self.pods.kill("p4")
        wait_for("two of four are no minority", lambda: not is_minority())

    def test_replicas_with_one_address_name_the_setting(self):
        self.variables = {"SOTTO_GOSSIP__ADVERTISE": f"{self.network.ip(0)}:7950"}
        self.launch(0, 2)
        self.sotto(0, "wait", "--ready")
        wait_for("the warning", lambda: "CONTACTS_UNREACHED" in self.codes(0))
        status = " ".join(self.attempt(0, "./sotto", "status").stdout.split())
        self.assertIn("this node's own address", status)
        self.assertIn("gossip.bind", status)

    def test_a_sole_replica_becomes_ready_and_retires_old_keys(self):
        self.launch(0, 1)
        self.meet(0, 1)
        wait_for("p0 stores its peer", (self.pods.home("p0") / "peers").exists)
        self.pods.kill("p1")
        self.pods.kill("p0")
        self.age_member_rows()
        self.launch(0)
        self.sotto(0, "wait", "--ready")
        wait_for("the row of p1 is deleted",
                 lambda: "p1" not in self.database.query("SELECT Name FROM ClusterMembers"))
        self.sotto(0, "keys", "rotate", "--retire-after", "1s")
        wait_for("the old key is removed", lambda: not self.database.query(
            "SELECT State FROM ClusterKeys WHERE State = 'RETIRED'"))

    def test_a_starting_replica_does_not_act_as_the_leader(self):
        self.timers = {}
        self.launch(0, 1)
        self.meet(0, 1)
        self.pods.kill("p1")
        self.meet(0)
        self.age_member_rows()
        self.launch(2)
        self.meet(0, 2)
        self.sotto(2, "keys", "rotate")
        self.assertIn("p1", self.database.query("SELECT Name FROM ClusterMembers"))

    def test_three_deploys_replace_the_ca(self):
        self.launch(0)
        self.meet(0)
        steps = ("old", "old", "new"), ("new", "old", "new"), ("new", "new")
        for pod, secret in enumerate(steps, 1):
            self.mount(*secret)
            if pod != 2:  # the CAs have changed, and the running replica follows by itself
                wait_for("the watch", lambda: "tls_files_applied" in self.pods.log(f"p{pod - 1}"))
            self.launch(pod)
            self.meet(pod - 1, pod)
            self.sotto(pod, "keys", "rotate", "--now", "--yes")
            self.pods.stop(f"p{pod - 1}")

    def test_a_shared_identity_forms_a_cluster_without_voters(self):
        pki = CompanyPki(str(self.root))
        pki.issue("shop", names="DNS:shop.prod.svc")
        subprocess.run(["chown", "-R", str(USER), pki.folder], check=True)
        settings = {**pki.settings("shop"), "sync.tls.ca_key": "", "node.replica": "true",
                    "sync.tls.members": "dns:shop.prod.svc"}
        self.timers = {"SOTTO_" + key.replace(".", "__").upper(): value
                       for key, value in settings.items()}
        self.launch(0, 1)
        self.meet(0, 1)
        refused = self.attempt(0, "./sotto", "lock", "voters", "set", "p0")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("database", refused.stderr)
        self.sotto(1, "lock", "job", "--", "true")

    def test_another_ca_writes_nothing_until_it_takes_over(self):
        self.launch(0)
        self.meet(0)
        self.pods.stop("p0")
        self.age_member_rows()
        self.mount("new", "new")
        everything = "SELECT schema_to_xml('public', true, true, '')"
        before = self.database.query(everything)
        refused = self.attempt(2, "./sottod")
        self.assertEqual(refused.returncode, os.EX_CONFIG)
        self.assertIn("STORE_OTHER_CLUSTER", refused.stderr)
        self.assertEqual(self.database.query(everything), before)
        self.sotto(3, "store", "take-over", "--yes")
        self.launch(4, 5)
        self.meet(4, 5)
        self.assertNotEqual(self.stored_key(), self.key)
