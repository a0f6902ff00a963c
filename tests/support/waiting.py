"""The wait function of the Python tests and benchmarks."""

import time
from collections.abc import Callable
from typing import TypeVar

LIMIT_S = 60
INTERVAL_S = 0.02

Value = TypeVar("Value")


class Failure(AssertionError):
    """An expectation was not met."""


class Timeout(Failure):
    """A condition was still false at its deadline."""


def wait_for(what: str, condition: Callable[[], Value], seconds: float = LIMIT_S,
             interval_s: float = INTERVAL_S, *, retry_on: tuple[type[Exception], ...] = (),
             details: Callable[[], object] = str) -> Value:
    """Returns the first true value of `condition`, or raises Timeout.

    An exception in `retry_on` counts as false. The timeout's message ends with `details()`.
    """
    deadline = time.monotonic() + seconds
    while True:
        last_error = ""
        try:
            if value := condition():
                return value
        except retry_on as error:
            last_error = f"{error}\n"
        if time.monotonic() >= deadline:
            raise Timeout(f"not within {seconds:g} s: {what}\n{last_error}{details()}".rstrip())
        time.sleep(interval_s)


def holds_within(condition: Callable[[], object], seconds: float,
                 interval_s: float = INTERVAL_S) -> bool:
    """Calls wait_for where a timeout is a result and not a failure."""
    try:
        return bool(wait_for("a condition", condition, seconds, interval_s))
    except Timeout:
        return False
