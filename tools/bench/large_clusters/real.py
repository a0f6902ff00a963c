"""Real daemons, each in its own network namespace. They join with a token. Needs root."""

# mypy: allow-untyped-calls

import contextlib
import os
import pathlib
import signal
import time
from collections.abc import Iterable

from comparing import common
from faulting.clusters import Sotto
from host_network import HostNetwork
from large_clusters.cluster import FIRST_PORT, Cluster, Daemon, Figures, Programs
from waiting import holds_within

DAEMONS_MAX = 250
SPARE_HOSTS = 4  # for later joins; the network has 254 addresses
START_LIMIT_S = 120
BATCH = 10  # daemons that start together
# Above this, a daemon waits longer for a core than the profile lan waits for an ack.
LAN_DAEMONS_PER_CORE = 50
# Every daemon works on each false suspicion. On shared cores, late acks then cause new suspicions.
SLOW_TIMERS = ("--set", "gossip.profile=wan", "--set", "gossip.probe_interval=20s",
               "--set", "gossip.probe_timeout=12s")
QUIET_SHARE = 0.3  # of the cores


class Real(Cluster):
    """The processes and the namespaces end with `stack`."""

    def __init__(self, programs: Programs, directory: pathlib.Path, members: int,
                 stack: contextlib.ExitStack) -> None:
        super().__init__(programs, directory, members)
        hosts = members + SPARE_HOSTS
        self._network = stack.enter_context(contextlib.closing(HostNetwork(hosts)))
        self._network.use_static_arp()
        self._nodes = stack.enter_context(contextlib.closing(Sotto(
            str(directory), [HostNetwork.ip(host) for host in range(hosts)],
            self._command)))
        self._nodes.programs = programs[:2]
        self._cores = len(os.sched_getaffinity(0))
        self._timers = SLOW_TIMERS if members > LAN_DAEMONS_PER_CORE * self._cores else ()
        self._token = ""
        self._stopped_at: dict[str, float] = {}
        self._restarted_at: dict[str, float] = {}

    def name(self, member: int) -> str:
        return f"n{member + 1}"

    def _command(self, member: int, argv: list[str]) -> list[str]:
        """Member 0 serves all the others, so it needs more than an equal share of the cores."""
        return ["nice", "-n", "-15" if member == 0 else "0",
                *self._network.command(member, argv), *self._timers]

    def _daemon(self, member: int) -> Daemon:
        name, pid = self.name(member), self._nodes.pid(member)
        if os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            raise common.Trouble(f"{name} has exited")
        return Daemon(name, pid, f"{self.directory}/{name}/admin.sock")

    def _start(self, members: range) -> None:
        def answers(member: int) -> bool:
            with contextlib.suppress(OSError):
                return bool(self._daemon(member).call("version"))
            return False

        for member in members:
            self._nodes.start_node(member)
        for member in members:
            if not holds_within(lambda: answers(member), START_LIMIT_S):
                raise common.Trouble(f"{self.name(member)} did not start within {START_LIMIT_S} s")

    def _enroll(self, member: int) -> None:
        fixture = self._nodes.fixture
        fixture.host(member).prefix = self._network.command(member, [])
        if member:
            fixture.join(member, self._token, start=False)
        else:
            fixture.init(member, start=False)

    def _start_new(self, members: range) -> None:
        self._start(members)
        for member in members:
            self._daemon(member).offer(FIRST_PORT)

    def _await_quiet(self, members: Iterable[int]) -> None:
        """Waits until the gossip about the last change no longer keeps the shared cores busy."""
        pids = [self._nodes.pid(member) for member in members]

        def is_quiet() -> bool:
            began, before = time.monotonic(), sum(map(common.cpu_seconds, pids))
            time.sleep(0.4)
            cores = (sum(map(common.cpu_seconds, pids)) - before) / (time.monotonic() - began)
            return cores < QUIET_SHARE * self._cores

        if not holds_within(is_quiet, START_LIMIT_S):
            raise common.Trouble(f"{len(pids)} daemons are still busy after {START_LIMIT_S} s")

    def join(self) -> Figures:
        began = time.monotonic()
        self._enroll(0)
        self._start_new(range(1))
        self._token = self._nodes.fixture.invite(0, "--hosts", str(self._network.count),
                                                 "--valid", "1d")
        names = list(self.states)
        for member in range(1, len(names)):
            self._enroll(member)
        # All daemons share this machine's cores, so each batch waits for the one before it.
        for first in range(1, len(names), BATCH):
            running = names[:first + BATCH]
            self._start_new(range(first, len(running)))
            if not holds_within(lambda: self._nodes.all_see(running), START_LIMIT_S, 0.2):
                raise common.Trouble(f"{len(running)} daemons disagree after {START_LIMIT_S} s")
            self._await_quiet(range(len(running)))
        cpu_s = sum(common.cpu_seconds(daemon.pid) for daemon in self.daemons())
        return {"join_s": time.monotonic() - began, "join_cpu_s": cpu_s / len(self.states)}

    def daemons(self) -> list[Daemon]:
        return [self._daemon(member) for member, state in enumerate(self.states.values())
                if state == "alive"]

    def _was_running(self, name: str, at: float) -> bool:
        """A daemon that starts can still hear old news, so a restart counts only after 30 s."""
        if name not in self._stopped_at or at < self._stopped_at[name]:
            return True
        return name in self._restarted_at and at > self._restarted_at[name] + 30

    def counters(self) -> Figures:
        events = self._nodes.events()
        return {"deaths": sum(event.kind == "dead" and self._was_running(event.member, event.at)
                              for event in events),
                "suspicions": sum(event.kind == "refuted" for event in events)}

    def lose(self, percent: int) -> None:
        self._network.lose_datagrams(percent)
        self._network.apply()

    def _apply(self, kind: str, member: int) -> None:
        name = self.name(member)
        if kind == "join":
            self._enroll(member)
            self._start_new(range(member, member + 1))
        elif kind == "move":
            self._daemon(member).offer(self.ports[name])
        elif kind == "restart":
            self._nodes.kill(member)  # collects the exit status
            self._start(range(member, member + 1))
            self._restarted_at[name] = time.monotonic()
        else:
            self._stopped_at[name] = time.monotonic()
            os.kill(self._nodes.pid(member), signal.SIGKILL if kind == "crash" else signal.SIGTERM)
        self._await_quiet(index for index, state in enumerate(self.states.values())
                          if state == "alive")
