"""The machines, the network and the database of one run. It needs a private mount namespace."""

# mypy: allow-untyped-calls

import pathlib
import subprocess
import threading
import time
import traceback
from collections.abc import Callable, Iterable

from backend import Backend
from history import History, State
from host_network import HostNetwork
from local_cluster import GOSSIP_PORT, Cluster, Host, Programs
from machine import Machine
from postgres import Postgres
from schedule import HOSTS, SITE_LINKS, SITES, WORKER, Schedule, size_of
from site_network import Link, SiteNetwork

MAX_MACHINES = HOSTS + 5
OUTSIDE = MAX_MACHINES  # the host of this process, which reaches all sites without delay
DATABASE = OUTSIDE + 1
ROOT = pathlib.Path("/run/robustness")
_CLOCK_LIBRARY = ROOT / "clock_offset.so"


def _create_network(schedule: Schedule) -> HostNetwork:
    if not schedule.round_trips_ms:
        return HostNetwork(DATABASE + 1)
    network = SiteNetwork(["outside"] * (DATABASE + 1))
    for (site, other), round_trip_ms in zip(SITE_LINKS, schedule.round_trips_ms):
        network.set_link(site, other, Link(round_trip_ms))
    network.move(DATABASE, SITES[0])
    return network


class Deployment:
    def __init__(self, cluster: Cluster, history: History, schedule: Schedule,
                 old_release: Programs | None, is_embedded: bool) -> None:
        features = schedule.features
        self.cluster, self.history = cluster, history
        self.features, self.old_release, self.is_embedded = features, old_release, is_embedded
        self.errors: list[str] = []  # exceptions in the test's own threads
        self.is_over = False
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "none", ROOT.parent], check=True)
        ROOT.mkdir()
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", _CLOCK_LIBRARY,
                        pathlib.Path(__file__).with_name("clock_offset.c")], check=True)
        self.network = _create_network(schedule)
        self.network.enter(OUTSIDE)
        self.database = (Postgres(cluster, ROOT / "postgres", self.network.ip(DATABASE),
                                  prefix=self.network.command(DATABASE, []))
                         if "postgres" in features else None)
        self.machines: list[Machine] = []
        self.members = [self.add_machine(position) for position in range(size_of(features))]
        if "old_release" in features:
            self.members[-1].install(old_release)
        if "worker" in features:
            self.members[WORKER].enter(State.LIMITED)

    def add_machine(self, position: int, name: str = "") -> Machine:
        number = len(self.machines)
        if isinstance(self.network, SiteNetwork):
            self.network.move(number, SITES[position])
        self.cluster.place(f"h{number}", Host(
            self.network.ip(number), GOSSIP_PORT, self.network.command(number, []),
            directory=f"{ROOT}/h{number}/node"))
        machine = Machine(self.cluster, self.history, number, name or f"h{number}",
                          Backend(self.network, number))
        if self.database:
            machine.password.write_text(self.database.password)
        if "clock_jumps" in self.features:
            machine.host.environment.update(LD_PRELOAD=str(_CLOCK_LIBRARY),
                                            CLOCK_OFFSET_FILE=str(machine.clock))
        self.machines.append(machine)
        self.repeat(machine.supervise, 1.5, lambda: machine.is_retired)
        return machine

    def another_cluster(self, name: str) -> Cluster:
        """Its only node has the same name, and runs on this process's host."""
        other = Cluster(self.cluster.folder, self.cluster.programs, name=name,
                        limit_s=100 * self.history.patience)
        other.environment.update(self.cluster.environment)
        other.place(name, Host(self.network.ip(OUTSIDE), directory=f"{ROOT}/{name}"))
        return other

    def evicted(self) -> list[Machine]:
        return [machine for machine in self.machines if machine.is_in(State.EVICTED)]

    def reset_names(self) -> set[str]:
        """The names of the hosts that were reset, unless another host has taken the name."""
        latest = {machine.name: machine for machine in self.machines}
        return {name for name, machine in latest.items() if machine.is_reset}

    def machines_at(self, addresses: Iterable[str]) -> list[Machine]:
        """An address may have a port."""
        wanted = {address.partition(":")[0] for address in addresses}
        return [machine for machine in self.machines if machine.host.address in wanted]

    def in_background(self, work: Callable[[], object]) -> threading.Thread:
        def guarded() -> None:
            try:
                work()
            except Exception:
                self.errors.append(traceback.format_exc())

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def repeat(self, work: Callable[[], object], pause_s: float,
               is_done: Callable[[], bool] = bool) -> None:
        def loop() -> None:
            while not self.is_over and not is_done():
                work()
                time.sleep(pause_s)

        self.in_background(loop)
