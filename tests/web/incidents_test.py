#!/usr/bin/python3
"""Causes ordinary incidents on real daemons, and checks that every view names the cause first.

With INCIDENT_OUTPUT=DIR, it saves a screenshot and the output of status and doctor for each one.
"""

import contextlib
import ctypes
import functools
import os
import pathlib
import re
import shutil
import struct
import subprocess
import sys
import threading
import unittest
from collections.abc import Callable
from typing import NamedTuple

from page_support import WEB, listens, shared_browser

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
import postgres  # noqa: E402
import side_by_side  # noqa: E402
import waiting  # noqa: E402
from host_network import HostNetwork  # noqa: E402
from local_cluster import (  # noqa: E402
    GOSSIP_PORT,
    Cluster,
    Host,
    call_api,
    free_port,
    loopback_addresses,
    skip_without_root,
    temporary_directory,
)
from source_tree import ROOT  # noqa: E402

load_tests = side_by_side.load_tests
wait_for = functools.partial(waiting.wait_for, seconds=90, interval_s=0.5)
CLONE_NEWNS = 0x20000
DAY_S = 86400
OBSERVER = "gw-2"  # it serves the web UI
BROWSER_LOCK = threading.Lock()


class Site(Cluster):
    """Five hosts, each with its own disk and clock. gw-1 is the issuer, and gw-2 to gw-4 vote."""

    def set_up(self, test, network, database):
        self.network, self.database = network, database
        library = f"{self.folder}/clock.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library,
                        f"{ROOT}/tests/robustness/clock_offset.c"], check=True)
        for number, address in enumerate(loopback_addresses(5)):
            name = f"gw-{number + 1}"
            disk, clock = pathlib.Path(self.folder, name), pathlib.Path(self.folder, f"{name}.time")
            disk.mkdir()
            clock.write_bytes(bytes(8))
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m,mode=700", "none", disk],
                           check=True)
            test.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
            address = network.ip(number) if network else address
            self.place(name, Host(
                address, GOSSIP_PORT, network.command(number, []) if network else (),
                environment={"LD_PRELOAD": library, "CLOCK_OFFSET_FILE": str(clock)},
                settings={"http.bind": f"{address}:7951", "store.poll": "2s"}))
        # The server is on loopback, so the hosts that join get SQLite files.
        self.init("gw-1", *(database.store_flags() if database else []))
        for name in self.names[1:]:
            self.join(name, self.invite("gw-1"))
        self.wait_for_members()
        for name in self.names[:2]:
            self.host(name).environment["SOTTO_CONFIG"] = self.config(name)
        self.run("gw-1", "ca", "export", "--recovery", f"{self.folder}/exported")
        cluster = self.data("gw-1", "status")["cluster"]
        os.replace(f"{self.folder}/exported", f"{self.folder}/{cluster}.recovery")
        self.run("gw-1", "lock", "voters", "set", "gw-2", "gw-3", "gw-4")
        self.port = free_port()
        pathlib.Path(self.folder, "web.toml").write_text(
            f'[web]\nbind = "127.0.0.1:{self.port}"\nnodes = ["{self.socket_path(OBSERVER)}"]\n')
        self.spawn("web", [WEB, "--config", f"{self.folder}/web.toml"])
        wait_for("sotto-web listens", lambda: listens(self.port))

    def shell(self, name, *argv):
        return subprocess.check_output([*self.host(name).prefix, *argv], text=True)

    def problems(self, name):
        return [one for one in call_api(self.socket_path(name), "status")["findings"]
                if one["level"] != "note" or "command" in one]

    def wait_until_clear(self):
        def remaining():
            return [(name, one) for name in self.names if self.exit_code(name) is None
                    for one in self.problems(name)]
        wait_for("no host has a finding", lambda: not remaining(), details=remaining)

    def remedy(self, name, code):
        """Returns the arguments of the sotto command that a host prints for a finding."""
        return wait_for(f"a remedy for {code}", lambda: re.search(
            rf" {code}\w*: .*\n  do  .*: sotto (.*)",
            self.attempt(name, "status").stdout))[1].split()

    def paste(self, *codes):
        """Runs the remedies that the observer prints for these findings."""
        for code in codes:
            self.run(OBSERVER, *self.remedy(OBSERVER, code))

    def shift_clock(self, name, seconds):
        with open(f"{self.folder}/{name}.time", "r+b") as file:
            file.write(struct.pack("q", seconds))

    def fill_disk(self, name):
        with contextlib.suppress(OSError):
            (self.home(name) / "filler").write_bytes(bytes(9 << 20))

    def free_disk(self, name):
        (self.home(name) / "filler").unlink()

    def block_udp(self):
        for sender in range(4):
            self.network.block_protocol(sender, 4, "udp")
        self.network.apply()

    def fail_service(self):
        self.run("gw-5", "services", "add", "web", "8080", "--ttl", "1h")
        self.run("gw-5", "services", "fail", "web")

    def offer_address_without_link(self):
        self.shell("gw-5", "ip", "link", "add", "lan", "up", "type", "veth", "peer", "name", "port")
        self.spawn("vip", self.cli("gw-5", "vip", "front", "10.9.0.1/24@lan", "--ttl", "10s"))

    def lose_issuer(self):
        self.kill("gw-1")
        self.paste("MEMBER_DEAD")
        for name in self.names:
            self.shift_clock(name, 760 * DAY_S)
        wait_for("the certificate expires soon", lambda: any(
            one["code"] == "CERT_EXPIRES_SOON" for one in self.problems(OBSERVER)))

    def restore_old_backups(self):
        # A backup has no votes, so most voters must be on the other side.
        self.run("gw-1", "lock", "voters", "set", "gw-1", "gw-2", "gw-3")
        for name in self.names[2:]:
            self.local(name, "backup", f"{name}.backup", "--dir", str(self.home(name)))
        self.run("gw-1", "keys", "rotate", "--now", "--yes")
        for name in self.names[2:]:
            self.kill(name)
            shutil.rmtree(self.home(name), ignore_errors=True)  # the mount point stays
            self.local(name, "restore", f"{name}.backup", "--dir", str(self.home(name)),
                       "--no-start")
        for name in self.names[2:]:
            self.start(name)

    def rejoin_restored_hosts(self):
        remedies = {name: self.remedy(name, "KEY_SPLIT") for name in self.names[2:]}
        assert self.remedy(OBSERVER, "KEY_SPLIT") in remedies.values(), remedies
        for name, words in remedies.items():
            token = re.search(r"sotto1-\w+", self.run("gw-1", *words))[0]
            self.stop(name)
            self.join(name, token)


class Incident(NamedTuple):
    name: str
    site: str  # the incidents of one site happen one after another
    code: str
    subject: str
    host: str  # the affected host, or a survivor
    is_observer_healthy: bool | None  # None: the incident may affect the observer
    cause: Callable[[Site], object]
    repair: Callable[[Site], object]


INCIDENTS = [
    Incident("database down", "database", "DB_", "gw-1", "gw-1", True,
             lambda site: site.database.crash(), lambda site: site.database.start()),
    Incident("service fails", "database", "SERVICE_FAILING", "web", "gw-5", True,
             Site.fail_service, lambda site: site.run("gw-5", "services", "pass", "web")),
    Incident("host down", "database", "MEMBER_DEAD", "gw-5", "gw-1", True,
             lambda site: site.kill("gw-5"), lambda site: site.start("gw-5")),
    Incident("voter lost", "database", "MEMBER_DEAD", "gw-4", "gw-1", None,
             lambda site: site.kill("gw-4"),
             lambda site: site.paste("LOCK_VOTER_DOWN", "MEMBER_DEAD")),
    Incident("inbound UDP blocked", "network", "ADVERTISE_UNREACHED", "gw-5", "gw-5", True,
             Site.block_udp, lambda site: site.network.heal()),
    Incident("address without holder", "network", "VIP_NO_HOLDER", "front", "gw-5", True,
             Site.offer_address_without_link,
             lambda site: site.shell("gw-5", "ip", "link", "set", "port", "up")),
    Incident("member's disk full", "disks", "DISK_FULL", "gw-5", "gw-5", True,
             lambda site: site.fill_disk("gw-5"), lambda site: site.free_disk("gw-5")),
    Incident("voter's disk full", "disks", "DISK_FULL", "gw-3", "gw-3", None,
             lambda site: site.fill_disk("gw-3"), lambda site: site.free_disk("gw-3")),
    Incident("split by keys", "disks", "KEY_SPLIT", "the cluster", "gw-5", False,
             Site.restore_old_backups, Site.rejoin_restored_hosts),
    Incident("clock minutes ahead", "clocks", "CLOCK_SKEW", "gw-5", "gw-5", True,
             lambda site: site.shift_clock("gw-5", 300), lambda site: site.shift_clock("gw-5", 0)),
    Incident("clock years behind", "clocks", "CLOCK_SKEW", "gw-5", "gw-5", True,
             lambda site: site.shift_clock("gw-5", -3 * 365 * DAY_S),
             lambda site: site.shift_clock("gw-5", 0)),
    Incident("issuer lost", "clocks", "NO_ISSUER", "the cluster", "gw-5", False,
             Site.lose_issuer, lambda site: site.paste("NO_ISSUER")),
]
# These remedies only show more about the fault. The values match their output.
DIAGNOSES = {"DB_": "DB_", "SERVICE_FAILING": "web.*failing", "ADVERTISE_UNREACHED": "gw-5"}


class Incidents(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.assertEqual(ctypes.CDLL(None).unshare(CLONE_NEWNS), 0)
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)

    def check_host(self, site, incident, name):
        def is_only_cause():
            causes = [one["code"] for one in site.problems(name) if "cause" not in one]
            return len(causes) == 1 and causes[0].startswith(incident.code)

        wait_for(f"{incident.name}: {name} has one cause", is_only_cause,
                 details=lambda: site.problems(name))
        status, doctor = site.attempt(name, "status"), site.attempt(name, "doctor")
        if output := os.environ.get("INCIDENT_OUTPUT"):
            pathlib.Path(output, f"{incident.name} {name}.txt").write_text(
                status.stdout + doctor.stdout)
        self.assertRegex(status.stdout, rf"\n  sottod .*\n\w+ {incident.code}.*\n  do  ")
        self.assertRegex(doctor.stdout, rf"\n(WARN\w*|FAIL) +sottod +{incident.code}.*\n  do  ")
        metrics = site.shell(name, "curl", "--silent", "--noproxy", "*",
                             f"http://{site.host(name).address}:7951/metrics")
        self.assertRegex(metrics, rf'sotto_cluster_finding{{code="{incident.code}\w*",'
                                  rf'subject="{incident.subject}.*cause=""')

    def check_page(self, site, incident):
        with BROWSER_LOCK:
            page = shared_browser()
            page.driver.get(f"http://127.0.0.1:{site.port}/")
            page.expect("#attention li:first-child", incident.code)
            self.assertEqual("Healthy" in page.text("#cluster h2"), incident.code == "CLOCK_SKEW")
            if output := os.environ.get("INCIDENT_OUTPUT"):
                page.driver.save_screenshot(f"{output}/{incident.name}.png")
            page.driver.get("about:blank")

    def play(self, site, incident):
        def expect_log(event):
            wait_for(f"{incident.name}: {event} is logged", lambda: re.search(
                rf"{event}\W+code\W+{incident.code}", site.log(logger)[log_start:]))

        # A rejoin restarts the affected host, so that host cannot log the end.
        logger = OBSERVER if incident.code == "KEY_SPLIT" else incident.host
        log_start = len(site.log(logger))
        incident.cause(site)
        for name in (incident.host, OBSERVER):
            self.check_host(site, incident, name)
        self.check_page(site, incident)
        expect_log("finding_started")
        self.assertIn(incident.is_observer_healthy,
                      (None, site.attempt(OBSERVER, "check").returncode == 0))
        if incident.code == "DISK_FULL":
            status = site.data(incident.host, "status")
            self.assertEqual((status["health"], status["ready"]), ("warning", True))
        if expected := DIAGNOSES.get(incident.code):
            pasted = site.attempt(incident.host, *site.remedy(OBSERVER, incident.code))
            self.assertRegex(pasted.stdout, expected, pasted.stderr)
        incident.repair(site)
        site.wait_until_clear()
        expect_log("finding_ended")

    def play_all(self, name, network=None, database=None):
        site = self.enterContext(Site(self.enterContext(temporary_directory())))
        site.set_up(self, network, database)
        site.run("gw-5", "state", "set", "key", "value")
        site.wait_until_clear()
        for incident in (one for one in INCIDENTS if one.site == name):
            state = site.data("gw-5", "state", "ls")
            self.play(site, incident)
            if incident.code in ("DISK_FULL", "ADVERTISE_UNREACHED"):
                self.assertEqual(site.data("gw-5", "state", "ls"), state)
        return site

    def test_database_services_and_hosts(self):
        site = self.play_all("database", database=self.enterContext(postgres.on_loopback()))
        voters = call_api(site.socket_path(OBSERVER), "leases")["voters"]
        self.assertEqual([one["name"] for one in voters], ["gw-1", "gw-2", "gw-3"])

    def test_network(self):
        self.play_all("network", network=self.enterContext(contextlib.closing(HostNetwork(5))))

    def test_disks_and_backups(self):
        self.play_all("disks")

    def test_clocks_and_certificates(self):
        self.play_all("clocks")


if __name__ == "__main__":
    unittest.main()
