"""The operators' commands. Each action takes the two machines of a schedule's step.

Under faults, any command may fail, but exit code 0 is a claim that the checker verifies. The
operators are careless with voters. They never destroy the only copy of an eviction. They keep an
issuer, but one operator can remove a host just after another has created a new CA there.
"""

import base64
import json
import os
import shutil
import signal
import threading
from collections.abc import Callable, Sequence, Set

import round_trips
from backend import BACKEND_PORT
from clients import Clients, numbers
from deployment import MAX_MACHINES, ROOT, Deployment
from faults import Faults
from history import (EVERY_MACHINE, AccessRemoval, Change, Claim, Effect, EvictionConfirmed,
                     ManualStep, Period, State, VoterChange, tag_of)
from machine import DNS_PORT, Machine
from schedule import BACKGROUND_COMMANDS
from waiting import LIMIT_S, wait_for

ROTATION_INTERVAL_S = 15
_TIMEOUT_S = 30
_TIMEOUT_UNDER_FAULTS_S = 5
_WORKER_INVITATION = ("--group workers --valid 7d "
                      "--allow service:web,lock:h*,lock:job,lock:vip-web,topic:count*,event:busy")
_ACTIVE_KEY = "SELECT KeyId FROM ClusterKeys WHERE ClusterName = 'robustness' AND State = 'ACTIVE'"


class Operators:
    def __init__(self, deployment: Deployment, faults: Faults) -> None:
        self._deployment, self._history, self._faults = deployment, deployment.history, faults
        self._members = deployment.members
        self.voter_count = 3 if len(self._members) >= 3 else 1
        self._idle = threading.Semaphore(2 if "two_operators" in deployment.features else 1)
        self._threads: list[threading.Thread] = []
        self._editor = threading.Lock()
        self._timeout_s = _TIMEOUT_S

    @property
    def _timeout(self) -> str:
        is_healed = self._timeout_s == _TIMEOUT_S
        count = round_trips.COMMAND if is_healed else round_trips.COMMAND_UNDER_FAULTS
        return f"--timeout {self._history.limit(self._timeout_s, count):.0f}s"

    def perform(self, action: str, machine: Machine, other: Machine) -> None:
        """Waits until an operator is idle."""
        def work() -> None:
            try:
                getattr(self, action)(machine, other)
            finally:
                self._idle.release()

        self._idle.acquire()
        self._timeout_s = _TIMEOUT_UNDER_FAULTS_S
        if action in BACKGROUND_COMMANDS:
            self._threads.append(self._deployment.in_background(work))
        else:
            work()

    def finish(self) -> None:
        for thread in self._threads:
            thread.join()
        self._timeout_s = _TIMEOUT_S

    def issuer(self, preferred: Machine, besides: Machine | None = None) -> Machine | None:
        """An issuer that answers, and that is not known to be locked out."""
        return next((machine for machine in dict.fromkeys([preferred, *self._members])
                     if machine is not besides and machine.api("ca").get("has_key")
                     and (len(machine.alive()) > 1 or not machine.is_in(State.RETURNING))), None)

    def _run(self, machine: Machine, words: str) -> list[Machine]:
        """After exit 0, returns `machine` and the members that were alive for it throughout."""
        before = machine.alive()
        if machine.attempt(f"{words} {self._timeout}").returncode != 0:
            return []
        # A new certificate raises the incarnation. A CA rotation also waits for dead members.
        steady = {endpoint for endpoint, incarnation in machine.alive().items()
                  if endpoint in before
                  and (incarnation == before[endpoint] or words.startswith("ca rotate"))}
        return [member for member in self._members
                if member is machine or member.endpoint in steady]

    def _claim(self, machine: Machine, words: str, read: Callable[[Machine], Set[str]], *,
               required: Set[str] = frozenset(), forbidden: Set[str] = frozenset(),
               only_on: Machine | None = None) -> list[Machine]:
        """Runs a command, and records what `read` then finds on each member that answers."""
        start, witnesses = self._history.now(), self._run(machine, words)
        for witness in witnesses:
            if only_on in (None, witness) and (found := read(witness)):
                self._history.add(Claim(witness.id, start, self._history.now(), machine.id, words,
                                        found, required, forbidden))
        return witnesses

    # Setup

    def create_cluster(self) -> None:
        """h0 and h1 are issuers. The voters are h0, h2 and h4, all of a trio, or h0 of a pair."""
        first, database = self._members[0], self._deployment.database
        store = f"--store {database.url}" if database else ""
        first.set_up_command = f"init robustness {store} {self._set_up_flags(first)}"
        first.run(first.set_up_command)
        self._deploy(first)
        if "kek" in self._deployment.features:
            self._enable_kek(first)
        limit_s = LIMIT_S * self._history.patience
        wait_for("all hosts join", lambda: self.join(first), limit_s, 1)
        first.run(f"wait --members {len(self._members)} --views-agree --timeout {limit_s:.0f}s")
        wait_for("h1 is an issuer", lambda: self._run(first, "issuer add h1"), limit_s, 1)
        voters = self._members if len(self._members) == 3 else self._members[::2]
        wait_for("the voters are set", lambda: self.set_voters(first, voters), limit_s, 1)
        for machine in self._members:
            self.backup(machine)
        self.db_backup()

    def _set_up_flags(self, machine: Machine) -> str:
        flags = f"--dir {machine.home} --no-start --name {machine.name} --bind {machine.endpoint}"
        return flags + (f" --password-file {machine.password}" if self._deployment.database else "")

    def _deploy(self, machine: Machine) -> None:
        if not self._deployment.is_embedded:
            machine.append_config(f'[dns]\nbind = "{machine.host.address}:{DNS_PORT}"\n')
        check = 'http = "/"' if "http_check" in self._deployment.features else "tcp = true"
        machine.append_config(
            f'[[service]]\nname = "web"\nport = {BACKEND_PORT}\ntags = ["{tag_of(machine.id)}"]\n'
            f'weight = 1\ncheck = {{ {check} }}\n')
        if "scheduled" in self._deployment.features:
            machine.append_config(
                f'[rotation]\ninterval = "{ROTATION_INTERVAL_S}s"\nretire_after = "10s"\n')
        machine.start()
        Clients(self._deployment, machine).start()

    def _enable_kek(self, machine: Machine) -> None:
        machine.run(f"kek generate --to {machine.home}/kek")
        machine.append_config(
            f'[encryption]\nkek = "file:{machine.home}/kek"\naccept_plain_update = true\n')
        machine.run("reload")
        machine.run("kek rekey --accept-plain")
        machine.edit_config("accept_plain_update", "false")
        machine.run("reload")

    def _admit(self, machine: Machine, preferred: Machine, flags: str = "") -> bool:
        issuer = self.issuer(preferred, besides=machine)
        is_new_worker = machine.is_in(State.LIMITED) and not machine.set_up_command
        whom = _WORKER_INVITATION if is_new_worker else machine.name
        if not issuer or (invitation := issuer.attempt(f"invite {whom}")).returncode != 0:
            return False
        token = json.loads(invitation.stdout)["data"]["token"]
        words = f"join {token} {self._set_up_flags(machine)} {self._timeout}"
        # The command retries for 20 s. The operator interrupts it on a new machine under faults.
        waits = machine.set_up_command or self._timeout_s == _TIMEOUT_S
        done = machine.attempt(f"{words} {flags}", interrupt_s=0 if waits else 4)
        if has_joined := done.returncode == 0:
            machine.set_up_command = words
        return has_joined

    def join(self, preferred: Machine, *_: Machine) -> bool:
        """Sets up the machines that have not joined yet."""
        for machine in self._members:
            if not machine.set_up_command and self._admit(machine, preferred):
                self._deploy(machine)
        return all(machine.set_up_command for machine in self._members)

    def set_up_again(self, machine: Machine, _: Machine) -> None:
        """Repeats `init` or `join`. The checker grants no exemption for this."""
        if machine.api("version"):
            machine.attempt(machine.set_up_command)

    # Keys, certificates, voters and settings

    def rotate(self, machine: Machine, *_: Machine) -> bool:
        keys = set().union(*(member.active_key() for member in self._members))
        # If the members use different keys, the command may finish the rotation in progress.
        return bool(self._claim(machine, "keys rotate", Machine.active_key,
                                forbidden=keys if len(keys) == 1 else set()))

    def rotate_now(self, machine: Machine, _: Machine) -> None:
        keys = machine.held_keys()
        self._claim(machine, "keys rotate --now", Machine.held_keys, forbidden=keys)
        is_pending = machine.api("keys/status").get("security", {}).get("has_leaked_keys")
        if is_pending or keys and not keys & machine.held_keys():
            machine.record(Change.KEYS_DESTROYED)

    def rotate_sql(self, *_: Machine) -> str:
        """Returns the new key. A cluster with a KEK would reject it."""
        database, value = self._deployment.database, base64.b64encode(os.urandom(32)).decode()
        if database and database.is_running and "kek" not in self._deployment.features:
            database.query(
                f"UPDATE Systems SET Value = '{value}' WHERE Name = 'ClusterEncryptionKey'")
        return value

    def stored_ids(self, value: str) -> set[str]:
        database = self._deployment.database
        return set(database.query(f"SELECT KeyId FROM ClusterKeys WHERE Value = '{value}'")
                   if database else ())

    def issuer_add(self, machine: Machine, preferred: Machine) -> None:
        def ca_key(member: Machine) -> set[str]:
            return {row["ca_key"] for row in member.api("certs/members") if row["self"]}

        if issuer := self.issuer(preferred, besides=machine):
            self._claim(issuer, f"issuer add {machine.name}", ca_key, required={"yes"},
                        only_on=machine)

    def ca_rotate(self, preferred: Machine, *_: Machine) -> bool:
        if not ((issuer := self.issuer(preferred)) and (status := issuer.api("ca"))):
            return False
        old = status["cas"] if status["phase"] == "stable" else status["cas"][1:]
        recovery = ROOT / f"{next(numbers)}.recovery"
        witnesses = self._claim(issuer, f"ca rotate --recovery {recovery}", Machine.cas,
                                forbidden={ca["fingerprint"] for ca in old})
        if recovery.exists():
            issuer.record(Change.NEW_CA)
        return bool(witnesses)

    def replace_ca(self, issuer: Machine) -> bool:
        """Runs `ca rotate`. If that waits for an unconfirmed reset, the operator runs `forget`."""
        def watch() -> None:
            if names := self.awaited_reset_hosts(issuer):
                self._history.add(ManualStep(issuer.id, self._history.now(), "forget a reset host"))
                self.forget_names(issuer, names)
                done.set()

        done = threading.Event()
        self._deployment.repeat(watch, 1, done.is_set)
        succeeded = self.ca_rotate(issuer)
        done.set()
        return succeeded

    def awaited_reset_hosts(self, machine: Machine) -> set[str]:
        """The hosts whose reset warned, and that delay a new CA or the destruction of a key."""
        warned = {one.name for one in self._deployment.machines if one.asked_for_forget}
        if not (names := self._deployment.reset_names() & warned):
            return names
        ca, keys = machine.api("ca"), machine.api("keys/status")
        awaited = {host["name"] for host in ca.get("hosts", []) if ca["phase"] != "stable"}
        return names & {*awaited, *keys.get("security", {}).get("needing", [])}

    def voters(self, machine: Machine, last: Machine) -> None:
        position = self._members.index(last) if last in self._members else 0
        self.set_voters(machine, [self._members[position - offset]
                                  for offset in range(self.voter_count)])

    def set_voters(self, machine: Machine, voters: Sequence[Machine], verb: str = "set") -> bool:
        start, names = self._history.now(), {voter.name for voter in voters}
        succeeded = bool(self._claim(
            machine, f"lock voters {verb} {' '.join(sorted(names))}",
            lambda member: {voter["name"] for voter in member.api("leases").get("voters", [])},
            required=names, only_on=machine))
        self._history.add(VoterChange(machine.id, start, self._history.now(),
                                      {voter.id for voter in voters}, succeeded))
        return succeeded

    def reload(self, machine: Machine, *_: Machine) -> bool:
        def weights(member: Machine) -> set[str]:
            return {str(service["weight"]) for service in member.api("services/local")}

        with self._editor:
            return machine.edit_config("weight", weight := next(numbers) % 256 + 1) and bool(
                self._claim(machine, "reload", weights, required={str(weight)}, only_on=machine))

    def switch_release(self, *_: Machine) -> None:
        """Upgrades the machine at the last position, or rolls it back."""
        machine = self._members[-1]
        machine.stop(signal.SIGUSR1)
        machine.install(None if machine.host.programs else self._deployment.old_release)
        machine.start()
        # The installers restart `sotto vip` too. The client starts it again.
        self._stop_vip(machine)

    def _stop_vip(self, machine: Machine) -> None:
        if vip := self._deployment.cluster.processes.get(f"{machine.id}-vip"):
            vip.terminate()

    # Removal

    def forget(self, machine: Machine, _: Machine) -> None:
        """Forgets the first member that is stopped."""
        def listed(member: Machine) -> set[str]:
            rows = member.api("members")
            is_still_stopped = self._deployment.cluster.pid(stopped.id) == pid
            return {row["name"] for row in rows if is_still_stopped and row["state"] != "forgotten"}

        for stopped in self._members:
            if stopped.set_up_command and not stopped.daemon:
                pid = self._deployment.cluster.pid(stopped.id)
                stopped.enter(State.RETURNING)
                self._claim(machine, f"forget {stopped.name}", listed, forbidden={stopped.name},
                            only_on=machine)
                if stopped.name not in listed(machine):
                    stopped.record(Change.LEFT)
                return

    def forget_names(self, machine: Machine, names: Set[str]) -> None:
        self._run(machine, f"forget {' '.join(sorted(names))}")

    def leave(self, machine: Machine, _: Machine) -> None:
        if machine.api("version") and machine.depart("leave --timeout 10s", {0, 3}, undecided={6}):
            machine.enter(State.RETURNING)
            machine.record(Change.LEFT)
            self._faults.on_heal(machine.start)

    def reset(self, machine: Machine, preferred: Machine) -> None:
        """Decommissions a host, and replaces it as `evict` does."""
        if not (self.join(preferred) and len(self._deployment.machines) < MAX_MACHINES
                and self._can_wipe(machine) and not machine.is_frozen and machine.daemon):
            return
        machine.was_issuer |= machine.has_ca_key()
        with self._editor:
            if self._deployment.is_embedded:  # the command does not stop an application
                machine.stop(signal.SIGTERM)
            if not machine.depart(f"reset --dir {machine.home} {self._timeout}", {0},
                                  sends=signal.SIGTERM):
                machine.start()
                return
        machine.is_reset = True
        machine.retire()
        self._stop_vip(machine)
        machine.record(Change.RESET)
        if self._replace(machine, preferred).name == machine.name:
            self._record_revocation(machine)
        self.join(preferred)

    def _replace(self, machine: Machine, preferred: Machine) -> Machine:
        name = machine.name if self._members.index(preferred) % 2 else ""
        position = self._members.index(machine)
        replacement = self._members[position] = self._deployment.add_machine(position, name)
        return replacement

    @staticmethod
    def _record_revocation(machine: Machine) -> None:
        if machine.was_issuer or machine.has_ca_key():
            machine.record(Change.ISSUER_REVOKED)

    def evict(self, machine: Machine, preferred: Machine) -> None:
        """Evicts and replaces a host. The evicted daemon keeps running until the next eviction.

        The replacement takes the same name if `preferred` has an odd position. From position 3
        on, the eviction is urgent, and may stop the locks.
        """
        deployment = self._deployment
        if not (self.join(preferred) and len(deployment.machines) < MAX_MACHINES
                and (issuer := self._successor(machine, preferred))):
            return
        earlier = deployment.evicted()
        self.run_eviction(machine, issuer, preferred in self._members[3:])
        if machine.is_in(State.EVICTED):
            for evicted in earlier:
                evicted.retire()
            self._replace(machine, preferred)
            self.join(issuer)

    def run_eviction(self, machine: Machine, issuer: Machine, may_stop_locks: bool) -> bool:
        """Returns whether the command exited 0. A failed one can still have evicted the host."""
        keys, consent = machine.held_keys(), "--yes-stop-locks" if may_stop_locks else ""
        machine.enter(State.EVICTED)
        witnesses = self._claim(issuer, f"evict {machine.name} {consent}", Machine.active_key,
                                forbidden=keys)
        if not witnesses and machine.name not in issuer.api("evictions").get("members", []):
            machine.cancel(State.EVICTED)
            return False
        for witness in witnesses:
            self._history.add(EvictionConfirmed(witness.id, self._history.now(), machine.id))
        machine.evicted_by = issuer
        machine.record(Change.EVICTED)
        self._record_revocation(machine)
        return bool(witnesses)

    def evict_again(self, preferred: Machine, _: Machine) -> None:
        for machine in self._deployment.evicted()[-1:]:
            is_replaced = any(member.name == machine.name for member in self._members)
            if not is_replaced and (issuer := self.issuer(preferred)):
                self._run(issuer, f"evict {machine.name}")

    def _successor(self, machine: Machine, preferred: Machine) -> Machine | None:
        """Another issuer, if the cluster can do without this machine's disk."""
        confirmed = {(record.machine, record.evicted)
                     for record in self._history.all(EvictionConfirmed)}
        issuer = self.issuer(preferred, besides=machine)
        if issuer and all(evicted.evicted_by is not machine or (issuer.id, evicted.id) in confirmed
                          for evicted in self._deployment.evicted()):
            return issuer
        return None

    # Backups and lost disks

    def backup(self, machine: Machine, *_: Machine) -> None:
        with self._editor:
            machine.attempt(f"backup {machine.backup} --dir {machine.home}")

    def _can_wipe(self, machine: Machine) -> bool:
        return bool(machine.set_up_command and not machine.filler.exists()
                    and self._successor(machine, machine))

    def restore(self, machine: Machine, _: Machine) -> None:
        if not (machine.backup.exists() and self._can_wipe(machine)):
            return
        with self._editor:
            machine.stop(signal.SIGKILL)
            machine.enter(State.RETURNING)
            machine.enter(State.WIPED)
            machine.was_issuer |= machine.has_ca_key()
            for path in machine.home.iterdir():
                if path.is_dir():
                    shutil.rmtree(path)
                elif path.name != "kek":  # a backup omits the KEK
                    path.unlink()
            machine.attempt(f"restore {machine.backup} --dir {machine.home} --no-start")
            machine.leave(State.WIPED)
            machine.record(Change.RESTORED)
            machine.repeat_drain()
            machine.start()

    def rejoin(self, machine: Machine, preferred: Machine) -> None:
        if self._can_wipe(machine):
            self.rejoin_with_token(machine, preferred)

    def rejoin_with_token(self, machine: Machine, preferred: Machine, flags: str = "") -> None:
        with self._editor:
            machine.stop(signal.SIGTERM)
            machine.enter(State.RETURNING)
            machine.was_issuer |= machine.has_ca_key()
            if self._admit(machine, preferred, f"--rejoin {flags}"):
                self._history.end(self._history.begin(machine.id, State.WIPED))
                machine.backup.unlink(missing_ok=True)  # its certificate is now revoked
                machine.record(Change.REJOINED)
                self._record_revocation(machine)
            machine.start()

    # The database

    def db_backup(self, *_: Machine) -> None:
        if (database := self._deployment.database) and database.is_running:
            database.back_up()

    def db_restore(self, *_: Machine) -> None:
        if (database := self._deployment.database) and database.is_running:
            outage = self._history.begin(EVERY_MACHINE, State.NO_DATABASE)
            active = database.query(_ACTIVE_KEY)
            database.restore()
            self._history.end(outage)
            if database.query(_ACTIVE_KEY) != active:
                self._history.add(Effect(EVERY_MACHINE, outage.until, Change.KEY_ROLLED_BACK))

    def remove_access(self, preferred: Machine) -> bool:
        """Changes the password, and confirms that for each evicted host."""
        database, issuer = self._deployment.database, self.issuer(preferred)
        if not (database and database.is_running and issuer):
            return False
        removal = self._history.add(AccessRemoval(issuer.id, self._history.now(), set(
            database.query("SELECT KeyId FROM ClusterKeys WHERE Value IS NOT NULL"))))
        database.change_password()
        for member in self._members:
            member.password.write_text(database.password)
            member.leave(State.KEY_CACHED)
        codes = [issuer.attempt(f"evict {name} --access-removed {self._timeout}").returncode
                 for name in sorted({machine.name for machine in self._deployment.evicted()})]
        if codes[-1:] == [0]:
            removal.new_key = issuer.active_key()
            self._history.end(*(period for period in self._history.all(Period)
                                if period.state in (State.REMOVAL_LOST, State.KEY_WITHHELD)))
        return True

    def lose_removal(self, preferred: Machine, _: Machine) -> None:
        """Removes the evicted hosts' access, and then restores an earlier backup."""
        if preferred.reports("STORE_EXPOSED") and self.remove_access(preferred):
            self._history.begin(EVERY_MACHINE, State.REMOVAL_LOST)
            self.db_restore()
            preferred.record(Change.REMOVAL_LOST)
            keys = set().union(*(member.active_key() for member in self._members))
            confirmed = self._history.all(AccessRemoval)[-1].new_key
            for member in self._members:
                if "kek" not in self._deployment.features:
                    self._exempt_until_it_holds(member, confirmed or keys)
                if confirmed and not member.filler.exists():
                    self._watch_key_cache(member, confirmed)

    def _exempt_until_it_holds(self, machine: Machine, keys: Set[str]) -> None:
        def poll() -> None:
            if machine.holds(keys):
                self._history.end(period)

        if not machine.holds(keys):
            period = self._history.begin(machine.id, State.KEY_WITHHELD)
            self._deployment.repeat(poll, 1, period.has_ended)

    def _watch_key_cache(self, machine: Machine, keys: Set[str]) -> None:
        """The watch ends with the next access removal."""
        def poll() -> None:
            if (machine.holds(keys) and machine.reports("STORE_EXPOSED")
                    and (machine.home / "state/key.cache").exists()):
                machine.enter(State.KEY_CACHED)

        start = self._history.now()
        self._deployment.repeat(poll, 1, lambda: machine.is_in(State.KEY_CACHED)
                                or bool(self._history.all(AccessRemoval, start)))

    def other_cluster(self, *_: Machine) -> None:
        """Another cluster starts on the same database, and rotates. Its keys must be its own."""
        database, start = self._deployment.database, self._history.now()
        if not (database and database.is_running):
            return
        name = f"other{next(numbers)}"
        with self._deployment.another_cluster(name) as other:
            other.init(name, *database.store_flags())
            other.run(name, "keys", "rotate", "--yes")
        places = database.query(
            "SELECT Name FROM (SELECT Name, Value FROM Systems "
            "UNION SELECT ClusterName, Value FROM ClusterKeys) AS stored "
            f"WHERE Value IN (SELECT Value FROM ClusterKeys WHERE ClusterName = '{name}')")
        self._history.add(Claim(name, start, self._history.now(), name, "init", set(places),
                                required={name}, forbidden={"robustness", "ClusterEncryptionKey"}))
