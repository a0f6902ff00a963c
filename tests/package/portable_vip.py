"""Both virtual IP units of docs/vip.md, on three Debian 13 hosts with systemd as PID 1."""

import re

from debian_host import run
from fresh_debian import expect
from portable_hosts import debian13_hosts, shared_path
from portable_release import Release
from systemd_hosts import Host, wait_for
from vip_unit import check_vip_unit

_ADDRESS = "10.77.0.100"
_PATH = "PATH=/usr/local/bin:$PATH"
_INSTALL = f"""\
examples=/usr/local/share/doc/sotto/examples/vip
install $examples/hold-address /usr/local/sbin/
install -m 644 $examples/sotto-vip.service /etc/systemd/system/
sed -i 's/10.0.3.100/{_ADDRESS}/' /etc/systemd/system/sotto-vip.service
systemctl enable --now sotto-vip
"""


def _holders(hosts: list[Host]) -> list[Host]:
    return [host for host in hosts
            if run("ip", "-n", host.namespace, "-o", "address", "show", "to", _ADDRESS)]


def _wait_for_holder(hosts: list[Host], former: Host | None = None) -> Host:
    """tools/bench/locks looks for overlaps much more often than this."""
    found: list[Host] = []

    def has_moved() -> bool:
        found[:] = _holders(hosts)
        return len(found) == 1 and found[0] is not former
    wait_for("one other host has the address", has_moved)
    return found[0]


def _create_cluster(hosts: list[Host], tarball: str) -> None:
    for host in hosts:
        host.run(f"mkdir unpacked && tar -C unpacked --strip-components=1 -xf {tarball}")
    hosts[0].run("unpacked/bin/sotto init edge")
    for host in hosts[1:]:
        token = re.findall(r"sotto1-\S+", hosts[0].run(f"{_PATH}; sotto invite {host.name}"))[0]
        host.run(f"unpacked/bin/sotto join {token}")
    hosts[0].run(f"{_PATH}; sotto wait --members 3 --views-agree --timeout 100s; "
                 "sotto lock voters set gw-1 gw-2 gw-3")


def _check_moves(hosts: list[Host]) -> None:
    first = _wait_for_holder(hosts)
    user = first.run("stat -c %U /proc/$(systemctl show --value --property=MainPID sotto-vip)")
    expect(f"the unit runs as sotto, not as {user}", user.strip() == "sotto")
    neighbour = next(host for host in hosts if host is not first)
    neighbour.run(f"arping -f -w 60 -I eth0 {_ADDRESS}")

    result = first.run("systemctl stop sotto-vip; "
                       "systemctl show --value --property=Result sotto-vip").strip()
    expect(f"the unit stops cleanly, not with {result}", result == "success")
    expect("a stopped unit has removed the address", first not in _holders(hosts))
    second = _wait_for_holder(hosts, first)
    first.run("systemctl start sotto-vip")

    # Only the kernel can remove the address now.
    second.run("systemctl kill --signal=KILL sotto-vip; systemctl stop sotto-vip")
    third = _wait_for_holder(hosts, second)
    second.run("systemctl start sotto-vip")

    third.power_off()
    _wait_for_holder(hosts, third)


def check_vip(release: Release) -> None:
    with debian13_hosts(release, 3, "iputils-arping") as hosts:
        _create_cluster(hosts, shared_path(release, "sotto-*-linux-amd64.tar.gz"))
        for host in hosts:
            host.run(_INSTALL)
        _check_moves(hosts)
    with debian13_hosts(release, 3, "nginx curl") as hosts:
        _create_cluster(hosts, shared_path(release, "sotto-*-linux-amd64.tar.gz"))
        check_vip_unit(hosts)
