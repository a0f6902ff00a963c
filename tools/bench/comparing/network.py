"""Two network namespaces with a router between them. Half of the daemons run in each.

One firewall rule on the router cuts both directions at the same instant. Needs root.
"""

import concurrent.futures
import ctypes
import os
import socket
import subprocess

from comparing.common import run

_CLONE_NEWNET = 0x40000000
_ROUTER = 2
_CUT = "table inet cut { chain forward { type filter hook forward priority 0; policy drop; }; }"


class Network:
    """Call create() and then close(), which also cleans up after a failed create()."""

    def __init__(self, nodes: int) -> None:
        self._names = [f"sotto-compare-{os.getpid()}-{suffix}" for suffix in ("a", "b", "router")]
        self.sides = [int(node >= nodes // 2) for node in range(nodes)]
        self.addresses = [f"10.77.{side}.{node + 1}" for node, side in enumerate(self.sides)]

    def create(self) -> None:
        for name in self._names:
            run(["ip", "netns", "add", name])
        for side in (0, 1):
            self._ip(_ROUTER, [f"link add side{side} type veth peer eth0 netns {self._names[side]}",
                               f"addr add 10.77.{side}.254/24 dev side{side}",
                               f"link set side{side} up"])
            self._ip(side, ["link set lo up", "link set eth0 up",
                            *(f"addr add {address}/24 dev eth0"
                              for address, its in zip(self.addresses, self.sides) if its == side),
                            f"route add default via 10.77.{side}.254"])
        run(self._inside(_ROUTER, ["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]))

    def close(self) -> None:
        for name in self._names:
            subprocess.run(["ip", "netns", "del", name], stderr=subprocess.DEVNULL, check=False)

    def _ip(self, namespace: int, commands: list[str]) -> None:
        run(["ip", "-n", self._names[namespace], "-batch", "-"], input="\n".join(commands))

    def _inside(self, namespace: int, command: list[str]) -> list[str]:
        return ["nsenter", f"--net=/run/netns/{self._names[namespace]}", *command]

    def command(self, node: int, command: list[str]) -> list[str]:
        return self._inside(self.sides[node], command)

    def cut(self) -> None:
        """Packets are lost in transit. A rule at the sender would make the send fail instead."""
        run(self._inside(_ROUTER, ["nft", _CUT]))

    def heal(self) -> None:
        run(self._inside(_ROUTER, ["nft", "delete table inet cut"]))

    def bytes(self) -> int:
        """What all nodes have received so far, with headers."""
        lines = (line.partition(":") for side in (0, 1)
                 for line in run(self._inside(side, ["cat", "/proc/net/dev"])).splitlines())
        return sum(int(counters.split()[0]) for name, _, counters in lines
                   if name.strip() in ("lo", "eth0"))

    def connect(self, node: int, port: int) -> socket.socket:
        """A TCP connection to the node, made inside its namespace."""
        def work() -> socket.socket:
            with open(f"/run/netns/{self._names[self.sides[node]]}", "rb") as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
                    raise OSError(ctypes.get_errno(), "setns")
            return socket.create_connection((self.addresses[node], port), timeout=5)

        with concurrent.futures.ThreadPoolExecutor(1) as thread:  # setns changes only this thread
            return thread.submit(work).result()
