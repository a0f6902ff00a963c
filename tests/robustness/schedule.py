"""What a run does. A seed selects a schedule, and the text of a schedule replays it.

    postgres kek no_udp:1:0:2 rotate:0:3:0.5 heal:0:1:9

The text lists features and steps. A step is ACTION:HOST:OTHER:PAUSE. The hosts are positions from
0 to 4, and a replacement takes the position of the evicted host. The pause is in seconds.
The features `pair` and `trio` reduce the cluster to two or three hosts.

`sites:80:600:250` puts the positions at the sites a, b, c, a and b. The numbers are the round trips
a-b, a-c and b-c in milliseconds.
"""

import random
import re
from collections.abc import Collection
from typing import NamedTuple

HOSTS = 5
_SIZES = {"pair": 2, "trio": 3}
WORKER = 3  # the position of the limited host
SITES = "abcab"  # by position
SITE_LINKS = (("a", "b"), ("a", "c"), ("b", "c"))

# Each feature, with the actions that need it.
FEATURES = {
    "postgres": ("db_stop", "db_cut", "db_backup", "db_restore", "lose_removal", "other_cluster",
                 "rotate_sql"),
    "kek": (),
    "old_release": ("switch_release",),
    "clock_jumps": ("clock_ahead", "clock_behind"),
    "two_operators": (),
    "vip": (),
    "prefix": (),
    "worker": (),
    "scheduled": (),
    "http_check": ("fail_check",),
    "pair": (),
    "trio": (),
}
# The methods of Faults. "heal" ends the oldest fault.
FAULTS = ("kill", "terminate", "restart", "freeze", "fill_disk", "isolate", "partition", "no_udp",
          "no_tcp", "drop_incoming", "drop_outgoing", "cut_one_way", "busy", "clock_ahead",
          "clock_behind", "db_stop", "db_cut", "power_off", "drain", "block_gossip",
          "split_gossip", "lose_packets", "fail_check", "heal")
# The methods of Operators. The next steps run during a background command.
BACKGROUND_COMMANDS = ("rotate", "rotate_now", "issuer_add", "ca_rotate", "voters", "forget",
                       "reload", "backup")
FOREGROUND_COMMANDS = ("evict", "evict_again", "join", "set_up_again", "rejoin", "leave", "restore",
                       "switch_release", "db_backup", "db_restore", "lose_removal", "other_cluster",
                       "reset", "rotate_sql")
COMMANDS = BACKGROUND_COMMANDS + FOREGROUND_COMMANDS

_SHARE_WITH_SITES = 0.25
_ROUND_TRIPS_MS = (2, 20, 80, 150, 250, 400, 600)
_LONGEST_ROUND_TRIPS_MS = (80, 250, 600, 600)
_STEPS = 22
_PAUSES_S = (0, 0.05, 0.1, 0.2, 0.5, 0.5, 1, 1, 2, 4)
_LONG_PAUSE_S = 20  # members are declared dead, and the exemptions of earlier faults expire
_LEAVE_PORT_OPEN = ("kill", "freeze", "block_gossip", "split_gossip")
_NEEDS = {action: feature for feature, actions in FEATURES.items() for action in actions}


def size_of(features: Collection[str]) -> int:
    return min((size for name, size in _SIZES.items() if name in features), default=HOSTS)


def _draw_sites(seed: int, features: Collection[str], with_sites: bool | None) -> tuple[int, ...]:
    """Sites have their own generator, so a seed has the same steps with and without them."""
    rng = random.Random(f"sites {seed}")
    is_drawn = rng.random() < _SHARE_WITH_SITES
    if not (is_drawn if with_sites is None else with_sites):
        return ()
    longest = rng.choice(_LONGEST_ROUND_TRIPS_MS)
    links = [longest, *rng.choices([ms for ms in _ROUND_TRIPS_MS if ms <= longest], k=2)]
    if "pair" not in features:  # a pair uses only the first link
        rng.shuffle(links)
    return tuple(links)


def _parse_sites(word: str) -> tuple[int, ...]:
    if not (match := re.fullmatch(r"sites:(\d{1,4}):(\d{1,4}):(\d{1,4})", word)):
        raise ValueError(f"{word} needs three round trips in milliseconds, as in sites:80:600:250")
    return tuple(map(int, match.groups()))


class Step(NamedTuple):
    action: str
    host: int
    other: int
    pause_s: float

    def __str__(self) -> str:
        return f"{self.action}:{self.host}:{self.other}:{self.pause_s:g}"

    @classmethod
    def parse(cls, text: str) -> "Step":
        action, *numbers = text.split(":")
        if action in FAULTS + COMMANDS and len(numbers) == 3:
            step = cls(action, int(numbers[0]), int(numbers[1]), float(numbers[2]))
            if {step.host, step.other} <= set(range(HOSTS)) and step.pause_s >= 0:
                return step
        raise ValueError(f"{text} is neither a feature nor a valid ACTION:HOST:OTHER:PAUSE")


class Schedule(NamedTuple):
    features: frozenset[str]
    steps: tuple[Step, ...]
    round_trips_ms: tuple[int, ...] = ()  # of SITE_LINKS; empty without sites

    def __str__(self) -> str:
        sites = ["sites:" + ":".join(map(str, self.round_trips_ms))] if self.round_trips_ms else []
        return " ".join([*sorted(self.features), *sites, *map(str, self.steps)])

    @classmethod
    def parse(cls, text: str) -> "Schedule":
        """A step implies the feature that it needs."""
        sites = [word for word in text.split() if word.startswith("sites")][:1]
        steps = tuple(Step.parse(word) for word in text.split() if word not in (*FEATURES, *sites))
        implied = {_NEEDS[step.action] for step in steps if step.action in _NEEDS}
        features = frozenset(FEATURES.keys() & text.split() | implied)
        positions = [position for step in steps for position in (step.host, step.other)]
        if max([WORKER if "worker" in features else 0, *positions]) >= size_of(features):
            raise ValueError(f"the schedule needs more than {size_of(features)} hosts")
        return cls(features, steps, *map(_parse_sites, sites))

    @classmethod
    def from_seed(cls, seed: int, with_sites: bool | None = None) -> "Schedule":
        """A seed uses only some of the actions, so that rare combinations recur within a run."""
        rng = random.Random(seed)
        features = [name for name in FEATURES if name not in _SIZES and rng.random() < 0.4]
        if rng.random() < 0.4:
            features = [name for name in features if name != "worker"] + [rng.choice([*_SIZES])]
        hosts = range(size_of(features))
        actions = ["heal", "heal", "voters", "evict"]
        actions += rng.sample([name for name in FAULTS if name not in _NEEDS], 6)
        actions += rng.sample([name for name in COMMANDS if name not in _NEEDS], 7)
        actions += [name for feature in features for name in FEATURES[feature]]
        steps: list[Step] = []
        while len(steps) < _STEPS:
            host, other = rng.sample(hosts, 2)
            step = Step(rng.choice(actions), host, other, rng.choice(_PAUSES_S))
            if step.action in BACKGROUND_COMMANDS and rng.random() < 0.3:
                # The command runs twice, on the same host or on two hosts.
                steps.append(Step(step.action, *rng.choice([(host, other), (other, host)]), 0))
            steps.append(step)
        # One fault lasts long. Earlier ones heal first, so that a majority usually remains.
        lasting = [name for name in actions if name in FAULTS and name not in ("heal", "restart")]
        lasting += _LEAVE_PORT_OPEN  # only a lasting loss tests the rules for stale instances
        place, (host, other) = rng.randrange(_STEPS * 2 // 3), rng.sample(hosts, 2)
        steps[place:place] = [*[Step("heal", 0, 1, 0)] * rng.randint(1, 3),
                              Step(rng.choice(lasting), host, other, _LONG_PAUSE_S)]
        return cls(frozenset(features), tuple(steps), _draw_sites(seed, features, with_sites))
