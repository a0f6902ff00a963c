"""The faults, and one measured run of a fault.

A fault is a context manager: it injects the fault on entry, and repairs the hosts on exit.
"""

# mypy: allow-untyped-calls

import contextlib
import dataclasses
import os
import random
import signal
import time
from collections.abc import Callable, Iterator

from lock_systems import CLIENT, HOSTS, AddressSystem, SottoLock, Span, System, children_of

OVERLAP_WATCH_S = 5.0

Fault = Callable[[System, Span], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def clean_exit(system: System, holder: Span) -> Iterator[None]:
    if holder.pid:
        os.kill(holder.pid, signal.SIGUSR1)
    else:
        system.contenders[holder.host].terminate()
    yield


@contextlib.contextmanager
def partition(system: System, holder: Span) -> Iterator[None]:
    system.network.partition({holder.host}, {*HOSTS, CLIENT} - {holder.host})
    system.network.apply()
    yield
    system.network.heal()


@contextlib.contextmanager
def killed_wrapper(system: System, holder: Span) -> Iterator[None]:
    system.contenders[holder.host].kill()
    yield


@contextlib.contextmanager
def frozen_wrapper(system: System, holder: Span) -> Iterator[None]:
    system.contenders[holder.host].send_signal(signal.SIGSTOP)
    yield
    system.contenders[holder.host].send_signal(signal.SIGCONT)


@contextlib.contextmanager
def killed_with_children(system: System, holder: Span) -> Iterator[None]:
    """SIGKILL for the contender and its children: sotto's watchdog, or keepalived's worker.

    The kernel then kills the first process of sotto's command. Its children would keep running.
    """
    parent = system.contenders[holder.host].pid
    children = children_of(parent)
    for number in (signal.SIGSTOP, signal.SIGKILL):  # so that none of them reacts to the others
        for pid in (*children, parent):
            os.kill(pid, number)
    yield


@contextlib.contextmanager
def frozen_holder(system: System, holder: Span) -> Iterator[None]:
    """The contender, its children and the command freeze. They are killed afterwards."""
    parent = system.contenders[holder.host].pid
    # The command comes last, because a watchdog that still runs would resume it.
    processes = [parent, *children_of(parent), holder.pid]
    for pid in processes:
        os.kill(pid, signal.SIGSTOP)
    yield
    for pid in reversed(processes):  # the kernel would resume an orphaned command
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


@contextlib.contextmanager
def killed_daemon(system: System, holder: Span) -> Iterator[None]:
    os.kill(system.daemon_pid(holder.host), signal.SIGKILL)
    yield
    system.restart_daemon(holder.host)


@contextlib.contextmanager
def frozen_daemon(system: System, holder: Span) -> Iterator[None]:
    os.kill(system.daemon_pid(holder.host), signal.SIGSTOP)
    yield
    os.kill(system.daemon_pid(holder.host), signal.SIGCONT)


@contextlib.contextmanager
def full_disk(system: System, holder: Span) -> Iterator[None]:
    """A voter's disk fills up. The holder then exits, so that the voters must store a grant."""
    assert isinstance(system, SottoLock)
    voter = random.choice(HOSTS)
    filler = system.state_dir(voter) / "filler"
    with contextlib.suppress(OSError):
        filler.write_bytes(bytes(4 << 20))
    with clean_exit(system, holder):
        yield
    states = system.voter_states
    if not system.wait(lambda: states(0)[voter:voter + 1] == ["disk_failed"], 10):
        raise AssertionError("the voter does not report its full disk")
    filler.unlink()


@dataclasses.dataclass
class Run:
    takeover_s: float | None  # None: nobody took over
    overlap_s: float
    is_overlap_open: bool  # both hosts were still active when the run ended


def settle(system: System) -> Span:
    """Waits until one host is active, and the others have had time to queue up."""
    if isinstance(system, SottoLock):
        system.wait(system.is_ready)
    for _ in range(10):
        system.wait(system.active)
        before = [span.start for span in system.active()]
        system.wait(lambda: False, random.uniform(1.2, 1.7))
        active = system.active()
        if len(active) == 1 and [active[0].start] == before:
            return active[0]
        if len(active) > 1 and not isinstance(system, SottoLock):
            for span in active:  # left over from the start, or from the last run
                system.clear(span)
    raise AssertionError(f"no single holder: {system.active()}")


def measure(system: System, fault: Fault) -> Run:
    holder = settle(system)
    if isinstance(system, AddressSystem) and not system.is_reachable_from(CLIENT):
        raise AssertionError("a neighbour cannot reach the address")

    def spans() -> tuple[Span, list[Span]]:
        so_far = system.spans()
        return (next(span for span in so_far if span.start == holder.start),
                [span for span in so_far if span.start >= injected])

    def takeovers() -> list[float]:
        if isinstance(system, AddressSystem):
            return system.client_moves(injected)
        return [span.start for span in spans()[1]]

    system.paused.add(holder.host)
    injected = time.time()
    with fault(system, holder):
        system.wait(lambda: spans()[1] and takeovers(), 15)
        system.wait(lambda: not spans()[0].is_open, OVERLAP_WATCH_S)
        old, later = spans()
    if old.is_open and not system.wait(lambda: len(system.active()) == 1, 3):
        system.clear(old)
    system.paused.clear()
    if not later or not takeovers():
        return Run(None, 0, False)
    return Run(takeovers()[0] - injected, max(0, old.end - later[0].start), old.is_open)


def survives_rolling_restart(system: SottoLock, stop_signal: int) -> bool:
    holder = settle(system)
    for host in HOSTS:
        os.kill(system.daemon_pid(host), stop_signal)
        if not system.wait(lambda: has_exited(system.daemon_pid(host))):
            raise AssertionError("sottod does not stop")
        system.restart_daemon(host)
        if not system.wait(lambda: system.voter_states(host) == ["voting"] * len(HOSTS)):
            raise AssertionError("the voters do not recover from a restart")
    system.wait(lambda: False, system.ttl_s())  # a holder that cannot renew has stopped by then
    return [span.start for span in system.active()] == [holder.start]


def has_exited(pid: int) -> bool:
    return os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


def conflicts(system: System) -> list[str]:
    """Over the whole life of a cluster: the spans that overlap, or whose tokens do not rise."""
    spans = system.spans()
    return [f"{earlier} conflicts with {later}" for earlier, later in zip(spans, spans[1:])
            if earlier.end >= later.start or (later.token and later.token <= earlier.token)]
