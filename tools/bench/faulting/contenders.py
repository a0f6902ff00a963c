"""The daemons that the benchmarks compare: sottod and serf, and two variants with other timers."""

# mypy: allow-untyped-calls

import os
import pathlib
import signal
from collections.abc import Callable

from comparing import programs
from comparing.plan import TOLERANCE_S, TOLERANT, TUNED
from faulting.clusters import Cluster, Serf, Sotto


class TolerantSotto(Sotto):
    def argv(self, node: int) -> list[str]:
        return [*super().argv(node), "--set", f"gossip.outage_tolerance={TOLERANCE_S}s"]


class TunedMemberlist(Cluster):
    """Nodes of tools/bench/memberlist/agent."""

    title = "memberlist"
    program = ""

    def prepare(self) -> None:
        pathlib.Path(self.folder, "key").write_bytes(os.urandom(32))

    def argv(self, node: int) -> list[str]:
        address = self.addresses[node]
        return [self.program, f"{self.folder}/key", self.names[node], address,
                *(other for other in self.addresses[:self.contacts] if other != address)]

    def rejoin(self, node: int) -> None:
        if len(self.alive_at(self.names[node])) > 1:  # a starting process has no handler yet
            os.kill(self.pid(node), signal.SIGHUP)

    def parse(self, line: str) -> tuple[str, str] | None:
        kind, _, member = line.strip().partition(" ")
        return (kind, member) if kind in ("alive", "dead") else None


Contender = Sotto | Serf | TunedMemberlist
KINDS: dict[str, type[Contender]] = {"sotto": Sotto, TOLERANT: TolerantSotto, "serf": Serf,
                                     TUNED: TunedMemberlist}


def provide(name: str, directory: str | None, say: Callable[[str], None]) -> programs.Program:
    """Finds, builds or fetches a daemon, and makes its cluster class use it."""
    if name == "serf":
        program = programs.serf(say)
        Serf.program = program.path
    elif name == TUNED:
        program = programs.memberlist(say, "agent/main.go")
        TunedMemberlist.program = program.path
    else:
        Sotto.programs = programs.daemon(directory)
        program = programs.sotto(Sotto.programs[0])
    return program._replace(name=name)
