"""After the recovery, the cluster must still be able to change its key, its CA and its members."""

from collections.abc import Callable

import round_trips
from deployment import Deployment
from history import Demand, Goal
from operators import ROTATION_INTERVAL_S, Operators
from waiting import holds_within

_POLL_LIMIT_S = 25  # the members read the database every 10 s


class Progress:
    """Each goal is judged by its effect on every member, and not only by the exit code."""

    def __init__(self, deployment: Deployment, operators: Operators) -> None:
        self._deployment, self._history, self._operators = deployment, deployment.history, operators
        self._members = deployment.members
        self._issuer = operators.issuer(self._members[0]) or self._members[0]

    def demand(self, with_sql: bool) -> None:
        self._record(Goal.RELOAD, self._operators.reload(self._members[-1]))
        self._record(Goal.ROTATION, self._rotate())
        if with_sql:
            self._record(Goal.SQL_ROTATION, self._rotate_by_sql())
        before = self._keys()
        self._record(Goal.CA_REPLACEMENT, self._replace_ca())
        if "scheduled" in self._deployment.features:
            self._record(Goal.SCHEDULED_ROTATION, self._soon(
                lambda: self._has_new_key(before), ROTATION_INTERVAL_S + _POLL_LIMIT_S))
        self._record(Goal.EVICTION, self._evict())

    def _record(self, goal: Goal, is_met: bool) -> None:
        self._history.add(Demand(self._issuer.id, self._history.now(), goal, is_met))

    def _soon(self, condition: Callable[[], object], seconds: float = 1) -> bool:
        return holds_within(condition, self._history.limit(seconds, round_trips.DATABASE_POLL), 0.3)

    def _keys(self) -> set[str]:
        return set().union(*(member.active_key() for member in self._members))

    def _has_new_key(self, before: set[str]) -> bool:
        return all(member.active_key() - before for member in self._members)

    def _rotate(self) -> bool:
        before = self._keys()
        return self._operators.rotate(self._issuer) and self._has_new_key(before)

    def _rotate_by_sql(self) -> bool:
        value = self._operators.rotate_sql()
        return self._soon(lambda: self._keys() == self._operators.stored_ids(value) != set(),
                          2 * _POLL_LIMIT_S)

    def _replace_ca(self) -> bool:
        issuer, before = self._issuer, self._issuer.cas()
        return (self._operators.replace_ca(issuer)
                and all((cas := member.cas()) and not cas & before for member in self._members))

    def _evict(self) -> bool:
        """Only the eviction of the sole voter needs consent."""
        issuer = self._issuer
        machine = next(member for member in reversed(self._members) if member is not issuer)
        voters = [voter["name"] for voter in issuer.api("leases").get("voters", [])]
        before = machine.held_keys()
        if not self._operators.run_eviction(machine, issuer, voters == [machine.name]):
            return False
        return all(member.active_key() - before and machine.endpoint not in member.alive()
                   for member in self._members if member is not machine)
