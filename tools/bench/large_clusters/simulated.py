"""One real sottod, and the process that simulates the other members on loopback."""

import collections
import contextlib
import json
import pathlib
import subprocess
import time
from collections.abc import Sequence
from typing import Any

import local_cluster
from comparing import common
from large_clusters.cluster import FIRST_PORT, Cluster, Daemon, Figures, Programs
from waiting import wait_for

CLUSTER = "bench"
JOIN_LIMIT_S = 120


class Simulated(Cluster):
    """`members` counts the simulated ones. The processes end with `stack`.

    `node` names the real daemon, and `flags` go to its `sotto config init`.
    """

    def __init__(self, programs: Programs, directory: pathlib.Path, members: int,
                 stack: contextlib.ExitStack, node: str = "real", flags: Sequence[str] = ()
                 ) -> None:
        self._node = node
        super().__init__(programs, directory, members + 1)
        self._fixture = fixture = local_cluster.Cluster(
            str(directory), local_cluster.Programs(*programs[:2]), name=CLUSTER)
        fixture.create_secrets(self._node)
        self._crowd = stack.enter_context(fixture.spawn(
            "crowd",
            [programs.crowd, CLUSTER, str(members), "ca/ca.crt", "ca/ca.key", "cluster.key"],
            bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=directory))
        stack.callback(fixture.close)
        contact = self._read_report()["contact"]
        fixture.host(self._node).port = local_cluster.free_port()
        fixture.create(self._node, "--join", contact, *flags)
        self._started_ns = time.monotonic_ns()
        fixture.launch(self._node)

    def _read_report(self) -> dict[str, Any]:
        assert self._crowd.stdout
        if not (line := self._crowd.stdout.readline()):
            raise common.Trouble(f"crowd exited:\n{self._fixture.log('crowd')[-1500:]}")
        return dict(json.loads(line))

    def _ask(self, command: str) -> dict[str, Any]:
        """crowd/main.cc lists the commands."""
        assert self._crowd.stdin
        with contextlib.suppress(BrokenPipeError):
            self._crowd.stdin.write(f"{command}\n".encode())
        return self._read_report()

    def name(self, member: int) -> str:
        return f"member-{member - 1:05}" if member else self._node

    def join(self) -> Figures:
        def counters_after_join() -> Figures:
            self._fixture.check_running(self._node)
            counters = self.counters()
            return counters if counters["joined_ns"] else {}

        now = wait_for("the node has all members and services", counters_after_join, JOIN_LIMIT_S,
                       interval_s=0.02)
        cpu_s = common.cpu_seconds(self._fixture.pid(self._node))
        self.daemons()[0].offer(FIRST_PORT)
        return {"join_s": (now["joined_ns"] - self._started_ns) / 1e9, "join_cpu_s": cpu_s,
                "join_bytes": now["bytes_to_node"]}

    def daemons(self) -> list[Daemon]:
        self._fixture.check_running(self._node)
        return [Daemon(self._node, self._fixture.pid(self._node),
                       self._fixture.socket_path(self._node))]

    def counters(self) -> Figures:
        report = {name: value for name, value in self._ask("report").items() if name != "contact"}
        return report | {"written": self.daemons()[0].written_bytes()}

    def credentials(self) -> collections.Counter[str]:
        users = super().credentials()
        report = self._ask("verify")
        users.update(report["keys"] | report["cas"])
        return users

    def lose(self, percent: int) -> None:
        self._ask(f"loss {percent}")

    def _apply(self, kind: str, member: int) -> None:
        self._ask(f"{kind} {self.name(member)}")
