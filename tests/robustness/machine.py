"""One host: a network namespace, a small disk, a clock, and a daemon under a supervisor."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import struct
import subprocess
import threading
import tomllib
from collections.abc import Set
from typing import Any

import round_trips
from backend import Backend
from history import Change, Command, Effect, Exit, History, Period, State
from local_cluster import GOSSIP_PORT, Cluster, Programs, call_api
from waiting import Failure, holds_within

DNS_PORT = 7953
NO_ANSWER = (OSError, ValueError, http.client.HTTPException, Failure)
_ROLLBACK_ADVICE = re.compile(r"KEY_ROLLBACK.*? (SOTTO_ACCEPT_ROLLBACK=[\w-]+)")


def _error_code(output: str) -> str:
    with contextlib.suppress(ValueError, KeyError, TypeError):
        return str(json.loads(output)["code"])
    return ""


class Machine:
    """Any thread may call any method."""

    def __init__(self, cluster: Cluster, history: History, number: int, name: str,
                 backend: Backend) -> None:
        self.number, self.id, self.name = number, f"h{number}", name
        self._cluster, self._history, self._backend = cluster, history, backend
        self.host, self.home = cluster.host(self.id), cluster.home(self.id)
        self.endpoint = f"{self.host.address}:{GOSSIP_PORT}"
        disk = self.home.parent
        self.filler = disk / "filler"
        # These files are outside the disk, so they can be written while it is full.
        self.backup, self.clock, self.password = (
            disk.with_suffix(suffix) for suffix in (".backup", ".clock", ".password"))
        self.set_up_command = ""  # empty until the machine has joined
        self.is_frozen = self.is_retired = self.is_reset = self.was_issuer = False
        self.asked_for_forget = False  # in the output of its last leave or reset
        self.last_error = ""  # the error code of the latest command
        self.rollback_setting = ""  # NAME=VALUE, if the last daemon's KEY_ROLLBACK asked for one
        self._wants_drain: bool | None = None
        self.evicted_by: Machine | None = None
        self.daemon: subprocess.Popen[bytes] | None = None
        self._periods: dict[State, Period] = {}
        self._mutex = threading.RLock()
        self.enter(State.DOWN).at = 0
        self.password.touch(0o600)
        self.clock.write_bytes(bytes(8))
        disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m,mode=700", "none", disk],
                       check=True)

    def enter(self, state: State) -> Period:
        with self._mutex:
            self.leave(state)
            self._periods[state] = self._history.begin(self.id, state)
            return self._periods[state]

    def leave(self, state: State, if_entered_before: float = float("inf")) -> None:
        with self._mutex:
            if self.is_in(state) and self._periods[state].at < if_entered_before:
                self._history.end(self._periods.pop(state))

    def cancel(self, state: State) -> None:
        """The command that would have caused this state was refused, so it excuses nothing."""
        with self._mutex:
            period = self._periods.pop(state)
            period.at = period.until = float("-inf")

    def is_in(self, state: State) -> bool:
        return state in self._periods

    def note_document(self, is_large: bool) -> None:
        """Writers report too, because a daemon that is not ready answers no read."""
        if not is_large:
            self.leave(State.LARGE_DOCUMENT)
        elif not self.is_in(State.LARGE_DOCUMENT):
            self.enter(State.LARGE_DOCUMENT)

    def record(self, change: Change) -> None:
        self._history.add(Effect(self.id, self._history.now(), change))

    # Commands and the API

    def command_line(self, words: str) -> list[str]:
        program = (self.host.programs or self._cluster.programs).sotto
        config = [] if "--dir" in words else ["--config", self._cluster.config(self.id)]
        return [*self.host.prefix, program, *config, "--yes", *words.split()]

    def attempt(self, words: str, interrupt_s: float = 0) -> subprocess.CompletedProcess[str]:
        """Runs a sotto command with JSON output. Only `interrupt_s` excuses one that hangs."""
        argv, start = self.command_line(f"-o json {words}"), self._history.now()
        if interrupt_s:
            limit_s = self._history.limit(interrupt_s, round_trips.COMMAND_UNDER_FAULTS)
            argv = ["timeout", str(limit_s), *argv]
        try:
            done = self._cluster.execute(argv, self.host.environment)
        except subprocess.TimeoutExpired:
            done = subprocess.CompletedProcess(argv, -signal.SIGKILL, "", "")
        self.last_error = _error_code(done.stdout)
        words = re.sub(r"sotto1-\w+", "TOKEN", words)
        self._history.add(Command(self.id, start, self._history.now(), words, done.returncode))
        self._history.log("\n\t".join([f"{self.id}$ {words}: exit {done.returncode}",
                                       *done.stderr.splitlines()]))
        return done

    def run(self, words: str) -> None:
        if (done := self.attempt(words)).returncode != 0:
            raise Failure(f"{self.id}: sotto {words}: exit {done.returncode}\n{done.stderr}")

    def api(self, route: str, body: object = None) -> Any:
        """Returns {} if the call failed, or if its outcome is unknown."""
        if not self.is_frozen:
            with contextlib.suppress(*NO_ANSWER):
                return call_api(self._cluster.socket_path(self.id), route, body,
                                self._history.limit(4, round_trips.API_CALL))
        return {}

    def alive(self) -> dict[str, str]:
        """The incarnation of each alive member, by endpoint."""
        return {endpoint: str(row["incarnation"]) for row in self.api("members")
                if row["state"] == "alive" for endpoint in row["addresses"]}

    def held_keys(self) -> set[str]:
        return {key["id"] for key in self.api("keys") if key["held_here"]}

    def active_key(self) -> set[str]:
        """The set is empty if the daemon does not answer."""
        key = self.api("status").get("key")
        return {key["id"]} if key else set()

    def holds(self, keys: Set[str]) -> bool:
        """Just after a database restore, the key list can lack the key in use."""
        return keys <= self.active_key() or keys <= self.held_keys()

    def reports(self, code: str) -> bool:
        return any(note["code"] == code for note in self.api("status").get("notes", []))

    def cas(self) -> set[str]:
        return {ca["fingerprint"] for ca in self.api("ca").get("cas", [])}

    def usage(self) -> dict[str, int]:
        process = pathlib.Path(f"/proc/{self._cluster.pid(self.id)}")
        pages = int((process / "statm").read_text().split()[1])
        return {"descriptors": len(os.listdir(process / "fd")),
                "threads": len(os.listdir(process / "task")),
                "memory_mb": pages * os.sysconf("SC_PAGESIZE") >> 20}

    # Files

    def has_ca_key(self) -> bool:
        return (self.home / "state/authority/ca.key").exists()

    def seed_nodes(self) -> set[str]:
        with open(self._cluster.config(self.id), "rb") as config:
            return set(tomllib.load(config)["gossip"].get("join", []))

    def append_config(self, text: str) -> None:
        with open(self._cluster.config(self.id), "a", encoding="utf-8") as config:
            config.write(text)

    def edit_config(self, key: str, value: object) -> bool:
        """Fails without a change if the disk is full."""
        script = f"s/^{key} *=.*/{key} = {value}/"
        with self._mutex:
            done = self._cluster.execute(["sed", "-i", script, self._cluster.config(self.id)])
        return done.returncode == 0

    def set_clock(self, offset_s: int) -> None:
        with open(self.clock, "r+b") as mapped:
            mapped.write(struct.pack("q", offset_s))

    def install(self, old_release: Programs | None) -> None:
        self.host.programs = old_release

    # The backend

    def power_off(self) -> None:
        """The backend returns with the daemon's next start."""
        with self._mutex:
            self.stop(signal.SIGKILL)
            if not self.is_in(State.PORT_CLOSED):
                self.enter(State.PORT_CLOSED)
                self._backend.close()

    def fail_check(self) -> None:
        """The daemon dies, so it cannot report that. The backend recovers at its next start."""
        with self._mutex:
            self.stop(signal.SIGKILL)
            if not self.is_in(State.CHECK_FAILS):
                self.enter(State.CHECK_FAILS)
                self._backend.status = 503

    def drain(self, is_wanted: bool) -> None:
        """The supervisor repeats the command until it succeeds."""
        with self._mutex:
            self._wants_drain = is_wanted
            self.repeat_drain()
            self._apply_drain()

    def repeat_drain(self) -> None:
        """A restore can bring back an older drain flag."""
        if self._wants_drain is not None:
            self.enter(State.DRAIN_PENDING)

    def _apply_drain(self) -> None:
        if self.is_in(State.DRAIN_PENDING) and not (self.is_in(State.DOWN) or self.evicted_by):
            verb = "drain" if self._wants_drain else "undrain"
            if self.attempt(f"services {verb} web").returncode == 0:
                self.leave(State.DRAINED)
                if self._wants_drain:
                    self.enter(State.DRAINED)
                self.leave(State.DRAIN_PENDING)

    # The daemon

    def start(self, *flags: str) -> None:
        with self._mutex:
            if self.set_up_command and not self.is_retired and not self.daemon:
                if self.is_in(State.PORT_CLOSED):
                    self._backend.open()
                    self.leave(State.PORT_CLOSED)
                self._backend.status = 200
                self.leave(State.CHECK_FAILS)
                self.enter(State.STARTING)
                self._cluster.launch(self.id, *flags)
                daemon = self.daemon = self._cluster.processes[self.id]
                holds_within(lambda: daemon.poll() is not None or self.api("version"),
                             self._history.limit(8, round_trips.DAEMON_START), 0.1)
                if daemon.poll() is None:
                    for state in State.DOWN, State.STARTING, State.WITHDRAWN:
                        self.leave(state)

    def freeze(self, is_frozen: bool) -> None:
        with self._mutex:
            if self.daemon and is_frozen != self.is_frozen:
                if is_frozen:
                    self.enter(State.DOWN)
                else:
                    self.leave(State.DOWN)
                self.is_frozen = is_frozen
                self.daemon.send_signal(signal.SIGSTOP if is_frozen else signal.SIGCONT)

    def stop(self, how: int) -> None:
        """The daemon is killed if it hangs. Signal 0 only waits for its exit."""
        with self._mutex:
            if daemon := self.daemon:
                self.enter(State.DOWN)
                if how == signal.SIGTERM:
                    self.enter(State.WITHDRAWN)
                has_failed = daemon.poll() not in (None, 0, -how)
                daemon.send_signal(how)
                if self.is_frozen:
                    daemon.send_signal(signal.SIGCONT)
                self._await_exit()
                daemon.kill()
                self._record_exit(daemon.wait(), None if has_failed else how)

    def restart(self, *flags: str) -> None:
        self.stop(signal.SIGUSR1)
        self.start(*flags)

    def depart(self, words: str, exit_codes: Set[int], sends: int = 0,
               undecided: Set[int] = frozenset()) -> bool:
        """These exit codes mean that the command has stopped the daemon. It may send a signal.

        After an `undecided` exit code, the daemon may stop soon or keep running.
        """
        with self._mutex:  # the supervisor must not restart the daemon
            self.enter(State.DOWN)
            self.enter(State.WITHDRAWN)
            done = self.attempt(words)
            self.asked_for_forget = "sotto forget" in done.stderr
            has_departed = done.returncode in exit_codes or (
                done.returncode in undecided and self._await_exit() == 0)
            if has_departed:
                self.stop(sends)
            elif self.daemon:
                self.cancel(State.DOWN)
                self.cancel(State.WITHDRAWN)
            return has_departed

    def retire(self) -> None:
        self.is_retired = True
        self.stop(signal.SIGTERM)

    def supervise(self) -> None:
        """Restarts a daemon that has exited by itself."""
        with self._mutex:
            if self.daemon and (code := self.daemon.poll()) is not None:
                self.enter(State.DOWN)
                self._record_exit(code, None)
                if not self.is_in(State.EVICTED):
                    self.start()
            self._apply_drain()

    def _await_exit(self) -> int | None:
        """The daemon's exit code, or None if it still runs after the time for a stop."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.daemon.wait(20 * self._history.patience) if self.daemon else None
        return None

    def _record_exit(self, code: int, how: int | None) -> None:
        error = (self._cluster.log(self.id).rstrip().rpartition("\n")[2]
                 if code == os.EX_TEMPFAIL else "")
        advice = _ROLLBACK_ADVICE.search(error)
        self.rollback_setting = advice[1] if advice else ""
        self._history.add(Exit(self.id, self._history.now(), code, how, bool(advice)))
        self.daemon, self.is_frozen = None, False
