"""The applications on each machine. They record what they see, and judge nothing."""

import contextlib
import http.client
import itertools
import re
import signal
import socket
import subprocess
import time

import round_trips
from deployment import Deployment
from history import (EVERY_MACHINE, FORBIDDEN_LOCK, LARGE_KEY, TAGS, TOPIC, AddressProbe, Command,
                     Frame, Lease, Lookup, Published, State, StateRead, VoterView)
from machine import DNS_PORT, NO_ANSWER, Machine

_VIRTUAL_ADDRESS = "10.77.0.100"
_TTL_S = 3
_JOB = 'for _ in {1..6}; do echo "$SOTTO_LOCK_TOKEN $EPOCHREALTIME"; sleep 0.4; done'
_DNS_HEADER = b"\0\1\0\0\0\1\0\0\0\0\0\0"
_DNS_QUESTION = b"\3web\5sotto\10internal\0\0\1\0\1"
_A_RECORD = re.compile(b"\0\1\0\1....\0\4(....)", re.DOTALL)

numbers = itertools.count(1)  # for messages, state values and subscriptions


def resolve(deployment: Deployment, machine: Machine, tag: str = "") -> list[Machine]:
    """The backends that the machine's DNS server returns. An embedder has only the API."""
    if deployment.is_embedded:
        instances = machine.api("services?name=web" + (f"&tag={tag}" if tag else ""))
        return deployment.machines_at(instance["address"] for instance in instances)
    query = _DNS_HEADER + (bytes([len(tag)]) + tag.encode() if tag else b"") + _DNS_QUESTION
    with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(3 * deployment.history.patience)
        client.connect((machine.host.address, DNS_PORT))
        client.send(query)
        answers = client.recv(512)[len(query):]
        return deployment.machines_at(map(socket.inet_ntoa, _A_RECORD.findall(answers)))
    return []


def probe_address(deployment: Deployment) -> None:
    def holders() -> set[str]:
        return {machine.id for machine in deployment.machines
                if deployment.network.has_address(machine.number, _VIRTUAL_ADDRESS)}

    if len(found := holders()) > 1:
        found &= holders()  # the address may have moved during the first pass
    answered = False
    with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(0.2)
        client.connect((_VIRTUAL_ADDRESS, 9))
        client.send(b"?")
        try:
            client.recv(1)
        except ConnectionRefusedError:  # the holder's kernel has answered
            answered = True
    deployment.history.add(AddressProbe(EVERY_MACHINE, deployment.history.now(), found, answered))


class Clients:
    def __init__(self, deployment: Deployment, machine: Machine) -> None:
        self._deployment, self._history, self._machine = deployment, deployment.history, machine
        self._written, self._written_at = 0, 0.0
        has_prefixes = "prefix" in deployment.features
        self._topics = itertools.cycle([TOPIC, f"{TOPIC}/other"] if has_prefixes else [TOPIC])
        self._is_prefix = has_prefixes and machine.number % 2 == 1

    def start(self) -> None:
        """The clients run until the machine is retired."""
        compete = self._run_job if self._machine.number % 2 else lambda: self._hold("job", 3)
        pauses_s = {compete: 2, self._take_own_lock: 2, self._subscribe: 0.5, self._publish: 0.7,
                    self._use_state: 1.5, self._look_up: 1, self._read_voters: 3}
        if "vip" in self._deployment.features:
            pauses_s[self._hold_address] = 2
        if self._machine.is_in(State.LIMITED):
            pauses_s[lambda: self._hold(FORBIDDEN_LOCK, 0)] = 1
        for work, pause_s in pauses_s.items():
            self._deployment.repeat(work, pause_s, lambda: self._machine.is_retired)

    def _take_own_lock(self) -> None:
        """Nobody else wants this lock, so a refusal means that locks are unavailable."""
        self._hold(self._machine.id, 0)

    def _hold(self, lock: str, renewals: int) -> None:
        machine, now = self._machine, self._history.now
        asked_at, wait_s = now(), 1 + round_trips.LOCK_WAIT * self._history.round_trip_s
        grant = machine.api("leases/acquire", {"name": lock, "ttl_s": _TTL_S, "wait_s": wait_s})
        if not grant or (start := now()) >= (deadline := asked_at + grant["valid_s"]):
            return
        lease = self._history.add(Lease(machine.id, start, deadline, lock, int(grant["token"])))
        for _ in range(renewals):
            time.sleep(_TTL_S / 5)
            asked_at = now()
            if not (grant := machine.api("leases/renew", {"handle": grant["handle"]})):
                time.sleep(_TTL_S)  # the client uses the lease until it expires
                return
            lease.until = asked_at + grant["valid_s"]
        lease.until = min(lease.until, now())
        machine.api("leases/release", {"handle": grant["handle"]})

    def _read_voters(self) -> None:
        start = self._history.now()
        if voters := self._machine.api("leases").get("voters"):
            self._history.add(VoterView(self._machine.id, start,
                                        {voter["name"]: voter["state"] for voter in voters}))

    def _run_job(self) -> None:
        machine, lease = self._machine, None
        argv = [*machine.command_line(f"lock job --ttl {_TTL_S}s --wait 20s -- bash -c"), _JOB]
        with self._deployment.cluster.spawn(f"{machine.id}-lock", argv, {"LC_ALL": "C"},
                                            stdout=subprocess.PIPE) as process:
            for token, written_at in map(bytes.split, process.stdout or ()):
                at = self._history.from_unix_time(float(written_at))
                lease = lease or self._history.add(Lease(machine.id, at, at, "job", int(token)))
                lease.until = at
        self._record_exit("lock job", process)

    def _hold_address(self) -> None:
        words = f"vip vip-web {_VIRTUAL_ADDRESS}/24@eth0 --while-service web"
        if extra_s := round_trips.VIP_TTL * self._history.round_trip_s:
            words += f" --ttl {1000 * (_TTL_S + extra_s):.0f}ms"
        self._record_exit(words, self._deployment.cluster.spawn(
            f"{self._machine.id}-vip", self._machine.command_line(words)))

    def _record_exit(self, words: str, process: subprocess.Popen[bytes]) -> None:
        code, now = process.wait(), self._history.now()
        if code != -signal.SIGTERM:  # an upgrade can stop a program that is still starting
            self._history.add(Command(self._machine.id, now, now, words, code))

    def _publish(self) -> None:
        machine, start, number = self._machine, self._history.now(), next(numbers)
        topic = next(self._topics)
        if machine.api(f"topics/{topic}", number):
            self._history.add(Published(machine.id, start, machine.name, number, topic))

    def _subscribe(self) -> None:
        subscription, connection = next(numbers), http.client.HTTPConnection("localhost")
        with contextlib.suppress(*NO_ANSWER), socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(self._deployment.cluster.socket_path(self._machine.id))
            connection.request("GET", f"/v1/topics/{TOPIC}{'?prefix=1' if self._is_prefix else ''}")
            with connection.getresponse() as stream:
                for line in stream:
                    kind, sender, word, *_ = *line.decode().split(), "", "", ""
                    topic = word if self._is_prefix else TOPIC
                    number = int(stream.readline()) if kind == "message" else 0
                    self._history.add(Frame(self._machine.id, self._history.now(), subscription,
                                            kind, sender, number, topic, self._is_prefix))

    def _use_state(self) -> None:
        machine = self._machine
        documents = machine.api(f"state?member={machine.name}")
        if not (own := next((document for document in documents if document["self"]), None)):
            return
        machine.note_document(is_large=LARGE_KEY in own["values"])
        now, number = self._history.now(), next(numbers)
        self._history.add(StateRead(machine.id, now, int(own["values"].get("n", 0)),
                                    self._written, self._written_at))
        # An unconditional write could hide the loss of the previous one.
        if machine.api("state", {"set": {"n": str(number)}, "if_version": own["version"]}):
            self._written, self._written_at = number, now

    def _look_up(self) -> None:
        def listed(*states: str) -> set[str]:
            return {peer.id for peer in deployment.machines_at(
                address for row in rows if row["state"] in states for address in row["addresses"])}

        def served(tag: str) -> set[str]:
            if machine.is_frozen:
                return set()
            return {peer.id for peer in resolve(deployment, machine, tag)}

        deployment, machine = self._deployment, self._machine
        keys = [key for key in machine.api("keys") if key["held_here"]]
        start, rows = self._history.now(), machine.api("members")
        alive, untagged, tagged = listed("alive"), served(""), {tag: served(tag) for tag in TAGS}
        self._history.add(Lookup(machine.id, start, self._history.now(), alive, untagged, tagged,
                                 listed("suspect"), listed("dead"), listed("left", "forgotten"),
                                 next((key["id"] for key in keys if key["seals_here"]), ""),
                                 {key["id"] for key in keys}))
        if machine.is_in(State.RETURNING) and alive >= {
                member.id for member in deployment.members if member.set_up_command}:
            machine.leave(State.RETURNING, if_entered_before=start)
