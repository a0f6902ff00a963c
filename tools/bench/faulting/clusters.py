"""Clusters of real daemons for measurements: serf's agents and sottod, started alike and watched
alike, by the lines of their logs and our own clock.

A cluster is given the way to run a command at a node (a network namespace, or nothing) and the
node's address, so that the same code serves hosts of their own and loopback.
"""

import base64
import bisect
import functools
import os
import re
import subprocess
import threading
import time

import local_cluster
from host_network import die_with_us
from waiting import Failure, holds_within

READY_S_MAX = 40


class Event:
    """What `observer` said of `member` at `at` (time.monotonic()).

    kind: "alive" (also again), "dead", "left", "suspected" (by its own probe or on hearsay),
    "refuted" (it was accused itself, and answers), "isolated".
    """

    def __init__(self, at, observer, kind, member):
        self.at, self.observer, self.kind, self.member = at, observer, kind, member

    def __repr__(self):
        return f"{self.observer}: {self.member} {self.kind}"


class Cluster:
    """Nodes n1 to nN. Base of the two kinds; start() returns when all see all."""

    contacts = 2  # each node joins the first so many

    def __init__(self, folder, addresses, command=lambda node, argv: argv):
        self.folder, self.addresses, self.command = folder, addresses, command
        self.names = [f"n{i + 1}" for i in range(len(addresses))]
        self._processes, self._threads, self._events = {}, [], []
        self._alive = {name: {name} for name in self.names}
        self._lock = threading.Lock()

    def start(self):
        self.launch()
        self.await_join()

    def launch(self):
        self.prepare()
        for node in range(len(self.names)):
            self.start_node(node)

    def await_join(self):
        if not self.wait(lambda: self.all_see(self.names), READY_S_MAX):
            raise OSError(f"{type(self).__name__}: not all see all after {READY_S_MAX} s")

    def start_node(self, node):
        environment = {key: value for key, value in os.environ.items()
                       if not key.startswith("SOTTO_")}
        process = subprocess.Popen(self.command(node, self.argv(node)), stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                   errors="replace", env=environment, preexec_fn=die_with_us)
        self._processes[node] = process
        reader = threading.Thread(target=self._read, args=(node, process), daemon=True)
        reader.start()
        self._threads.append(reader)

    def _read(self, node, process):
        with open(os.path.join(self.folder, f"{self.names[node]}.log"), "a",
                  encoding="utf-8") as log, process.stdout:
            for line in process.stdout:
                log.write(line)
                log.flush()
                found = self.parse(line)
                if found is not None:
                    self._take(self.names[node], found[0], found[1] or self.names[node])

    def _take(self, observer, kind, member):
        with self._lock:
            self._events.append(Event(time.monotonic(), observer, kind, member))
            if kind == "alive":
                self._alive[observer].add(member)
            elif kind in ("dead", "left"):
                self._alive[observer].discard(member)

    def rejoin(self, node):
        """What an operator does after a fault of this node, where it takes one."""

    def check(self):
        """Raises OSError if a daemon has exited."""
        for node, process in self._processes.items():
            if process.poll() is not None:
                raise OSError(f"{self.names[node]} exited with {process.returncode}")

    def pid(self, node):
        return self._processes[node].pid

    def kill(self, node):
        self._processes[node].kill()
        self._processes[node].wait()

    def close(self):
        for process in self._processes.values():
            process.kill()
        for process in self._processes.values():
            process.wait()
        for reader in self._threads:
            reader.join()

    def events(self, since=0.0):
        with self._lock:
            first = bisect.bisect_left(self._events, since, key=lambda event: event.at)
            return self._events[first:]

    def alive_at(self, observer):
        """Whom `observer` holds alive, itself included, by what it has said."""
        with self._lock:
            return set(self._alive[observer])

    def all_see(self, members, observers=None):
        return all(self.alive_at(observer) == set(members) for observer in observers or members)

    @staticmethod
    def wait(condition, limit_s, step_s=0.02):
        return holds_within(condition, limit_s, step_s)


class Serf(Cluster):
    """Debian's serf, encrypted, with the profile that it has by itself (lan)."""

    title = "serf"
    program = "serf"
    _LINES = (
        (re.compile(r"serf: EventMemberJoin: (\S+) "), "alive"),
        (re.compile(r"serf: EventMemberFailed: (\S+) "), "dead"),
        (re.compile(r"serf: EventMemberLeave: (\S+) "), "left"),
        (re.compile(r"memberlist: Suspect (\S+) has failed"), "suspected"),
        (re.compile(r"memberlist: Refuting a (?:suspect|dead) message"), "refuted"),
    )

    def prepare(self):
        key = base64.b64encode(os.urandom(32)).decode()
        with open(os.path.join(self.folder, "serf.json"), "w", encoding="utf-8",
                  opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(f'{{"encrypt_key": "{key}"}}\n')

    def argv(self, node):
        address = self.addresses[node]
        argv = [self.program, "agent", "-node", self.names[node], "-bind", f"{address}:7946",
                "-rpc-addr", f"{address}:7373", "-config-file",
                os.path.join(self.folder, "serf.json"), "-profile", "lan", "-log-level", "info",
                "-retry-interval", "1s"]
        return argv + [word for other in self.addresses[:self.contacts] if other != address
                       for word in ("-retry-join", f"{other}:7946")]

    def rejoin(self, node):
        # By itself it tries one of its failed members every 30 s, with a chance.
        address = self.addresses[node]
        other = next(other for other in self.addresses if other != address)
        subprocess.run(self.command(node, [self.program, "join", f"-rpc-addr={address}:7373",
                                           f"{other}:7946"]),
                       stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=False)

    def parse(self, line):
        for pattern, kind in self._LINES:
            match = pattern.search(line)
            if match:
                return kind, match.group(1) if pattern.groups else ""
        return None

    @staticmethod
    def version():
        done = subprocess.run(["dpkg-query", "-W", "-f=${Version}", "serf"], text=True,
                              stdout=subprocess.PIPE, check=False)
        return f"serf {done.stdout.strip() or 'of unknown version'} (Debian's package)"


class Sotto(Cluster):
    """sottod, with the profile that it has by itself (lan). `programs`: (sottod, sotto)."""

    title = "sotto"
    programs = ("sottod", "sotto")
    _LINE = re.compile(r"\b(member|node)_(\w+) member=(\S+)")
    _KINDS = {"member_joined": "alive", "member_returned": "alive", "member_died": "dead",
              "member_left": "left", "member_suspected": "suspected", "node_accused": "refuted",
              "node_isolated": "isolated"}
    has_own_key = True

    @functools.cached_property
    def fixture(self):
        """Creates the nodes' files and command lines."""
        fixture = local_cluster.Cluster(self.folder, local_cluster.Programs(*self.programs),
                                        name="bench")
        fixture.place_all(self.addresses)
        return fixture

    def prepare(self):
        try:
            self.fixture.create_all(self.contacts, self.has_own_key)
        except Failure as failure:
            raise OSError(str(failure)) from None

    def argv(self, node):
        return [*self.fixture.argv(node), "--set", "log.format=text"]

    def parse(self, line):
        match = self._LINE.search(line)
        if not match:
            return None
        kind = self._KINDS.get(f"{match.group(1)}_{match.group(2)}")
        return kind and (kind, match.group(3))

    @classmethod
    def version(cls):
        done = subprocess.run([cls.programs[1], "version"], text=True, stdout=subprocess.PIPE,
                              check=False)
        return done.stdout.split("\n")[0].strip()
