"""Creates a cluster with the commands that the package prints: `sotto init` and `sotto join`."""

import re

from debian_host import Debian, Failure
from waiting import wait_for


class Founding:
    """The package's own node on a host without systemd, and two nodes in separate directories."""

    AUTHORITY = "/var/lib/sotto/authority"
    OTHERS = {"gw-2": "10.0.3.12", "gw-3": "10.0.3.13"}

    def __init__(self, host: Debian, advice: str) -> None:
        self.host = host
        for line in ("sotto init NAME ", "sotto join TOKEN "):
            if f"\n  {line}" not in advice:
                raise Failure(f"the installation does not say {line}:\n{advice}")
        # Adds addresses that look reachable from other hosts, although no other host connects.
        addresses = " ".join(f"&& ip address add {address}/24 dev lo"
                             for address in ("10.0.3.11", *self.OTHERS.values()))
        host.run(f"true {addresses} && ip route add default dev lo src 10.0.3.11")
        told = host.run("sotto init edge")
        join = re.search(r"^ *(sotto join sotto1-\S+)$", told, re.M)
        if join is None:
            raise Failure(f"sotto init prints no line for others:\n{told}")
        for name, address in self.OTHERS.items():
            host.run(f"{join[1]} --dir /srv/{name} --name {name} --bind {address}:7950")
        host.run("sotto wait --members 3 --views-agree --key-agreed --timeout 60s")
        daemons = self.daemons()
        if sorted(daemons.values()) != ["root", "root", "sotto"]:
            raise Failure(f"the package's node runs as sotto, the others as root, not {daemons}")
        host.run(f"kill {' '.join(pid for pid, user in daemons.items() if user == 'root')}")
        wait_for("the others end", lambda: len(self.daemons()) == 1)
        host.run("rm -r ~root/edge.recovery /srv/gw-2 /srv/gw-3")

    def daemons(self) -> dict[str, str]:
        """Maps the pid of each running sottod to its user."""
        told = self.host.run("for pid in $(pidof sottod); do"
                             " stat -c '%n %U' /proc/$pid 2>/dev/null || true; done")  # it exited
        return {path.removeprefix("/proc/"): user
                for path, user in (line.split() for line in told.splitlines())}
