"""The limits of topic messages, and the format in which they are published."""

import itertools
import re
from collections.abc import Iterable, Iterator

from .results import SottoError

_MESSAGE_BYTES_MAX = 1 << 20
_BATCH_BYTES = 128 << 10
_TOPIC_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/-]{0,127}")


def _checked_topic(topic: str | None) -> str:
    if topic is None:
        raise TypeError("this publisher has no default topic; use publish(payload, topic=...)")
    if not _TOPIC_NAME.fullmatch(topic):
        raise SottoError("TOPIC_INVALID", f"{topic[:140]!r} is not a valid topic name",
                         "a name has up to 128 characters from A-Za-z0-9._:/-, and starts with a "
                         "letter or a digit", "use another name")
    return topic


def _check_size(data: bytes) -> None:
    if len(data) > _MESSAGE_BYTES_MAX:
        raise SottoError("MESSAGE_TOO_LARGE", f"a message has {len(data)} bytes",
                         "the limit is 1 MiB", "split the message, or send a reference")


def _batches(payloads: Iterable[str | bytes]) -> Iterator[bytes]:
    batch = bytearray()
    for each in payloads:  # the type() test is the fast path
        data = each if type(each) is bytes or not isinstance(each, str) else each.encode()
        batch += b"%d\n%b\n" % (len(data), data)
        if len(batch) >= _BATCH_BYTES:
            _check_size(data)
            yield bytes(batch)
            batch.clear()
    if batch:
        yield bytes(batch)


def _batches_by_topic(messages: Iterable[tuple[str, bytes]]) -> Iterator[tuple[str, bytes]]:
    for topic, run in itertools.groupby(messages, lambda message: message[0]):
        yield from ((topic, batch) for batch in _batches(data for _, data in run))


def _mixed_batch(messages: Iterable[tuple[str, bytes]]) -> tuple[bytes, int]:
    """Returns a batch of the first messages, in which each names its topic, and their number."""
    batch, count = bytearray(), 0
    for count, (topic, data) in enumerate(messages, 1):
        batch += b"%b %d\n%b\n" % (topic.encode(), len(data), data)
        if len(batch) >= _BATCH_BYTES:
            break
    return bytes(batch), count
