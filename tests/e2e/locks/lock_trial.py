"""Clients that contend for locks through the HTTP API, and a checker that trusts only its clock."""

import dataclasses
import http.client
import random
import threading
import time
from collections.abc import Sequence
from typing import Any

from lock_databases import Replicas
from waiting import Failure, wait_for

TTL_S = 3


@dataclasses.dataclass
class Holding:
    """From the arrival of the grant until its release, or the end of its last renewal."""

    lock: str
    host: int
    token: int
    start: float
    end: float


class Trial:
    def __init__(self, replicas: Replicas) -> None:
        self.replicas = replicas
        self.holdings: list[Holding] = []
        self._stop = threading.Event()
        self._threads: list[threading.Thread] = []

    def _call(self, host: int, verb: str, body: object) -> tuple[Any, float]:
        """The data or None, and the time until which a lease in it is valid."""
        sent = time.monotonic()
        try:
            data = self.replicas.call(host, f"leases/{verb}", body, seconds=5)
        except (Failure, OSError, http.client.HTTPException):
            return None, 0
        return data, sent + data.get("valid_s", 0)

    def acquire(self, host: int, lock: str, ttl_s: float,
                wait_s: float = 0) -> tuple[Holding, str] | None:
        """Returns the holding and its handle."""
        data, end = self._call(host, "acquire", {"name": lock, "ttl_s": ttl_s, "wait_s": wait_s})
        if data is None or (start := time.monotonic()) >= end:
            return None
        holding = Holding(lock, host, data["token"], start, end)
        self.holdings.append(holding)
        return holding, data["handle"]

    def must_acquire(self, hosts: Sequence[int], lock: str, ttl_s: float,
                     seconds: float = 100) -> tuple[Holding, str]:
        def first() -> tuple[Holding, str] | None:
            return next(filter(None, (self.acquire(host, lock, ttl_s) for host in hosts)), None)

        found = wait_for(f"a grant of {lock}", first, seconds, 0.3, details=self.replicas.log_tails)
        assert found is not None
        return found

    def renew(self, holding: Holding, handle: str) -> str:
        """Returns the next handle."""
        data, end = self._call(holding.host, "renew", {"handle": handle})
        if data is None or time.monotonic() >= holding.end:
            return handle
        holding.end = max(holding.end, end)
        return str(data["handle"])

    def release(self, holding: Holding, handle: str) -> None:
        holding.end = min(holding.end, time.monotonic())
        self._call(holding.host, "release", {"handle": handle})

    def _contend(self, host: int, lock: str, pause_s: float) -> None:
        while not self._stop.wait(random.uniform(0.1, pause_s)):
            if not (grant := self.acquire(host, lock, TTL_S, wait_s=1)):
                continue
            holding, handle = grant
            for _ in range(random.choice([0, 0, 1, 2, 8])):
                time.sleep(TTL_S / 5)
                handle = self.renew(holding, handle)
            self.release(holding, handle)

    def start(self) -> None:
        """One lock is nearly always held, and the other is often free."""
        for host in self.replicas.current:
            for lock, pause_s in (("busy", 0.7), ("rare", 8)):
                self._threads.append(threading.Thread(target=self._contend, daemon=True,
                                                      args=(host, lock, pause_s)))
                self._threads[-1].start()

    def wait_for_grants(self, count: int, seconds: float = 100) -> None:
        wanted = len(self.holdings) + count
        wait_for("further grants", lambda: len(self.holdings) >= wanted, seconds,
                 details=self.replicas.log_tails)

    def stop(self) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def violations(self) -> list[str]:
        found = []
        for lock in {holding.lock for holding in self.holdings}:
            ordered = sorted((one for one in self.holdings if one.lock == lock),
                             key=lambda one: one.start)
            found += [f"{earlier} conflicts with {later}"
                      for earlier, later in zip(ordered, ordered[1:])
                      if earlier.end > later.start or earlier.token >= later.token]
        return found
