"""A test case with two real daemons, and handlers that log the payloads of `deploy` events."""

import itertools
import pathlib
import unittest
from collections.abc import Sequence

from local_cluster import Cluster, call_api, loopback_addresses, temporary_directory
from waiting import Failure, wait_for

# It logs the payload to the file $1, and then waits while the file $1.hold exists.
SCRIPT = 'echo "$(cat)" >>"$1"; while [ -e "$1.hold" ]; do sleep 0.02; done'


class HandlerCase(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.cluster = self.enterContext(Cluster(str(self.folder)))
        self.cluster.place_all(loopback_addresses(2))
        self.markers = itertools.count()

    def handler(self, name: str, extra: str = "", shell: str = "/bin/sh",
                on: Sequence[str] = ("user_event:deploy",)) -> str:
        return (f'[[handler]]\non = {list(on)}\ntimeout = "1m"\n{extra}\n'
                f"run = ['{shell}', '-c', '{SCRIPT}', 'sh', '{self.folder}/{name}']\n")

    def configure(self, node: int, *handlers: str) -> None:
        (self.cluster.home(node) / "conf.d").mkdir(exist_ok=True)
        (self.cluster.home(node) / "conf.d/handlers.toml").write_text("".join(handlers))

    def enroll(self, node: int, *handlers: str) -> None:
        self.cluster.join(node, self.cluster.invite(0, self.cluster.name(node)), start=False)
        self.configure(node, *handlers)

    def send(self, *payloads: str) -> None:
        for payload in payloads:
            self.send_paced("deploy", payload)

    def send_paced(self, name: str, payload: str) -> None:
        """Waits while the sender is at its rate limit."""
        def is_sent() -> bool:
            try:
                return bool(call_api(self.cluster.socket_path(0), "event",
                                     {"name": name, "payload": payload}))
            except Failure as error:
                if "EVENT_RATE_LIMITED" not in str(error):
                    raise
                return False

        wait_for(f"{payload} is sent", is_sent)

    def await_arrival(self, node: int, payload: str) -> None:
        wait_for(f"{payload} arrives", lambda: f'"{payload}"' in self.cluster.attempt(
            node, "-o", "json", "events").stdout, details=self.cluster.log_tails)

    def lines(self, name: str) -> list[str]:
        path = self.folder / name
        return path.read_text().split() if path.exists() else []

    def await_run(self, name: str, payload: str) -> None:
        wait_for(f"{name} runs {payload}", lambda: payload in self.lines(name),
                 details=self.cluster.log_tails)

    def assert_runs(self, name: str, payloads: list[str]) -> None:
        """A marker passes through the queue, which proves that no other run follows."""
        marker = f"marker{next(self.markers)}"
        self.send(marker)
        self.await_run(name, marker)
        self.assertEqual([line for line in self.lines(name) if "marker" not in line], payloads)

    def restart(self, node: int) -> None:
        self.cluster.stop_for_restart(node)
        self.cluster.start(node)
