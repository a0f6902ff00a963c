"""What managed databases do: URLs with sslmode=require, long login tokens, and cut handshakes."""

import os
import pathlib
import subprocess
import unittest

import login_mock
import mysql_token_cases
import postgres
from local_cluster import Cluster, skip_without_root, temporary_directory
from waiting import Failure


class MysqlTokenTest(mysql_token_cases.TokenLogins):
    pass


class MockServerTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))
        self.cluster.create("a")

    def run_sottod(self, url, *flags, **environment):
        return self.cluster.execute([*self.cluster.argv("a"), *flags],
                                    {"SOTTO_STORE__URL": url, **environment})

    def test_a_port_of_another_protocol_is_a_wrong_configuration(self):
        mysql, mysql_x = b"J\0\0\0\x0a8.0.36\0", b"\x05\0\0\0\x0b\x08\x05\x1a\0"
        smtp = b"220 mail ESMTP\r\n"
        for scheme, query, answer in (
                ("postgres", "", mysql), ("postgres", "?sslmode=disable", smtp),
                ("mysql", "", smtp), ("mysql", "?ssl-mode=DISABLED", mysql_x)):
            with self.subTest(scheme + query), \
                    login_mock.serving(login_mock.answering(answer)) as port:
                for flags in [], ["--check"]:
                    done = self.run_sottod(f"{scheme}://sotto@localhost:{port}/app{query}", *flags)
                    self.assertIn("another protocol", " ".join(done.stderr.split()))
                    self.assertEqual(done.returncode, os.EX_CONFIG)

    def test_a_silent_or_closing_port_is_an_outage(self):
        for scheme in "postgres", "mysql":
            for serve in login_mock.answering(b""), lambda connection: None:
                with login_mock.serving(serve) as port:
                    url = f"{scheme}://sotto@localhost:{port}/app?connect_timeout=1"
                    done = self.run_sottod(url, "--check")
                self.assertEqual(done.returncode, 0, done.stderr)

    def test_store_ca_verifies_a_mysql_server(self):
        folder = pathlib.Path(self.cluster.folder)
        for name in "right", "other":
            mysql_token_cases.create_certificate(folder / name)
        logs_in = "DB_AUTH_FAILED"  # the mock rejects each login after the handshake
        for ca, host, query, expected in (
                ("right.crt", "localhost", "", logs_in),
                ("env:PEM", "localhost", "", logs_in),
                ("missing.crt", "localhost", f"?ssl-ca={folder}/right.crt", logs_in),
                ("missing.crt", "localhost", "", "store.ca: "),
                ("other.crt", "localhost", "", "DB_TLS_UNTRUSTED"),
                ("right.crt", "localhost", f"?ssl-ca={folder}/other.crt", "DB_TLS_UNTRUSTED"),
                ("right.crt", "127.0.0.2", "", "DB_TLS_WRONG_NAME")):
            with self.subTest(ca=ca, host=host, query=query), \
                    login_mock.serving(login_mock.MysqlTokenLogin(f"{folder}/right"), host) as port:
                done = self.run_sottod(f"mysql://sotto@{host}:{port}/app{query}", "--check",
                                       SOTTO_STORE__CA=ca, PEM=(folder / "right.crt").read_text())
                self.assertIn(expected, done.stderr)

    def test_a_mysql_refusal_before_tls_keeps_its_meaning(self):
        for number, code, exit_code in ((1130, "DB_AUTH_FAILED", os.EX_CONFIG),
                                        (1129, "DB_AUTH_FAILED", os.EX_CONFIG),
                                        (1040, "DB_TOO_MANY_CLIENTS", 0)):
            error = b"\xff" + number.to_bytes(2, "little") + b"The mock refuses"
            packet = len(error).to_bytes(4, "little") + error
            for query in "", "?ssl-mode=DISABLED":
                with self.subTest(number=number, query=query), \
                        login_mock.serving(login_mock.answering(packet)) as port:
                    done = self.run_sottod(f"mysql://sotto@localhost:{port}/app{query}", "--check")
                    self.assertIn(code, done.stderr)
                    self.assertEqual(done.returncode, exit_code, done.stderr)

    def test_the_ca_file_works_in_each_form_that_a_node_accepts(self):
        folder = pathlib.Path(self.cluster.folder)
        for name in "right", "other":
            mysql_token_cases.create_certificate(folder / name)
        right, other = ((folder / f"{name}.crt").read_text() for name in ("right", "other"))
        forms = {"empty lines": right.replace("\n", "\n\n"),
                 "spaces for line ends": right.replace("\n", " "),
                 "no line ends": right.replace("\n", ""),
                 "joined files": other.rstrip() + right,
                 "indented body": right.replace("\n", "\n  ").replace("  -----", "-----"),
                 "text before the block": "ca: " + right,
                 "CRLF and a comment": "# ours\r\n" + right.replace("\n", "\r\n")}
        for form, text in forms.items():
            (folder / "db-ca").write_bytes(text.encode())
            with self.subTest(form), \
                    login_mock.serving(login_mock.MysqlTokenLogin(f"{folder}/right")) as port:
                done = self.run_sottod(f"mysql://sotto@localhost:{port}/app", "--check",
                                       SOTTO_STORE__CA=str(folder / "db-ca"))
                # The mock rejects each login after the handshake.
                self.assertIn("DB_AUTH_FAILED", done.stderr)

    def test_store_ca_is_refused_only_if_no_client_can_read_it(self):
        ca = pathlib.Path(self.cluster.folder) / "db-ca"
        mysql_token_cases.create_certificate(ca)
        crt, pem = f"{ca}.crt", ca.with_suffix(".crt").read_bytes()
        port = self.enterContext(login_mock.serving(login_mock.answering(b"220 mail ESMTP\r\n")))
        connects = "protocol"  # the file has passed, and the port answers in another protocol

        def openssl(*words):
            return subprocess.run(["openssl", *words], check=True, capture_output=True).stdout

        def check(content, query=""):
            ca.write_bytes(content)
            return self.run_sottod(f"postgres://sotto@localhost:{port}/app{query}", "--check",
                                   SOTTO_STORE__CA=str(ca))

        pkcs7 = openssl("crl2pkcs7", "-nocrl", "-certfile", crt)
        pkcs12 = openssl("pkcs12", "-export", "-nokeys", "-in", crt, "-passout", "pass:")
        for content, expected in (
                (b"junk", "no PEM data"), (b"", "no PEM data"), (pem[:200], "truncated"),
                (pem + pem[:200], "truncated"), (pkcs7, "openssl pkcs7"),
                (pkcs7.replace(b"PKCS7", b"CERTIFICATE"), "openssl pkcs7"),
                (pkcs12, "openssl pkcs12")):
            with self.subTest(content=content[:30], expected=expected):
                done = check(content)
                message = " ".join(done.stderr.split())
                self.assertEqual(done.returncode, os.EX_CONFIG, message)
                self.assertIn(f"store.ca: {ca}: ", message)
                self.assertIn(expected, message)
                self.assertNotIn("store.url", message)
        crl = b"-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n"
        for content in (pem + crl, pem + pkcs7, openssl("x509", "-in", crt, "-outform", "DER"),
                        openssl("x509", "-in", crt, "-addtrust", "serverAuth")):
            self.assertIn(connects, check(content).stderr)
        self.assertIn(connects, check(b"junk", f"?sslrootcert={ca}").stderr)


class PostgresTest(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        self.server = self.enterContext(postgres.on_loopback())
        self.cluster = self.enterContext(Cluster(self.enterContext(temporary_directory())))

    def test_sslmode_require_verifies_the_server(self):
        flags = self.server.store_flags()
        address = self.server.url.partition("?")[0]
        with self.assertRaisesRegex(Failure, "DB_TLS_UNTRUSTED"):
            self.cluster.init("a", "--store", f"{address}?sslmode=require", *flags[-2:])
        self.cluster.init("b", "--store", f"{self.server.url}&sslmode=require", *flags[-2:])
        self.cluster.run("b", "keys", "verify")

    def test_store_ca_serves_the_daemon_and_the_commands(self):
        url, _, ca = self.server.url.partition("?sslrootcert=")
        password = self.server.store_flags()[-2:]
        self.cluster.environment["PEM"] = pathlib.Path(ca).read_text()
        for name, source in ("a", "env:PEM"), ("b", ca):
            (self.cluster.home(name) / "conf.d").mkdir(parents=True)
            (self.cluster.home(name) / "conf.d/store.toml").write_text(f'store.ca = "{source}"\n')
        self.cluster.init("a", "--store", url, *password)
        self.cluster.join("b", self.cluster.invite("a"), "--store", url, *password)
        self.cluster.wait_for_members()
        export = ("--config", self.cluster.config("b"), "keys", "export", *password, "--to")
        self.cluster.local("b", *export, "configured.key")
        self.cluster.local("b", *export, "typed.key", "--store", url)
        with self.assertRaisesRegex(Failure, "DB_TLS_UNTRUSTED"):
            self.cluster.local("b", *export, "system.key", "--store", f"{url}?sslrootcert=system")
        self.cluster.host("b").environment["SOTTO_STORE__URL"] = "postgres://sotto@127.0.0.1:1/app"
        with self.assertRaisesRegex(Failure, "DB_TLS_UNTRUSTED"):
            self.cluster.local("b", *export, "other.key", "--store", url)

    def test_a_token_of_16_kib_works_and_can_be_replaced(self):
        self.server.use_token(16384)
        self.cluster.init("a", *self.server.store_flags())
        self.server.use_token(16384)
        self.server.store_flags()  # rewrites the password file
        self.cluster.run("a", "keys", "rotate")
        # A join makes sottod create keys, which needs room in the locked heap.
        self.cluster.join("b", self.cluster.invite("a"), *self.server.store_flags())
        self.cluster.wait_for_members()

    def test_a_lost_connection_in_the_tls_handshake_is_an_outage(self):
        self.cluster.create("a", *self.server.store_flags())
        settings = self.cluster.host("a").settings
        settings["store.when_down"] = "cached-plain"
        self.cluster.start("a")
        self.cluster.stop("a")
        for scheme, cut in (("postgres", login_mock.cut_postgres_handshake),
                            ("mysql", login_mock.cut_mysql_handshake)):
            with self.subTest(scheme), login_mock.serving(cut) as port:
                settings["store.url"] = f"{scheme}://sotto@localhost:{port}/app"
                check = self.cluster.execute([*self.cluster.argv("a"), "--check"])
                self.assertEqual(check.returncode, 0, check.stderr)
                self.cluster.start("a")
                self.assertIn("KEY_FROM_CACHE", self.cluster.attempt("a", "status").stdout)
                self.cluster.stop("a")
        refusing = login_mock.refusing_tls_version
        for scheme, query, refuse in (
                ("postgres", "", refusing(login_mock.cut_postgres_handshake)),
                ("mysql", "", refusing(login_mock.cut_mysql_handshake)),
                ("mysql", "?ssl-mode=DISABLED", login_mock.require_mysql_tls)):
            with self.subTest("a refusal is no outage", url=scheme + query), \
                    login_mock.serving(refuse) as port:
                settings["store.url"] = f"{scheme}://sotto@localhost:{port}/app{query}"
                for flags in ([], ["--check"]):
                    done = self.cluster.execute([*self.cluster.argv("a"), *flags])
                    self.assertIn("DB_TLS_FAILED", done.stderr)
                    self.assertEqual(done.returncode, os.EX_CONFIG)

    def test_without_a_key_cache_that_outage_is_retried(self):
        self.cluster.create("a", *self.server.store_flags())
        with login_mock.serving(login_mock.cut_postgres_handshake) as port:
            url = f"postgres://sotto@localhost:{port}/app"
            done = self.cluster.execute(self.cluster.argv("a"), {"SOTTO_STORE__URL": url})
        self.assertIn("DB_TLS_FAILED", done.stderr)
        self.assertEqual(done.returncode, os.EX_TEMPFAIL)
