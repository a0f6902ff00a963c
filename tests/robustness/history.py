"""What happened in a run. The other parts add records from any thread, and the checker reads them.

Records name a machine by its id, such as h5, because two machines can use the same node name.
Times are seconds since the start of the run.
"""

import dataclasses
import enum
import math
import time
from collections.abc import Mapping, Set
from dataclasses import dataclass
from typing import TextIO, TypeVar

EVERY_MACHINE = "*"
TOPIC = "count"  # also the prefix of the other topic
FORBIDDEN_LOCK = "forbidden"  # for a limited machine
LARGE_KEY = "busy"  # its value in the member state is larger than a datagram
TAGS = ("zone0", "zone1", "zone2", "zone3")


def tag_of(machine: str) -> str:
    """The tag of the machine's backend. Some backends share a tag, and others have their own."""
    return TAGS[int(machine[1:]) % len(TAGS)]


class State(enum.Enum):
    DOWN = "the daemon is stopped or frozen"
    STARTING = "the daemon is starting"
    WITHDRAWN = "the daemon was told to stop or leave, which withdraws its backend"
    PORT_CLOSED = "the backend accepts no connection"
    CHECK_FAILS = "the backend accepts connections, but fails its check"
    DRAINED = "the backend is drained"
    DRAIN_PENDING = "a drain or its end is not confirmed yet"
    LARGE_DOCUMENT = "the member state does not fit in a datagram"
    DISK_FULL = "the disk is full"
    CLOCK_BEHIND = "the clock is behind, so certificates are not valid yet"
    NO_DATABASE = "the database is unreachable, or is being restored"
    WIPED = "the operator replaces the state directory"
    RETURNING = "the machine was wiped or removed, and has not seen all members since"
    EVICTED = "the machine is evicted"
    VOTER_RESET = "the operator resets the voters"
    LIMITED = "the machine is in a limited group"
    REMOVAL_LOST = "a restore undid an access removal, so the database gets no key"
    KEY_WITHHELD = "the machine lacks the active key, and can get it only from the database"
    KEY_CACHED = "the machine has noticed that restore, and has the key in its cache"


class Traffic(enum.Enum):
    ALL = "all"
    UDP = "udp"
    TCP = "tcp"
    GOSSIP = "the gossip port"
    SOME = "a share of all packets"


class Change(enum.Enum):
    EVICTED = "an issuer has recorded the machine's eviction"
    RESET = "the machine was reset"
    RESTORED = "the machine was restored from its backup"
    REJOINED = "the machine has rejoined with a token"
    LEFT = "the machine has left, or was forgotten"
    ISSUER_REVOKED = "the machine had the CA key, and its certificate was revoked"
    NEW_CA = "the machine has created a CA"
    KEYS_DESTROYED = "the machine has ordered the destruction of the old keys"
    REMOVAL_LOST = "a database restore undid an access removal"
    KEY_ROLLED_BACK = "a database restore replaced the active key"


class Goal(enum.Enum):
    RELOAD = "reload the configuration"
    ROTATION = "rotate the key"
    SQL_ROTATION = "rotate the key by SQL"
    SCHEDULED_ROTATION = "rotate the key on schedule"
    CA_REPLACEMENT = "replace the CA"
    EVICTION = "evict a member"


@dataclass
class Record:
    machine: str
    at: float


@dataclass
class Period(Record):
    """A state that the test itself has caused."""

    state: State
    until: float = math.inf

    def has_ended(self) -> bool:
        return self.until != math.inf


@dataclass
class Block(Record):
    """A network fault between machines."""

    links: Set[tuple[str, str]]  # senders and receivers
    traffic: Traffic
    until: float = math.inf


@dataclass
class Effect(Record):
    """What a command has changed. A refused command has no such record."""

    change: Change


@dataclass
class Demand(Record):
    """Something that the recovered cluster had to do."""

    goal: Goal
    is_met: bool


@dataclass
class Played(Record):
    """The time from the schedule's first step until all faults were healed."""

    until: float


@dataclass
class Command(Record):
    until: float
    words: str
    exit_code: int


@dataclass
class Claim(Record):
    """What the machine reported after a command had exited 0."""

    until: float
    ran_on: str
    words: str
    found: Set[str]
    required: Set[str] = frozenset()
    forbidden: Set[str] = frozenset()


@dataclass
class Exit(Record):
    """The end of a daemon."""

    code: int
    signal: int | None = None  # None if nobody stopped it, and 0 after `sotto leave`
    is_rollback: bool = False  # its start was refused with KEY_ROLLBACK


@dataclass
class SanitizerReport(Record):
    line: str


@dataclass
class VoterChange(Record):
    until: float
    voters: Set[str]
    succeeded: bool


@dataclass
class VoterView(Record):
    """The state of each voter by name, as the machine reported it."""

    states: Mapping[str, str]


@dataclass
class Lease(Record):
    """A time in which a client was entitled to act as the holder."""

    until: float
    lock: str
    token: int


@dataclass
class AddressProbe(Record):
    holders: Set[str]
    answered: bool


@dataclass
class Published(Record):
    """An acknowledged message. `at` is the start of the call."""

    name: str
    number: int
    topic: str = TOPIC


@dataclass
class Frame(Record):
    subscription: int
    kind: str
    sender: str = ""
    number: int = 0
    topic: str = TOPIC
    is_prefix: bool = False  # of the subscription


@dataclass
class StateRead(Record):
    """The machine's own value, and its last acknowledged write."""

    value: int
    written: int
    written_at: float


@dataclass
class Lookup(Record):
    """The machine's member list, and the backends that its DNS server returned just afterwards."""

    until: float
    alive: Set[str]
    served: Set[str]
    served_by_tag: Mapping[str, Set[str]]
    suspect: Set[str] = frozenset()
    dead: Set[str] = frozenset()
    left: Set[str] = frozenset()  # or forgotten
    key: str = ""  # the machine encrypted with it just before; empty if it did not answer
    held_keys: Set[str] = frozenset()

    @property
    def live(self) -> Set[str]:
        return self.alive | self.suspect

    def answer(self, tag: str) -> Set[str]:
        return self.served_by_tag.get(tag, frozenset()) if tag else self.served


@dataclass
class EvictionConfirmed(Record):
    evicted: str


@dataclass
class AccessRemoval(Record):
    """The operator changed the database password, because health asked for it."""

    stored_keys: Set[str]  # in the database, just before
    new_key: Set[str] = frozenset()  # empty unless the confirmation exited 0


@dataclass
class ManualStep(Record):
    kind: str


@dataclass
class Usage(Record):
    resource: str
    baseline: int
    amount: int


@dataclass
class Snapshot(Record):
    """A member's view after the faults have healed. The sets of members contain node names."""

    name: str
    answers: bool = False
    findings: Set[str] = frozenset()  # health codes, without mere notes
    alive: Set[str] = frozenset()
    failed: Set[str] = frozenset()  # suspect or dead
    served: Set[str] = frozenset()
    fresh_messages: Set[str] = frozenset()
    fresh_state: Set[str] = frozenset()
    key: str = ""
    has_next_key: bool = False
    evicted_with_key: Set[str] = frozenset()
    cas: Set[str] = frozenset()
    got_lock: bool = False
    address_answers: bool = True


Kind = TypeVar("Kind", bound=Record)


@dataclass(eq=False)
class History:
    patience: float = 1  # multiplies the time limits, for slow machines and builds
    log_file: TextIO | None = None
    records: list[Record] = dataclasses.field(default_factory=list)
    round_trip_s: float = 0  # of the longest link between sites
    has_shared_database: bool = False
    has_http_checks: bool = False
    _start: float = dataclasses.field(default_factory=time.monotonic)
    _unix_start: float = dataclasses.field(default_factory=time.time)

    def now(self) -> float:
        return time.monotonic() - self._start

    def limit(self, seconds: float, round_trips: int) -> float:
        """A time limit that grows with the distance. round_trips.py has the counts."""
        return seconds * self.patience + round_trips * self.round_trip_s

    def from_unix_time(self, seconds: float) -> float:
        return seconds - self._unix_start

    def log(self, text: object) -> None:
        if self.log_file:
            self.log_file.write(f"{time.strftime('%T', time.gmtime())} {self.now():6.2f} {text}\n")

    def add(self, record: Kind) -> Kind:
        self.records.append(record)
        if isinstance(record, (Exit, ManualStep, Effect, Demand)):
            self.log(record)
        return record

    def begin(self, machine: str, state: State) -> Period:
        return self.add(Period(machine, self.now(), state))

    def end(self, *periods: Period | Block) -> None:
        for period in periods:
            period.until = min(period.until, self.now())

    def all(self, kind: type[Kind], since: float = 0) -> list[Kind]:
        return [record for record in self.records
                if isinstance(record, kind) and record.at >= since]
