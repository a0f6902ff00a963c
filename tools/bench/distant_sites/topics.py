"""A burst, and a single message after an idle minute, beside NATS."""

import statistics
import time
from collections.abc import Iterator, Sequence

from distant_sites import brokers
from distant_sites.rows import Plan, Row, cell, ratio_of
from site_network import Link

_BURST_MESSAGES = 30 * 1024  # of 1 KiB
_IDLE_BEFORE_BURST_S = 7  # TCP is in slow start again


def _alternate(plan: Plan, round_trip_ms: int, idle_s: float,
               count: int) -> list[list[brokers.Delivery]]:
    """The deliveries of sotto and of NATS. Each is idle for `idle_s` or more before its turn."""
    link = Link(round_trip_ms)
    with brokers.nats(plan, link) as nats, brokers.sotto(plan, link) as sotto:
        deliveries: dict[brokers.Topic, list[brokers.Delivery]] = {sotto: [], nats: []}
        idle_since = dict.fromkeys(deliveries, time.monotonic())
        for topic in [sotto, nats] * plan.rounds:
            time.sleep(max(0, idle_since[topic] + idle_s - time.monotonic()))
            deliveries[topic].append(topic.transfer(count, 1024))
            idle_since[topic] = time.monotonic()
        return list(deliveries.values())


def _rates(bursts: Sequence[brokers.Delivery]) -> list[float]:
    return [one.received / 1024 / one.seconds for one in bursts]


def _lost_share(bursts: Sequence[brokers.Delivery]) -> float:
    return 1 - statistics.mean(one.received for one in bursts) / _BURST_MESSAGES


def _describe(bursts: Sequence[brokers.Delivery]) -> str:
    return f"{cell(_rates(bursts), 'MiB/s')}, {100 * _lost_share(bursts):.2g}% lost"


def burst(round_trip_ms: int, plan: Plan) -> Iterator[Row]:
    ours, nats = _alternate(plan, round_trip_ms, _IDLE_BEFORE_BURST_S, _BURST_MESSAGES)
    ratio = ratio_of(_rates(ours), _rates(nats))
    yield Row(f"A burst of 30 MiB at {round_trip_ms} ms", _describe(ours),
              "none lost, at least 0.9 ×", not _lost_share(ours) and ratio >= 0.9,
              f"NATS: {_describe(nats)}", ratio)


def idle_message(plan: Plan) -> Iterator[Row]:
    round_trip_ms = 250
    ours, nats = ([1000 * one.seconds / round_trip_ms for one in deliveries]
                  for deliveries in _alternate(plan, round_trip_ms, idle_s=60, count=1))
    yield Row(f"A message after an idle minute at {round_trip_ms} ms", cell(ours, "round trips", 2),
              "0.5, within 0.1", statistics.median(ours) <= 0.6,
              f"NATS: {cell(nats, 'round trips', 2)}", ratio_of(ours, nats))
