"""The wait function of the Python tests and benchmarks."""

import time
from collections.abc import Callable
from typing import TypeVar

LIMIT_S = 60
INTERVAL_S = 0.02
LONGEST_INTERVAL_S = 0.2

Value = TypeVar("Value")


class Failure(AssertionError):
    """An expectation was not met."""


class Timeout(Failure):
    """A condition was still false at its deadline."""


def wait_for(what: str, condition: Callable[[], Value], seconds: float = LIMIT_S,
             interval_s: float | None = None, *, retry_on: tuple[type[Exception], ...] = (),
             details: Callable[[], object] = str) -> Value:
    """Returns the first true value of `condition`, or raises Timeout.

    An exception in `retry_on` counts as false. The timeout's message ends with `details()`.
    Without `interval_s`, a long wait polls a slow condition less often. Such a condition usually
    runs a program, and takes CPU time from the daemons. Pass `interval_s` to measure a time,
    or to catch a state that lasts under a second.
    """
    began = time.monotonic()
    while True:
        last_error, polled = "", time.monotonic()
        try:
            if value := condition():
                return value
        except retry_on as error:
            last_error = f"{error}\n"
        now = time.monotonic()
        if now - began >= seconds:
            raise Timeout(f"not within {seconds:g} s: {what}\n{last_error}{details()}".rstrip())
        backoff_s = min((now - began) / 5, (now - polled) * 8, LONGEST_INTERVAL_S)
        time.sleep(max(INTERVAL_S, backoff_s) if interval_s is None else interval_s)


def holds_within(condition: Callable[[], object], seconds: float,
                 interval_s: float = INTERVAL_S) -> bool:
    """Calls wait_for where a timeout is a result and not a failure."""
    try:
        return bool(wait_for("a condition", condition, seconds, interval_s))
    except Timeout:
        return False
