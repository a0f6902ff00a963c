"""The base class of the tests that run other programs against sottod's service discovery."""

import os
import pathlib
import sys
import unittest

from examples import Installation

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
from local_cluster import Processes, free_port, temporary_directory  # noqa: E402
from service_cluster import DNS_PORT, ServiceCluster, get  # noqa: E402
from waiting import wait_for  # noqa: E402

ALL = [0, 1, 2]
FAST_CHECK = ("--http", "/", "--interval", "500ms", "--check-timeout", "5s", "--rise", "1")


def read(path: str) -> str:
    return pathlib.Path(path).read_text() if os.path.exists(path) else ""


class DiscoveryCase(unittest.TestCase):
    cluster: ServiceCluster
    host: str  # the address of n1

    def setUp(self) -> None:
        self.folder = self.enterContext(temporary_directory())
        self.others = self.enterContext(Processes(self.folder))
        self.spawn, self.log = self.others.spawn, self.others.log

    def wait_for_log(self, name: str, text: str, count: int = 1) -> None:
        wait_for(f"{name} prints {text!r}", lambda: self.log(name).count(text) >= count,
                 details=lambda: self.log(name))

    def start_balancer(self, name: str) -> int:
        """Starts an example on n1, and returns its port once it answers."""
        port = free_port(self.host)
        place = Installation(f"{self.folder}/{name}", f"{self.host}:{port}",
                             f"{self.host}:{DNS_PORT}")
        if name == "haproxy-dns":
            self.spawn(name, place.haproxy(place.example("haproxy-dns.cfg")))
        else:
            words, environment = place.unit(name, "true")
            once = self.spawn("once", self.cluster.cli(0, *words),
                              {**environment, "SOTTO_ONCE": "1"})
            self.assertEqual(once.wait(60), 0, self.log("once"))
            process = self.spawn(name, getattr(place, name)())
            reload_signal = "HUP" if name == "nginx" else "USR2"
            words, _ = place.unit(name, f"kill -{reload_signal} {process.pid}")
            self.spawn(f"render-{name}", self.cluster.cli(0, *words), environment)
        wait_for(f"{name} answers", lambda: get(f"http://{self.host}:{port}/")[0] == 200)
        return port
