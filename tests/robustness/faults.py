"""Injects and heals faults. Each action takes the two machines of a schedule's step."""

# mypy: allow-untyped-calls

import contextlib
import itertools
import signal
import threading
from collections.abc import Callable

from deployment import DATABASE, MAX_MACHINES, Deployment
from history import EVERY_MACHINE, LARGE_KEY, Block, Period, State, Traffic
from local_cluster import GOSSIP_PORT
from machine import Machine

_MAX_FAULTS = 3
_LOSS_PERCENT = 10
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
        elif (any(block.until > recently for block in history.all(Block))
              or any(period.state in (State.DOWN, State.CLOCK_BEHIND) for period in own)):
            member.enter(State.KEY_WITHHELD)


class Faults:
    """Only the thread that runs the schedule may call it."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment, self._history = deployment, deployment.history
        self._active: list[tuple[Callable[[], object], tuple[Period | Block, ...]]] = []
        self._blocks: list[tuple[Links, Traffic]] = []
        if deployment.database and "kek" not in deployment.features:
            deployment.repeat(lambda: _mark_missed_keys(deployment), 1)

    def on_heal(self, undo: Callable[[], object], *periods: Period | Block) -> None:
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

    def power_off(self, machine: Machine, _: Machine) -> None:
        machine.power_off()
        self.on_heal(machine.start)

    def fail_check(self, machine: Machine, _: Machine) -> None:
        machine.fail_check()
        self.on_heal(machine.start)

    def drain(self, machine: Machine, _: Machine) -> None:
        machine.drain(True)
        self.on_heal(lambda: machine.drain(False))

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
            if number % 20 == 0 and machine.api("state", {"set": {LARGE_KEY: f"{number:08000}"}}):
                machine.note_document(is_large=True)

        self._deployment.repeat(send, 0.04, healed.is_set)
        self.on_heal(healed.set)

    # The network between the machines. They still reach the database.

    def isolate(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine))

    def partition(self, machine: Machine, other: Machine) -> None:
        self._block(_both_ways(machine, other))

    def no_udp(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), Traffic.UDP)

    def no_tcp(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), Traffic.TCP)

    def drop_incoming(self, machine: Machine, _: Machine) -> None:
        self._block(_reverse(_outgoing(machine)))

    def drop_outgoing(self, machine: Machine, _: Machine) -> None:
        self._block(_outgoing(machine))

    def cut_one_way(self, machine: Machine, other: Machine) -> None:
        self._block({(machine.number, other.number)})

    def block_gossip(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), Traffic.GOSSIP)

    def split_gossip(self, machine: Machine, other: Machine) -> None:
        self._block(_both_ways(machine, other), Traffic.GOSSIP)

    def lose_packets(self, machine: Machine, _: Machine) -> None:
        self._block(_both_ways(machine), Traffic.SOME)

    # The database

    def db_cut(self, machine: Machine, _: Machine) -> None:
        self._block({(machine.number, DATABASE)}, Traffic.TCP,
                    self._history.begin(machine.id, State.NO_DATABASE))

    def db_stop(self, *_: Machine) -> None:
        if (database := self._deployment.database) and database.is_running:
            self.on_heal(database.start, self._history.begin(EVERY_MACHINE, State.NO_DATABASE))
            database.crash()

    def _block(self, links: Links, traffic: Traffic = Traffic.ALL,
               period: Period | None = None) -> None:
        def unblock() -> None:
            self._blocks.remove((links, traffic))
            self._apply_blocks()

        named = {(f"h{sender}", f"h{receiver}") for sender, receiver in links}
        self.on_heal(unblock, period or self._history.add(
            Block(EVERY_MACHINE, self._history.now(), named, traffic)))
        self._blocks.append((links, traffic))
        self._apply_blocks()

    def _apply_blocks(self) -> None:
        network = self._deployment.network
        network.clear()
        for link, traffic in {(link, kind) for links, kind in self._blocks for link in links}:
            if traffic == Traffic.ALL:
                network.cut_one_way(*link)
            elif traffic == Traffic.GOSSIP:
                network.block_port(*link, GOSSIP_PORT)
            elif traffic == Traffic.SOME:
                network.lose_packets(_LOSS_PERCENT, link[:1], link[1:])
            else:
                network.block_protocol(*link, traffic.value)
        network.apply()
