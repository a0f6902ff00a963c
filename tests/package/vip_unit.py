"""The setup of docs/vip.md in front of nginx, on three hosts with systemd as PID 1."""

import contextlib
import pathlib
import re
import subprocess
from typing import Iterator, Sequence

from debian_host import run
from fresh_debian import expect
from systemd_hosts import Host, wait_for

_PAIR = ("10.77.0.100", "fd00:3::100")
_PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/vip.md"
_PATH = "PATH=/usr/local/bin:$PATH; "


def _serving_host(hosts: list[Host], former: Host | None = None) -> Host:
    """Waits until all hosts but `former` get the same host's page from both addresses."""
    others = {host.name: host for host in hosts if host is not former}
    pages: list[str] = []

    def has_moved() -> bool:
        pages[:] = {host.run(f"curl -gsf -m 1 http://{address}/") for host in others.values()
                    for address in (_PAIR[0], f"[{_PAIR[1]}]")}
        return len(pages) == 1 and pages[0] in others
    wait_for("one other host serves both addresses", has_moved)
    return others[pages[0]]


@contextlib.contextmanager
def record_addresses(hosts: Sequence[Host]) -> Iterator[None]:
    """Logs the kernel's address changes for check_no_overlap."""
    with contextlib.ExitStack() as cleanup:
        for host in hosts:
            with open(f"{host.root}.addresses", "wb") as log:
                monitor = subprocess.Popen(
                    ["ip", "-n", host.namespace, "-ts", "-o", "monitor", "address"], stdout=log)
            cleanup.enter_context(monitor)
            cleanup.callback(monitor.kill)
        yield


def check_no_overlap(hosts: Sequence[Host], address: str, moves: int) -> None:
    pattern = rf"(?m)^\[(\S+)\] (Deleted)?.* inet6? {address}/"
    changes = sorted((at, deleted, host.name) for host in hosts for at, deleted
                     in re.findall(pattern, pathlib.Path(f"{host.root}.addresses").read_text()))
    expect(f"{address} was seen to move", sum(bool(change[1]) for change in changes) >= moves)
    holders: set[str] = set()
    for at, deleted, name in changes:
        holders = holders - {name} if deleted else holders | {name}
        expect(f"{holders} do not share {address} at {at}", len(holders) <= 1)


def _inject_faults(hosts: list[Host]) -> None:
    holder = _serving_host(hosts)
    routes = "".join(f"ip route VERB blackhole {host.address}; " for host in hosts)
    for fault, repair in (
            ("systemctl stop nginx", "systemctl start nginx"),
            ("sotto services drain web", "sotto services undrain web"),
            (routes.replace("VERB", "add"), routes.replace("VERB", "delete")),
            ("systemctl kill --signal=KILL sotto-vip@web", "systemctl start sotto-vip@web"),
            ("systemctl stop sottod; systemctl restart sotto-vip@web",
             "test $(systemctl is-active sottod) = inactive; systemctl start sottod")):
        holder.run(_PATH + fault)
        former, holder = holder, _serving_host(hosts, holder)
        former.run(f"{_PATH}{repair}\nsotto wait --members 3 --views-agree --timeout 100s")
    # Only the unit that started without sottod can take over now.
    spare, = set(hosts) - {former, holder}
    spare.run("systemctl stop sotto-vip@web")
    holder.power_off()
    _serving_host(hosts, holder)


def check_vip_unit(hosts: list[Host]) -> None:
    """The hosts must be voters, and have nginx and curl. One of them is off afterwards."""
    setup = re.findall(r"(?s)```sh\n(.*?)```", _PAGE.read_text())[0].replace("10.0.3.100", _PAIR[0])
    with record_addresses(hosts):
        for number, host in enumerate(hosts, 1):
            ip = ("ip", "-n", host.namespace)
            run(*ip, "address", "add", f"fd00:3::{number}/64", "dev", "eth0", "nodad")
            host.write("/var/www/html/index.html", host.name)
            host.run(_PATH + setup)
        _inject_faults(hosts)
    for address in _PAIR:
        check_no_overlap(hosts, address, moves=5)
