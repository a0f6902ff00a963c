"""The steady work of the soak test. Each round uses new names, which no daemon may keep."""

import contextlib
import itertools
import threading
from collections.abc import Iterator

from local_cluster import Cluster
from sotto_client import Client
from waiting import LIMIT_S, Failure

# Enough to fill sottod's history of 10,000 events in the first half of an hour.
_EVENTS_PER_ROUND = 6
_MESSAGES_PER_ROUND = 20


class Workload:
    def __init__(self, cluster: Cluster) -> None:
        self._clients = [Client(cluster.socket_path(name), LIMIT_S) for name in cluster.names]
        self._numbers = itertools.count()
        self._received: dict[str, int] = {}
        for name, client in zip(cluster.names, self._clients):
            self._follow(f"events on {name}", client.watch())
            self._follow(f"state on {name}", client.watch_state())
            self._follow(f"services on {name}", client.watch_services())
            self._follow(f"messages on {name}", (
                item for item in client.subscribe("room/", prefix=True) if item.kind == "message"))

    def _follow(self, title: str, stream: Iterator[object]) -> None:
        def count() -> None:
            for _ in stream:
                self._received[title] += 1

        self._received[title] = 0
        threading.Thread(target=count, name=title, daemon=True).start()

    def run_round(self) -> None:
        """The next node uses each feature, and removes what its previous round added."""
        number = next(self._numbers)
        client, previous = self._clients[number % len(self._clients)], number - len(self._clients)
        name, old_names = f"w{number:07}", [f"w{previous:07}"] if previous >= 0 else []
        client.set_state({name: "x" * 200}, unset=old_names)
        client.add_service(name, 8080, check={"ttl_s": LIMIT_S})
        client.report(name)
        for old_name in old_names:
            client.remove_service(old_name)
        with client.lock(name, wait=LIMIT_S), contextlib.closing(client.subscribe(name)) as topic:
            next(topic)
            client.publish_all(f"room/{name}", [bytes(200)] * _MESSAGES_PER_ROUND)
        for index in range(_EVENTS_PER_ROUND):
            client.say(f"{name}-{index}", "payload")

    def check_streams(self) -> None:
        """Fails unless every stream has delivered something since the previous call."""
        if silent := [title for title, count in self._received.items() if count == 0]:
            raise Failure(f"these streams delivered nothing: {', '.join(silent)}")
        self._received = dict.fromkeys(self._received, 0)
