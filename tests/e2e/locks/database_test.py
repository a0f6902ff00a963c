#!/usr/bin/env python3
"""Locks from PostgreSQL and MariaDB, on real replicas.

SOTTO_LONG=1 adds PgBouncer, the remaining disturbances, and several rounds of each.
"""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import re
import signal
import socket
import sys
import threading
import time
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
sys.path.append(os.path.dirname(__file__))
import postgres  # noqa: E402
from host_network import HostNetwork  # noqa: E402
from local_cluster import Cluster, skip_without_root, temporary_directory  # noqa: E402
from lock_databases import MariadbServer, PostgresServer, Relay, Replicas  # noqa: E402
from lock_trial import TTL_S, Trial  # noqa: E402
from waiting import wait_for  # noqa: E402

LONG = bool(os.environ.get("SOTTO_LONG"))
HOSTS = range(5)
TABLES = ("ClusterKeyHistory", "ClusterKeys", "ClusterMembers", "ClusterDiscovery", "Systems")


@contextlib.contextmanager
def replicas_on(kind, count, **options):
    skip_without_root()
    with temporary_directory() as folder, contextlib.closing(HostNetwork(count)) as network, \
            Replicas(folder, network, kind, **options) as replicas:
        yield replicas


class Disturbances:
    """Each method is one disturbance, while the trial's clients contend."""

    def __init__(self, replicas):
        self.replicas, self.trial = replicas, Trial(replicas)
        self.rollbacks = 0

    def holder(self):
        self.trial.wait_for_grants(1)
        return self.trial.holdings[-1].host

    def kill(self):
        host = self.holder()
        self.replicas.kill(self.replicas.current[host])
        self.replicas.deploy(host)

    def freeze(self):
        name = self.replicas.current[self.holder()]
        self.replicas.send_signal(name, signal.SIGSTOP)
        self.trial.wait_for_grants(3)
        self.replicas.send_signal(name, signal.SIGCONT)

    def stall(self):
        relay = self.replicas.relays[self.holder()]
        relay.mode = "stall"
        self.trial.wait_for_grants(3)
        relay.mode = "pass"

    def lose_replies(self):
        for relay in random.sample(self.replicas.relays, 3):
            relay.mode = "lose replies"
        self.trial.wait_for_grants(3)
        for relay in self.replicas.relays:
            relay.mode = "pass"

    def end_sessions(self):
        self.replicas.front.disconnect()

    def crash_database(self):
        self.replicas.server.crash()
        self.replicas.server.start()

    def step_clock(self):
        """It ends ahead, so that a later rollback does not meet a clock that went back."""
        for offset_s in (-30, 0, 30):
            self.replicas.step_clock(offset_s)
            self.trial.wait_for_grants(6)

    def deploy(self):
        for host in HOSTS:
            self.replicas.deploy(host)

    def partition(self):
        network = self.replicas.network
        network.partition({0, 1}, {2, 3, 4})
        network.apply()
        wait_for("the sides give each other up",
                 lambda: len(self.replicas.alive(self.replicas.current[0])) == 2)
        for host in (0, 4):
            self.trial.release(*self.trial.must_acquire([host], "busy", TTL_S))
        network.heal()
        self.replicas.wait_for_current()

    def rotate_key(self):
        self.replicas.wait_for_current()
        self.replicas.run(self.replicas.current[0], "keys", "rotate", "--yes")

    def lose_grant(self, lose):
        """Host 0 gets a lock and is cut off. `lose` removes its row, and a new replica asks."""
        self.rollbacks += 1
        lock = f"lost-{self.rollbacks}"
        self.trial.must_acquire([0], lock, 8)
        self.replicas.relays[0].disconnect("refuse")
        lose()
        self.replicas.deploy(1)
        self.trial.must_acquire(HOSTS[1:], lock, 8)
        self.replicas.relays[0].mode = "pass"

    def fail_over(self):
        self.replicas.spare().sql(self.replicas.server.dump())
        self.lose_grant(self.replicas.fail_over)

    def restore(self):
        backup = self.replicas.server.dump()

        def load():
            self.replicas.front.disconnect("refuse")
            self.replicas.server.sql(backup)
            self.replicas.front.mode = "pass"

        self.lose_grant(load)

    def settle(self):
        """Afterwards, only the server's identity tells a new replica of a rollback."""
        self.replicas.deploy(2)
        detail = "SELECT Detail FROM ClusterKeyHistory WHERE At = -3 AND Id = 'server'"
        began = time.monotonic()
        wait_for("the server row names this server", lambda: time.monotonic() > began + 70
                 and "/" in self.replicas.server.sql(detail), 120, 1)

    def copy_store(self):
        replicas = self.replicas

        def copy():
            replicas.local(replicas.current[2], "store", "copy",
                           "--from", replicas.kind.url(replicas.front.directory, "app"),
                           "--to", replicas.kind.url(replicas.front.directory, "copy"))
            replicas.database = "copy"

        self.lose_grant(copy)
        self.deploy()

    def empty_database(self):
        """The new replica takes it for a new cluster, while the others cannot repair it."""
        def empty():
            for relay in self.replicas.relays[2:]:
                relay.disconnect("refuse")
            self.replicas.stop(self.replicas.current[1])
            self.replicas.server.sql("".join(f"DELETE FROM {table};" for table in TABLES),
                                     self.replicas.database)

        self.lose_grant(empty)
        for relay in self.replicas.relays:
            relay.mode = "pass"


SHORT = "kill freeze lose_replies end_sessions restore empty_database".split()
ROUND = "kill freeze stall lose_replies end_sessions crash_database fail_over restore".split()
ALL = [*ROUND, "settle", "fail_over", "settle", "restore", "deploy", "partition", "rotate_key",
       *ROUND, "step_clock", *ROUND, "copy_store", "empty_database"]


def contend(kind, pooled):
    with replicas_on(kind, len(HOSTS), pooled=pooled, clock_steps=LONG) as replicas:
        for host in HOSTS:
            replicas.deploy(host)
        faults = Disturbances(replicas)
        faults.trial.start()
        try:
            for name in ALL if LONG else SHORT:
                print(f"{time.strftime('%T')} {kind.__name__}, {pooled=}: {name}", flush=True)
                getattr(faults, name)()
                faults.trial.wait_for_grants(5 if LONG else 2)
        finally:
            faults.trial.stop()
            print(f"{kind.__name__}, {pooled=}: {len(faults.trial.holdings)} grants, "
                  f"violations: {faults.trial.violations()}", flush=True)
        return faults.trial.violations()


class ContentionTest(unittest.TestCase):
    def test_one_holder_and_rising_tokens(self):
        setups = [(PostgresServer, False), (MariadbServer, False)] + [(PostgresServer, True)] * LONG
        with concurrent.futures.ThreadPoolExecutor(len(setups)) as pool:
            for setup, run in [(setup, pool.submit(contend, *setup)) for setup in setups]:
                with self.subTest(setup):
                    self.assertEqual(run.result(), [])


class HandOverTest(unittest.TestCase):
    """Four workers on one host keep a lock busy, and one worker on another host wants it too."""

    def check(self, kind):
        with replicas_on(kind, 2) as replicas, concurrent.futures.ThreadPoolExecutor(4) as pool:
            for host in (0, 1):
                replicas.deploy(host)
            replicas.wait_for_current()
            trial, is_done = Trial(replicas), threading.Event()
            trial.release(*trial.must_acquire([1], "busy", 10))

            def work(host):
                if grant := trial.acquire(host, "busy", 10, wait_s=2):
                    time.sleep(0.05)
                    trial.release(*grant)

            def keep_busy():
                while not is_done.is_set():
                    work(0)

            workers = [pool.submit(keep_busy) for _ in range(4)]
            try:
                while len(trial.holdings) < 60:
                    work(1)
            finally:
                is_done.set()
            for worker in workers:
                worker.result()
            self.assertEqual(trial.violations(), [])
            hosts = [holding.host for holding in trial.holdings]
            self.assertGreater(hosts.count(1), len(hosts) / 4, hosts)

    def test_the_releasing_host_does_not_keep_a_lock_from_postgres(self):
        self.check(PostgresServer)

    def test_the_releasing_host_does_not_keep_a_lock_from_mariadb(self):
        self.check(MariadbServer)


class SingleReplicaTest(unittest.TestCase):
    def setUp(self):
        self.replicas = self.enterContext(replicas_on(PostgresServer, 1))
        self.sql = self.replicas.server.sql
        self.name = self.replicas.deploy(0)

    def test_a_copy_of_the_store_says_that_locked_jobs_stop(self):
        urls = [self.replicas.kind.url(self.replicas.front.directory, name)
                for name in ("app", "copy")]
        self.assertIn("Locked jobs stop now", self.replicas.local(
            self.name, "store", "copy", "--from", urls[0], "--to", urls[1], with_stderr=True))

    def test_doctor_warns_of_a_read_only_database(self):
        self.replicas.stop(self.name)
        # The node finds out at the next write of its row, which is due at once if the row is old.
        self.sql("UPDATE ClusterMembers SET LastSeenAt = 1; "
                 "ALTER DATABASE app SET default_transaction_read_only = on")
        self.replicas.deploy(0, keep_state=True)

        def doctor():
            done = self.replicas.attempt(self.name, "doctor", "--only", "database")
            return done if "WARN" in done.stdout else None

        done = wait_for("a warning", doctor, details=self.replicas.log_tails)
        self.assertIn("DB_READ_ONLY", done.stdout)
        self.assertEqual(done.returncode, 0)
        self.assertRegex(self.replicas.attempt(self.name, "status").stdout,
                         r"\n  database .* DB_READ_ONLY")

    def test_locks_do_not_wait_for_the_owner_check_of_the_key_thread(self):
        relay = self.replicas.relays[0]
        # The key thread rewrites a missing note. It holds its mutex during this first request.
        relay.drop_next = rb"SERIALIZABLE(?!.*ClusterKeys).*identity"
        note = self.sql("DELETE FROM ClusterKeyHistory WHERE Id = 'identity' RETURNING Detail")
        wait_for("the key thread hangs", lambda: relay.is_client_waiting)
        # The lock thread checks the owner when it finds the note missing, and when it returns.
        self.assertEqual(self.replicas.call(0, "leases")["state"], "ok")
        self.sql("INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action, Detail) "
                 f"VALUES ('shop', -2, 'identity', 'note', '{note.strip()}')")
        self.assertEqual(self.replicas.call(0, "leases")["state"], "ok")
        self.assertTrue(relay.is_client_waiting)


class AdoptedKeyTest(unittest.TestCase):
    """Systems has a key, which a first replica has left behind."""

    kind = PostgresServer

    def test_only_a_new_cluster_skips_the_gate(self):
        replicas = self.enterContext(replicas_on(self.kind, 1))
        sql = replicas.server.sql
        replicas.deploy(0)

        def adopt(kept="", **options):
            """Starts a replica on the key, and returns whether the database grants locks."""
            replicas.stop(replicas.current[0])
            sql("".join(f"DELETE FROM {table};" for table in TABLES if table != "Systems") + kept)
            replicas.deploy(0, **options)
            self.assertEqual(sql("SELECT Action FROM ClusterKeyHistory WHERE Action = 'adopt'"),
                             "adopt\n")
            return bool(sql("SELECT Id FROM ClusterKeyHistory WHERE At = -3 AND Id = 'server'"))

        self.assertTrue(adopt())
        Trial(replicas).must_acquire([0], "job", 2, seconds=45)
        self.assertFalse(adopt(keep_state=True))
        self.assertFalse(adopt(variables={"SOTTO_GOSSIP__JOIN": "127.0.0.1:7949"}))
        self.assertFalse(adopt("INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action) "
                               "VALUES ('shop', 1, 'earlier', 'remove')"))

        name = replicas.current[0]
        self.assertIn("until all earlier leases", replicas.call(0, "leases")["problem"])
        wait_for("a note", lambda: 'code="LOCK_HELD"' in replicas.metrics(0))
        self.assertRegex(replicas.metrics(0), 'code="LOCK_HELD".*level="note"')
        self.assertNotIn("LOCK_NO_MAJORITY", replicas.metrics(0))
        self.assertEqual(replicas.attempt(name, "check").returncode, 0)

        sql("UPDATE ClusterMembers SET Name = 'voter'")
        wait_for("a warning about the other member",
                 lambda: 'sotto_health_finding{code="LOCK_NO_MAJORITY"' in replicas.metrics(0))


class MariadbAdoptedKeyTest(AdoptedKeyTest):
    kind = MariadbServer


class SeveralServersTest(unittest.TestCase):
    """Each host reaches the servers through ports on its own loopback device."""

    kind = PostgresServer
    PRIMARY, PROXY, STANDBY, HANGING, DEAD = (f"127.0.0.1:{port}" for port in range(5001, 5006))

    def setUp(self):
        self.replicas = self.enterContext(replicas_on(self.kind, 2))
        self.trial = Trial(self.replicas)
        for address in (self.PRIMARY, self.PROXY):
            self.listen(address, self.replicas.front.serve)

    def listen(self, address, use):
        host, port = address.split(":")
        for index in range(2):
            use(self.replicas.network.call_at(
                index, lambda: socket.create_server((host, int(port)))))

    def deploy(self, host, *servers):
        return self.replicas.deploy(
            host, variables={"SOTTO_STORE__URL": self.kind.tcp_url(servers)})

    def add_standby(self):
        standby = self.replicas.spare()
        standby.sql(self.replicas.server.dump())
        standby.set_read_only(True)
        self.standby_relay = Relay(self.replicas.root / "standby", standby.directory)
        self.addCleanup(self.standby_relay.close)
        self.listen(self.STANDBY, self.standby_relay.serve)
        return standby

    def lock(self, host, lock):
        return self.replicas.attempt(self.replicas.current[host], "lock", lock, "--ttl", "2s",
                                     "--no-wait", "--", "true")

    def wait_for_conflict(self, host):
        status = wait_for("a finding", lambda: "writable" in (text := self.replicas.attempt(
            self.replicas.current[host], "status").stdout) and text, interval_s=0.5)
        for expected in ("LOCK_NO_MAJORITY", self.PRIMARY, self.STANDBY):
            self.assertIn(expected, status)

    def test_a_second_writable_server_stops_new_locks_until_it_is_read_only(self):
        replicas = self.replicas
        replicas.deploy(0)
        standby = self.add_standby()
        self.listen(self.HANGING, self.enterContext)
        name = self.deploy(0, self.PRIMARY, self.PROXY, self.STANDBY, self.HANGING, self.DEAD)
        started = replicas.root / "started"
        holder = replicas.spawn("holder", replicas.cli(name, "lock", "kept", "--ttl", "8s", "--",
                                                       "sh", "-c", f"touch {started}; sleep 600"))
        self.addCleanup(holder.terminate)
        wait_for("the command runs", started.exists, details=replicas.log_tails)
        self.assertEqual(self.lock(0, "job").returncode, 0)

        # The node's connection to the primary stays open.
        standby.set_read_only(False)
        self.wait_for_conflict(0)
        self.deploy(1, self.STANDBY, self.PRIMARY)
        for host, lock in ((1, "kept"), (1, "job"), (0, "job")):
            self.assertRegex(self.lock(host, lock).stderr, "LOCK_NO_MAJORITY.*writable")
        self.wait_for_conflict(1)
        self.assertEqual(replicas.attempt(name, "wait", "--ready", "--timeout", "5s").returncode, 0)

        standby.set_read_only(True)
        for host in range(2):
            self.trial.release(*self.trial.must_acquire([host], "job", 2))
            self.assertEqual(replicas.call(host, "leases")["state"], "ok")
        self.assertEqual(self.lock(1, "kept").returncode, 75)
        self.assertIsNone(holder.poll())

    def test_only_a_short_ttl_makes_a_grant_ask_the_standby(self):
        self.replicas.deploy(0)
        self.add_standby()
        self.deploy(0, self.PRIMARY, self.STANDBY)
        self.trial.must_acquire([0], "first", 10)

        def questions_for_six_grants(ttl_s):
            before, began = self.standby_relay.requests, time.monotonic()
            for number in range(6):
                time.sleep(1.2)
                self.trial.must_acquire([0], f"job-{ttl_s}-{number}", ttl_s)
            return self.standby_relay.requests - before, (time.monotonic() - began) // 5 + 1

        questions, scans = questions_for_six_grants(10)
        self.assertLessEqual(questions, scans)
        self.assertGreaterEqual(questions_for_six_grants(2)[0], 5)

    def test_a_promotion_beside_the_running_primary_gives_no_lock_two_holders(self):
        self.replicas.deploy(0)
        standby = self.add_standby()
        self.deploy(0, self.PRIMARY, self.STANDBY)
        self.trial.must_acquire([0], "first", 10)
        standby.set_read_only(False)
        promoted = time.monotonic()
        self.deploy(1, self.STANDBY, self.PRIMARY)
        for number in itertools.takewhile(lambda _: time.monotonic() < promoted + 15,
                                          itertools.count()):
            asked = time.monotonic()
            if self.trial.acquire(0, f"job-{number}", 10):
                self.assertLess(asked, promoted + 8, "the standby's answer has expired")
            self.assertIsNone(self.trial.acquire(1, f"job-{number}", 10))
            time.sleep(0.3)
        self.wait_for_conflict(0)
        self.replicas.server.set_read_only(True)
        self.trial.must_acquire([1], "job-0", 10)
        self.assertEqual(self.trial.violations(), [])

    def test_one_timeout_does_not_hide_a_writable_server_but_its_end_does(self):
        self.replicas.deploy(0)
        self.add_standby().set_read_only(False)
        self.deploy(0, self.PRIMARY, self.STANDBY)
        self.wait_for_conflict(0)
        relay = self.standby_relay
        relay.drop_next, before = b".", relay.accepted

        def is_asked_again():
            self.assertIn(self.STANDBY, self.replicas.call(0, "leases").get("problem", ""))
            return relay.accepted >= before + 2

        wait_for("the node asks again", is_asked_again, interval_s=0.2)
        relay.disconnect("refuse")
        self.trial.must_acquire([0], "job", 2)

    def test_a_restart_of_one_server_with_two_names_is_no_conflict(self):
        name = self.deploy(0, self.PRIMARY, self.PROXY)
        self.assertEqual(self.lock(0, "job").returncode, 0)
        self.replicas.server.crash()
        self.replicas.server.start()
        self.trial.must_acquire([0], "job", 2)
        self.assertNotIn("more than one writable", self.replicas.log(name))

    def test_one_server_gets_no_further_connection(self):
        counts = []
        for variables in ({}, {"SOTTO_STORE__URL": self.kind.tcp_url(["localhost:5001"])}):
            before = self.replicas.front.accepted
            name = self.replicas.deploy(0, variables=variables)
            self.assertEqual(self.lock(0, "job").returncode, 0)
            counts.append(self.replicas.front.accepted - before)
            self.replicas.stop(name)
        self.assertLessEqual(counts[1], counts[0])


class MariadbSeveralServersTest(SeveralServersTest):
    kind = MariadbServer


class MixedSettingsTest(unittest.TestCase):
    def setUp(self):
        self.replicas = self.enterContext(replicas_on(PostgresServer, 2))

    def test_a_node_without_the_setting_cannot_name_voters(self):
        self.replicas.deploy(0)
        name = self.replicas.deploy(1, granted_by="")
        self.assertIn("docs/replicas.md",
                      self.replicas.attempt(name, "lock", "job", "--", "true").stderr)
        self.assertRegex(self.replicas.attempt(name, "lock", "voters", "set", name).stderr,
                         "LOCK_RESET_NEEDED.*the database grants")

    def test_a_server_row_from_before_a_rollback_grants_nothing_beside_voters(self):
        replicas = self.replicas
        replicas.stop(replicas.deploy(0))
        # Hiding the row imitates 0.7.0, which names voters despite it.
        replicas.server.sql("UPDATE ClusterKeyHistory SET ClusterName = 'hidden' WHERE At = -3")
        voter = replicas.deploy(0, granted_by="")
        replicas.run(voter, "lock", "voters", "set", voter, "--yes")
        replicas.server.sql("UPDATE ClusterKeyHistory SET ClusterName = 'shop' WHERE At = -3")
        name = replicas.deploy(1)
        replicas.wait_for_current()
        done = replicas.attempt(name, "lock", "job", "--ttl", "2s", "--no-wait", "--", "true")
        self.assertIn("LOCK_NO_MAJORITY", done.stderr)
        self.assertRegex(replicas.call(1, "leases")["problem"], rf"{voter}\. ")


class EvictedHostTest(unittest.TestCase):
    def test_a_refused_lock_advises_a_rejoin_and_no_repair(self):
        skip_without_root()
        flags = self.enterContext(postgres.on_loopback()).store_flags()
        cluster = self.enterContext(Cluster(self.enterContext(temporary_directory()),
                                            profile="local"))
        cluster.host("a").settings["locks.granted_by"] = "database"
        cluster.init("a", *flags)
        cluster.join("b", cluster.invite("a"), start=False)
        cluster.host("b").settings = {"locks.granted_by": "database", "store.url": flags[1],
                                      "store.password_file": flags[3]}
        cluster.start("b")
        cluster.wait_for_members()
        cluster.run("a", "evict", "b", "--yes", "--keep-key")
        wait_for("b learns of its eviction", lambda: "node_evicted" in cluster.log("b"))
        refusal = cluster.attempt("b", "lock", "job", "--wait", "2s", "--", "true").stderr
        self.assertRegex(refusal, r"(?s)LOCK_NO_MAJORITY.*evicted.*join\s+again")
        self.assertNotIn("repair", refusal)


class SurfacesTest(unittest.TestCase):
    """Three replicas on PostgreSQL."""

    @classmethod
    def setUpClass(cls):
        cls.replicas = cls.enterClassContext(replicas_on(PostgresServer, 3))
        for host in range(3):
            cls.replicas.deploy(host)

    def sotto(self, host, *words):
        return self.replicas.attempt(self.replicas.current[host], *words)

    def spawn(self, host, *words):
        name = self.replicas.current[host]
        return self.replicas.spawn(f"cli-{name}", self.replicas.cli(name, *words))

    def hold(self, host, lock, ttl):
        started = pathlib.Path(self.replicas.folder, f"started-{lock}")
        process = self.spawn(host, "lock", lock, "--ttl", ttl, "--", "sh", "-c",
                             f"touch {started}; exec sleep 600")
        self.addCleanup(process.terminate)
        wait_for("the command runs", started.exists, details=self.replicas.log_tails)
        return process

    def test_every_node_shows_the_holder_and_the_database(self):
        self.hold(0, "shown", "3s")
        wait_for("locks work", lambda: self.replicas.call(1, "leases")["state"] == "ok")
        overview = self.replicas.call(1, "leases")
        self.assertEqual(overview["granted_by"], "database")
        held, = [one for one in overview["leases"] if one["name"] == "shown"]
        self.assertEqual((held["member"], held["confirmed"]), (self.replicas.current[0], True))
        self.assertGreater(held["token"], 1 << 32)
        voters = self.sotto(1, "lock", "voters")
        self.assertIn("The database grants the locks", voters.stdout + voters.stderr)
        refused = self.sotto(1, "lock", "shown", "--no-wait", "--", "true")
        self.assertEqual(refused.returncode, 75)
        self.assertIn(f"held by {self.replicas.current[0]}", refused.stderr)
        self.assertIn("lock_acquired", self.replicas.log(self.replicas.current[0]))
        history = self.sotto(1, "keys", "history")
        self.assertEqual(history.returncode, 0)
        self.assertNotIn("shown", history.stdout)

    def test_what_needs_voters_is_refused(self):
        name = self.replicas.current[0]
        for words in (["lock", "voters", "set", name],
                      ["lock", "voters", "reset", name, "--token-floor", "1", "--yes"],
                      ["lock", "job", "--priority", "3", "--", "true"],
                      ["vip", "web", "10.77.0.99/24@eth0"]):
            with self.subTest(words):
                done = self.sotto(0, *words)
                self.assertNotEqual(done.returncode, 0)
                self.assertRegex(done.stderr, "LOCK_INVALID.*locks.granted_by")

    def test_the_command_stops_when_its_row_has_a_later_holder(self):
        holder = self.hold(0, "taken", "10s")
        self.replicas.server.sql("UPDATE ClusterKeyHistory SET Action = 'held 0000000000000001', "
                                 "Generation = Generation + 1 WHERE Detail LIKE '% taken'")
        self.assertEqual(holder.wait(60), 75)
        self.assertIn("expired or was released",
                      self.replicas.log(f"cli-{self.replicas.current[0]}"))

    def test_an_outage_is_reported_and_leaves_the_node_ready(self):
        self.replicas.relays[0].disconnect("refuse")
        self.addCleanup(self.replicas.relays[0].disconnect)
        listing = self.sotto(0, "lock", "ls")
        self.assertEqual(listing.returncode, 3)
        self.assertIn("Locks are unavailable", listing.stderr)
        wait_for("a finding", lambda: "LOCK_NO_MAJORITY" in self.sotto(0, "status").stdout)
        wait_for("the database as its cause", lambda: re.search(
            r'code="LOCK_NO_MAJORITY".*cause="DB_', self.replicas.metrics(0)))
        self.assertEqual(self.sotto(0, "wait", "--ready", "--timeout", "5s").returncode, 0)

    def test_a_release_names_the_database_if_it_hangs(self):
        holder = self.hold(1, "hanging", "5s")
        self.replicas.relays[1].mode = "stall"
        self.addCleanup(wait_for, "locks work",
                        lambda: self.replicas.call(1, "leases")["state"] == "ok")
        self.addCleanup(self.replicas.relays[1].disconnect)
        holder.terminate()
        holder.wait(60)
        self.assertRegex(self.replicas.log(f"cli-{self.replicas.current[1]}"),
                         "The release was not confirmed.*the database")

    def test_a_failing_write_ends_the_request_with_its_reason(self):
        sql = self.replicas.server.sql
        sql("REVOKE INSERT ON ClusterKeyHistory FROM sotto")
        self.addCleanup(sql, "GRANT INSERT ON ClusterKeyHistory TO sotto")
        done = self.sotto(1, "lock", "denied", "--ttl", "2s", "--no-wait", "--", "true")
        self.assertRegex(done.stderr, "LOCK_NO_MAJORITY.*DB_PERMISSION")

    def test_a_table_without_its_key_grants_nothing_and_says_why(self):
        holder, sql = self.hold(0, "kept", "4s"), self.replicas.server.sql
        sql("ALTER TABLE ClusterKeyHistory DROP CONSTRAINT clusterkeyhistory_pkey")
        done = self.sotto(1, "lock", "keyless", "--ttl", "2s", "--no-wait", "--", "true")
        repair = re.search("(?s)LOCK_NO_MAJORITY.*primary key.*`(ALTER .*?)`", done.stderr)

        def is_held():
            self.sotto(1, "lock", "ls")
            return re.search(r'sotto_lock_held{.*"kept".*} (.)', self.replicas.metrics(1))[1]

        self.assertEqual(is_held(), "1")
        # No node frees the row now, so it outlasts its lease.
        holder.kill()
        wait_for("the metric shows the expiry", lambda: is_held() == "0", interval_s=0.5)
        sql(repair[1])
        self.assertEqual(self.sotto(1, "lock", "kept", "--ttl", "2s", "--", "true").returncode, 0)

    def test_a_member_without_the_setting_is_named_while_locks_work(self):
        self.replicas.wait_for_current()
        self.sotto(0, "lock", "ls")
        time.sleep(10)  # until then, a node takes such a member for a voter from before its start
        name = self.replicas.deploy(2, granted_by="")
        self.addCleanup(self.replicas.deploy, 2)
        wait_for("the log names it", lambda: re.search(
            f"LOCK_SETTING_MISSING.*{name}", self.replicas.log(self.replicas.current[0])))
        for words in (["status"], ["lock", "voters"]):
            done = self.sotto(0, *words)
            self.assertRegex(done.stdout + done.stderr, rf"granted_by[^:]*:\s+{name}")
            self.assertEqual(done.returncode, 0)
        self.assertEqual(self.sotto(0, "wait", "--healthy", "--timeout", "30s").returncode, 0)
        self.assertEqual(self.sotto(0, "lock", "job", "--ttl", "2s", "--", "true").returncode, 0)

    def test_old_free_rows_are_deleted_and_leave_a_floor(self):
        self.assertEqual(self.sotto(0, "lock", "old", "--ttl", "2s", "--", "true").returncode, 0)
        sql = self.replicas.server.sql
        sql("UPDATE ClusterKeyHistory SET Generation = 7 WHERE Detail LIKE '% old'")
        wait_for("the row is gone", lambda: self.replicas.call(1, "leases") and sql(
            "SELECT Id FROM ClusterKeyHistory WHERE At = -3 AND Generation = 7") == "floor\n",
            interval_s=0.3)

    def test_new_daemons_run_the_job_once_after_a_crash(self):
        runs = pathlib.Path(self.replicas.folder, "runs")
        for lock, flags in (("every", ["--every", "30s", "--hold-at-least", "3s"]),
                            ("once", ["--no-wait"])):
            with self.subTest(flags):
                holder = self.hold(0, lock, "4s")
                for name in self.replicas.current.values():
                    self.replicas.kill(name)
                holder.wait(60)
                time.sleep(1)  # the row must be overdue by the database's clock
                for host in range(3):
                    self.replicas.deploy(host)
                runs.write_text("")
                rivals = [self.spawn(host, "lock", lock, "--ttl", "4s", *flags, "--", "sh", "-c",
                                     f"echo run >> {runs}; sleep 3") for host in range(3)]
                self.assertEqual(sorted(rival.wait(60) for rival in rivals),
                                 [0, 0, 0] if lock == "every" else [0, 75, 75])
                self.assertEqual(runs.read_text(), "run\n")


if __name__ == "__main__":
    unittest.main()
