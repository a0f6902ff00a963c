"""One real sottod, and the process that simulates the other members on loopback."""

import collections
import contextlib
import json
import os
import pathlib
import socket
import subprocess
import time
from typing import Any

from comparing import common
from discovering.cluster import ENVIRONMENT
from faulting.hosts import die_with_us
from scaling.cluster import FIRST_PORT, Cluster, Daemon, Figures, Programs

CLUSTER = "bench"
NODE = "real"
JOIN_LIMIT_S = 120


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


class Simulated(Cluster):
    """`members` counts the simulated ones. The processes end with `stack`."""

    def __init__(self, programs: Programs, directory: pathlib.Path, members: int,
                 stack: contextlib.ExitStack) -> None:
        super().__init__(programs, directory, members + 1)
        self._stack, self._home = stack, directory / NODE
        self._socket = str(self._home / "run" / "admin.sock")
        self.sotto("certs", "ca", "create", "--cluster", CLUSTER, "--dir", "ca")
        self.sotto("certs", "issue", NODE, "--dir", "ca")
        self.sotto("keys", "generate", "--cluster", CLUSTER, "--to", "cluster.key")
        self._crowd = self._spawn([programs.crowd, CLUSTER, str(members), "ca/ca.crt", "ca/ca.key",
                                   "cluster.key"], subprocess.PIPE)
        self._configure(self._read_report()["contact"])
        self._started_ns = time.monotonic_ns()
        self._node = self._spawn([programs.sottod, "--config", f"{self._home}/sottod.toml"], None)

    def _configure(self, contact: str) -> None:
        (pki := self._home / "pki").mkdir(0o700, parents=True)
        for source, target in (("ca.crt", "ca.crt"), (f"{NODE}.crt", "node.crt"),
                               (f"{NODE}.key", "node.key")):
            os.link(self.directory / "ca" / source, pki / target)
        self.sotto("config", "init", "--cluster", CLUSTER, "--name", NODE, "--create-store",
                   "--bind", f"127.0.0.1:{_free_port()}", "--join", contact,
                   "--state-dir", str(self._home / "state"), "--socket", self._socket)
        self.sotto("keys", "import", "--from", "cluster.key")

    def _log(self, program: str) -> pathlib.Path:
        return self.directory / f"{os.path.basename(program)}.log"

    def _spawn(self, command: list[str], pipe: int | None) -> "subprocess.Popen[bytes]":
        with self._log(command[0]).open("wb") as log:
            process = self._stack.enter_context(subprocess.Popen(
                command, bufsize=0, stdin=pipe or subprocess.DEVNULL, stdout=pipe or log,
                stderr=log, cwd=self.directory, env=ENVIRONMENT, preexec_fn=die_with_us))
        self._stack.callback(process.kill)
        return process

    def _exited(self, program: str) -> common.Trouble:
        tail = self._log(program).read_text(errors="replace")[-1500:]
        return common.Trouble(f"{program} exited:\n{tail}")

    def _read_report(self) -> dict[str, Any]:
        assert self._crowd.stdout
        if not (line := self._crowd.stdout.readline()):
            raise self._exited(self.programs.crowd)
        return dict(json.loads(line))

    def _ask(self, command: str) -> dict[str, Any]:
        """crowd/main.cc lists the commands."""
        assert self._crowd.stdin
        with contextlib.suppress(BrokenPipeError):
            self._crowd.stdin.write(f"{command}\n".encode())
        return self._read_report()

    def name(self, member: int) -> str:
        return f"member-{member - 1:05}" if member else NODE

    def join(self) -> Figures:
        while self.daemons() and not (now := self.counters())["joined_ns"]:
            if time.monotonic_ns() - self._started_ns > JOIN_LIMIT_S * 1e9:
                raise common.Trouble(f"the node lacks members or services after {JOIN_LIMIT_S} s")
            time.sleep(0.02)
        cpu_s = common.cpu_seconds(self._node.pid)
        self.daemons()[0].offer(FIRST_PORT)
        return {"join_s": (now["joined_ns"] - self._started_ns) / 1e9, "join_cpu_s": cpu_s,
                "join_bytes": now["bytes_to_node"]}

    def daemons(self) -> list[Daemon]:
        if self._node.poll() is not None:
            raise self._exited(self.programs.sottod)
        return [Daemon(NODE, self._node.pid, self._socket)]

    def counters(self) -> Figures:
        return {name: value for name, value in self._ask("report").items() if name != "contact"}

    def credentials(self) -> collections.Counter[str]:
        users = super().credentials()
        report = self._ask("verify")
        users.update(report["keys"] | report["cas"])
        return users

    def lose(self, percent: int) -> None:
        self._ask(f"loss {percent}")

    def _apply(self, kind: str, member: int) -> None:
        self._ask(f"{kind} {self.name(member)}")
