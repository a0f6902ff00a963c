"""The cases of MySQL's clear-text token login, which each client library must pass."""

import pathlib
import secrets
import subprocess
import unittest

import login_mock
from local_cluster import Cluster, temporary_directory


def create_certificate(path: pathlib.Path, name: str = "localhost") -> None:
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                    "-keyout", f"{path}.key", "-out", f"{path}.crt"],
                   check=True, capture_output=True)


class TokenLogins(unittest.TestCase):
    """A test file runs these cases by deriving from this class."""

    def new_cluster(self) -> Cluster:
        return self.enterContext(Cluster(self.enterContext(temporary_directory())))

    def log_in(self, parameters: str, certificate: str | None = "right",
               plugin: bytes = b"mysql_native_password",
               host: str = "localhost", name: str = "localhost") -> tuple[str, bool]:
        """Returns sotto's error, and whether the server got the token."""
        cluster = self.new_cluster()
        folder, token = pathlib.Path(cluster.folder), secrets.token_hex(8192)
        folder.mkdir(0o700, exist_ok=True)
        for file in "right", "other":
            create_certificate(folder / file, name)
        (folder / "token").touch(0o600)
        (folder / "token").write_text(token + "\n")
        server = login_mock.MysqlTokenLogin(certificate and f"{folder}/{certificate}", plugin)
        with login_mock.serving(server, host) as port:
            url = f"mysql://sotto@{host}:{port}/app?" + parameters.format(f"{folder}/right.crt")
            done = cluster.execute([cluster.programs.sotto, "keys", "export", "--cluster", "edge",
                                    "--to", "key", "--password-file", "token", "--store", url])
        self.assertNotIn(token[:32], done.stderr)
        got = [packet for packet in server.received if token[:32].encode() in packet]
        self.assertIn(got, ([], [token.encode() + b"\0"]))
        return done.stderr, bool(got)

    def test_a_verified_server_gets_a_token_of_16_kib(self) -> None:
        for mode in "", "&ssl-mode=REQUIRED":
            error, has_token = self.log_in("ssl-ca={}" + mode)
            self.assertIn("Access denied by the mock", error)
            self.assertTrue(has_token)

    def test_no_other_server_gets_the_token(self) -> None:
        for plugin in b"mysql_native_password", login_mock.CLEAR_TEXT:
            for parameters, certificate, expected in (
                    ("ssl-mode=DISABLED", "right", "needs TLS"),
                    ("ssl-mode=REQUIRED&ssl-ca={}", None, "DB_TLS_NOT_OFFERED"),
                    ("ssl-mode=REQUIRED&ssl-ca={}", "other", "DB_TLS_UNTRUSTED"),
                    ("ssl-mode=REQUIRED", "right", "DB_TLS_UNTRUSTED")):
                with self.subTest(plugin=plugin, parameters=parameters, certificate=certificate):
                    error, has_token = self.log_in(parameters, certificate, plugin)
                    self.assertIn(expected, " ".join(error.split()))
                    self.assertFalse(has_token)

    def test_a_server_with_the_wrong_name_gets_no_token(self) -> None:
        for host in "localhost", "127.0.0.2":
            error, has_token = self.log_in("ssl-mode=REQUIRED&ssl-ca={}", host=host, name="db.test")
            self.assertIn("DB_TLS_WRONG_NAME", error)
            self.assertFalse(has_token)
        # MariaDB Connector/C 3.4 does not check the name on a connection to this address.
        error, has_token = self.log_in("ssl-mode=REQUIRED&ssl-ca={}", host="127.0.0.1")
        self.assertRegex(error, "DB_TLS_WRONG_NAME|mysql_clear_password")
        self.assertFalse(has_token)
