"""Runs many fault experiments side by side, each on its own cluster and hosts.

Starting and stopping a cluster takes CPU time, so neither happens while any experiment runs.
"""

# mypy: allow-untyped-calls

import concurrent.futures
import contextlib
import os
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from comparing import common
from comparing.results import Run
from faulting import troubles
from faulting.clusters import Cluster
from host_network import HostNetwork

SETTLE_S = 5
START_LIMIT_S = 180
_JOIN_BURST_S = 2  # a slower join waits for a timer, and needs no CPU

Play = Callable[[Any, Any], Run]  # receives the running cluster and its HostNetwork


class Job(NamedTuple):
    kind: type[Cluster]
    hosts: int
    play: Play


def _start(job: Job, cleanup: contextlib.ExitStack, turn: threading.Semaphore,
           deadline: float) -> tuple[Cluster, HostNetwork]:
    with turn:
        if time.monotonic() > deadline:
            raise OSError(f"the batch took over {START_LIMIT_S} s to start. Lower --hosts.")
        folder = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="sotto-faults."))
        network = cleanup.enter_context(contextlib.closing(HostNetwork(job.hosts)))
        cluster = job.kind(folder, [network.ip(host) for host in range(job.hosts)],
                           network.command)
        cleanup.callback(cluster.close)
        cluster.launch()
        cluster.wait(lambda: cluster.all_see(cluster.names), _JOIN_BURST_S)
    if not troubles.reunite(cluster):
        cluster.check()
        raise OSError(f"the cluster did not form in {troubles.HEAL_S_MAX} s")
    return cluster, network


def run(jobs: Sequence[Job], say: Callable[[str], None]
        ) -> tuple[list[concurrent.futures.Future[Run]], float]:
    """The outcome of each job, and the share of the CPUs that was in use while they measured."""
    ticks = []

    def enter(phase: str) -> None:
        ticks.append(common.cpu_ticks())
        say(phase)

    deadline = time.monotonic() + START_LIMIT_S
    turn = threading.Semaphore(len(os.sched_getaffinity(0)))
    started = threading.Barrier(len(jobs), lambda: enter("measuring"))
    finished = threading.Barrier(len(jobs), lambda: enter("stopping"))
    outcomes = [concurrent.futures.Future[Run]() for _ in jobs]
    cleanups = [contextlib.ExitStack() for _ in jobs]

    def work(index: int) -> None:
        """One thread owns each cluster, because its processes end with that thread."""
        with cleanups[index]:
            try:
                try:
                    cluster, network = _start(jobs[index], cleanups[index], turn, deadline)
                finally:
                    started.wait()
                time.sleep(SETTLE_S)
                figures = jobs[index].play(cluster, network)
                cluster.check()
                outcomes[index].set_result(figures)
            except Exception as error:  # result() raises it in the caller's thread
                outcomes[index].set_exception(error)
            finished.wait()

    say("starting")
    threads = [threading.Thread(target=work, args=(index,), daemon=True)
               for index in range(len(jobs))]
    try:
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    finally:  # after an interrupt, the threads are still at work
        for cleanup in cleanups:
            cleanup.close()
    return outcomes, common.busy_share(*ticks)
