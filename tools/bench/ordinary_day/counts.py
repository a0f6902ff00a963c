"""What the benchmark counts, and how far two runs of the same programs can differ."""

import enum
from typing import NamedTuple


class Noise(NamedTuple):
    share: float
    constant: float  # in the count's unit


class Count(enum.Enum):
    """Each count is a sum over the daemons, and each delay is a median."""

    CPU = "CPU ms", Noise(0.25, 60)
    WAKE_UPS = "wake-ups", Noise(0.15, 100)
    FLUSHES = "flushes", Noise(0.1, 8)
    WRITTEN = "KiB written", Noise(0.15, 64)
    STATEMENTS = "SQL statements", Noise(0.1, 20)
    CONNECTIONS = "SQL connections", Noise(0.1, 3)
    PACKETS = "packets", Noise(0.15, 60)
    SENT = "KiB sent", Noise(0.15, 20)
    BACKEND_REQUESTS = "backend requests", Noise(0.1, 3)
    THREADS = "threads", Noise(0, 1.5)
    DESCRIPTORS = "descriptors", Noise(0, 2.5)
    MEMORY = "private KiB", Noise(0.1, 300)
    LOCK_DELAY = "lock ms", Noise(0.25, 25)
    STOP_DELAY = "stop ms", Noise(0.25, 100)

    def __init__(self, title: str, noise: Noise) -> None:
        self.title, self.noise = title, noise

    def has_risen(self, before: float, now: float) -> bool:
        return now > before * (1 + self.noise.share) + self.noise.constant


Counts = dict[Count, float]
