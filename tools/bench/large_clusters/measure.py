"""The steps of a run, and the checks after each step."""

import contextlib
import json
import statistics
import time
from collections.abc import Callable, Iterator, Mapping

from comparing.common import Trouble, cpu_seconds
from large_clusters.cluster import Cluster, Daemon, Figures
from waiting import Failure, holds_within

LOSS_PERCENT = 5
CHURN_ROUNDS_MAX = 4
SETTLE_LIMIT_S = 120
CA_LIMIT_S = 2 * 3600


def difference(listed: Mapping[str, object], wanted: Mapping[str, object]) -> str:
    """Empty if they are equal."""
    wrong = sorted(name for name in {*listed, *wanted} if listed.get(name) != wanted.get(name))
    if not wrong:
        return ""
    return (f"{wrong[0]} is {listed.get(wrong[0], 'missing')}, but should be "
            f"{wanted.get(wrong[0], 'missing')} ({len(wrong)} wrong)")


class Scenario:
    """Each step adds to `figures`, and raises Trouble after a wrong result."""

    def __init__(self, cluster: Cluster, say: Callable[[str], None],
                 settle_limit_s: float = SETTLE_LIMIT_S) -> None:
        self._cluster, self._say, self._settle_limit_s = cluster, say, settle_limit_s
        self.figures: Figures = {}

    @contextlib.contextmanager
    def measure(self, step: str) -> Iterator[None]:
        """Records the growth of each counter, also per second. CPU time is the daemons' mean."""
        def cpu() -> dict[int, float]:
            return {daemon.pid: cpu_seconds(daemon.pid) for daemon in self._cluster.daemons()}

        self._say(step)
        before, cpu_before, began = self._cluster.counters(), cpu(), time.monotonic()
        yield
        spent = {"s": time.monotonic() - began,
                 "cpu_s": statistics.mean(now - cpu_before[pid] for pid, now in cpu().items()
                                          if pid in cpu_before)}
        spent |= {name: now - before[name] for name, now in self._cluster.counters().items()}
        for name, value in spent.items():
            self.figures |= {f"{step}_{name}": value, f"{step}_{name}_rate": value / spent["s"]}

    def _await(self, fault: Callable[[], str]) -> None:
        interval_s = 0.5 + len(self._cluster.states) / 5000
        if not holds_within(lambda: not fault(), self._settle_limit_s, interval_s):
            raise Trouble(f"after {self._settle_limit_s} s, {fault()}")

    def _list_fault(self, daemon: Daemon) -> str:
        wanted = self._cluster.states
        states = {member["name"]: member["state"] for member in daemon.call("members")}
        if found := difference(states, wanted):
            return f"{daemon.name} has a wrong member list: {found}"
        try:
            ports = {one["member"]: one["port"] for one in daemon.call("services")}
        except Failure as not_ready:
            return str(not_ready)
        found = difference(ports, {name: port for name, port in self._cluster.ports.items()
                                   if wanted[name] == "alive"})
        return found and f"{daemon.name} has a wrong service list: the port of {found}"

    def check_lists(self) -> None:
        for daemon in self._cluster.daemons():
            self._await(lambda: self._list_fault(daemon))
        if deaths := self._cluster.counters()["deaths"]:
            raise Trouble(f"a running member was declared dead ({deaths} reports)")

    def check_users(self, what: str, fingerprint: str) -> None:
        """The command has reported success, so this does not wait."""
        users, members = self._cluster.credentials()[fingerprint], len(self._cluster.states)
        if users != members:
            raise Trouble(f"{users} of {members} members use the new {what}")

    def _memory(self, field: str) -> list[int]:
        return [daemon.memory_bytes(field) for daemon in self._cluster.daemons()]

    def join(self) -> None:
        self._say("join")
        self.figures |= self._cluster.join()

    def idle(self, seconds: int) -> None:
        time.sleep(seconds / 3)  # gossip and file writes follow the join
        with self.measure("idle"):
            time.sleep(seconds)
        self.figures["idle_private"] = statistics.mean(self._memory("RssAnon"))

    def start_loss(self) -> None:
        self.check_lists()
        self._cluster.lose(LOSS_PERCENT)

    def _change_each_second(self, changes: list[tuple[str, int]]) -> None:
        for kind, member in changes:
            began = time.monotonic()
            self._cluster.change(kind, member)
            time.sleep(max(0, began + 1 - time.monotonic()))

    def churn(self, rounds: int) -> None:
        """In each round, one member joins, one crashes, one leaves and one changes its service."""
        members = len(self._cluster.states)
        # The joins come first, because a new member does not list those that are already down.
        changes = [("join", members + i) for i in range(rounds)]
        changes += zip(("crash", "leave", "move") * rounds, range(1, members))
        with self.measure("churn"):
            self._change_each_second(changes)
        self.check_lists()
        self._change_each_second([("restart", member) for kind, member in changes
                                  if kind in ("crash", "leave")])
        self.check_lists()

    def rotate_key(self) -> None:
        with self.measure("rotation"):
            output = self._cluster.sotto("-o", "json", "keys", "rotate")
        self.check_users("key", json.loads(output)["data"]["to"]["id"])
        self.check_lists()

    def replace_ca(self) -> None:
        before = self._cluster.daemons()[0].call("ca")
        if not before["has_key"]:
            self._cluster.sotto("issuer", "add", "--ca-dir", "ca")
        with self.measure("ca"):
            output = self._cluster.sotto("-o", "json", "--timeout", f"{CA_LIMIT_S}s", "ca",
                                         "rotate", limit_s=CA_LIMIT_S + 60)
        newest = json.loads(output)["data"]["cas"][0]
        if newest in before["cas"]:
            raise Trouble("the CA is unchanged after sotto ca rotate")
        self.check_users("CA", newest["fingerprint"])
        self.check_lists()

    def finish(self) -> Figures:
        def health_fault(daemon: Daemon) -> str:
            status = daemon.call("status")
            is_healthy = status["health"] == "healthy"
            return "" if is_healthy else f"{daemon.name} is {status['health']}: {status['notes']}"

        for daemon in self._cluster.daemons():
            self._await(lambda: health_fault(daemon))
        return self.figures | self._cluster.counters() | {"peak": max(self._memory("VmHWM"))}


def run(cluster: Cluster, kind: str, seconds: int, say: Callable[[str], None]) -> Figures:
    """`kind` is that of a part. `seconds` is the length of the idle period."""
    scenario = Scenario(cluster, say)
    scenario.join()
    if kind != "ca":
        scenario.idle(seconds)
    scenario.start_loss()
    if kind != "ca":
        scenario.churn(min(CHURN_ROUNDS_MAX, len(cluster.states) // 5, seconds))
        scenario.rotate_key()
    if kind != "crowd":
        scenario.replace_ca()
    return scenario.finish()
