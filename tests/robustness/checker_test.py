"""Plants one fault at a time in a correct history. Only the matching invariant may report it."""

import dataclasses
import unittest

import checker
from history import (EVERY_MACHINE, FORBIDDEN_LOCK, AccessRemoval, AddressProbe, Claim, Command,
                     EvictionConfirmed, Exit, Frame, History, Lease, Lookup, ManualStep, Period,
                     Published, SanitizerReport, Snapshot, State, StateRead, Usage, VoterChange)

MEMBERS = {"h0", "h1", "h2", "h3", "h4"}
END = 85
NOW = 70  # the time of each planted fault


def correct_history():
    """Five members work without a fault. h5 is evicted, and keeps publishing."""
    records = [VoterChange("h0", 0, 0, {"h0", "h2", "h4"}, True), Frame("h0", 0, 1, "ready"),
               EvictionConfirmed("h0", 1, "h5"), Published("h5", NOW, "h5", 999),
               Claim("h0", 2, 3, "h1", "keys rotate", {"new"}, forbidden={"old"})]
    for at in range(1, END):
        records += [Lease("h1", at, at + 0.5, "job", 10 * at), StateRead("h0", at, at, at, at),
                    AddressProbe(EVERY_MACHINE, at, {"h1"}, True), Published("h1", at, "h1", at),
                    Frame("h0", at, 1, "message", "h1", at)]
        for name in MEMBERS:
            records += [Lookup(name, at, at, MEMBERS, MEMBERS), Lease(name, at, at, name, at)]
    for name in sorted(MEMBERS):
        records += [Usage(name, END, "threads", 14, 16), Exit(name, END, 0, 15), Snapshot(
            name, END, name, True, alive=MEMBERS, served=MEMBERS, fresh_messages=MEMBERS,
            fresh_state=MEMBERS, key="new", cas={"ca"}, got_lock=True)]
    return records


def add(*added):
    return lambda records: [*records, *added]


def change(kind, machine, seconds=0, /, **fields):
    """Changes the machine's records from NOW on. Without fields, it deletes them."""
    def plant(records):
        for record in records:
            if (type(record), record.machine) != (kind, machine) \
                    or not NOW <= record.at <= NOW + seconds:
                yield record
            elif fields:
                yield dataclasses.replace(record, **fields)

    return plant


def restored(machine, at):
    return [Command(machine, at, at, "restore FILE", 0), Period(machine, at, State.WIPED, at),
            Period(machine, at, State.DOWN, at)]


def reported(*plants):
    records = correct_history()
    for plant in plants:
        records = list(plant(records))
    return set(checker.check(History(records=records)))


NO_LOCKS = change(Lease, "h3", 10)
LIMITED = Period("h3", 0, State.LIMITED)
LOST_REMOVAL = AccessRemoval("h0", 5, {"old"}, {"new"}), Period("*", 6, State.REMOVAL_LOST, NOW)


def skipped_topic(is_prefix):
    return add(Published("h1", END, "h1", 100, "count/other"), Published("h1", END, "h1", 101),
               Frame("h0", END, 1, "message", "h1", 101, is_prefix=is_prefix))


FAULTS = {
    checker.nothing_crashes_or_hangs: [
        add(Exit("h0", NOW, -11)), add(Exit("h0", NOW, 0)), add(Exit("h0", NOW, -9, 15)),
        add(Command("h0", NOW, NOW, "keys rotate", -9))],
    checker.daemons_start: [add(Exit("h0", NOW, 75))],
    checker.daemons_start_from_the_key_cache: [
        add(Period("*", 6, State.REMOVAL_LOST), Period("h0", 7, State.KEY_CACHED),
            Exit("h0", NOW, 75))],
    checker.daemons_never_give_up: [add(Exit("h0", NOW, 78))],
    checker.sanitizers_report_nothing: [add(SanitizerReport("h0", NOW, "data race"))],
    checker.nothing_leaks: [add(Usage("h0", END, resource, 20, 50))
                            for resource in ("descriptors", "threads", "memory_mb")],
    checker.exit_0_is_true: [
        add(Claim("h0", NOW, NOW, "h1", "keys rotate", {"old"}, forbidden={"old"})),
        add(Claim("b", NOW, NOW, "b", "init", {"a", "b"}, required={"b"}, forbidden={"a"})),
        add(Claim("h0", NOW, NOW, "h0", "lock voters set h1", {"h0"}, required={"h1"}))],
    checker.backups_restore: [add(Command("h0", NOW, NOW, "restore FILE", 1))],
    checker.a_lock_has_one_holder: [add(Lease("h2", NOW + 0.2, NOW + 0.3, "job", 10 * NOW + 1))],
    checker.fencing_tokens_rise: [add(Lease("h2", NOW + 0.6, NOW + 0.7, "job", 10 * NOW))],
    checker.an_address_has_one_holder: [change(AddressProbe, EVERY_MACHINE, holders={"h1", "h2"})],
    checker.state_writes_last: [change(StateRead, "h0", value=NOW - 1)],
    checker.messages_arrive_in_order_or_after_a_gap: [
        change(Frame, "h0"), change(Frame, "h0", kind="gap", sender="h2"),
        change(Frame, "h0", topic="count/other"), skipped_topic(is_prefix=True),
        add(Frame("h0", END, 1, "message", "h1", END - 1))],
    checker.evicted_hosts_stay_out: [
        change(Lookup, "h0", alive=MEMBERS | {"h5"}), change(Lookup, "h0", served=MEMBERS | {"h5"}),
        add(Frame("h0", NOW, 1, "message", "h5", 999))],
    checker.a_limited_host_stays_limited: [add(LIMITED, record) for record in (
        Lease("h3", NOW, NOW, FORBIDDEN_LOCK, 1), VoterChange("h0", NOW, NOW, {"h3"}, True),
        VoterChange("h3", NOW, NOW, {"h0"}, True), Claim("h3", NOW, NOW, "h0", "issuer add", set()),
        Claim("h0", NOW, NOW, "h3", "keys rotate", set()))],
    checker.a_lost_access_removal_needs_a_confirmation: [
        add(*LOST_REMOVAL), add(*LOST_REMOVAL, AccessRemoval("h0", NOW, {"old", "new"}))],
    checker.healthy_backends_are_served: [change(Lookup, "h0", served=MEMBERS - {"h3"})],
    checker.locks_are_granted: [NO_LOCKS],
    checker.the_address_answers: [change(AddressProbe, EVERY_MACHINE, 10, answered=False)],
    checker.the_cluster_converges: [
        change(Snapshot, "h3", END, **{field: value}) for field, value in dict(
            answers=False, findings={"KEY_EXPOSED"}, alive={"h3"}, failed={"h5"}, served={"h3"},
            fresh_messages={"h3"}, fresh_state={"h3"}, key="old", has_next_key=True,
            evicted_with_key={"h5"}, cas={"ca", "next"}, got_lock=False, address_answers=False,
        ).items()],
    checker.faults_alone_need_no_person: [add(ManualStep("h0", NOW, "rejoin"))],
    checker.voters_need_a_command_only_after_a_lasting_loss: [
        add(*restored("h2", 60), ManualStep("h0", NOW, "set the voters")),
        add(*restored("h2", 10), *restored("h4", 60), ManualStep("h0", NOW, "reset the voters"))],
}


class CheckerTest(unittest.TestCase):
    def test_a_correct_history_passes(self):
        self.assertEqual(reported(), set())
        self.assertEqual(reported(add(LIMITED, *LOST_REMOVAL, AccessRemoval("h0", NOW, {"old"})),
                                  skipped_topic(is_prefix=False)), set())

    def test_each_invariant_reports_its_planted_faults(self):
        for invariant in checker.INVARIANTS:
            for number, plant in enumerate(FAULTS[invariant]):
                with self.subTest(invariant.__name__, fault=number):
                    self.assertEqual(reported(plant), {invariant.__name__})

    def test_each_exemption_applies_and_expires(self):
        for invariant, exemptions in checker.INVARIANTS.items():
            for state, seconds in exemptions.items():
                def after(machine, until):
                    return reported(FAULTS[invariant][0], add(Period(machine, 0, state, until)))

                with self.subTest(invariant.__name__, state=state.name):
                    self.assertEqual(after(EVERY_MACHINE, NOW - seconds), set())
                    self.assertEqual(after(EVERY_MACHINE, NOW - seconds - 1), {invariant.__name__})
                    self.assertEqual(after("h1", END), {invariant.__name__})

    def test_a_gap_excuses_a_lost_message(self):
        self.assertEqual(reported(change(Frame, "h0", kind="gap")), set())

    def test_the_loss_of_most_votes_explains_a_reset(self):
        self.assertEqual(reported(add(*restored("h2", 10), *restored("h4", 11),
                                      ManualStep("h0", NOW, "reset the voters"))), set())

    def test_only_a_backup_without_the_ca_key_explains_adding_the_issuer(self):
        def after(backup_at, restored_machine, adds=(10,)):
            return reported(add(Command("h3", backup_at, backup_at, "backup FILE", 0),
                                *(Command("h0", at, at, "issuer add h3 --yes", 0) for at in adds),
                                *restored(restored_machine, 20),
                                ManualStep("h3", NOW, "add the issuer")))

        self.assertEqual(after(5, "h3"), set())
        self.assertEqual(after(15, "h3"), {"faults_alone_need_no_person"})
        self.assertEqual(after(5, "h1"), {"faults_alone_need_no_person"})
        for adds in (3, 10), (10, 30):
            self.assertEqual(after(5, "h3", adds), {"faults_alone_need_no_person"})

    def test_locks_need_only_a_majority_of_the_voters(self):
        down, wiped = add(Period("h0", 50, State.DOWN)), add(Period("h2", 60, State.WIPED, 61))
        named_again = add(VoterChange("h1", 62, 63, {"h0", "h2", "h4"}, True))
        self.assertEqual(reported(NO_LOCKS, down), {"locks_are_granted"})
        self.assertEqual(reported(NO_LOCKS, down, wiped), set())
        self.assertEqual(reported(NO_LOCKS, down, wiped, named_again), {"locks_are_granted"})
