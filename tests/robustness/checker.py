"""The invariants. They read only the history, so a test can plant a fault for each.

An invariant lists its exemptions as a state and a number of seconds. A violation is excused if one
of its machines was in that state. The exemption expires that many seconds after the state ends.
For lookups and locks, serving.py and votes.py derive what the state of the cluster allows.
"""

import collections
import itertools
import os
import signal
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

import round_trips
from history import (EVERY_MACHINE, FORBIDDEN_LOCK, TOPIC, AccessRemoval, AddressProbe, Change,
                     Claim, Command, Demand, Effect, EvictionConfirmed, Exit, Frame, Goal, History,
                     Lease, Lookup, ManualStep, Period, Played, Published, Record, SanitizerReport,
                     Snapshot, State, StateRead, Usage, VoterChange)
from serving import Reason, judgements
from timeline import Exempt, Exemptions, Timeline
from votes import votes_of

_REPAIR_S = 15  # of a restored database, as docs/database.md promises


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


def unexcused(function: Invariant, history: History) -> list[Violation]:
    exempt = Exempt(history, INVARIANTS[function])
    return [violation for violation in function(history)
            if not any(exempt.covers(machine, violation.at, violation.until)
                       for machine in violation.machines)]


def check(history: History) -> dict[str, list[Violation]]:
    """The violations that have no exemption, by invariant."""
    return {function.__name__: violations for function in INVARIANTS
            if (violations := unexcused(function, history))}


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


def _is_unrepaired(history: History, at: float) -> bool:
    """Whether a restore has replaced the active key, and no member has had time to repair that."""
    restores = [effect.at for effect in history.all(Effect)
                if effect.change == Change.KEY_ROLLED_BACK and effect.at <= at]
    if not restores:
        return False
    timeline, repair_s = Timeline(history), history.limit(_REPAIR_S, round_trips.DATABASE_POLL)
    return all(timeline.between(lookup.at, lookup.at + repair_s).has(
        lookup.machine, State.DOWN, State.NO_DATABASE, State.EVICTED)
        for lookup in history.all(Lookup, max(restores)) if lookup.at + repair_s <= at)


@invariant({State.DISK_FULL: 5, State.NO_DATABASE: 30, State.CLOCK_BEHIND: 5, State.EVICTED: 0,
            State.REMOVAL_LOST: 5})
def daemons_start(history: History) -> Iterator[Violation]:
    """A node refuses the older key of a restored database until a running member repairs it."""
    for end in history.all(Exit):
        if end.code == os.EX_TEMPFAIL and not (end.is_rollback and _is_unrepaired(history, end.at)):
            yield Violation.of(end, "sottod exited with a temporary error")


@invariant({State.DISK_FULL: 5, State.CLOCK_BEHIND: 5, State.EVICTED: 0, State.RETURNING: 0})
def daemons_start_from_the_key_cache(history: History) -> Iterator[Violation]:
    """The state of the database does not excuse a machine that has the withheld key."""
    cached = Exempt(history, {State.KEY_CACHED: 0})
    for end in history.all(Exit):
        if end.code == os.EX_TEMPFAIL and cached.covers(end.machine, end.at, end.at):
            yield Violation.of(end, "sottod exited with a temporary error")


@invariant({State.EVICTED: 0})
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
    """Of two concurrent voter changes, either can win."""
    for claim in history.all(Claim):
        if claim.required <= claim.found and not claim.forbidden & claim.found:
            continue
        changes = sum(change.at <= claim.until and claim.at <= change.until
                      for change in history.all(VoterChange))
        if claim.words.startswith("lock voters") and changes > 1:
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
            seen = set(lookup.alive).union(lookup.served, *lookup.served_by_tag.values())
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
    periods, removals = history.all(Period), history.all(AccessRemoval)
    for loss in (period for period in periods if period.state == State.REMOVAL_LOST):
        earlier = [removal.new_key for removal in removals if removal.at < loss.at]
        key = earlier[-1] if earlier else set()
        repeated = next((removal for removal in removals if removal.at > loss.at), None)
        if key and not repeated:
            yield Violation.of(loss, "health did not ask for the access removal again")
        if repeated and key & repeated.stored_keys:
            yield Violation.of(loss, "the key was written back without a confirmation")


# Availability. A database outage alone, a busy application, packet loss or a clock ahead excuses
# nothing.

def _wrong_answers(history: History, *reasons: Reason) -> Iterator[Violation]:
    for lookup, tag, backend, reason, is_wrong in judgements(history):
        if is_wrong and reason and reason in reasons:
            verb = "does not serve" if reason.is_served else "serves"
            yield Violation.of(lookup, f"{verb} {backend} for {tag or 'web'}, which {reason.value}")


@invariant({})
def healthy_backends_are_served(history: History) -> Iterator[Violation]:
    return _wrong_answers(history, Reason.HEALTHY, Reason.NOT_DEAD_YET)


@invariant({})
def needed_stale_backends_are_served(history: History) -> Iterator[Violation]:
    return _wrong_answers(history, Reason.STALE)


@invariant({})
def dead_backends_are_not_served(history: History) -> Iterator[Violation]:
    return _wrong_answers(history, Reason.NOT_NEEDED, Reason.REFUSING, Reason.FAILING)


@invariant({})
def withdrawn_backends_are_not_served(history: History) -> Iterator[Violation]:
    return _wrong_answers(history, Reason.DRAINED, Reason.LEFT)


def _silent_since(history: History, stop: Period) -> float:
    """After a restart signal, a daemon answers until it has flushed its topics, or for 15 s."""
    flushed = [min(end.at, stop.at + 15) for end in history.all(Exit)
               if end.machine == stop.machine and end.signal == signal.SIGUSR1
               and stop.at <= end.at <= stop.until]
    return min(flushed, default=stop.at)


@invariant({})
def stopped_daemons_are_declared_dead(history: History) -> Iterator[Violation]:
    """The invariants above trust the member list. Without a majority, a verdict takes longer."""
    timeline, lookups = Timeline(history), history.all(Lookup)
    limit_s = 12 + history.limit(3, round_trips.DETECTION)
    stops = [(period, _silent_since(history, period)) for period in history.all(Period)
             if period.state == State.DOWN]
    for (stop, silent_since), lookup in itertools.product(stops, lookups):
        if stop.machine not in lookup.live or lookup.until >= stop.until:
            continue
        state, node = timeline.between(lookup.at - limit_s, lookup.until), lookup.machine
        peers = [peer for peer in lookup.alive if not state.has(peer, State.DOWN)
                 and state.has_udp(node, peer) and state.has_tcp(node, peer)]
        has_majority = 2 * len(peers) > len(lookup.live | lookup.dead)
        start = lookup.at - (limit_s if has_majority else 4 * limit_s)
        state = timeline.between(start, lookup.until)
        # A daemon can run while it starts, and while `sotto leave` waits.
        if (silent_since < start and not state.has(stop.machine, State.STARTING, State.WITHDRAWN)
                and not state.has(node, State.DOWN, State.EVICTED)):
            yield Violation.of(lookup, f"still lists {stop.machine} as live")


@invariant({})
def locks_are_granted(history: History) -> Iterator[Violation]:
    leases = history.all(Lease)
    for at, until, connected in votes_of(history).windows:
        held = {lease.lock for lease in leases if lease.at <= until and at <= lease.until}
        for lock in (connected | {"job"}) - held:
            yield Violation([EVERY_MACHINE], at, until,
                            f"the lock {lock} had no holder for {until - at:g} s")


@invariant({})
def the_address_answers(history: History) -> Iterator[Violation]:
    probes = history.all(AddressProbe)
    drained = Exempt(history, {State.DRAINED: 2, State.DRAIN_PENDING: 2})
    for at, until, connected in votes_of(history).windows:
        if all(drained.covers(machine, at, until) for machine in connected):
            continue
        if {probe.answered for probe in probes if at <= probe.at <= until} == {False}:
            yield Violation([EVERY_MACHINE], at, until, f"no answer for {until - at:g} s")


def checked_shares(history: History) -> dict[str, tuple[int, int]]:
    """How much of the schedule the availability invariants have checked, and out of how much."""
    shares = {}
    for played in history.all(Played):
        answers = [one for one in judgements(history) if played.at <= one.lookup.at <= played.until]
        shares["DNS answers"] = sum(one.reason is not None for one in answers), len(answers)
        votes = votes_of(history)
        seconds = [at for at in range(int(played.at), int(played.until)) if votes.can_grant(at)]
        shares["seconds with a lock majority"] = sum(
            any(start <= at <= end for start, end, _ in votes.windows) for at in seconds
        ), len(seconds)
    return shares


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


@invariant({})
def the_recovered_cluster_makes_progress(history: History) -> Iterator[Violation]:
    demands, views = history.all(Demand), history.all(Snapshot)
    for demand in demands:
        if not demand.is_met:
            yield Violation.of(demand, f"could not {demand.goal.value}")
    if views and not any(divergences(views)):
        for goal in Goal.ROTATION, Goal.CA_REPLACEMENT, Goal.EVICTION:
            if all(demand.goal != goal for demand in demands):
                yield Violation.of(views[0], f"did not try to {goal.value}")


class _Causes(NamedTuple):
    anywhere: Sequence[Change] = ()
    on_that_machine: Sequence[Change] = ()


_REMOVED = (Change.EVICTED, Change.RESET)
# Each manual step, with the earlier changes that can make it necessary.
_CAUSES = {
    "repeat the join": _Causes(_REMOVED),
    "remove database access": _Causes([Change.EVICTED]),
    "accept the rollback": _Causes([Change.REMOVAL_LOST]),
    "accept the rollback everywhere": _Causes(),  # only a database that no member could repair
    "update the seed nodes": _Causes(_REMOVED, [Change.RESTORED, Change.LEFT]),
    "contact a member": _Causes(on_that_machine=[Change.RESTORED, Change.LEFT]),
    "rejoin": _Causes([Change.KEYS_DESTROYED, Change.NEW_CA]),
    "add the issuer": _Causes([Change.NEW_CA]),
    "recover the CA key": _Causes([Change.ISSUER_REVOKED, Change.RESET, Change.RESTORED]),
    "replace the CA": _Causes([Change.ISSUER_REVOKED]),
    "set the voters": _Causes([*_REMOVED, Change.REJOINED, Change.RESTORED]),
    "reset the voters": _Causes([*_REMOVED, Change.REJOINED, Change.RESTORED]),
    "forget a reset host": _Causes([Change.RESET]),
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
    for step in history.all(ManualStep):
        if step.kind == "add the issuer" and _restore_deleted_ca_key(history, step):
            continue
        if step.kind == "accept the rollback everywhere" and _is_unrepaired(history, step.at):
            continue
        causes = _CAUSES[step.kind]
        if not any(effect.change in causes.anywhere
                   or effect.change in causes.on_that_machine and effect.machine == step.machine
                   for effect in history.all(Effect) if effect.at <= step.at):
            yield Violation.of(step, f'needed the step "{step.kind}", which no command explains')


@invariant({})
def voters_need_a_command_only_after_a_lasting_loss(history: History) -> Iterator[Violation]:
    """A new list needs a voter that is gone for good. A reset needs the loss of most votes."""
    members = {view.machine for view in history.all(Snapshot)}
    votes = votes_of(history)
    for step in history.all(ManualStep):
        lists = votes.possible_lists(step.at, step.at)
        if step.kind == "set the voters" and all(
                votes.names(change.voters) <= votes.names(members) for change in lists):
            yield Violation.of(step, "needed a voter change, although no voter is gone")
        if step.kind == "reset the voters" and all(
                votes.has_majority(change, step.at, members) for change in lists):
            yield Violation.of(step, "needed a voter reset, although most voters have a vote")
