"""Plants one fault at a time in a correct history. Only the matching invariant may report it."""

import dataclasses
import itertools
import signal
import unittest

import checker
import votes
from history import (EVERY_MACHINE, FORBIDDEN_LOCK, TAGS, AccessRemoval, AddressProbe, Block,
                     Change, Claim, Command, Demand, Effect, EvictionConfirmed, Exit, Frame, Goal,
                     History, Lease, Lookup, ManualStep, Period, Played, Published, SanitizerReport,
                     Snapshot, State, StateRead, Traffic, Usage, VoterChange, VoterView, tag_of)
from missed_keys import unreadable_links
from votes import Votes

MEMBERS = {"h0", "h1", "h2", "h3", "h4"}
END = 85
NOW = 70  # the time of each planted fault


def by_tag(served):
    return {tag: {name for name in served if tag_of(name) == tag} for tag in TAGS}


def correct_history():
    """Five members work without a fault. h5 is evicted, and keeps publishing."""
    records = [VoterChange("h0", 0, 0, {"h0", "h2", "h4"}, True), Frame("h0", 0, 1, "ready"),
               EvictionConfirmed("h0", 1, "h5"), Published("h5", NOW, "h5", 999),
               Claim("h0", 2, 3, "h1", "keys rotate", {"new"}, forbidden={"old"})]
    records += [Demand("h0", END, goal, True) for goal in Goal]
    for at in range(1, END):
        records += [Lease("h1", at, at + 0.5, "job", 10 * at), StateRead("h0", at, at, at, at),
                    AddressProbe(EVERY_MACHINE, at, {"h1"}, True), Published("h1", at, "h1", at),
                    Frame("h0", at, 1, "message", "h1", at)]
        for name in MEMBERS:
            records += [Lookup(name, at, at, MEMBERS, MEMBERS, by_tag(MEMBERS)),
                        Lease(name, at, at, name, at)]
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
            Period(machine, at, State.DOWN, at), Effect(machine, at, Change.RESTORED)]


def together(*plants):
    def plant_all(records):
        for plant in plants:
            records = list(plant(records))
        return records

    return plant_all


def reported(*plants, **fields):
    history = History(records=together(*plants)(correct_history()), **fields)
    history.records += unreadable_links(history)
    return set(checker.check(history))


def blocked(side, traffic, others=MEMBERS, at=50):
    return add(Block(EVERY_MACHINE, at, {(one, other) for one in side for other in others - side},
                     traffic))


def all_see(**fields):
    """Changes every lookup from second 50 on."""
    return lambda records: [
        dataclasses.replace(record, **fields) if isinstance(record, Lookup) and record.at >= 50
        else record for record in records]


def lost(dead, served, tagged):
    """The daemons hang, but their backends accept connections."""
    return together(add(*(Period(name, 50, State.DOWN) for name in dead)), all_see(
        alive=MEMBERS - dead, dead=dead, served=served, served_by_tag=by_tag(tagged)))


# The correct answers for each row of the table. Only h0 and h4 share a tag.
BUT_H3, BUT_H4 = MEMBERS - {"h3"}, MEMBERS - {"h4"}
SHARED_TAG_LOST = lost({"h4"}, BUT_H4, BUT_H4)
OWN_TAG_LOST = lost({"h3"}, BUT_H3, MEMBERS)
MAJORITY_LOST = lost({"h2", "h3", "h4"}, MEMBERS, MEMBERS)
DRAINED = together(add(Period("h3", 40, State.DRAINED)),
                   all_see(served=BUT_H3, served_by_tag=by_tag(BUT_H3)))
SERVES_ALL = change(Lookup, "h0", served=MEMBERS)
OMITS_H3 = change(Lookup, "h0", served=BUT_H3)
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
    checker.healthy_backends_are_served: [
        OMITS_H3, change(Lookup, "h0", served_by_tag=by_tag(BUT_H3)),
        together(add(Period("h3", 60, State.DOWN, 62)), OMITS_H3),
        together(blocked({"h3"}, Traffic.ALL), all_see(alive=BUT_H3, suspect={"h3"}), OMITS_H3),
        *(together(fault, change(Lookup, "h0", served=BUT_H3, alive=BUT_H3, dead={"h3"}))
          for fault in (blocked({"h3"}, Traffic.UDP), blocked({"h3"}, Traffic.TCP),
                        blocked({"h3"}, Traffic.SOME), blocked({"h3"}, Traffic.ALL, {"h0"})))],
    checker.needed_stale_backends_are_served: [
        lost({"h3"}, BUT_H3, BUT_H3), together(MAJORITY_LOST, OMITS_H3)],
    checker.dead_backends_are_not_served: [
        lost({"h3"}, MEMBERS, MEMBERS), lost({"h4"}, BUT_H4, MEMBERS),
        together(OWN_TAG_LOST, SERVES_ALL), together(OWN_TAG_LOST, blocked({"h3"}, Traffic.TCP)),
        together(MAJORITY_LOST, add(Period("h3", 50, State.PORT_CLOSED))),
        together(MAJORITY_LOST, add(Period("h3", 50, State.CHECK_FAILS)))],
    checker.withdrawn_backends_are_not_served: [
        add(Period("h3", 50, State.DRAINED)), together(DRAINED, SERVES_ALL),
        together(DRAINED, add(Period("h3", NOW, State.DOWN)),
                 change(Lookup, "h0", END, alive=BUT_H3, dead={"h3"},
                        served_by_tag=by_tag(MEMBERS))),
        together(OWN_TAG_LOST, all_see(dead=set(), left={"h3"}))],
    checker.stopped_daemons_are_declared_dead: [
        together(OWN_TAG_LOST, change(Lookup, "h0", suspect={"h3"}, dead=set()))],
    checker.locks_are_granted: [NO_LOCKS, *(together(NO_LOCKS, fault) for fault in (
        together(blocked({"h3"}, Traffic.TCP),
                 add(VoterView("h3", 40, {"h0": "voting", "h2": "voting", "h4": "voting"}))),
        blocked({"h3"}, Traffic.SOME),
        blocked({"h3"}, Traffic.ALL, {"h0"}), add(Period("h3", 60, State.DOWN, NOW - 2))))],
    checker.the_address_answers: [change(AddressProbe, EVERY_MACHINE, 10, answered=False)],
    checker.the_cluster_converges: [
        change(Snapshot, "h3", END, **{field: value}) for field, value in dict(
            answers=False, findings={"KEY_EXPOSED"}, alive={"h3"}, failed={"h5"}, served={"h3"},
            fresh_messages={"h3"}, fresh_state={"h3"}, key="old", has_next_key=True,
            evicted_with_key={"h5"}, cas={"ca", "next"}, got_lock=False, address_answers=False,
        ).items()],
    checker.the_recovered_cluster_makes_progress: [
        change(Demand, "h0", END), *(add(Demand("h0", END, goal, False)) for goal in Goal)],
    checker.faults_alone_need_no_person: [
        add(ManualStep("h0", NOW, "rejoin")),
        add(Command("h0", 9, 9, "evict h3", 5), ManualStep("*", NOW, "remove database access")),
        add(Effect("h5", 9, Change.EVICTED), ManualStep("*", NOW, "replace the CA")),
        add(Effect("h1", 9, Change.LEFT), ManualStep("h0", NOW, "contact a member")),
        add(Effect("h5", END, Change.RESET), ManualStep("h0", NOW, "forget a reset host"))],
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
                    plant = together(FAULTS[invariant][0], add(Period(machine, 0, state, until)))
                    return checker.unexcused(invariant, History(records=plant(correct_history())))

                with self.subTest(invariant.__name__, state=state.name):
                    self.assertFalse(after(EVERY_MACHINE, NOW - seconds))
                    self.assertTrue(after(EVERY_MACHINE, NOW - seconds - 1))
                    self.assertTrue(after("h1", END))

    def test_the_answers_of_the_table_pass(self):
        for plant in SHARED_TAG_LOST, OWN_TAG_LOST, MAJORITY_LOST, DRAINED:
            self.assertEqual(reported(plant), set())

    def test_a_node_that_was_just_isolated_may_serve_a_dead_member(self):
        isolated = blocked({"h0"}, Traffic.GOSSIP, at=NOW - 2)
        self.assertEqual(reported(OWN_TAG_LOST, SERVES_ALL, isolated), set())

    def test_a_port_that_reopens_may_be_served_only_just_after_a_partition(self):
        def healed(at):
            links = {("h0", other) for other in MEMBERS - {"h0"}}
            return together(OWN_TAG_LOST, SERVES_ALL,
                            add(Block(EVERY_MACHINE, at - 1, links, Traffic.GOSSIP, at)))

        closed = add(Period("h3", NOW - 5, State.PORT_CLOSED, NOW - 1))
        self.assertEqual(reported(healed(NOW - 5), closed), set())
        for plant in healed(NOW - 5), together(healed(NOW - 15), closed):
            self.assertEqual(reported(plant), {"dead_backends_are_not_served"})

    def test_only_a_node_that_has_reached_a_member_must_repeat_its_check(self):
        fails = together(MAJORITY_LOST, add(Period("h3", 50, State.CHECK_FAILS)))
        self.assertEqual(reported(fails, has_http_checks=True), {"dead_backends_are_not_served"})
        self.assertEqual(reported(fails, blocked({"h3"}, Traffic.UDP, at=0), has_http_checks=True),
                         set())

    def test_a_restarted_node_repeats_a_check_unless_it_could_not_keep_its_state(self):
        fails = together(MAJORITY_LOST, add(Period("h3", 50, State.CHECK_FAILS)), add(*(
            Period(name, 55, State.STARTING, 56) for name in ("h0", "h1"))))
        self.assertEqual(reported(fails, has_http_checks=True), {"dead_backends_are_not_served"})
        for since, state in (54, State.WIPED), (0, State.DISK_FULL):
            loss = add(*(Period(name, since, state, 55) for name in ("h0", "h1")))
            self.assertEqual(reported(fails, loss, has_http_checks=True), set())

    def test_an_unreached_backend_must_be_served_if_no_other_passes(self):
        unreached = blocked({"h3"}, Traffic.UDP, at=0)
        self.assertEqual(reported(lost({"h3"}, BUT_H3, BUT_H3), unreached, has_http_checks=True),
                         {"needed_stale_backends_are_served"})
        self.assertEqual(reported(MAJORITY_LOST, OMITS_H3, unreached, has_http_checks=True), set())

    def test_only_a_node_that_was_cut_off_while_it_started_may_stay_unready(self):
        silent = change(Lookup, "h0", END, served=set(), served_by_tag={})
        cut_off = blocked({"h0"}, Traffic.GOSSIP, at=NOW)
        started = add(Period("h0", NOW - 1, State.STARTING, NOW))
        self.assertEqual(reported(silent, cut_off, started), set())
        for excuse in cut_off, started:
            self.assertEqual(reported(silent, excuse), {"healthy_backends_are_served"})

    def test_hosts_that_never_met_need_a_third_member_or_the_database(self):
        def never_lists(node, other):
            rest = MEMBERS - {other}
            return lambda records: [
                dataclasses.replace(record, alive=rest, served=rest, served_by_tag=by_tag(rest))
                if isinstance(record, Lookup) and record.machine == node else record
                for record in records]

        causes = [never_lists("h1", "h3"), never_lists("h3", "h1"),
                  blocked({"h1", "h3"}, Traffic.GOSSIP, at=0)]
        self.assertEqual(reported(*causes), set())
        for two in itertools.combinations(causes, 2):
            self.assertEqual(reported(*two), {"healthy_backends_are_served"})
        self.assertEqual(reported(*causes, has_shared_database=True),
                         {"healthy_backends_are_served"})

    def test_a_restarting_daemon_may_be_listed_only_while_it_flushes(self):
        invariant = checker.stopped_daemons_are_declared_dead
        listed, = FAULTS[invariant]
        self.assertEqual(reported(listed, add(Exit("h3", 64, 0, signal.SIGUSR1))), set())
        for end in Exit("h3", 51, 0, signal.SIGUSR1), Exit("h3", 64, 0, signal.SIGKILL):
            self.assertEqual(reported(listed, add(end)), {invariant.__name__})

    def test_patience_excuses_only_a_short_wrong_answer(self):
        self.assertEqual(reported(OMITS_H3, patience=2), set())
        self.assertEqual(reported(change(Lookup, "h0", 3, served=BUT_H3), patience=2),
                         {"healthy_backends_are_served"})

    def test_the_checked_share_falls_with_an_exemption(self):
        def shares(*records):
            return list(checker.checked_shares(History(
                records=[*correct_history(), Played("*", 20, 60), *records])).values())

        self.assertEqual(shares(), [(2050, 2050), (40, 40)])
        for checked, total in shares(Period("*", 0, State.CLOCK_BEHIND, 40)):
            self.assertAlmostEqual(checked / total, 0.4, delta=0.1)

    def test_a_lock_exemption_covers_only_its_machine(self):
        for state in votes.EXEMPTIONS:
            for machine, expected in ("h3", set()), ("h1", {"locks_are_granted"}):
                self.assertEqual(reported(NO_LOCKS, add(Period(machine, NOW, state))), expected)
        self.assertEqual(reported(NO_LOCKS, blocked({"h3"}, Traffic.UDP)), set())

    def test_a_change_explains_its_manual_step(self):
        self.assertEqual(reported(add(
            Effect("h5", 9, Change.ISSUER_REVOKED), ManualStep("*", NOW, "replace the CA"),
            Effect("h0", 9, Change.LEFT), ManualStep("h0", NOW, "contact a member"))), set())

    def test_only_a_restore_that_no_member_could_repair_explains_a_rollback(self):
        restore = add(Effect(EVERY_MACHINE, 30, Change.KEY_ROLLED_BACK))
        refusal = Exit("h0", NOW, 75, is_rollback=True)
        step = ManualStep(EVERY_MACHINE, NOW, "accept the rollback everywhere")

        def down(since, names=MEMBERS):
            return add(*(Period(name, since, State.DOWN) for name in names))

        for since in 20, 44:
            self.assertEqual(reported(restore, down(since), add(refusal, step)), set())
        for plants in [down(20)], [restore, down(46)], [restore, down(20, BUT_H3)]:
            self.assertLessEqual({"daemons_start", "faults_alone_need_no_person"},
                                 reported(*plants, add(refusal, step)))
        self.assertEqual(reported(restore, down(20), add(Exit("h0", NOW, 75))), {"daemons_start"})
        cached = add(refusal, Period("h0", 7, State.KEY_CACHED))
        self.assertEqual(reported(restore, down(20), cached), {"daemons_start_from_the_key_cache"})

    def test_only_a_lost_member_without_tcp_may_die_of_a_missed_key(self):
        def rotated(holders):
            def keys(lookup):
                held = {"old", "new"} if lookup.at >= 40 and lookup.machine in holders else {"old"}
                return dataclasses.replace(lookup, key=min(held), held_keys=held)

            return lambda records: [keys(one) if isinstance(one, Lookup) else one
                                    for one in records]

        def lists_h3_as_dead(at, until):
            return lambda records: [
                dataclasses.replace(one, alive=BUT_H3, dead={"h3"}, served=BUT_H3)
                if isinstance(one, Lookup) and one.machine != "h3" and at <= one.at <= until
                else one for one in records]

        away = together(add(Period("h3", 30, State.DOWN, 45)), lists_h3_as_dead(31, 45))
        no_tcp = blocked({"h3"}, Traffic.TCP, at=44)
        dies = change(Lookup, "h0", END, alive=BUT_H3, dead={"h3"}, served=BUT_H3,
                      served_by_tag=by_tag(BUT_H3))
        causes = rotated(BUT_H3), away, no_tcp
        self.assertEqual(reported(*causes, dies, NO_LOCKS), set())
        for plants in (*itertools.combinations(causes, 2), (rotated(MEMBERS), away, no_tcp),
                       (rotated(BUT_H3), away, blocked({"h3"}, Traffic.TCP, {"h0"}, 44))):
            self.assertIn("healthy_backends_are_served", reported(*plants, dies))
        self.assertIn("healthy_backends_are_served",
                      reported(*causes, dies, has_shared_database=True))
        other_lost = change(Lookup, "h0", alive=BUT_H4, dead={"h4"}, served=BUT_H4)
        self.assertIn("healthy_backends_are_served", reported(*causes, other_lost))

    def test_only_a_large_document_of_a_restarted_member_needs_tcp(self):
        def restarted(at):
            return add(Period("h3", at, State.DOWN, at), Period("h3", at, State.STARTING, at))

        large, no_tcp = add(Period("h3", 9, State.LARGE_DOCUMENT)), blocked({"h3"}, Traffic.TCP)
        causes = restarted(49), large, no_tcp
        self.assertEqual(reported(*causes, OMITS_H3), set())
        for plants in (*itertools.combinations(causes, 2), (restarted(40), large, no_tcp),
                       (restarted(NOW - 8), large, no_tcp),
                       (restarted(49), large, blocked({"h3"}, Traffic.TCP, {"h0"})),
                       (restarted(49), add(Period("h3", 60, State.LARGE_DOCUMENT)), no_tcp)):
            self.assertEqual(reported(*plants, OMITS_H3), {"healthy_backends_are_served"})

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
        down, wiped = SHARED_TAG_LOST, add(Period("h2", 60, State.WIPED, 61))
        named_again = add(VoterChange("h1", 62, 63, {"h0", "h2", "h4"}, True))
        self.assertEqual(reported(NO_LOCKS, down), {"locks_are_granted"})
        self.assertEqual(reported(NO_LOCKS, down, wiped), set())
        self.assertEqual(reported(NO_LOCKS, down, wiped, named_again), {"locks_are_granted"})
        votes_again = add(VoterView("h2", 62, {"h2": "voting"}))
        self.assertEqual(reported(NO_LOCKS, down, wiped, votes_again), {"locks_are_granted"})

    def test_a_failed_voter_change_counts_only_if_it_took_effect(self):
        failed = together(NO_LOCKS, SHARED_TAG_LOST, add(VoterChange("h0", 9, 9, {"h4"}, False)))
        self.assertEqual(reported(failed), {"locks_are_granted"})
        self.assertEqual(reported(failed, add(VoterView("h0", 10, {"h4": "voting"}))), set())

    def test_a_frozen_daemon_changes_the_voters_when_it_resumes(self):
        def checked(old_voter, reported_at, frozen_from=20):
            """The start of each window in which locks must be available."""
            records = [record for record in correct_history() if not isinstance(record, Lease)]
            records += [VoterChange("h0", 10, 10, {old_voter}, True),
                        Period("h2", frozen_from, State.DOWN, 60),
                        VoterChange("h2", 30, 40, {"h0"}, False),
                        *(VoterView("h0", at, {"h0": "voting"}) for at in range(reported_at, END))]
            return {int(at) for at, _, _ in Votes(History(records=records)).windows}

        frozen, resumed = set(range(45, 60)), set(range(60, 70))
        self.assertEqual(checked("h2", 61) & (frozen | resumed), resumed)
        self.assertEqual(checked("h2", 61, frozen_from=31) & (frozen | resumed), resumed)
        self.assertLessEqual(frozen | resumed, checked("h1", 61))
        self.assertLessEqual(frozen | resumed, checked("h2", 45))
