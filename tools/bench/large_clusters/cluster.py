"""What the scenario needs from a cluster, whether its members are real or simulated."""

import abc
import collections
import pathlib
from typing import Any, NamedTuple

from comparing import common
from local_cluster import ENVIRONMENT, call_api

FIRST_PORT = 1024  # of each member's service
Figures = dict[str, float]


class Programs(NamedTuple):
    sottod: str
    sotto: str
    crowd: str


class Daemon(NamedTuple):
    """A running sottod."""

    name: str
    pid: int
    socket_path: str

    def call(self, route: str, body: object = None) -> Any:
        return call_api(self.socket_path, route, body)

    def offer(self, port: int) -> None:
        self.call("services", {"name": "web", "port": port})

    def memory_bytes(self, field: str) -> int:
        """A field of /proc/PID/status."""
        lines = pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) * 1024 for line in lines if line.startswith(f"{field}:"))

    def written_bytes(self) -> int:
        """So far, including the log. What the daemon sends on sockets does not count."""
        lines = pathlib.Path(f"/proc/{self.pid}/io").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("wchar:"))


class Cluster(abc.ABC):
    """Member 0 is a real daemon, and takes the operator's commands.

    `states` and `ports` are what every daemon must list. Methods raise Trouble, Failure or
    OSError.
    """

    def __init__(self, programs: Programs, directory: pathlib.Path, members: int) -> None:
        self.programs, self.directory = programs, directory
        self.states = {self.name(member): "alive" for member in range(members)}
        self.ports = dict.fromkeys(self.states, FIRST_PORT)

    def sotto(self, *arguments: str, limit_s: float = 600) -> str:
        config = self.directory / self.name(0) / "sottod.toml"
        return common.run([self.programs.sotto, "--config", str(config), *arguments], limit_s,
                          cwd=self.directory, env=ENVIRONMENT, input="")

    def change(self, kind: str, member: int) -> None:
        """`kind` is crash, leave, restart, join or move. A move changes the service's port."""
        name = self.name(member)
        self.states[name] = {"crash": "dead", "leave": "left"}.get(kind, "alive")
        self.ports[name] = self.ports.get(name, FIRST_PORT) + (kind == "move")
        self._apply(kind, member)

    def credentials(self) -> collections.Counter[str]:
        """How many members encrypt with each key, and how many use and trust only each CA."""
        users: collections.Counter[str] = collections.Counter()
        for daemon in self.daemons():
            users[daemon.call("status")["key"]["id"]] += 1
            status = daemon.call("ca")
            if len(status["cas"]) == 1:
                users.update(host["ca"] for host in status["hosts"] if host["name"] == daemon.name)
        return users

    @abc.abstractmethod
    def name(self, member: int) -> str:
        """The name of a present or future member."""

    @abc.abstractmethod
    def join(self) -> Figures:
        """Starts the daemons, each with its service."""

    @abc.abstractmethod
    def daemons(self) -> list[Daemon]:
        """Those that should run, member 0 first. Fails if one has exited."""

    @abc.abstractmethod
    def counters(self) -> Figures:
        """Totals so far. `deaths` and `suspicions` count only false ones."""

    @abc.abstractmethod
    def lose(self, percent: int) -> None:
        """Drops this share of the datagrams from now on."""

    @abc.abstractmethod
    def _apply(self, kind: str, member: int) -> None:
        """Carries out a change."""
