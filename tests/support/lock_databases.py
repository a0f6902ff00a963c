"""Replicas whose locks come from PostgreSQL or MariaDB, for tests/lease and tools/bench/locks.

A replica reaches the database through Unix sockets, so a partition cuts only its gossip:

    replica -> its own Relay -> PgBouncer, if wanted -> the Relay `front` -> one of two servers

It needs root.
"""

# mypy: allow-untyped-calls

import contextlib
import glob
import os
import pathlib
import re
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Sequence
from typing import Any

from find_program import find_program, postgres_directory
from host_network import HostNetwork
from local_cluster import BUILT, Cluster, Host, Processes, Programs, call_api
from waiting import Failure, wait_for

SETTING = "SOTTO_LOCKS__GRANTED_BY"
SOCKET = ".s.PGSQL.5432"  # MariaDB accepts any name


def _as_user(user: str) -> list[str]:
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--pdeathsig=keep"]


def _run(argv: Sequence[str], stdin: str = "") -> str:
    done = subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False, cwd="/")
    if done.returncode != 0:
        raise Failure(f"{' '.join(argv)}: {done.stderr}")
    return done.stdout


class Relay:
    """Passes connections from DIRECTORY/SOCKET on to the socket in another directory."""

    def __init__(self, directory: pathlib.Path, target: pathlib.Path) -> None:
        directory.mkdir()
        self.directory, self.target = directory, target
        self.mode = "pass"  # or "refuse", "stall" (delivers later), "lose replies" (to writes)
        self.drop_next = b""  # a pattern; the next request that matches never gets an answer
        self.delay_s = 0.0  # of each reply
        self.is_client_waiting = False  # for the answer to that request
        self.accepted = 0  # connections so far
        self.requests = 0  # likewise
        self._open: set[socket.socket] = set()
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(str(directory / SOCKET))
        (directory / SOCKET).chmod(0o777)
        listener.listen()
        self._listeners: list[socket.socket] = []
        self.serve(listener)

    def serve(self, listener: socket.socket) -> None:
        """Also passes on the connections of this listening socket."""
        self._listeners.append(listener)
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def _accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = listener.accept()
                self.accepted += 1
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with client, socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
            self._open.add(client)
            if self.mode != "refuse":
                server.connect(str(self.target / SOCKET))
                self._copy(client, server)
        self._open.discard(client)

    def _copy(self, client: socket.socket, server: socket.socket) -> None:
        request = b""
        while True:
            source = select.select([client, server], [], [])[0][0]
            data = source.recv(1 << 16)
            while self.mode == "stall":
                time.sleep(0.02)
            if source is client and self.drop_next and re.search(self.drop_next, data):
                self.drop_next, self.is_client_waiting = b"", True
                select.select([client], [], [])
                self.is_client_waiting = False
                return
            request = data if source is client else request
            self.requests += source is client
            is_write = b"UPDATE" in request or b"INSERT" in request
            if not data or (source is server and is_write and self.mode == "lose replies"):
                return
            time.sleep(self.delay_s if source is server else 0)
            (server if source is client else client).sendall(data)

    def disconnect(self, mode: str = "pass") -> None:
        self.mode = mode
        for connection in list(self._open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.disconnect("refuse")
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()


class Server:
    """It has the databases `app` and `copy`, which belong to the role `sotto`."""

    USER = ""
    CRASH = signal.SIGKILL

    def __init__(self, processes: Processes, directory: pathlib.Path,
                 clock: pathlib.Path | None = None) -> None:
        """`clock` is a file with an offset for libfaketime, such as +30."""
        directory.mkdir()
        shutil.chown(directory, self.USER)
        self.directory, self._processes = directory, processes
        self._environment = {} if clock is None else {
            "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
        self.create()

    def create(self) -> None:
        raise NotImplementedError

    def argv(self) -> list[str]:
        raise NotImplementedError

    def sql(self, script: str, database: str = "app") -> str:
        raise NotImplementedError

    def dump(self) -> str:
        """A script that replaces the tables of `app`."""
        raise NotImplementedError

    def set_read_only(self, is_read_only: bool) -> None:
        raise NotImplementedError

    @staticmethod
    def url(directory: pathlib.Path, database: str) -> str:
        raise NotImplementedError

    @staticmethod
    def tcp_url(servers: Sequence[str]) -> str:
        """Each server is HOST:PORT on loopback."""
        raise NotImplementedError

    def start(self) -> None:
        variables = ["=".join(item) for item in self._environment.items()]
        self._processes.spawn(self.directory.name,
                              [*_as_user(self.USER), "env", *variables, *self.argv()], cwd="/")
        wait_for("the database answers", lambda: self.sql("SELECT 1", ""), interval_s=0.2,
                 retry_on=(Failure,), details=lambda: self._processes.log(self.directory.name))

    def crash(self) -> None:
        self._processes.stop(self.directory.name, self.CRASH)
        for name in ("faketime_shm", "sem.faketime_sem") if self._environment else ():
            pid = self._processes.pid(self.directory.name)
            pathlib.Path(f"/dev/shm/{name}_{pid}").unlink(missing_ok=True)


class PostgresServer(Server):
    USER = "postgres"
    CRASH = signal.SIGQUIT

    def create(self) -> None:
        _run([*_as_user(self.USER), f"{postgres_directory()}/initdb", f"{self.directory}/data",
              "--no-sync", "--auth=trust", "--encoding=UTF8", "--locale=C"])
        self.start()
        self.sql("CREATE ROLE sotto LOGIN; CREATE DATABASE app OWNER sotto; "
                 "CREATE DATABASE copy OWNER sotto", "")

    def argv(self) -> list[str]:
        return [f"{postgres_directory()}/postgres", "-D", f"{self.directory}/data", "-h", "",
                "-k", str(self.directory), "--fsync=off", "--shared_buffers=16MB"]

    def _client(self, program: str) -> list[str]:
        return [f"{postgres_directory()}/{program}", "-h", str(self.directory), "-U", "postgres"]

    def sql(self, script: str, database: str = "app") -> str:
        return _run([*self._client("psql"), "-XqAt", "--set=ON_ERROR_STOP=1",
                     database or "postgres"], script)

    def dump(self) -> str:
        return _run([*self._client("pg_dump"), "--clean", "--if-exists", "app"])

    def set_read_only(self, is_read_only: bool) -> None:
        self.sql(f"ALTER SYSTEM SET default_transaction_read_only = {is_read_only}; "
                 "SELECT pg_reload_conf()")

    @staticmethod
    def url(directory: pathlib.Path, database: str) -> str:
        return f"postgres://sotto@/{database}?host={directory}"

    @staticmethod
    def tcp_url(servers: Sequence[str]) -> str:
        return f"postgres://sotto@{','.join(servers)}/app?sslmode=disable"


class MariadbServer(Server):
    USER = "mysql"

    def _options(self) -> list[str]:
        return ["--no-defaults", f"--datadir={self.directory}/data", f"--tmpdir={self.directory}",
                "--innodb-buffer-pool-size=32M", "--innodb-log-file-size=4M", "--debug-no-sync",
                "--innodb-flush-method=nosync", "--innodb-flush-log-at-trx-commit=0"]

    def create(self) -> None:
        _run([*_as_user(self.USER), find_program("mariadb-install-db"), *self._options(),
              "--auth-root-authentication-method=normal", "--skip-test-db"])
        self.start()
        self.sql("CREATE USER sotto@localhost; CREATE DATABASE app; CREATE DATABASE copy; "
                 "GRANT ALL ON app.* TO sotto@localhost; GRANT ALL ON copy.* TO sotto@localhost",
                 "")

    def argv(self) -> list[str]:
        return [find_program("mariadbd"), *self._options(), "--skip-networking",
                f"--socket={self.directory}/{SOCKET}", "--character-set-server=utf8mb4"]

    def _client(self, program: str) -> list[str]:
        return [program, "--no-defaults", f"--socket={self.directory}/{SOCKET}", "--user=root"]

    def sql(self, script: str, database: str = "app") -> str:
        return _run([*self._client("mariadb"), "-NB", *([database] if database else [])], script)

    def dump(self) -> str:
        return _run([*self._client("mariadb-dump"), "--single-transaction", "app"])

    def set_read_only(self, is_read_only: bool) -> None:
        self.sql(f"SET GLOBAL read_only = {is_read_only}")

    @staticmethod
    def url(directory: pathlib.Path, database: str) -> str:
        return f"mysql://sotto@/{database}?socket={directory}/{SOCKET}"

    @staticmethod
    def tcp_url(servers: Sequence[str]) -> str:
        return f"mysql://sotto@{','.join(servers)}/app?ssl-mode=DISABLED"


class Replicas(Cluster):
    """Each host of `network` runs one replica at a time. `current` has their names."""

    def __init__(self, folder: str, network: HostNetwork, kind: type[Server], *,
                 pooled: bool = False, clock_steps: bool = False,
                 programs: Programs = BUILT) -> None:
        super().__init__(folder, programs, name="shop")
        os.chmod(folder, 0o755)
        self.network, self.kind, self.root = network, kind, pathlib.Path(folder)
        self.current: dict[int, str] = {}
        self.database = "app"
        self.clock = self.root / "clock" if clock_steps else None
        self.step_clock(0)
        self.server = kind(self, self.root / "db1", self.clock)
        self._spare: Server | None = None
        self.front = Relay(self.root / "front", self.server.directory)
        entry = self._start_pooler() if pooled else self.front.directory
        self.relays = [Relay(self.root / f"relay{host}", entry) for host in range(network.count)]
        _run([programs.sotto, "certs", "ca", "create", "--cluster=shop", f"--dir={folder}/ca"])

    def _start_pooler(self) -> pathlib.Path:
        directory = self.root / "pool"
        directory.mkdir()
        shutil.chown(directory, "postgres")
        (directory / "pool.ini").write_text(
            f"[databases]\n* = host={self.front.directory} user=sotto\n[pgbouncer]\n"
            f"unix_socket_dir = {directory}\nlisten_port = 5432\nauth_type = any\n"
            "pool_mode = transaction\ndefault_pool_size = 4\nserver_login_retry = 1\n")
        self.spawn("pool", [*_as_user("postgres"), find_program("pgbouncer"),
                            f"{directory}/pool.ini"], cwd="/")
        wait_for("PgBouncer listens", (directory / SOCKET).exists, details=self.log_tails)
        return directory

    def step_clock(self, offset_s: int) -> None:
        if self.clock is not None:
            (self.root / "next-clock").write_text(f"{offset_s:+d}\n")
            (self.root / "next-clock").rename(self.clock)

    def spare(self) -> Server:
        """The server that no replica uses at the moment."""
        self._spare = self._spare or self.kind(self, self.root / "db2", self.clock)
        return self._spare

    def fail_over(self) -> None:
        self.server, self._spare = self.spare(), self.server
        self.front.target = self.server.directory
        self.front.disconnect()

    def deploy(self, host: int, *, granted_by: str = "database", programs: Programs | None = None,
               keep_state: bool = False, variables: dict[str, str] | None = None) -> str:
        """Stops the host's replica if it runs, and starts another. Returns its name."""
        name = self.current.get(host, "")
        if name and self.exit_code(name) is None:
            self.stop(name)
        name = name if keep_state else f"r{len(self.names) + 1}"
        prefix = self.network.command(host, [])
        self.place(name, Host(prefix=prefix, programs=programs, environment={
            "SOTTO_NODE__CLUSTER": "shop", "SOTTO_NODE__NAME": name,
            "SOTTO_NODE__STATE_DIR": f"{self.folder}/{name}",
            "SOTTO_GOSSIP__BIND": f"{self.network.ip(host)}:7950",
            "SOTTO_HTTP__BIND": "127.0.0.1:7951",
            "SOTTO_SYNC__TLS__CA": f"{self.folder}/ca/ca.crt",
            "SOTTO_SYNC__TLS__CA_KEY": f"{self.folder}/ca/ca.key", "SOTTO_STORE__CREATE": "true",
            "SOTTO_STORE__URL": self.kind.url(self.relays[host].directory, self.database),
            **({SETTING: granted_by} if granted_by else {}), **(variables or {})}))
        self.start(name)
        self.current[host] = name
        return name

    def argv(self, node: str | int) -> list[str]:
        return [(self.host(node).programs or self.programs).sottod]

    def call(self, host: int, route: str, body: object = None, seconds: float = 10) -> Any:
        return call_api(self.socket_path(self.current[host]), route, body, seconds)

    def metrics(self, host: int) -> str:
        request = r"exec 3<>/dev/tcp/127.0.0.1/7951; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3"
        return _run(self.network.command(host, ["bash", "-c", f"{request}; cat <&3"]))

    def wait_for_current(self) -> None:
        self.wait_for_members(*self.current.values())

    def close(self) -> None:
        for server in (self.server, self._spare):
            if server is not None and self.exit_code(server.directory.name) is None:
                server.crash()
        super().close()
        for relay in (self.front, *self.relays):
            relay.close()
