"""The invariants. They read only the history, so a test can plant a fault for each.

An invariant lists its exemptions as a state and a number of seconds. A violation is excused if one
of its machines was in that state. The exemption expires that many seconds after the state ends.
"""

import collections
import itertools
import os
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from typing import NamedTuple

from history import (EVERY_MACHINE, FORBIDDEN_LOCK, TOPIC, AccessRemoval, AddressProbe, Claim,
                     Command, EvictionConfirmed, Exit, Frame, History, Lease, Lookup, ManualStep,
                     Period, Published, Record, SanitizerReport, Snapshot, State, StateRead, Usage,
                     VoterChange)
from schedule import HOSTS

Exemptions = Mapping[State, float]


class Violation(NamedTuple):
    machines: Sequence[str]
    at: float
    until: float
    text: str

    def __str__(self) -> str:
        return f"{self.machines[0]} {self.text}"

    @classmethod
    def of(cls, record: Record, text: str) -> "Violation":
        return cls([record.machine], record.at, record.at, text)


Invariant = Callable[[History], Iterator[Violation]]
INVARIANTS: dict[Invariant, Exemptions] = {}


def invariant(exemptions: Exemptions) -> Callable[[Invariant], Invariant]:
    def register(function: Invariant) -> Invariant:
        INVARIANTS[function] = exemptions
        return function

    return register


class _Exempt:
    """The times in which each machine is exempt."""

    def __init__(self, history: History, exemptions: Exemptions) -> None:
        self._times = [
            (period.machine, period.at, period.until + exemptions[period.state] * history.patience)
            for period in history.all(Period) if period.state in exemptions]

    def covers(self, machine: str, at: float, until: float) -> bool:
        return any(name in (machine, EVERY_MACHINE) and start <= until and at <= end
                   for name, start, end in self._times)


def check(history: History) -> dict[str, list[Violation]]:
    """The violations that have no exemption, by invariant."""
    found = collections.defaultdict(list)
    for function, exemptions in INVARIANTS.items():
        exempt = _Exempt(history, exemptions)
        for violation in function(history):
            if not any(exempt.covers(machine, violation.at, violation.until)
                       for machine in violation.machines):
                found[function.__name__].append(violation)
    return dict(found)


# Processes

@invariant({})
def nothing_crashes_or_hangs(history: History) -> Iterator[Violation]:
    for end in history.all(Exit):
        # A daemon exits 1 if no member confirms that it leaves.
        expected = () if end.signal is None else (0, 1, -end.signal)
        if end.code not in (os.EX_TEMPFAIL, os.EX_CONFIG, *expected):
            yield Violation.of(end, f"sottod ended with {end.code}; signal sent: {end.signal}")
    for command in history.all(Command):
        if command.exit_code < 0 or command.exit_code == 2:  # 2 is a usage error of this test
            yield Violation.of(command, f"`{command.words}` ended with {command.exit_code}")


@invariant({State.DISK_FULL: 5, State.NO_DATABASE: 30, State.CLOCK_BEHIND: 5, State.EVICTED: 0,
            State.REMOVAL_LOST: 5})
def daemons_start(history: History) -> Iterator[Violation]:
    for end in history.all(Exit):
        if end.code == os.EX_TEMPFAIL:
            yield Violation.of(end, "sottod exited with a temporary error")


@invariant({State.DISK_FULL: 5, State.CLOCK_BEHIND: 5, State.EVICTED: 0, State.RETURNING: 0,
            State.OLD_RELEASE: 0})
def daemons_start_from_the_key_cache(history: History) -> Iterator[Violation]:
    """The state of the database does not excuse a machine that has the withheld key."""
    cached = _Exempt(history, {State.KEY_CACHED: 0})
    return (violation for violation in daemons_start(history)
            if cached.covers(violation.machines[0], violation.at, violation.until))


@invariant({State.EVICTED: 0, State.OLD_RELEASE: 0})  # 0.3.0 gives up on a full disk
def daemons_never_give_up(history: History) -> Iterator[Violation]:
    for end in history.all(Exit):
        if end.code == os.EX_CONFIG:
            yield Violation.of(end, "sottod exited 78, so systemd would not restart it")


@invariant({})
def sanitizers_report_nothing(history: History) -> Iterator[Violation]:
    for report in history.all(SanitizerReport):
        yield Violation.of(report, report.line)


@invariant({})
def nothing_leaks(history: History) -> Iterator[Violation]:
    growth = {"descriptors": 16, "threads": 6, "memory_mb": 12}
    for usage in history.all(Usage):
        if usage.amount > usage.baseline + growth[usage.resource]:
            yield Violation.of(usage, f"{usage.resource}: {usage.baseline}, then {usage.amount}")


# Safety

@invariant({State.WIPED: 0})
def exit_0_is_true(history: History) -> Iterator[Violation]:
    """Of two concurrent voter changes, either can win. `keys rotate` of 0.3.0 can do nothing."""
    old = _Exempt(history, {State.OLD_RELEASE: 0})
    for claim in history.all(Claim):
        if claim.required <= claim.found and not claim.forbidden & claim.found:
            continue
        changes = sum(change.at <= claim.until and claim.at <= change.until
                      for change in history.all(VoterChange))
        if claim.words.startswith("lock voters") and changes > 1:
            continue
        if claim.words == "keys rotate" and old.covers(claim.ran_on, claim.at, claim.at):
            continue
        yield Violation([claim.machine], claim.at, claim.until,
                        f"has {sorted(claim.found)} after `{claim.words}` on {claim.ran_on}")


@invariant({State.NO_DATABASE: 30, State.CLOCK_BEHIND: 2})
def backups_restore(history: History) -> Iterator[Violation]:
    for command in history.all(Command):
        if command.words.startswith("restore") and command.exit_code != 0:
            yield Violation.of(command, f"`{command.words}` exited {command.exit_code}")


def _handovers(history: History) -> Iterator[tuple[Lease, Lease]]:
    leases = sorted(history.all(Lease), key=lambda lease: (lease.lock, lease.at))
    return (pair for pair in itertools.pairwise(leases) if pair[0].lock == pair[1].lock)


@invariant({})
def a_lock_has_one_holder(history: History) -> Iterator[Violation]:
    for earlier, later in _handovers(history):
        if later.at < earlier.until:
            yield Violation.of(later, f"got the lock {later.lock} while {earlier.machine} held it")


@invariant({})
def fencing_tokens_rise(history: History) -> Iterator[Violation]:
    for earlier, later in _handovers(history):
        if later.token <= earlier.token:
            yield Violation.of(later, f"got token {later.token} after {earlier.token}")


@invariant({})
def an_address_has_one_holder(history: History) -> Iterator[Violation]:
    for probe in history.all(AddressProbe):
        if len(probe.holders) > 1:
            yield Violation.of(probe, f"{sorted(probe.holders)} have the virtual address")


@invariant({State.WIPED: 0})
def state_writes_last(history: History) -> Iterator[Violation]:
    for read in history.all(StateRead):
        if read.value < read.written:
            yield Violation([read.machine], read.written_at, read.at,
                            f"read {read.value} after it had written {read.written}")


@invariant({})
def messages_arrive_in_order_or_after_a_gap(history: History) -> Iterator[Violation]:
    subscriptions = collections.defaultdict(list)
    senders: dict[str, dict[int, Published]] = collections.defaultdict(dict)
    for frame in history.all(Frame):
        subscriptions[frame.subscription].append(frame)
    for message in history.all(Published):
        senders[message.machine][message.number] = message
    for frames, sent in itertools.product(subscriptions.values(), senders.values()):
        yield from _check_stream(frames, sent)


def _check_stream(frames: Sequence[Frame], sent: Mapping[int, Published]) -> Iterator[Violation]:
    """Compares one subscription with the messages of one sender."""
    name = next(iter(sent.values())).name
    last, ready_at, has_gap = 0, float("inf"), False
    for frame in frames:
        if frame.kind == "ready":
            ready_at = frame.at
        elif frame.kind == "gap":
            has_gap |= frame.sender in ("*", name)
        elif frame.number in sent:
            missed = [number for number in sent
                      if last < number < frame.number and (last or sent[number].at > ready_at)
                      and (frame.is_prefix or sent[number].topic == TOPIC)]
            if frame.topic != sent[frame.number].topic:
                yield Violation.of(frame, f"got message {frame.number} on the topic {frame.topic}")
            if frame.number <= last:
                yield Violation.of(frame, f"got message {frame.number} of {name} after {last}")
            if missed and not has_gap:
                yield Violation.of(frame, f"missed the messages {missed} of {name} without a gap")
            last, has_gap = frame.number, False


@invariant({State.RETURNING: 5})  # a backup can be older than the eviction
def evicted_hosts_stay_out(history: History) -> Iterator[Violation]:
    for eviction in history.all(EvictionConfirmed):
        later = {message.number for message in history.all(Published, eviction.at)
                 if message.machine == eviction.evicted}
        for lookup in history.all(Lookup, eviction.at):
            seen = lookup.alive | lookup.served
            if lookup.machine == eviction.machine and eviction.evicted in seen:
                yield Violation.of(lookup, f"lists or serves the evicted {eviction.evicted}")
        for frame in history.all(Frame, eviction.at):
            if frame.machine == eviction.machine and frame.number in later:
                yield Violation.of(frame, f"got a message from the evicted {eviction.evicted}")


@invariant({})
def a_limited_host_stays_limited(history: History) -> Iterator[Violation]:
    limited = {period.machine for period in history.all(Period) if period.state == State.LIMITED}
    for lease in history.all(Lease):
        if lease.machine in limited and lease.lock == FORBIDDEN_LOCK:
            yield Violation.of(lease, "got a lock that its rule forbids")
    for change in history.all(VoterChange):
        if change.succeeded and limited & {change.machine, *change.voters}:
            yield Violation.of(change, f"set the voters {sorted(change.voters)}")
    for claim in history.all(Claim):
        if claim.machine in limited and claim.words.startswith("issuer add"):
            yield Violation.of(claim, "became an issuer")
        if claim.ran_on in limited and claim.words.startswith(("keys", "forget")):
            yield Violation([claim.ran_on], claim.at, claim.until, f"ran `{claim.words}`")


@invariant({})
def a_lost_access_removal_needs_a_confirmation(history: History) -> Iterator[Violation]:
    """A member that runs 0.3.0 writes the key back, but the others must still warn."""
    periods, removals = history.all(Period), history.all(AccessRemoval)
    for loss in (period for period in periods if period.state == State.REMOVAL_LOST):
        earlier = [removal.new_key for removal in removals if removal.at < loss.at]
        key = earlier[-1] if earlier else set()
        repeated = next((removal for removal in removals if removal.at > loss.at), None)
        if key and not repeated:
            yield Violation.of(loss, "health did not ask for the access removal again")
        if repeated and key & repeated.stored_keys and not any(
                old.state == State.OLD_RELEASE and old.at < repeated.at and loss.at < old.until
                for old in periods):
            yield Violation.of(loss, "the key was written back without a confirmation")


# Availability. A database outage alone, a busy application or a clock ahead excuses nothing.

_SERVICE_EXEMPTIONS = {State.DOWN: 15, State.CUT_OFF: 15, State.CLOCK_BEHIND: 15,
                       State.RETURNING: 15, State.EVICTED: 0, State.KEY_WITHHELD: 15}
_LOCK_EXEMPTIONS = {State.DOWN: 5, State.CUT_OFF: 5, State.CLOCK_BEHIND: 5, State.RETURNING: 5,
                    State.DISK_FULL: 5, State.EVICTED: 0, State.VOTER_RESET: 60,
                    State.KEY_WITHHELD: 5}
_LONGEST_OUTAGE_S = 10


def _majorities(history: History, exemptions: Exemptions) -> Callable[[float, float], set[str]]:
    """The function returns the machines without an exemption, if they are a majority."""
    exempt = _Exempt(history, exemptions)
    machines = {lookup.machine for lookup in history.all(Lookup)}

    def between(at: float, until: float) -> set[str]:
        connected = {machine for machine in machines if not exempt.covers(machine, at, until)}
        return connected if len(connected) > HOSTS / 2 else set()

    return between


@invariant(_SERVICE_EXEMPTIONS)
def healthy_backends_are_served(history: History) -> Iterator[Violation]:
    majority = _majorities(history, _SERVICE_EXEMPTIONS)
    for lookup in history.all(Lookup):
        for backend in majority(lookup.at, lookup.until) - set(lookup.served):
            yield Violation([lookup.machine], lookup.at, lookup.until, f"does not serve {backend}")


class Votes:
    """Derives from the test's own actions which machines must have a vote.

    A wiped or replaced voter must have its vote again after one window in which all voters were
    connected, and most had a vote.
    """

    def __init__(self, history: History) -> None:
        # The times in which most votes were connected, each with all connected machines.
        self.windows: list[tuple[float, float, set[str]]] = []
        self._changes = history.all(VoterChange)
        self._wiped = _Exempt(history, {State.WIPED: 0})
        self._restorations: list[tuple[float, float, set[str]]] = []
        self._names = {message.machine: message.name for message in history.all(Published)}
        majority = _majorities(history, _LOCK_EXEMPTIONS)
        length = _LONGEST_OUTAGE_S * history.patience
        end = max((lookup.at for lookup in history.all(Lookup)), default=0)
        for at in range(int(end - length)):
            until, connected = at + length, majority(at, at + length)
            lists = self.possible_lists(at, until)
            if lists and all(self.has_majority(change, at, connected) for change in lists):
                self.windows.append((at, until, connected))
                if all(self.names(change.voters) <= self.names(connected) for change in lists):
                    self._restorations.append((at, until, connected))

    def names(self, machines: Set[str]) -> set[str]:
        return {self._names.get(machine, machine) for machine in machines}

    def possible_lists(self, at: float, until: float) -> list[VoterChange]:
        """The last successful change, and later ones. A failed command can still take effect."""
        settled = [change.at for change in self._changes if change.succeeded and change.until < at]
        return [change for change in self._changes
                if settled and change.until >= max(settled) and change.at < until]

    def has_majority(self, change: VoterChange, at: float, among: Set[str]) -> bool:
        has_vote_since = dict.fromkeys(change.voters, change.at)
        for start, end, machines in self._restorations:
            if change.at <= start and end <= at:
                has_vote_since.update(dict.fromkeys(machines, start))
        voting = {machine for machine, since in has_vote_since.items()
                  if machine in among and not self._wiped.covers(machine, since, at)}
        return len(self.names(voting) & self.names(change.voters)) > len(change.voters) / 2


@invariant(_LOCK_EXEMPTIONS)
def locks_are_granted(history: History) -> Iterator[Violation]:
    leases = history.all(Lease)
    for at, until, connected in Votes(history).windows:
        held = {lease.lock for lease in leases if lease.at <= until and at <= lease.until}
        for lock in (connected | {"job"}) - held:
            yield Violation([EVERY_MACHINE], at, until,
                            f"the lock {lock} had no holder for {until - at:g} s")


@invariant(_LOCK_EXEMPTIONS)
def the_address_answers(history: History) -> Iterator[Violation]:
    probes = history.all(AddressProbe)
    for at, until, _ in Votes(history).windows:
        if {probe.answered for probe in probes if at <= probe.at <= until} == {False}:
            yield Violation([EVERY_MACHINE], at, until, f"no answer for {until - at:g} s")


# After the faults have healed

def divergences(views: Sequence[Snapshot]) -> Iterator[Violation]:
    names = {view.name for view in views}
    first = next((view for view in views if view.answers), None)
    for view in views:
        if not first or not view.answers:
            yield Violation.of(view, "does not answer")
            continue
        expected = {
            "findings": set(), "alive": names, "failed": set(), "served": names,
            "fresh_messages": names, "fresh_state": names, "key": first.key, "has_next_key": False,
            "evicted_with_key": set(), "cas": {min(first.cas, default="one CA")}, "got_lock": True,
            "address_answers": True}
        if wrong := [f"{field}={getattr(view, field)}" for field, value in expected.items()
                     if getattr(view, field) != value]:
            yield Violation.of(view, f"has {', '.join(wrong)}")


@invariant({})
def the_cluster_converges(history: History) -> Iterator[Violation]:
    return divergences(history.all(Snapshot))


# Each manual step, with the earlier commands that can make it necessary.
_CAUSES = {
    "repeat the join": ("evict",),
    "remove database access": ("evict",),
    "accept the rollback": ("evict",),
    "update the seed nodes": ("evict", "restore", "leave", "forget"),
    "contact a member": ("leave", "restore", "forget"),
    "rejoin": ("keys rotate --now", "ca rotate"),
    "add the issuer": ("ca rotate",),
    "recover the CA key": ("evict", "restore"),  # of the only host with a new CA's key
    "replace the CA": ("evict", "join TOKEN"),
    "set the voters": ("evict", "join TOKEN", "restore"),
    "reset the voters": ("evict", "join TOKEN", "restore"),
    "forget": ("evict",),  # 0.3.0 can list an evicted host as dead
}


def _restore_deleted_ca_key(history: History, step: ManualStep) -> bool:
    """Whether the machine became an issuer only between its backup and its restore."""
    name = next((view.name for view in history.all(Snapshot) if view.machine == step.machine), "")
    commands = [command for command in history.all(Command) if command.at < step.at]

    def last(verb: str, before: float) -> float:
        return max((command.at for command in commands
                    if command.machine == step.machine and command.words.startswith(verb)
                    and command.exit_code == 0 and command.at < before), default=0)

    restored_at = last("restore", step.at)
    backup_at = last("backup", restored_at)
    adds = [command for command in commands if command.words.startswith(f"issuer add {name} ")]
    # A command that failed or timed out can still take effect.
    between = [add for add in adds if backup_at < add.until and add.at < restored_at]
    return bool(between) and all(add in between for add in adds if add.exit_code == 0)


@invariant({})
def faults_alone_need_no_person(history: History) -> Iterator[Violation]:
    set_up_at = min((change.until for change in history.all(VoterChange)), default=0)
    for step in history.all(ManualStep):
        if step.kind == "add the issuer" and _restore_deleted_ca_key(history, step):
            continue
        if not any(command.at < step.at and command.words.startswith(_CAUSES[step.kind])
                   for command in history.all(Command, set_up_at)):
            yield Violation.of(step, f'needed the step "{step.kind}", which no command explains')


@invariant({})
def voters_need_a_command_only_after_a_lasting_loss(history: History) -> Iterator[Violation]:
    """A new list needs a voter that is gone for good. A reset needs the loss of most votes."""
    members = {view.machine for view in history.all(Snapshot)}
    for step in history.all(ManualStep):
        votes = Votes(history)
        lists = votes.possible_lists(step.at, step.at)
        if step.kind == "set the voters" and all(
                votes.names(change.voters) <= votes.names(members) for change in lists):
            yield Violation.of(step, "needed a voter change, although no voter is gone")
        if step.kind == "reset the voters" and all(
                votes.has_majority(change, step.at, members) for change in lists):
            yield Violation.of(step, "needed a voter reset, although most voters have a vote")
