"""A HostNetwork whose hosts are at sites, with delay, loss and an MTU on each link (needs root).

    with SiteNetwork("aabc") as network:    # hosts 0 and 1 are at site a
        network.set_all_links(Link(round_trip_ms=80))
        network.set_link("a", "c", Link(600, loss_percent=1, mtu=1280))

A link can change at any time. It keeps the order of packets, and has no bandwidth limit. The faults
of HostNetwork apply in addition. TCP uses CUBIC, whatever the machine's default is.
"""

# mypy: allow-untyped-calls

import contextlib
import fcntl
import itertools
import os
import pathlib
import struct
import subprocess
import tempfile
from collections.abc import Sequence
from typing import NamedTuple, Self

from host_network import HostNetwork, die_with_us

_TUNSETIFF, _TUNSETOFFLOAD = 0x400454CA, 0x400454D0
_TAP_FLAGS = 0x5002  # IFF_TAP, IFF_NO_PI and IFF_VNET_HDR
_LARGE_SEGMENTS = 0x3  # TUN_F_CSUM and TUN_F_TSO4
_QUEUE = "txqueuelen 10000"


class Link(NamedTuple):
    round_trip_ms: float = 0
    loss_percent: float = 0  # in each direction
    mtu: int = 0  # a larger packet is dropped without ICMP; 0 sets no limit

    def pack(self) -> bytes:
        """The struct Link of delay_line.c."""
        return struct.pack("III", round(self.round_trip_ms * 500), round(self.loss_percent * 1e4),
                           self.mtu)


class SiteNetwork(HostNetwork):
    def __init__(self, sites: Sequence[str]) -> None:
        """`sites` names the site of each host. All links start without delay."""
        self._sites = list(sites)
        self._links: dict[frozenset[str], Link] = {}
        self._taps: list[int] = []  # each host, followed by its port
        super().__init__(len(sites))
        for host in range(self.count):
            self._run(self._holders[host].pid, ["ip", "-batch", "-"],
                      f"link set dev eth0 address {self.mac(host)} {_QUEUE}\n"
                      f"route change {self.SUBNET} dev eth0 proto kernel src {self.ip(host)} "
                      "congctl cubic")
        self._settings = os.memfd_create("links")
        self._write_settings()
        self._line = _start_delay_line([self._settings, *self._taps])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._line.kill()
        self._line.wait()
        for descriptor in self._settings, *self._taps:
            os.close(descriptor)
        super().close()

    def set_link(self, site: str, other: str, link: Link) -> None:
        """Sets both directions. Packets that are in flight keep their delay."""
        self._links[frozenset((site, other))] = link
        self._write_settings()

    def set_all_links(self, link: Link) -> None:
        for site, other in itertools.combinations(set(self._sites), 2):
            self.set_link(site, other, link)

    def move(self, host: int, site: str) -> None:
        self._sites[host] = site
        self._write_settings()

    def _add_cable(self, host: int) -> str:
        self._taps += [self.call_at(host, lambda: _open_tap("eth0")),
                       self.call_at(self.count, lambda: _open_tap(f"port{host}"))]
        return f"link set dev port{host} {_QUEUE}"

    def _write_settings(self) -> None:
        rows = [[self._links.get(frozenset((site, other)), Link()) for other in self._sites]
                for site in self._sites]
        # TCP passes in pieces of 64 KiB, which saves CPU time. Loss and an MTU need real packets.
        for port, row in zip(self._taps[1::2], rows):
            needs_packets = any(link.loss_percent or link.mtu for link in row)
            fcntl.ioctl(port, _TUNSETOFFLOAD, 0 if needs_packets else _LARGE_SEGMENTS)
        os.pwrite(self._settings, b"".join(link.pack() for row in rows for link in row), 0)


def _open_tap(name: str) -> int:
    tap = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(tap, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _TAP_FLAGS))
    fcntl.ioctl(tap, _TUNSETOFFLOAD, _LARGE_SEGMENTS)
    return tap


def _start_delay_line(descriptors: Sequence[int]) -> subprocess.Popen[bytes]:
    with tempfile.TemporaryDirectory() as directory:
        program, source = f"{directory}/delay_line", pathlib.Path(__file__).parent / "delay_line.c"
        subprocess.run(["gcc", "-O1", "-Wall", "-o", program, source, "-lm"], check=True)
        line = subprocess.Popen([program, *map(str, descriptors)], pass_fds=descriptors,
                                preexec_fn=die_with_us)
    with contextlib.suppress(PermissionError):  # a container may lack CAP_SYS_NICE
        os.setpriority(os.PRIO_PROCESS, line.pid, -15)  # busy daemons must not add delay
    return line
