#!/usr/bin/python3
"""Renews the RSA certificates of embedded replicas on PostgreSQL. It needs root.

`endure` runs five replicas through renewals without a signal, key rotations and a new intermediate.
It fails after a death, a health warning or a lost topic message.
`spread` measures how long a state change takes to reach 16 nodes after a renewal.
"""

import argparse
import contextlib
import os
import statistics
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

sys.path += [os.path.join(os.path.dirname(__file__), path)
             for path in ("../support", "../../cmd/python")]
from company_pki import PATTERN, RSA, CompanyPki  # noqa: E402
from local_cluster import (BUILT, Cluster, Programs, call_api, loopback_addresses,  # noqa: E402
                           temporary_directory)
from postgres import on_loopback  # noqa: E402
from sotto_client import Client  # noqa: E402
from source_tree import BIN  # noqa: E402
from waiting import LIMIT_S, Failure, wait_for  # noqa: E402

ROTATIONS = 5
SPREAD_LIMIT_S = 1.5


@contextlib.contextmanager
def replicas(programs: Programs, count: int, life_s: float) -> Iterator[tuple[Cluster, CompanyPki]]:
    with (on_loopback() as database, temporary_directory() as folder,
          Cluster(folder, programs) as cluster):
        pki = CompanyPki(folder, RSA)
        cluster.place_all(loopback_addresses(count))
        for name in cluster.names:
            pki.issue(name, RSA, valid_s=life_s)
            cluster.home(name).mkdir(0o700)
            settings = {
                "node.cluster": "shop", "node.name": name, "node.state_dir": cluster.home(name),
                "gossip.bind": cluster.host(name).address, "store.url": database.url,
                "store.password_file": database.store_flags()[-1], "store.create": "true",
                "node.replica": "true", "sync.tls.members": PATTERN, **pki.settings(name)}
            cluster.host(name).environment = {
                "SOTTO_" + key.replace(".", "__").upper(): str(value)
                for key, value in settings.items()}
            with open(cluster.config(name), "w", encoding="utf-8"):
                pass
        for name in cluster.names:
            cluster.start(name)
        cluster.wait_for_members()
        try:
            yield cluster, pki
        except Failure:
            print(cluster.log_tails())
            raise


class Traffic:
    """Each node publishes numbered messages, and receives those of all nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self._clients = {name: Client(cluster.socket_path(name), LIMIT_S) for name in cluster.names}
        self._items: dict[str, list[bytes]] = {name: [] for name in cluster.names}
        self.sent: list[bytes] = []
        for name in cluster.names:
            threading.Thread(target=self._receive, args=(name,), daemon=True).start()
        wait_for("all subscriptions are ready",
                 lambda: all(b"ready" in items for items in self._items.values()))
        for name, items in self._items.items():
            # A member that is slow to confirm the subscription causes a gap before "ready".
            if len(items) > 1:
                print(f"before the first message, {name} got {items}", flush=True)
            items.clear()

    def _receive(self, name: str) -> None:
        with contextlib.suppress(Exception):  # check() finds the missing messages
            for item in self._clients[name].subscribe("trial"):
                notice = f"{item.kind} {item.sender} {item.reason}".strip().encode()
                self._items[name].append(item.payload if item.kind == "message" else notice)

    def publish(self) -> None:
        for client in self._clients.values():
            self.sent.append(b"%d" % len(self.sent))
            client.publish("trial", self.sent[-1])

    def check(self) -> None:
        wait_for("each node gets each message once, and no gap",
                 lambda: all(sorted(items) == sorted(self.sent) for items in self._items.values()),
                 details=lambda: {name: (len(items), sorted(set(items) ^ set(self.sent))[-20:])
                                  for name, items in self._items.items()})


def check_health(cluster: Cluster) -> None:
    for name in cluster.names:
        cluster.check_running(name)
        notes = call_api(cluster.socket_path(name), "status")["notes"]
        if warnings := [note for note in notes if note["level"] != "note"]:
            raise Failure(f"{name} warns: {warnings}")
        members = call_api(cluster.socket_path(name), "members")
        living = [row["name"] for row in members if row["state"] in ("alive", "suspect")]
        if living != cluster.names:
            raise Failure(f"{name} has lost a member: {members}")


def endure(programs: Programs, seconds: float, life_s: float) -> None:
    with replicas(programs, 5, life_s) as (cluster, pki), ThreadPoolExecutor(1) as operator:
        traffic, began = Traffic(cluster), time.monotonic()
        # Like cert-manager, at two thirds of the life. The first renewals are staggered.
        due = {name: life_s * (2 + i % 3) / 6 for i, name in enumerate(cluster.names)}
        rotations: list[Future[str]] = []
        renewals, has_new_intermediate = 0, False
        while (now := time.monotonic() - began) < seconds:
            if now > seconds / 3 and not has_new_intermediate:
                pki.replace_intermediate()
                has_new_intermediate = True
            for name in [name for name in due if due[name] <= now]:
                pki.issue(name, RSA, valid_s=life_s)
                due[name], renewals = now + life_s * 2 / 3, renewals + 1
            if now > seconds * (len(rotations) + 1) / (ROTATIONS + 1):
                rotations.append(operator.submit(cluster.run, len(rotations), "keys", "rotate",
                                                 "--retire-after", "10s"))
            traffic.publish()
            check_health(cluster)
            time.sleep(1)
        for rotation in rotations:
            rotation.result()
        traffic.check()
        applied = sum(cluster.log(name).count("tls_files_applied") for name in cluster.names)
        print(f"{seconds:g} s: {renewals} renewals ({applied} applied), {len(rotations)} key "
              f"rotations, and {len(traffic.sent)} messages at each node")


def spread(programs: Programs, rounds: int) -> None:
    with replicas(programs, 16, 86_400) as (cluster, pki):
        clients = [Client(cluster.socket_path(name), LIMIT_S) for name in cluster.names]
        times = []
        for number in range(rounds):
            name, key = cluster.names[number % 16], f"round/{number}"
            pki.issue(name, RSA)
            time.sleep(3)  # lets earlier gossip end
            cluster.run(name, "reload")
            began = time.monotonic()
            clients[number % 16].set_state({key: "x"})
            for client in clients:
                wait_for("the state arrives", lambda: client.state(key, name).get(name),
                         interval_s=0.02)
            times.append(time.monotonic() - began)
        median = statistics.median(times)
        print(f"median {median:.2f} s of", *(f"{one:.2f}" for one in times))
        if median > SPREAD_LIMIT_S:
            sys.exit(f"the limit is {SPREAD_LIMIT_S} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("trial", choices=("endure", "spread"))
    parser.add_argument("--minutes", type=float, default=30, help="of `endure`")
    parser.add_argument("--life", type=float, default=300, help="of a certificate, in seconds")
    parser.add_argument("--rounds", type=int, default=9, help="of `spread`")
    parser.add_argument("--embedder", default=f"{BIN.parent}/tests/robustness/embedder")
    options = parser.parse_args()
    programs = Programs(os.path.abspath(options.embedder), BUILT.sotto)
    if options.trial == "endure":
        endure(programs, options.minutes * 60, options.life)
    else:
        spread(programs, options.rounds)


if __name__ == "__main__":
    main()
