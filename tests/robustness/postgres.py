"""A private PostgreSQL server with TLS. All nodes use one role."""

import pathlib
import secrets
import shutil
import signal

from local_cluster import Cluster
from waiting import Failure, wait_for

_AS_POSTGRES = ("setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups")
_DISCONNECT = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'sotto'"


class Postgres:
    def __init__(self, cluster: Cluster, directory: pathlib.Path, address: str) -> None:
        self._cluster, self._directory, self._address = cluster, directory, address
        self._programs = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"),
                             key=lambda path: float(path.parts[-3])).parent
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
            "local all postgres trust\nhostssl app sotto samenet scram-sha-256\n")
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

    def start(self) -> None:
        if not self.is_running:
            self._cluster.spawn("postgres", [
                *_AS_POSTGRES, f"{self._programs}/postgres", "-D", str(self._data),
                "-h", self._address, "-k", str(self._directory), "--fsync=off", "--ssl=on",
                f"--ssl_cert_file={self._directory}/server.crt", "--shared_buffers=16MB"])
            wait_for("PostgreSQL answers", lambda: self._sql("SELECT 1", "postgres"),
                     interval_s=0.2, retry_on=(Failure,))
            self.is_running = True

    def crash(self) -> None:
        self.is_running = False
        self._cluster.stop("postgres", signal.SIGQUIT)

    def change_password(self) -> None:
        self.password = secrets.token_hex(8)
        self._sql(f"ALTER ROLE sotto PASSWORD '{self.password}'; {_DISCONNECT}")

    def back_up(self) -> None:
        self._dump = self._run(f"{self._programs}/pg_dump", *self._login, "--create", "app")

    def restore(self) -> None:
        """Loads the last backup while logins are blocked, as docs/database.md advises."""
        self._sql("ALTER ROLE sotto NOLOGIN; DROP DATABASE app WITH (FORCE);\n"
                  f"{self._dump}\nALTER ROLE sotto LOGIN", "postgres")
