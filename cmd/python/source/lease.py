"""Holds and renews the lease of a lock."""

import contextlib
import os
import threading
import time
from typing import TYPE_CHECKING, Any

from .results import SottoError

if TYPE_CHECKING:
    from .client import Client


class Lease:
    """What Client.lock() yields. A thread renews it. It is not valid in a forked child."""

    def __init__(self, client: "Client", granted: Any, sent: float, ttl: float) -> None:
        self.token: int = granted["token"]  # give it to the resource with each write
        self._client, self._ttl, self._pid = client, ttl, os.getpid()
        self._handle: str = granted["handle"]
        self._deadline: float = sent + granted["valid_s"]
        self._lock, self._is_released = threading.Lock(), threading.Event()
        threading.Thread(target=self._renew, args=(sent,), daemon=True).start()

    def remaining(self) -> float:
        """Returns for how many seconds the lease is valid. Once it is 0, it stays 0."""
        if os.getpid() != self._pid:  # checked first, because a fork can copy a locked mutex
            return 0.0
        with self._lock:
            return 0.0 if self._is_released.is_set() else max(0.0, self._deadline - _uptime())

    def valid(self) -> bool:
        """Whether the lease is held at this moment. Call it before each action."""
        return self.remaining() > 0

    def release(self) -> None:
        """Lets another holder start. If sottod cannot be reached, the lease expires instead."""
        if os.getpid() != self._pid:
            return
        self._is_released.set()
        with contextlib.suppress(SottoError):
            self._client.call("POST", "/v1/leases/release", {"handle": self._handle})

    def _renew(self, renewed: float) -> None:
        while not self._is_released.wait(max(0.05, renewed + self._ttl / 5 - _uptime())):
            sent = _uptime()
            if not self.valid():
                return
            try:
                data = self._client._post("/v1/leases/renew", handle=self._handle)
                with self._lock:
                    if _uptime() < self._deadline:
                        self._handle, self._deadline = data["handle"], sent + data["valid_s"]
                        renewed = sent
            except SottoError as error:
                if error.code == "LOCK_LOST":
                    self._is_released.set()


def _uptime() -> float:
    """Unlike time.monotonic(), this clock keeps counting while the host is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)
