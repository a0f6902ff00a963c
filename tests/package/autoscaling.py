#!/usr/bin/python3
"""Short-lived hosts with recurring names join with one token, next to three permanent hosts.

  tests/package/autoscaling.py [--hosts 300] [--wave 10] [--bin DIR]

Half of each wave leaves, and the other half is killed. Key rotations must stay on schedule, and the
permanent hosts' files and memory must stop growing. All traffic is on loopback.
"""

import argparse
import os
import re
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
import local_cluster  # noqa: E402
from local_cluster import BUILT, GOSSIP_PORT, Host, Programs, loopback_addresses  # noqa: E402
from waiting import Failure, wait_for  # noqa: E402

LIMIT_S = 180
PERMANENT = ("gw-1", "gw-2", "gw-3")
ROTATION_S = 20
# A rotation waits for a killed host until it is declared dead.
ROTATION_GAP_MAX_S = 4 * ROTATION_S
FILES_GROWTH_MAX = 2
BYTES_GROWTH_MAX = 64 * 1024
MEMORY_GROWTH_MAX = 1.25


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise Failure(what)


class Cluster(local_cluster.Cluster):
    """Each host has its own loopback address, and rotates the key often."""

    def __init__(self, folder: str, programs: Programs) -> None:
        super().__init__(folder, programs, limit_s=700)
        self._pool = loopback_addresses(254)

    def set_up(self, name: str, number: int, token: str = "") -> None:
        """Starts a node with an empty directory. Without a token, it creates the cluster."""
        shutil.rmtree(self.home(name), ignore_errors=True)
        self.place(name, Host(self._pool[number], GOSSIP_PORT, settings={
            "rotation.interval": f"{ROTATION_S}s", "rotation.retire_after": f"{ROTATION_S}s",
            "store.poll": "1s"}))
        if token:
            self.join(name, token)
        else:
            self.init(name)

    def states(self, observer: str) -> dict[str, str]:
        return {row["name"]: row["state"] for row in self.data(observer, "members")}

    def wait_until_listed(self, names: set[str]) -> None:
        """Waits until the permanent hosts list exactly these others, all alive."""
        wanted = dict.fromkeys({*PERMANENT, *names}, "alive")
        wait_for(f"the members are {sorted(wanted)}",
                 lambda: all(self.states(host) == wanted for host in PERMANENT), LIMIT_S, 0.5)

    def usage(self, name: str) -> tuple[int, int, int]:
        """The number of files, their bytes, and the daemon's resident bytes."""
        files = [path for path in self.home(name).rglob("*") if path.is_file()]
        # SQLite bounds its write-ahead log itself, at about 4 MB.
        size = sum(path.stat().st_size for path in files if not path.name.endswith("-wal"))
        pages = Path(f"/proc/{self.pid(name)}/statm").read_text().split()[1]
        return len(files), size, int(pages) * os.sysconf("SC_PAGE_SIZE")


class Rotations:
    """The times at which gw-1 starts to use another key, sampled in the background."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.times = [time.monotonic()]
        self.is_running = True

    def watch(self) -> None:
        seen: set[str] = set()
        while self.is_running:
            keys = self.cluster.data("gw-1", "keys", "ls")
            active = {key["id"] for key in keys if key["state"].lower() == "active"}
            if seen and active - seen:
                self.times.append(time.monotonic())
            seen |= active
            time.sleep(1)

    def longest_gap_s(self) -> float:
        times = [*self.times, time.monotonic()]
        return max(later - earlier for earlier, later in zip(times, times[1:]))


def start_permanent_hosts(cluster: Cluster) -> str:
    """Returns the group token, which leads to two issuers."""
    cluster.set_up("gw-1", 1)
    for number, name in enumerate(PERMANENT[1:], 2):
        cluster.set_up(name, number, cluster.data("gw-1", "invite")["token"])
    cluster.wait_until_listed(set())
    cluster.run("gw-1", "issuer", "add", "gw-2")
    return str(cluster.data("gw-1", "invite", "--group", "web", "--valid", "3650d", "--ephemeral",
                            "1s")["token"])


def run_wave(cluster: Cluster, token: str, size: int, wave: int) -> None:
    names = [f"web-{i}" for i in range(size)]
    with ThreadPoolExecutor(size) as pool:
        list(pool.map(lambda i: cluster.set_up(names[i], 10 + i, token), range(size)))
    cluster.wait_until_listed(set(names))
    for i, name in enumerate(names):
        cluster.stop(name, signal.SIGKILL if (i + wave) % 2 else signal.SIGTERM)
    cluster.wait_until_listed(set())


def check_lock_out(cluster: Cluster, token: str) -> None:
    """A dead ephemeral host that is still listed does not hold up `keys rotate --now`."""
    slow = cluster.data("gw-2", "invite", "--group", "web", "--valid", "1h", "--ephemeral", "1h")
    cluster.set_up("web-0", 10, slow["token"])
    cluster.wait_until_listed({"web-0"})
    cluster.stop("web-0", signal.SIGKILL)
    wait_for("web-0 is dead", lambda: cluster.states("gw-1")["web-0"] == "dead", LIMIT_S, 0.5)
    cluster.run("gw-1", "keys", "rotate", "--now", "--yes")
    cluster.run("gw-1", "invite", "--revoke", token)
    states = sorted(row["state"] for row in cluster.data("gw-2", "invite", "--list"))
    expect(states == ["revoked", "valid"], f"the tokens on gw-2 are {states}")


def check(cluster: Cluster, hosts: int, size: int) -> None:
    token = start_permanent_hosts(cluster)
    waves = hosts // size
    rotations = Rotations(cluster)
    early = {}
    with ThreadPoolExecutor(1) as pool:
        watcher = pool.submit(rotations.watch)
        try:
            for wave in range(waves):
                run_wave(cluster, token, size, wave)
                usage = {name: cluster.usage(name) for name in PERMANENT}
                print(f"{(wave + 1) * size} hosts, {len(rotations.times) - 1} rotations, "
                      f"(files, bytes, memory): {usage}", flush=True)
                if wave == max(1, waves // 3):
                    early = usage
        finally:
            rotations.is_running = False
        watcher.result()
    gap_s = rotations.longest_gap_s()
    print(f"{time.monotonic() - rotations.times[0]:.0f} s; at most {gap_s:.0f} s between rotations")
    expect(gap_s <= ROTATION_GAP_MAX_S, f"a rotation was due every {ROTATION_S} s")
    for name, (files, size_bytes, memory) in usage.items():
        expect(files <= early[name][0] + FILES_GROWTH_MAX, f"{name} has more and more files")
        expect(size_bytes <= early[name][1] + BYTES_GROWTH_MAX, f"the files of {name} keep growing")
        expect(memory <= early[name][2] * MEMORY_GROWTH_MAX, f"the memory of {name} keeps growing")
    record = next(cluster.home("gw-3").rglob("evicted")).read_text()
    expect(not re.search(r"^web-", record, re.M), "a reused name was evicted")
    expect(record.count("+superseded ") == size, "not every reused name was revoked")
    check_lock_out(cluster, token)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--hosts", type=int, default=300, help="short-lived hosts in all")
    parser.add_argument("--wave", type=int, default=10, help="how many run at the same time")
    parser.add_argument("--bin", type=Path, help="the directory of sotto and sottod")
    options = parser.parse_args()
    if not 2 <= options.wave <= min(200, options.hosts // 3):
        parser.error("--wave must be from 2 to 200, and at most a third of --hosts")
    with tempfile.TemporaryDirectory(prefix="sotto-scale.") as directory:
        cluster = Cluster(directory, Programs.at(options.bin.resolve()) if options.bin else BUILT)
        try:
            check(cluster, options.hosts, options.wave)
        except Failure as failure:
            for log in sorted(Path(directory).glob("gw-*.log")):
                print(f"-- {log.name}", *log.read_text().splitlines()[-30:], sep="\n")
            print(f"FAILED: {failure}")
            return 1
        finally:
            cluster.close()
    print("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
