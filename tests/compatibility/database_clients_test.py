"""Runs the programs with the oldest supported and the newest database client libraries.

The libraries come from conda-forge, through micromamba. The servers are this machine's.
"""

import pathlib
import shutil
import subprocess
import unittest

import mysql_token_cases
import postgres
from find_program import find_program
from local_cluster import Cluster, free_port, skip_without_root, temporary_directory
from mysql_token_cases import create_certificate
from waiting import Failure, wait_for

# Upstream's Connector/C verifies the server by default, but conda-forge's build does not.
UPSTREAM_DEFAULT = """
#include <dlfcn.h>
#include <mariadb/mysql.h>
MYSQL* mysql_init(MYSQL* mysql) {
  const my_bool on = 1;
  mysql = ((typeof(&mysql_init))dlsym(RTLD_NEXT, "mysql_init"))(mysql);
  mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &on);
  return mysql;
}
"""


def run(*argv, stdin=""):
    done = subprocess.run(argv, input=stdin, text=True, capture_output=True, check=False)
    if done.returncode != 0:
        raise Failure(f"{argv[0]} exited with {done.returncode}:\n{done.stdout}{done.stderr}")


class ClientCase(unittest.TestCase):
    @classmethod
    def install(cls, package, library):
        skip_without_root()
        if not shutil.which("micromamba"):
            raise unittest.SkipTest("needs micromamba")
        cls.directory = pathlib.Path(cls.enterClassContext(temporary_directory()))
        run("micromamba", "create", "--yes", "--quiet", "--prefix", cls.directory / "env",
            "--override-channels", "--channel", "conda-forge", package)
        cls.library = (cls.directory / "env/lib" / library).resolve(strict=True)
        create_certificate(cls.directory / "other")

    def new_cluster(self, **variables):
        cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        cluster.environment.update(
            variables, LD_LIBRARY_PATH=f"{self.directory}:{self.directory}/env/lib")
        return cluster

    def assert_rotates(self, url, **variables):
        cluster = self.new_cluster(**variables)
        cluster.init("a", "--store", url, "--password-file", self.password_file)
        self.assertIn(str(self.library), pathlib.Path(f"/proc/{cluster.pid('a')}/maps").read_text())
        cluster.run("a", "keys", "rotate")
        cluster.run("a", "keys", "verify")
        self.assertEqual(cluster.data("a", "keys", "status")["active"]["generation"], 2)

    def assert_untrusted(self, url, **variables):
        with self.assertRaisesRegex(Failure, "DB_TLS_UNTRUSTED"):
            self.new_cluster(**variables).init("a", "--store", url, "--password-file",
                                               self.password_file)


class NewestLibpq(ClientCase):
    PACKAGE = "libpq"

    @classmethod
    def setUpClass(cls):
        cls.install(cls.PACKAGE, "libpq.so.5")
        cls.server = cls.enterClassContext(postgres.on_loopback())
        cls.password_file = cls.server.store_flags()[-1]

    def setUp(self):
        self.server.query("DROP OWNED BY sotto; ALTER ROLE sotto RESET ALL")

    def test_a_password_login_over_tls(self):
        self.assert_rotates(self.server.url)

    def test_the_variables_of_libpq_are_ignored(self):
        self.assert_rotates(
            self.server.url, PGREQUIREAUTH="gss", PGSSLCRLDIR=str(self.directory),
            PGSSLCERTMODE="require", PGSSLNEGOTIATION="direct", PGLOADBALANCEHOSTS="invalid",
            PGMINPROTOCOLVERSION="3.2", PGMAXPROTOCOLVERSION="invalid")

    def test_a_wrong_ca_is_refused(self):
        address = self.server.url.partition("?")[0]
        self.assert_untrusted(f"{address}?sslrootcert={self.directory}/other.crt")
        self.assert_untrusted(f"{address}?sslmode=require&sslrootcert={self.directory}/other.crt")
        self.assert_untrusted(f"{address}?sslmode=require")

    def test_a_token_login_with_sslmode_require(self):
        server = self.enterContext(postgres.on_loopback())
        server.use_token(16384)
        self.password_file = server.store_flags()[-1]
        self.assert_rotates(f"{server.url}&sslmode=require")

    def test_target_session_attrs_selects_the_server(self):
        cluster = self.new_cluster()
        cluster.create("a", *self.server.store_flags())
        for read_only, refused in ("off", "read-only"), ("on", "read-write"):
            self.server.query(f"ALTER ROLE sotto SET default_transaction_read_only = {read_only}")
            for attrs in "read-write", "read-only", "primary", "standby", "prefer-standby":
                done = cluster.execute(
                    [cluster.programs.sotto, "--config", cluster.config("a"), "keys", "export",
                     "--to", f"{attrs}-{read_only}.key", "--password-file", self.password_file,
                     "--store", f"{self.server.url}&target_session_attrs={attrs}"])
                if attrs in (refused, "standby"):
                    self.assertIn("DB_READ_ONLY", done.stderr, attrs)
                else:
                    self.assertEqual(done.returncode, 0, f"{attrs}: {done.stderr}")


class OldestLibpq(NewestLibpq):
    PACKAGE = "libpq=13"


class NewestConnector(ClientCase, mysql_token_cases.TokenLogins):
    PACKAGE = "mariadb-connector-c"

    @classmethod
    def setUpClass(cls):
        cls.install(cls.PACKAGE, "mariadb/libmariadb.so.3")
        # The stub makes the wrapper depend on the real library's path, as both have the same name.
        link = ("gcc", "-shared", "-fPIC", "-D_GNU_SOURCE", "-x", "c", "-")
        run(*link, f"-Wl,-soname,{cls.library}", "-o", cls.directory / "stub.so")
        run(*link, f"-Wl,--no-as-needed,{cls.directory}/stub.so", "-o",
            cls.directory / "libmariadb.so.3", stdin=UPSTREAM_DEFAULT)
        cls.options = ("--no-defaults", "--user=root", f"--datadir={cls.directory}/data",
                       "--innodb-log-file-size=8M")
        run("mariadb-install-db", *cls.options, "--skip-test-db", "--skip-name-resolve")
        create_certificate(cls.directory / "server")
        cls.port, cls.socket = free_port(), cls.directory / "socket"
        cls.password_file = f"{cls.directory}/sql.pass"
        run("install", "-m", "600", "/dev/stdin", cls.password_file, stdin="secret")

    def start_server(self, *options):
        server = self.enterContext(Cluster(str(self.directory)))
        self.addCleanup(server.terminate)
        server.spawn("mariadb", [find_program("mariadbd"), *self.options, f"--port={self.port}",
                                 "--bind-address=127.0.0.1", f"--socket={self.socket}", *options])
        wait_for("MariaDB listens", self.socket.exists, details=server.log_tails)
        run("mariadb", "--no-defaults", "--skip-ssl", "--user=root", f"--socket={self.socket}",
            stdin="CREATE OR REPLACE DATABASE app;"
                  "GRANT ALL ON app.* TO sotto IDENTIFIED BY 'secret'")

    def test_a_socket_needs_no_tls(self):
        self.start_server("--skip-ssl")
        self.assert_rotates(f"mysql://sotto@/app?socket={self.socket}")

    def test_loopback_needs_no_tls(self):
        self.start_server("--skip-ssl")
        self.assert_rotates(f"mysql://sotto@127.0.0.1:{self.port}/app?ssl-mode=DISABLED")

    def test_tls_needs_the_right_ca(self):
        self.start_server(f"--ssl-cert={self.directory}/server.crt", "--require-secure-transport",
                          f"--ssl-key={self.directory}/server.key")
        url = f"mysql://sotto@localhost:{self.port}/app?ssl-ca={self.directory}"
        self.assert_untrusted(f"{url}/other.crt", MARIADB_TLS_DISABLE_PEER_VERIFICATION="1")
        self.assert_rotates(f"{url}/server.crt")


class OldestConnector(NewestConnector):
    PACKAGE = "mariadb-connector-c=3.3.5"
