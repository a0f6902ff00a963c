"""The values that calls return, and the error that they raise."""

from typing import NamedTuple, NotRequired, TypedDict


class Member(TypedDict):
    """One entry of the list that members() returns."""
    name: str
    self: bool             # true for the node that the client is connected to
    state: str             # alive, suspect, dead, left
    since_s: float
    addresses: list[str]   # "10.0.4.13:7950"
    tags: dict[str, str]
    rtt_s: float | None
    boot_id: str           # changes at every restart


class Event(TypedDict):
    """A membership or user event. `sotto explain events` lists the event types."""
    seq: int
    t: str                 # "2026-11-21T13:58:02.114Z"
    event: str
    member: str
    by: list[str]
    detail: str
    name: NotRequired[str]            # this key and those below are set for user events only
    payload_base64: NotRequired[str]
    replayed: NotRequired[bool]       # sent before this node or the sender last started


class Instance(TypedDict):
    """An instance of a service, on any member."""
    service: str
    id: str
    member: str
    address: str           # an IP address
    port: int
    weight: int
    labels: dict[str, str]
    status: str            # passing, failing, draining
    reason: str | None     # why it is failing
    served: bool           # it passes, and its member is alive or suspect
    tags: list[str]        # free text


class StateChange(NamedTuple):
    """A key that was set, or that is gone."""
    member: str
    key: str
    value: bytes | None    # None: the key was unset, or its member died or left


class _TopicFields(NamedTuple):
    kind: str              # "message"; "gap": messages may be missing; "ready": subscribed
    sender: str = ""       # empty for "ready", and for a gap that has no single sender
    payload: bytes = b""   # of a message
    reason: str = ""       # of a gap


class TopicItem(_TopicFields):
    """What subscribe() yields. It unpacks into the four fields above."""
    topic = ""             # of a message in a subscription to a prefix


class _AnswerFields(NamedTuple):
    answers: dict[str, bytes]  # responses by member name
    silent: list[str]          # queried members that did not respond in time


class Answers(_AnswerFields):
    """The result of a query. It unpacks into the two fields above."""
    unanswered: tuple[str, ...] = ()  # members that received the query, but did not answer in time
    unhandled: tuple[str, ...] = ()   # members without a handler; `answers` has b"" for them


class Query(NamedTuple):
    """What queries() yields. Pass it to answer()."""
    sender: str            # the member that asks
    name: str
    payload: bytes
    expires_at: float      # as time.time(); a later answer is refused
    id: str


class SottoError(Exception):
    """A failed call, with its error `code`, description (`what`), cause (`why`) and fix (`do`)."""
    _status = 0  # of the HTTP response, if there was one
    _is_lasting = False  # an API_BUSY that lasts until another client ends

    def __init__(self, code: str, what: str, why: str = "", do: str = "") -> None:
        super().__init__(f"{code}: {what}")
        self.code, self.what, self.why, self.do = code, what, why, do

    def __reduce__(self) -> tuple[type, tuple[str, ...]]:
        return type(self), (self.code, self.what, self.why, self.do)
