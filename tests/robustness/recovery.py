"""Waits for the cluster to converge, and takes the steps that the manual gives to a person."""

import collections
import json
import os
import time
from collections.abc import Callable, Iterator
from functools import partial

import round_trips
from checker import divergences
from clients import numbers, resolve
from deployment import ROOT, Deployment
from history import EVERY_MACHINE, AddressProbe, Frame, Lease, ManualStep, Period, Snapshot, State
from machine import Machine
from operators import Operators
from schedule import WORKER
from waiting import wait_for

_SELF_REPAIR_S = 20  # the person leaves the cluster alone for this long
_BETWEEN_STEPS_S = 6
_LASTING_S = 5  # a paused host reports voter problems for a moment
_NOTICE_RESTORE_S = 20  # the members read the database every 10 s
_LIMIT_S = 80  # after the last step; a voter reset and KEY_TROUBLE each last 60 s

Remedy = tuple[str, Machine | None, Callable[[], object]]


class Recovery:
    def __init__(self, deployment: Deployment, operators: Operators) -> None:
        self._deployment, self._history, self._operators = deployment, deployment.history, operators
        self._members = deployment.members
        self._voters = self._members[:operators.voter_count]
        self._start, self._first_number = self._history.now(), next(numbers)
        self._repairable_since = self._start
        self._evicted_keys: dict[str, set[str]] = collections.defaultdict(set)
        self._reported_since: dict[tuple[str, str], float] = {}  # by machine and code

    def converge(self, with_person: bool = True) -> list[Snapshot]:
        """Returns the last snapshots. Each remedy is tried once."""
        history, last_step = self._history, self._start
        taken: set[tuple[str, Machine | None]] = set()
        while True:
            for machine in self._deployment.evicted():
                self._evicted_keys[machine.id] |= machine.held_keys()
            views = {member: self._snapshot(member) for member in self._members}
            self._reported_since = {
                (view.machine, code): self._reported_since.get((view.machine, code), view.at)
                for view in views.values() for code in view.findings}
            problems = [str(problem) for problem in divergences(list(views.values()))]
            if self._is_restore_recent():
                problems.append("the members may not have noticed the restore yet")
            quiet_s = (history.now() - last_step) / history.patience
            if not problems or quiet_s > _LIMIT_S:
                return list(views.values())
            history.log(f"waiting: {'; '.join(problems)}")
            is_due = with_person and history.now() - last_step > _BETWEEN_STEPS_S
            for kind, target, remedy in self._remedies(views) if is_due else ():
                if (kind, target) not in taken:
                    taken.add((kind, target))
                    history.add(ManualStep(target.id if target else EVERY_MACHINE, history.now(),
                                           kind))
                    remedy()
                    self._reported_since.clear()  # a finding may have ended meanwhile
                    last_step = history.now()
                    break
            time.sleep(1.5 if quiet_s < 10 else 3)

    def _is_restore_recent(self) -> bool:
        since = self._history.now() - _NOTICE_RESTORE_S * self._history.patience
        return any(period.state == State.REMOVAL_LOST and not period.has_ended()
                   for period in self._history.all(Period, since))

    def _snapshot(self, machine: Machine) -> Snapshot:
        history = self._history
        if not (status := machine.api("status")):
            return Snapshot(machine.id, history.now(), machine.name)
        rows, key = machine.api("members"), (status["key"] or {}).get("id", "")
        recently = max(self._start, history.now() - 5 * history.patience)
        return Snapshot(
            machine.id, history.now(), machine.name, answers=True,
            findings={note["code"] for note in status["notes"] if note["level"] != "note"},
            alive={row["name"] for row in rows if row["state"] == "alive"},
            failed={row["name"] for row in rows if row["state"] in ("suspect", "dead")},
            served={backend.name if backend in self._members else f"evicted {backend.id}"
                    for backend in resolve(self._deployment, machine)},
            fresh_messages={frame.sender for frame in history.all(Frame, recently)
                            if frame.machine == machine.id and frame.number > self._first_number},
            fresh_state={document["member"] for document in machine.api("state?prefix=n")
                         if int(document["values"].get("n", 0)) > self._first_number},
            key=key, has_next_key=machine.api("keys/status").get("next", True) is not None,
            evicted_with_key={name for name, keys in self._evicted_keys.items() if key in keys},
            cas=machine.cas(),
            got_lock=any(lease.lock == machine.id for lease in history.all(Lease, recently)),
            address_answers="vip" not in self._deployment.features or any(
                probe.answered for probe in history.all(AddressProbe, recently)))

    def _remedies(self, views: dict[Machine, Snapshot]) -> Iterator[Remedy]:
        """The most basic remedy comes first."""
        operators, names = self._operators, {member.name for member in self._members}
        worker = self._members[WORKER] if "worker" in self._deployment.features else None
        # In a split pair, the host that was wiped or removed must return to the other one.
        best = max((machine for machine in views if machine is not worker),
                   key=lambda host: (len(views[host].alive), not host.is_in(State.RETURNING)))
        findings = {code for view in views.values() for code in view.findings}
        waited_s = self._history.now() - self._repairable_since
        has_waited = waited_s > _SELF_REPAIR_S * self._history.patience
        are_all_alive = all(view.alive == names for view in views.values())
        set_up = [machine for machine in views if machine.set_up_command]
        if has_waited and all(machine.rollback_setting and not views[machine].answers
                              for machine in set_up):
            yield "accept the rollback everywhere", None, partial(self._follow_rollback, set_up)
        # A host may need the key from the database to start.
        if (has_waited or are_all_alive) and "STORE_EXPOSED" in findings:
            yield from self._database_remedies(views, best)
        if has_waited:
            for machine, view in views.items():
                yield from self._host_remedies(machine, view, best)
            if "CA_ROTATION_PENDING" in views[best].findings and not operators.issuer(best):
                yield "recover the CA key", None, partial(self._recover_ca_key, best)
        if not all(member.set_up_command for member in self._members):
            is_due = has_waited or len(views[best].alive) == len(names) - 1
            if is_due and operators.issuer(best):
                yield "repeat the join", None, partial(operators.join, best)
        if not are_all_alive:
            return
        for machine, view in views.items():
            # A host that was reset behind a partition could not announce that it left.
            dead = view.failed & self._deployment.reset_names()
            if machine is not worker and (gone := dead | operators.awaited_reset_hosts(machine)):
                yield "forget a reset host", machine, partial(operators.forget_names, machine, gone)
        if "EVICTED_ISSUER" in findings:
            yield "replace the CA", None, partial(operators.replace_ca,
                                                  operators.issuer(best) or best)
        lasting = {code for view in views.values() for code in view.findings
                   if view.at - self._reported_since[view.machine, code]
                   > _LASTING_S * self._history.patience}
        if has_waited and "LOCK_VOTER_DOWN" in lasting:
            yield "set the voters", None, partial(operators.set_voters, best, self._voters)
        if has_waited and lasting & {"LOCK_NO_MAJORITY", "LOCK_RESET_NEEDED"}:
            yield "reset the voters", None, partial(self._reset_voters, best)

    def _database_remedies(self, views: dict[Machine, Snapshot], best: Machine) -> Iterator[Remedy]:
        """Only an issuer can confirm the access removal."""
        if self._operators.issuer(best):
            yield "remove database access", None, partial(self._remove_access, best)
            return
        for machine, view in views.items():
            if not view.answers and machine.has_ca_key():
                yield "accept the rollback", machine, partial(self._accept_rollback, machine)

    def _host_remedies(self, machine: Machine, view: Snapshot, best: Machine) -> Iterator[Remedy]:
        is_apart = best.name not in view.alive and machine.is_in(State.RETURNING)
        if is_apart and (view.cas != best.cas() or not machine.held_keys() & best.held_keys()):
            yield "rejoin", machine, partial(self._operators.rejoin_with_token, machine, best,
                                             "--yes-stop-locks")
        if view.answers and not machine.seed_nodes() & best.alive().keys() - {machine.endpoint}:
            if "CONTACTS_UNREACHED" in view.findings:
                yield "update the seed nodes", machine, partial(self._update_seeds, machine)
            elif is_apart:
                yield "contact a member", machine, partial(machine.attempt, f"join {best.endpoint}")
        if "ISSUER_UNUSABLE" in view.findings:
            yield "add the issuer", machine, partial(self._operators.issuer_add, machine, best)

    def _recover_ca_key(self, machine: Machine) -> None:
        for path in sorted(ROOT.glob("*.recovery"), key=os.path.getmtime, reverse=True):
            if not machine.api("ca").get("has_key"):
                machine.attempt(f"issuer add --replace --recovery {path}")

    def _update_seeds(self, machine: Machine) -> None:
        machine.edit_config("join", json.dumps(
            [member.endpoint for member in self._members if member is not machine]))
        machine.restart()

    def _accept_rollback(self, machine: Machine) -> None:
        """The machine starts with an old key, like one that was restored from a backup."""
        machine.enter(State.RETURNING)
        machine.restart("--accept-rollback")

    def _follow_rollback(self, machines: list[Machine]) -> None:
        """Does what KEY_ROLLBACK advises. The supervisors start the daemons."""
        for machine in machines:
            name, _, value = machine.rollback_setting.partition("=")
            machine.host.environment[name] = value
        wait_for("every node accepts the rollback",
                 lambda: all(machine.api("version") for machine in machines),
                 self._history.limit(_SELF_REPAIR_S, round_trips.DAEMON_START), 0.3)
        self._repairable_since = self._history.now()  # no daemon ran until now
        self._operators.rotate(self._operators.issuer(machines[0]) or machines[0])

    def _remove_access(self, preferred: Machine) -> None:
        self._operators.remove_access(preferred)
        if any(period.state == State.REMOVAL_LOST for period in self._history.all(Period)):
            self._repairable_since = self._history.now()  # the database had no key until now

    def _reset_voters(self, machine: Machine) -> None:
        evicted = self._deployment.evicted()
        for former in evicted:
            former.retire()
        gone = {former.name for former in evicted} - {member.name for member in self._members}
        gone |= self._deployment.reset_names()
        floor = max(lease.token for lease in self._history.all(Lease)) + 100_000
        flags = "".join(f" --gone={name}" for name in gone) + f" --token-floor={floor}"
        reset = self._history.begin(EVERY_MACHINE, State.VOTER_RESET)
        self._operators.set_voters(machine, self._voters, f"reset{flags}")
        self._history.end(reset)
