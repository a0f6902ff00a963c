#!/usr/bin/env python3
"""Routine work on three Debian hosts with systemd, while a client uses their virtual IP address:
an upgrade, a repeated set-up script, and the replacement of each host under its name.
No step repairs the voters, and no two hosts may have the address at once.

Needs root, debootstrap and systemd-nspawn. Without options, it builds the packages of this tree and
of the previous release, which takes minutes.
"""

import contextlib
import pathlib
import re
import subprocess
import sys
import tempfile
from typing import Iterator

import first_week
from systemd_hosts import SWITCH, Host, wait_for
from vip_unit import check_no_overlap, record_addresses
from week_steps import Week, expect, join, members, wait_for_cluster

ADDRESS = "10.77.0.100"

# Prints the time of each successful request.
CLIENT = f"""\
import http.client, time
while True:
    time.sleep(0.02)
    try:
        connection = http.client.HTTPConnection("{ADDRESS}", timeout=0.1)
        connection.request("GET", "/")
        if connection.getresponse().status == 200:
            print(time.monotonic(), flush=True)
    except (OSError, http.client.HTTPException):
        pass
"""


@contextlib.contextmanager
def under_requests(what: str) -> Iterator[None]:
    """The address must answer before and after the block. Prints the longest gap in between."""
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen(
            ["ip", "netns", "exec", SWITCH, sys.executable, "-c", CLIENT], stdout=log) as client:
        def answers() -> list[float]:
            return [float(at) for at in re.findall(r"(.+)\n", pathlib.Path(log.name).read_text())]

        try:
            wait_for(f"the address answers before {what}", answers)
            yield
            count = len(answers())
            wait_for(f"the address answers after {what}", lambda: len(answers()) > count + 1)
        finally:
            client.kill()
        times = answers()
    gap = max(later - earlier for earlier, later in zip(times, times[1:]))
    print(f"{what}: {len(times)} answers, at most {gap:.2f} s apart", flush=True)


def install(host: Host, package: str) -> None:
    host.run(f"apt-get -qq -y install nginx /share/{package}.deb")


def admit(issuer: Host, host: Host) -> None:
    join(issuer, host, host.name)
    issuer.run(f"sotto issuer add {host.name} --yes")


def offer_address(host: Host) -> None:
    host.write("/etc/sotto-vip/web.env", f"ADDRESSES={ADDRESS}/24@eth0\nSOTTO_WHILE_SERVICE=web\n")
    host.run("sotto services add web 80 --http / --interval 1s;"
             " systemctl enable --now sotto-vip@web")


def set_up(hosts: Week) -> None:
    hosts.first.run("sotto init edge")
    for host in hosts[1:]:
        admit(hosts.first, host)
    for host in hosts:
        offer_address(host)


def upgrade(hosts: Week) -> None:
    for host in hosts:
        with under_requests(f"the upgrade of {host.name}"):
            install(host, "sotto")
            host.run("sotto wait --ready --members 3 --key-agreed --timeout 60s")
    wait_for_cluster(*hosts)


def repeat_set_up(hosts: Week) -> None:
    def identities() -> dict[str, str]:
        return {name: it["certificate_sha256"] for name, it in members(hosts.first).items()}

    before = identities()
    with under_requests("two more runs of the set-up script"):
        set_up(hosts)
        set_up(hosts)
    wait_for_cluster(*hosts)
    expect("no host has joined again", identities() == before)


def replace(host: Host, issuer: Host) -> None:
    with under_requests(f"the power loss and replacement of {host.name}"):
        host.replace()
        install(host, "sotto")
        wait_for(f"{host.name} is dead", lambda: members(issuer)[host.name]["state"] == "dead")
        admit(issuer, host)
        offer_address(host)


def routine_work(hosts: Week) -> None:
    with record_addresses(hosts):
        for host in hosts:
            install(host, "old")
        set_up(hosts)
        hosts.first.run("sotto wait --members 3; sotto lock voters set gw-1 gw-2 gw-3")
        upgrade(hosts)
        repeat_set_up(hosts)
        for host, issuer in zip(hosts, (*hosts[1:], hosts.first)):
            replace(host, issuer)
        with under_requests("the replacement of the CA, whose key is on the old disks"):
            hosts.first.run("sotto ca rotate --yes")
        wait_for_cluster(*hosts)
        for host in hosts:
            host.run("sotto lock job -- true")
    check_no_overlap(hosts, ADDRESS, moves=2)


if __name__ == "__main__":
    sys.exit(first_week.main(__doc__, [routine_work]))
