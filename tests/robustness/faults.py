"""Injects and heals faults. Each action takes the two machines of a schedule's step."""

# mypy: allow-untyped-calls

import contextlib
import itertools
import signal
import threading
from collections.abc import Callable

from deployment import MAX_MACHINES, OUTSIDE, Deployment
from history import EVERY_MACHINE, Period, State
from machine import Machine

_MAX_FAULTS = 3
_CLOCK_JUMPS_S = (20, 300, 3600, 7200, 2 * 86400)

Links = set[tuple[int, int]]  # senders and receivers


def _outgoing(*side: Machine) -> Links:
    inside = {machine.number for machine in side}
    return set(itertools.product(inside, set(range(MAX_MACHINES)) - inside))


def _reverse(links: Links) -> Links:
    return {(receiver, sender) for sender, receiver in links}


def _both_ways(*side: Machine) -> Links:
    return _outgoing(*side) | _reverse(_outgoing(*side))


def _generation(machine: Machine) -> int:
    """The generation of the active key, or 0 if the daemon does not answer."""
    return int((machine.api("status").get("key") or {}).get("generation", 0))


def _mark_missed_keys(deployment: Deployment) -> None:
    """Without a KEK, a member that has missed a key change needs the database to catch up.

    Only a network fault, or its own downtime or wrong clock, explains that it missed the change.
    """
    history, members = deployment.history, list(deployment.members)
    recently = history.now() - 5 * history.patience
    periods = [period for period in history.all(Period) if period.until > recently]
    for member in members:
        own = [period for period in periods if period.machine in (member.id, EVERY_MACHINE)]
        is_offline = any(one.state == State.NO_DATABASE and not one.has_ended() for one in own)
        if not is_offline or not 0 < _generation(member) < max(map(_generation, members)):
            member.leave(State.KEY_WITHHELD)
        elif (any(period.state == State.CUT_OFF for period in periods)
              or any(period.state in (State.DOWN, State.CLOCK_BEHIND) for period in own)):
            member.enter(State.KEY_WITHHELD)


class Faults:
    """Only the thread that runs the schedule may call it."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment, self._history = deployment, deployment.history
        self._active: list[tuple[Callable[[], object], tuple[Period, ...]]] = []
        self._blocks: list[tuple[Links, str]] = []
        if deployment.database and "kek" not in deployment.features:
            deployment.repeat(lambda: _mark_missed_keys(deployment), 1)

    def on_heal(self, undo: Callable[[], object], *periods: Period) -> None:
        self._active.append((undo, periods))

    def inject(self, action: str, machine: Machine, other: Machine) -> None:
        while len(self._active) >= _MAX_FAULTS:
            self.heal()
        getattr(self, action)(machine, other)

    def heal(self, *_: Machine) -> None:
        if self._active:
            undo, periods = self._active.pop(0)
            undo()
            self._history.end(*periods)

    def heal_all(self) -> None:
        while self._active:
            self.heal()

    # Processes, disks and clocks

    def kill(self, machine: Machine, _: Machine) -> None:
        machine.stop(signal.SIGKILL)
        self.on_heal(machine.start)

    def terminate(self, machine: Machine, _: Machine) -> None:
        machine.stop(signal.SIGTERM)
        self.on_heal(machine.start)

    def restart(self, machine: Machine, _: Machine) -> None:
        machine.restart()

    def freeze(self, machine: Machine, _: Machine) -> None:
        machine.freeze(True)
        self.on_heal(lambda: machine.freeze(False))

    def fill_disk(self, machine: Machine, _: Machine) -> None:
        if machine.set_up_command and not machine.filler.exists():
            self.on_heal(machine.filler.unlink, self._history.begin(machine.id, State.DISK_FULL))
            with contextlib.suppress(OSError):
                machine.filler.write_bytes(bytes(16 << 20))

    def clock_ahead(self, machine: Machine, other: Machine) -> None:
        """The position of `other` selects the size of the jump."""
        self.on_heal(lambda: machine.set_clock(0))
        machine.set_clock(_CLOCK_JUMPS_S[self._deployment.members.index(other)])

    def clock_behind(self, machine: Machine, other: Machine) -> None:
        self.on_heal(lambda: machine.set_clock(0),
                     self._history.begin(machine.id, State.CLOCK_BEHIND))
        machine.set_clock(-_CLOCK_JUMPS_S[self._deployment.members.index(other)])

    def busy(self, machine: Machine, _: Machine) -> None:
        """An application uses up the budget for user events, and rewrites a large state value."""
        counter, healed = itertools.count(), threading.Event()

        def send() -> None:
            number = next(counter)
            machine.api("event", {"name": "busy", "payload": f"{number:0200}"})
            if number % 20 == 0:
                machine.api("state", {"set": {"busy": f"{number:08000}"}})

        self._deployment.repeat(send, 0.04, healed.is_set)
        self.on_heal(healed.set)

    # The network between the machines. They still reach the database.

    def isolate(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), machine)

    def partition(self, machine: Machine, other: Machine) -> None:
        self._block(_both_ways(machine, other), machine, other)

    def no_udp(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), machine, protocol="udp")

    def no_tcp(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), machine, protocol="tcp")

    def drop_incoming(self, machine: Machine, _: Machine) -> None:
        self._block(_reverse(_outgoing(machine)), machine)

    def drop_outgoing(self, machine: Machine, _: Machine) -> None:
        self._block(_outgoing(machine), machine)

    def cut_one_way(self, machine: Machine, other: Machine) -> None:
        self._block({(machine.number, other.number)}, machine)

    # The database

    def db_cut(self, machine: Machine, _: Machine) -> None:
        self._block({(machine.number, OUTSIDE)}, machine, protocol="tcp", state=State.NO_DATABASE)

    def db_stop(self, *_: Machine) -> None:
        if (database := self._deployment.database) and database.is_running:
            self.on_heal(database.start, self._history.begin(EVERY_MACHINE, State.NO_DATABASE))
            database.crash()

    def _block(self, links: Links, *affected: Machine, protocol: str = "",
               state: State = State.CUT_OFF) -> None:
        """Each link must have an end in `affected`, so all other machines stay connected."""
        def unblock() -> None:
            self._blocks.remove((links, protocol))
            self._apply_blocks()

        self.on_heal(unblock, *(self._history.begin(machine.id, state) for machine in affected))
        self._blocks.append((links, protocol))
        self._apply_blocks()

    def _apply_blocks(self) -> None:
        network = self._deployment.network
        network.clear()
        for link, protocol in {(link, kind) for links, kind in self._blocks for link in links}:
            if protocol:
                network.block_protocol(*link, protocol)
            else:
                network.cut_one_way(*link)
        network.apply()
