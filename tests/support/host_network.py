"""Hosts on one switch for measurements, each in a network namespace of its own (needs root).

Like tests/support/host_network.h, for programs that are not ours as well: the namespaces have no
names and go with the last process in them. Faults are nftables rules inside a host, or on
the switch if they separate hosts.
"""

import concurrent.futures
import ctypes
import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from typing import TypeVar

_PR_SET_PDEATHSIG = 1
_CLONE_NEWNET = 0x40000000
_LIBC = ctypes.CDLL(None, use_errno=True)

Value = TypeVar("Value")


def die_with_us():
    """For preexec_fn: the kernel ends the child when the thread that started it ends."""
    _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


class HostNetwork:
    """Hosts 0 to count - 1 at 10.77.0.1 and up. Make and use it in one thread."""

    SUBNET = "10.77.0.0/24"

    def __init__(self, count):
        self._holders = []
        self._arriving = [[] for _ in range(count)]
        self.count = count
        self._cuts = []
        self._losses = []
        self._applied = {}
        own = os.readlink("/proc/self/ns/net")
        for _ in range(count + 1):
            holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"],
                                      preexec_fn=die_with_us)
            self._holders.append(holder)
            while os.readlink(f"/proc/{holder.pid}/ns/net") == own:
                if holder.poll() is not None:
                    raise OSError("cannot make a network namespace: this takes root")
                time.sleep(0.001)
        switch = self._holders[count].pid
        lines = ["link add name sw type bridge", "link set dev sw up"]
        for host in range(count):
            lines += [self._add_cable(host), f"link set dev port{host} master sw up"]
        self._run(switch, ["ip", "-batch", "-"], "\n".join(lines))
        for host in range(count):
            self._run(self._holders[host].pid, ["ip", "-batch", "-"],
                      f"link set dev lo up\naddr add {self.ip(host)}/24 dev eth0\n"
                      "link set dev eth0 up")

    def _add_cable(self, host: int) -> str:
        """Returns the `ip` command for the switch, after which the port and eth0 exist."""
        return f"link add name port{host} type veth peer name eth0 netns {self._holders[host].pid}"

    @staticmethod
    def mac(host: int) -> str:
        return f"02:00:00:00:00:{host:02x}"

    def use_static_arp(self) -> None:
        """Otherwise this machine copies each ARP request to every host, which costs much CPU."""
        for host in range(self.count):
            lines = [f"link set dev eth0 address {self.mac(host)}"]
            lines += [f"neigh replace {self.ip(other)} lladdr {self.mac(other)} dev eth0 "
                      "nud permanent" for other in range(self.count) if other != host]
            self._run(self._holders[host].pid, ["ip", "-batch", "-"], "\n".join(lines))

    def close(self):
        for holder in self._holders:
            holder.kill()
            holder.wait()

    @staticmethod
    def ip(host):
        return f"10.77.0.{host + 1}"

    def command(self, host: int, argv: Sequence[str]) -> list[str]:
        """argv, to be run at `host`."""
        return ["nsenter", f"--net=/proc/{self._holders[host].pid}/ns/net", *argv]

    def enter(self, host: int) -> None:
        """Moves this thread, and all that it starts later, to the host."""
        with open(f"/proc/{self._holders[host].pid}/ns/net", "rb") as namespace:
            if _LIBC.setns(namespace.fileno(), _CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns")

    def has_address(self, host: int, address: str) -> bool:
        with open(f"/proc/{self._holders[host].pid}/net/fib_trie", encoding="ascii") as routes:
            return f" {address}\n" in routes.read()

    def connect(self, host: int, port: int) -> socket.socket:
        """A TCP connection to the host, made inside its namespace."""
        return self.call_at(host, lambda: socket.create_connection((self.ip(host), port), 5))

    def call_at(self, host: int, work: Callable[[], Value]) -> Value:
        """A socket or a device that `work` opens belongs to the host."""
        with concurrent.futures.ThreadPoolExecutor(1) as thread:  # setns changes only this thread
            thread.submit(self.enter, host).result()
            return thread.submit(work).result()

    def sent_bytes(self):
        """The size of all IP packets that the hosts have sent to each other, delivered or not."""
        total = 0
        for holder in self._holders[:self.count]:
            with open(f"/proc/{holder.pid}/net/netstat", encoding="ascii") as file:
                names, counts = (line.split() for line in file if line.startswith("IpExt:"))
            with open(f"/proc/{holder.pid}/net/dev", encoding="ascii") as file:
                loopback = next(line.split()[1] for line in file if line.split()[0] == "lo:")
            total += int(counts[names.index("OutOctets")]) - int(loopback)
        return total

    @staticmethod
    def _run(pid, argv, text=""):
        done = subprocess.run(["nsenter", f"--net=/proc/{pid}/ns/net", *argv], input=text,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              check=False)
        if done.returncode != 0:
            raise OSError(f"{' '.join(argv)}: {done.stdout.strip()}\n{text}")
        return done.stdout

    def _rules_of_host(self, host):
        if not self._arriving[host]:
            return ""
        text = "table ip faults {\n"
        text += "chain input { type filter hook input priority 0; policy accept;\n"
        text += "".join(f"{rule} counter drop\n" for rule in self._arriving[host])
        text += "}\n"
        return text + "}\n"

    def _rules_of_switch(self):
        rules = list(self._losses)
        if self._cuts:
            rules.append(f"iifname . oifname {{ {', '.join(self._cuts)} }}")
        if not rules:
            return ""
        return ("table bridge faults {\nchain forward { type filter hook forward priority 0;\n"
                + "".join(f"ether type ip {rule} counter drop\n" for rule in rules) + "}\n}\n")

    def apply(self):
        """Loads the rules that have changed. All cuts between hosts begin at one instant."""
        wanted = [*map(self._rules_of_host, range(self.count)), self._rules_of_switch()]
        for place, text in enumerate(wanted):
            if text != self._applied.get(place, ""):
                self._run(self._holders[place].pid, ["nft", "-f", "-"], f"flush ruleset\n{text}")
                self._applied[place] = text

    # Faults add up until heal(), and hold from the next apply() on.

    def cut_one_way(self, sender, receiver):
        """Silently: what is sent does not arrive."""
        self._cuts.append(f'"port{sender}" . "port{receiver}"')

    def block_protocol(self, sender: int, receiver: int, protocol: str) -> None:
        """Like cut_one_way(), but only for "udp" or "tcp"."""
        self._losses.append(
            f'iifname "port{sender}" oifname "port{receiver}" ip protocol {protocol}')

    def block_port(self, sender: int, receiver: int, port: int) -> None:
        """Like cut_one_way(), but only for UDP and TCP from or to this port."""
        for end in "sport", "dport":
            self._losses.append(f'iifname "port{sender}" oifname "port{receiver}" '
                                f"ip protocol {{ tcp, udp }} th {end} {port}")

    def partition(self, *groups):
        """Silently, both ways, between hosts of different groups."""
        for receiver in range(self.count):
            mine = next(group for group in groups if receiver in group)
            for sender in range(self.count):
                if sender not in mine:
                    self.cut_one_way(sender, receiver)

    def lose_datagrams(self, percent):
        for host in range(self.count):
            self._arriving[host].append(
                f"iifname eth0 meta l4proto udp numgen random mod 100 < {percent}")

    def lose_packets(self, percent, senders=None, receivers=None):
        """The switch drops a share of the UDP and TCP packets. The default is all hosts."""
        def ports(hosts):
            return ", ".join(f'"port{host}"' for host in hosts or range(self.count))

        self._losses.append(f"iifname {{ {ports(senders)} }} oifname {{ {ports(receivers)} }} "
                            f"numgen random mod 100 < {percent}")

    def drop_all(self, host, arriving):
        """Silently: all that comes in, or all that goes out."""
        if arriving:
            self._arriving[host].append("iifname eth0 meta l4proto { tcp, udp }")
        else:
            # Dropped on its way out it would fail at the sender: so it is lost at all others.
            for other in range(self.count):
                if other != host:
                    self.cut_one_way(host, other)

    def plug(self, host, into_switch):
        """At once, without apply(): the cable between the host and the switch."""
        state = "up" if into_switch else "down"
        self._run(self._holders[self.count].pid, ["ip", "link", "set", "dev", f"port{host}", state])

    def heal(self):
        self.clear()
        self.apply()

    def clear(self) -> None:
        """Removes all faults at the next apply()."""
        self._cuts.clear()
        self._losses.clear()
        for host in range(self.count):
            self._arriving[host].clear()

    def taken(self):
        """Packets that the faults have taken since the last heal, at all hosts together."""
        total = 0
        for host in self._applied:
            listing = json.loads(self._run(self._holders[host].pid, ["nft", "-j", "list",
                                                                     "ruleset"]))
            for item in listing["nftables"]:
                for expression in item.get("rule", {}).get("expr", []):
                    total += expression.get("counter", {}).get("packets", 0)
        return total
