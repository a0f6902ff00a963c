"""Finds the longest freeze of a whole host after which no node declares it dead."""

import os
import signal
import time
from collections.abc import Callable

from comparing.results import Run
from faulting import troubles
from faulting.troubles import Cluster, Hosts

STEP_S = 0.5
TRIALS = 5  # the search covers 2 ** TRIALS steps


def _freeze(cluster: Cluster, network: Hosts, node: int) -> None:
    """The switch drops the host's traffic, because a frozen kernel would not answer either."""
    network.partition([node], [other for other in range(len(cluster.names)) if other != node])
    network.apply()
    os.kill(cluster.pid(node), signal.SIGSTOP)


def _resume(cluster: Cluster, network: Hosts, node: int) -> None:
    network.heal()
    os.kill(cluster.pid(node), signal.SIGCONT)


def search(survives: Callable[[int, float], bool]) -> list[float]:
    """Bisects the duration with a new victim in each trial. Returns each victim's duration."""
    survived, durations = 0.0, []
    for node in range(TRIALS):
        durations.append(survived + STEP_S * 2 ** (TRIALS - 1 - node))
        if survives(node, durations[-1]):
            survived = durations[-1]
    return durations


def longest(durations: dict[str, float], dead: set[str]) -> float:
    """The longest freeze that was shorter than every fatal one."""
    fatal = [seconds for name, seconds in durations.items() if name in dead]
    return max((seconds for seconds in durations.values()
                if all(seconds < other for other in fatal)), default=0.0)


def measure(cluster: Cluster, network: Hosts) -> Run:
    starts: dict[str, float] = {}

    def survives(node: int, seconds: float) -> bool:
        starts[cluster.names[node]] = time.monotonic()
        trial = troubles.attempt(troubles.Trouble("", "", _freeze, _resume, seconds),
                                 cluster, network, node)
        if not trial.healed:
            raise OSError(f"the cluster did not recover from a freeze of {seconds} s")
        return trial.deaths == 0

    durations = dict(zip(cluster.names, search(survives)))
    # This also counts a death that came after the end of its trial.
    dead = {name for name, began in starts.items() for event in cluster.events(began)
            if (event.kind, event.member) == ("dead", name)}
    return {"survived_s": longest(durations, dead)}
