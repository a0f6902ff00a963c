"""Daemons with BoringSSL, daemons with OpenSSL and the previous release in one cluster.

boringssl.py runs this test. SOTTO_WITH_BORINGSSL names the directory of the programs that link
BoringSSL statically. SOTTO_PREVIOUS names that of the release, which is otherwise built.
"""

import itertools
import json
import os
import pathlib
import sys
import unittest

import postgres
from local_cluster import (
    BUILT, Cluster, Programs, loopback_addresses, skip_without_root, temporary_directory)
from mysql_token_cases import create_certificate
from previous_programs import previous_programs
from source_tree import ROOT
from waiting import Failure, wait_for

sys.path.append(f"{ROOT}/tests/embedding")
from company_pki import P256, P384, PATTERN, RSA, CompanyPki  # noqa: E402


class TlsLibrariesTest(unittest.TestCase):
    def setUp(self):
        if "SOTTO_WITH_BORINGSSL" not in os.environ:
            self.skipTest("needs SOTTO_WITH_BORINGSSL")
        self.boring = Programs.at(os.environ["SOTTO_WITH_BORINGSSL"])
        self.old = previous_programs()
        self.root = pathlib.Path(self.enterContext(temporary_directory()))
        # BoringSSL's own verifier refuses this name in a name constraint.
        self.cluster = self.enterContext(Cluster(str(self.root), name="edge_1", profile="local"))
        for name in "boring", "boring2", "boring3", "boring4":
            self.cluster.host(name).programs = self.boring
        self.cluster.host("old").programs = self.old

    def expect(self, what, condition):
        wait_for(what, condition, interval_s=0.2, retry_on=(Failure, StopIteration),
                 details=self.cluster.log_tails)

    def serial(self, observer, member):
        rows = self.cluster.data(observer, "certs")
        return int(next(row["serial"] for row in rows if row["member"] == member), 16)

    def assert_syncs_and_rotates(self, *nodes):
        cluster = self.cluster
        cluster.wait_for_members(*nodes)
        for node in nodes[:3]:
            generation = cluster.data(node, "keys", "status")["active"]["generation"]
            cluster.run(node, "keys", "rotate")
            cluster.run(node, "tags", "set", f"seen={generation}")
            for other in nodes:
                self.expect(f"{other} has the key and the tag of {node}", lambda: (
                    cluster.data(other, "keys", "status")["active"]["generation"] > generation
                    and cluster.data(other, "members", "show", node)["tags"].get("seen")
                    == str(generation)))

    def assert_delivers(self, *nodes):
        """Topics have their own TLS code. A message fills several TLS records."""
        cluster = self.cluster
        for node in nodes:
            cluster.spawn(f"sub-{node}", cluster.cli(node, "topic", "subscribe", "t"))
        for node, other in itertools.permutations(nodes, 2):
            message = f"{node}>{other} " * 4000
            self.expect(f"{other} gets the message of {node}", lambda: (
                cluster.run(node, "topic", "publish", "t", message)
                and message in cluster.log(f"sub-{other}")))

    def assert_renews(self, *nodes):
        """Restarts the nodes on a day when their renewal is due."""
        cluster = self.cluster
        before = {node: self.serial(node, node) for node in nodes}
        # faketime fails if a killed process with the same pid has left its semaphore behind.
        faketime = wait_for("faketime names its library", lambda: cluster.execute(
            ["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"]).stdout)
        cluster.environment.update(LD_PRELOAD=faketime.strip(), FAKETIME="+400d",
                                   DONT_FAKE_MONOTONIC="1")
        for node in nodes:
            cluster.stop_for_restart(node)
        for node in nodes:
            cluster.start(node)
        cluster.wait_for_members(*nodes)
        for node, other in itertools.product(nodes, nodes):
            self.expect(f"{other} sees the renewal of {node}",
                        lambda: self.serial(other, node) != before[node])

    def run_with_sotto_ca(self, issuer):
        cluster, nodes = self.cluster, ("boring", "open", "old")
        cluster.init(issuer)
        for node in (*nodes, "boring2"):
            if node != issuer:
                cluster.join(node, cluster.invite(issuer))
        cluster.wait_for_members()
        cluster.run(issuer, "evict", "boring2", "--yes")
        self.assert_syncs_and_rotates(*nodes)
        self.assert_delivers(*nodes)
        cluster.run(issuer, "ca", "rotate", "--yes", "--recovery", "next.recovery")
        self.assert_renews(*nodes)

    def test_an_issuer_with_boringssl(self):
        self.run_with_sotto_ca("boring")

    def test_an_issuer_with_openssl(self):
        self.run_with_sotto_ca("open")

    def restart_issuer(self, programs):
        self.cluster.stop_for_restart("issuer")
        self.cluster.host("issuer").programs = programs
        self.cluster.start("issuer")

    def test_tokens_outlast_the_upgrade_and_the_rollback_of_an_issuer(self):
        cluster = self.cluster
        cluster.host("issuer").programs = self.old
        cluster.init("issuer")
        cluster.join("boring2", cluster.invite("issuer"))
        token = cluster.invite("issuer")
        self.restart_issuer(BUILT)
        cluster.join("boring", token)
        token = cluster.invite("issuer")
        self.restart_issuer(self.old)
        cluster.join("old", token)
        cluster.wait_for_members()
        self.assert_renews(*cluster.names)

    def test_company_certificates(self):
        cluster, pki = self.cluster, CompanyPki(str(self.root), RSA)
        keys = {"boring": RSA, "open": P384, "old": RSA, "boring2": P384, "boring3": "ed25519",
                "boring4": P256}
        for name, address in zip(keys, loopback_addresses(len(keys))):
            cluster.names.append(name)
            cluster.host(name).address, cluster.host(name).port = address, 7950
        cluster.create_all()
        (self.root / "ca.crl").write_text(pki.revocation_list())
        for name, key in keys.items():
            pki.issue(name, key)
            settings = {"sync.tls.members": PATTERN, "sync.tls.crl": f"{self.root}/ca.crl",
                        **pki.settings(name)}
            (cluster.home(name) / "conf.d").mkdir(exist_ok=True)
            (cluster.home(name) / "conf.d/tls.toml").write_text(
                "".join(f"{word} = {json.dumps(value)}\n" for word, value in settings.items()))
            cluster.launch(name)
        cluster.wait_for_members()
        (self.root / "ca.crl").write_text(pki.revocation_list("boring4"))
        del keys["boring4"]
        pki.replace_intermediate()
        for name, key in keys.items():
            pki.issue(name, key)
            cluster.run(name, "reload")
        for name in keys:
            for other in "boring", "open", "old":
                self.expect(f"{other} sees the renewal of {name}",
                            lambda: self.serial(other, name) == pki.serial(name))
        self.assert_syncs_and_rotates(*keys)

    def test_static_boringssl_verifies_postgresql(self):
        skip_without_root()
        server = self.enterContext(postgres.on_loopback())
        password = server.store_flags()[-2:]
        create_certificate(self.root / "other")
        wrong = f"{server.url.partition('?')[0]}?sslrootcert={self.root}/other.crt"
        with self.assertRaisesRegex(Failure, "DB_TLS_UNTRUSTED"):
            self.cluster.init("boring2", "--store", wrong, *password)
        self.cluster.init("boring", "--store", f"{server.url}&sslmode=verify-full", *password)
        self.cluster.run("boring", "keys", "rotate")
        self.assertEqual(self.cluster.data("boring", "keys", "status")["active"]["generation"], 2)
        self.assertEqual(self.cluster.stop("boring"), 0)


if __name__ == "__main__":
    unittest.main()
