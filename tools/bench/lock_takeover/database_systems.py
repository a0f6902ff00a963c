"""Locks from PostgreSQL: sotto's at the default TTL, and an advisory lock."""

# mypy: allow-untyped-calls

import concurrent.futures
import os
import pathlib
import random
import re
import shlex
import time

from find_program import postgres_directory
from lock_databases import PostgresServer, Replicas
from lock_systems import HOSTS, SottoLock, System


class DatabaseLock(SottoLock):
    RELEASE_TARGET_S = 1.0
    HAND_OVER_TARGET_S = 0.1  # for the median

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder)
        self.cluster.close()
        self.cluster = self.replicas = Replicas(str(folder), self.network, PostgresServer)

    def start(self) -> None:
        for host in HOSTS:
            self.replicas.deploy(host)

    def is_ready(self) -> bool:
        return True

    def contender(self, host: int) -> list[str]:
        return self.sotto(host, "lock", "job", "--ttl", "10s", "--", *self.job(host))

    def hand_over_s(self) -> float:
        """From the release call on one host until a waiter on another has the lock."""
        def acquire(host: int) -> tuple[str, float]:
            request = {"name": "hand-over", "ttl_s": 10, "wait_s": 5}
            handle = self.replicas.call(host, "leases/acquire", request)["handle"]
            return handle, time.monotonic()

        holder, waiter = random.sample(HOSTS, 2)
        handle, _ = acquire(holder)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(acquire, waiter)
            time.sleep(random.uniform(0.5, 1.1))  # covers each phase of the waiter's poll
            released = time.monotonic()
            self.replicas.call(holder, "leases/release", {"handle": handle})
            handle, acquired = waiting.result()
        self.replicas.call(waiter, "leases/release", {"handle": handle})
        return acquired - released

    def statement_rates(self, seconds: float) -> tuple[float, float]:
        """Per second, of the holder and of each waiter, from the server's log."""
        server = self.replicas.server
        server.sql("ALTER SYSTEM SET log_statement = 'all'; SELECT pg_reload_conf()")
        skipped, began = len(self.replicas.log("db1")), time.monotonic()
        self.wait(lambda: False, seconds)
        log, elapsed = self.replicas.log("db1")[skipped:], time.monotonic() - began
        statements = re.findall(r"(?:execute <unnamed>|statement): (.*-3.*)", log)
        # Each node scans the held rows and refreshes the server row, whether or not it has a lock.
        polls = sum(text.startswith("SELECT") and "Action <>" not in text for text in statements)
        writes = sum(not text.startswith("SELECT") and "KeyId = $" not in text.split("WHERE", 1)[1]
                     for text in statements)
        return writes / elapsed, polls / elapsed / (len(HOSTS) - 1)


class AdvisoryLock(System):
    """psql holds pg_advisory_lock while the command runs."""

    def start(self) -> None:
        os.chmod(self.folder, 0o755)
        self._server = PostgresServer(self._processes, self.folder / "db")

    def contender(self, host: int) -> list[str]:
        script = self.folder / f"script-{host}"
        script.write_text(f"exec {shlex.join(self.job(host))}")
        return [f"{postgres_directory()}/psql", "-X", "-h", str(self._server.directory), "-U",
                "sotto", "--set=ON_ERROR_STOP=1", "-c", "SELECT pg_advisory_lock(1)",
                "-c", rf"\! exec sh {script}", "app"]

    def close(self) -> None:
        self._server.crash()
        super().close()
