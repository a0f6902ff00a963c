"""Prints the ten slowest tests of `bazel test` runs. It prints nothing if all results were cached.

  slowest_tests.py EVENTS.json
"""

import collections
import json
import sys
from collections.abc import Iterable

SHOWN = 10


def seconds_by_target(events: Iterable[str]) -> dict[str, float]:
    """The shards of a target add up."""
    seconds: dict[str, float] = collections.defaultdict(float)
    for line in events:
        try:
            event = json.loads(line)
        except json.JSONDecodeError:
            continue  # an interrupted Bazel leaves half a line
        result = event.get("testResult", {})
        if "testAttemptDurationMillis" in result and not result.get("cachedLocally"):
            label = event["id"]["testResult"]["label"]
            seconds[label] += int(result["testAttemptDurationMillis"]) / 1000
    return seconds


def main(path: str) -> None:
    with open(path, encoding="utf-8") as events:
        seconds = seconds_by_target(events)
    if seconds:
        print("\nSlowest tests:")
    for label in sorted(seconds, key=lambda label: -seconds[label])[:SHOWN]:
        print(f"{seconds[label]:6.0f} s  {label}")


if __name__ == "__main__":
    main(*sys.argv[1:])
