"""A private PostgreSQL server with TLS. Nodes use one role by default. It needs root."""

import contextlib
import hashlib
import os
import pathlib
import secrets
import shutil
import signal
from collections.abc import Iterator, Sequence

from find_program import postgres_directory
from local_cluster import Cluster, loopback_addresses, temporary_directory
from waiting import Failure, wait_for

_AS_POSTGRES = ("setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups",
                "--pdeathsig=keep")
_DISCONNECT = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'sotto'"


class Postgres:
    def __init__(self, cluster: Cluster, directory: pathlib.Path, address: str,
                 settings: Sequence[str] = (), prefix: Sequence[str] = ()) -> None:
        """`prefix` precedes the server's command, as in local_cluster.Host."""
        self._prefix = prefix
        self._settings = [f"--{setting}" for setting in settings]
        self._cluster, self._directory, self._address = cluster, directory, address
        self._programs = postgres_directory()
        self._login = ("-h", str(directory), "-U", "postgres")
        self._data = directory / "data"
        self._dump = ""
        self.url = f"postgres://sotto@{address}/app?sslrootcert={directory}/server.crt"
        self.password = ""
        self.is_running = False
        directory.mkdir()
        shutil.chown(directory, "postgres")
        self._run(*_AS_POSTGRES, f"{self._programs}/initdb", "-D", str(self._data), "--no-sync",
                  "--auth=trust", "--encoding=UTF8", "--locale=C")
        self._run(*_AS_POSTGRES, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                  "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={address}", "-addext",
                  f"subjectAltName=IP:{address}", "-keyout", f"{self._data}/server.key",
                  "-out", f"{directory}/server.crt")
        (self._data / "pg_hba.conf").write_text(
            "local all postgres trust\nhostssl app sotto,reader samenet scram-sha-256\n")
        self.start()
        self._sql("CREATE ROLE sotto LOGIN; CREATE DATABASE app OWNER sotto", "postgres")
        self.change_password()

    def _run(self, *argv: str, stdin: str = "") -> str:
        done = self._cluster.execute(argv, stdin=stdin)
        if done.returncode != 0:
            raise Failure(f"{' '.join(argv)}: {done.stderr}")
        return done.stdout

    def _sql(self, script: str, database: str = "app") -> str:
        return self._run(f"{self._programs}/psql", *self._login, "--no-psqlrc",
                         "--set=ON_ERROR_STOP=1", database, stdin=script)

    def query(self, script: str) -> list[str]:
        """The values of all result rows, for the superuser."""
        output = self._sql(f"\\set QUIET on\n\\a\n\\t\n{script}")
        return [value for line in output.splitlines() for value in line.split("|")]

    def store_flags(self) -> list[str]:
        """For `sotto init` and `sotto config init`. The last two also suit `sotto join`."""
        path = pathlib.Path(self._cluster.folder, "sql.pass")
        path.touch(0o600)
        path.write_text(self.password)
        return ["--store", self.url, "--password-file", str(path)]

    def start(self) -> None:
        if not self.is_running:
            self._cluster.spawn("postgres", [
                *self._prefix, *_AS_POSTGRES, f"{self._programs}/postgres", "-D", str(self._data),
                "-h", self._address, "-k", str(self._directory), "--fsync=off", "--ssl=on",
                f"--ssl_cert_file={self._directory}/server.crt", "--shared_buffers=16MB",
                *self._settings])
            wait_for("PostgreSQL answers", lambda: self._sql("SELECT 1", "postgres"),
                     interval_s=0.2, retry_on=(Failure,))
            self.is_running = True

    def crash(self) -> None:
        self.is_running = False
        self._cluster.stop("postgres", signal.SIGQUIT)

    def change_password(self) -> None:
        self.password = secrets.token_hex(8)
        self._sql(f"ALTER ROLE sotto PASSWORD '{self.password}'; {_DISCONNECT}")

    def use_token(self, size: int) -> None:
        """Sets a long password, and asks for it in clear text inside TLS, as cloud servers do."""
        self.password = secrets.token_hex(size // 2)
        digest = hashlib.md5(f"{self.password}sotto".encode(), usedforsecurity=False).hexdigest()
        rules = self._data / "pg_hba.conf"
        rules.write_text(rules.read_text().replace("scram-sha-256", "password"))
        self._sql("SELECT pg_reload_conf();"
                  f"ALTER ROLE sotto PASSWORD 'md5{digest}'; {_DISCONNECT}")

    def back_up(self) -> None:
        self._dump = self._run(f"{self._programs}/pg_dump", *self._login, "--create", "app")

    def restore(self) -> None:
        """Loads the last backup while logins are blocked, as docs/database.md advises."""
        self._sql("ALTER ROLE sotto NOLOGIN; DROP DATABASE app WITH (FORCE);\n"
                  f"{self._dump}\nALTER ROLE sotto LOGIN", "postgres")


@contextlib.contextmanager
def on_loopback(*settings: str) -> Iterator[Postgres]:
    """A server with its own directory and loopback address. A setting is NAME=VALUE."""
    with temporary_directory() as folder, Cluster(folder) as processes:
        os.chmod(folder, 0o755)
        server = Postgres(processes, pathlib.Path(folder, "postgres"), loopback_addresses(1)[0],
                          settings)
        try:
            yield server
        finally:
            server.crash()
