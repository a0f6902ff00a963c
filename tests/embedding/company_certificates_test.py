"""Real daemons with certificates from a company's CA: vouching, the file watch and HTTPS."""

import json
import os
import pathlib
import re
import shutil
import signal
import ssl
import unittest
import urllib.request

from company_pki import P256, P384, PATTERN, RSA, CompanyPki
from local_cluster import Cluster, call_api, free_port, loopback_addresses, temporary_directory
from waiting import wait_for


class CompanyCertificatesTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(temporary_directory()))
        self.cluster = self.enterContext(Cluster(str(self.root), profile="local"))
        self.pki = CompanyPki(str(self.root))

    def create(self, *keys):
        """The nodes n1 to nN, with these key types."""
        self.cluster.place_all(loopback_addresses(len(keys)))
        self.cluster.create_all()
        for name, key in zip(self.cluster.names, keys):
            self.pki.issue(name, key)
            self.configure(name, {"sync.tls.members": PATTERN, **self.pki.settings(name)})

    def configure(self, node, settings):
        drop_ins = self.cluster.home(node) / "conf.d"
        drop_ins.mkdir(exist_ok=True)
        text = "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
        (drop_ins / f"{len(os.listdir(drop_ins))}.toml").write_text(text)

    def start(self):
        for name in self.cluster.names:
            self.cluster.launch(name)
        self.cluster.wait_for_members()

    def warnings(self, node):
        notes = call_api(self.cluster.socket_path(node), "status")["notes"]
        return {note["code"]: note["text"] for note in notes if note["level"] != "note"}

    def certificate(self, observer, member):
        return next(row for row in self.cluster.data(observer, "certs") if row["member"] == member)

    def await_serial(self, observer, member):
        serial = self.pki.serial(member)
        wait_for(f"{observer} has the new certificate of {member}",
                 lambda: int(self.certificate(observer, member)["serial"], 16) == serial,
                 details=self.cluster.log_tails)

    def await_log(self, node, event):
        wait_for(event, lambda: event in self.cluster.log(node), details=self.cluster.log_tails)

    def records(self, node, event):
        return [json.loads(line) for line in self.cluster.log(node).splitlines()
                if f'"event":"{event}"' in line]

    def add_sotto_ca(self, node):
        """Makes the node trust both CAs."""
        bundle = self.root / "both.crt"
        bundle.write_text((self.root / "ca/ca.crt").read_text() +
                          (self.pki.folder / "root.crt").read_text())
        self.configure(node, {"sync.tls.ca": str(bundle)})

    def use_sotto_certificate(self, node):
        pki = self.cluster.home(node) / "pki"
        self.configure(node, {"sync.tls.cert": f"{pki}/node.crt",
                              "sync.tls.key": f"{pki}/node.key"})

    def test_the_watch_applies_usable_files_and_nothing_else(self):
        self.create(RSA, P384, P256)
        self.start()
        self.assertEqual(self.certificate("n2", "n1")["issuer"], "CN=CorpIssuing0")
        self.assertEqual(self.certificate("n2", "n1")["key"], "RSA 2048")
        self.assertNotIn("An issuer renews", self.cluster.run("n2", "certs", with_stderr=True))
        kept = self.pki.serial("n2")
        self.configure("n1", {"node.tags.edited": "yes"})
        self.pki.issue("n2", chain=False)  # n2 remembers this intermediate
        self.pki.replace_intermediate()
        self.pki.issue("n1", RSA)
        self.pki.issue("n3", start_s=22)
        self.await_serial("n2", "n1")
        self.await_serial("n1", "n3")
        self.assertIn("CERT_NOT_YET_VALID", self.cluster.log("n3"))
        self.assertNotIn("edited", self.cluster.run("n1", "tags"))
        self.assertEqual(int(self.certificate("n2", "n2")["serial"], 16), kept)
        self.assertEqual(self.cluster.log("n2").count("tls_files_refused"), 1)
        for name in self.cluster.names:
            self.assertEqual(self.warnings(name), {})
            self.assertFalse((self.cluster.home(name) / "state/renewed.pem").exists())

    def start_with_sotto_uris(self, count, **options):
        """Starts nodes without `members`, as releases without the watch can."""
        self.create(*[P256] * count)
        for name in self.cluster.names:
            self.configure(name, {"sync.tls.members": ""})
            self.issue_with_sotto_uri(name, **options)
        self.start()

    def issue_with_sotto_uri(self, node, **options):
        self.pki.issue(node, names=f"URI:sotto://edge/node/{node}", **options)

    def test_files_of_another_ca_wait_for_a_reload(self):
        self.start_with_sotto_uris(3)
        old_root = (self.pki.folder / "root.crt").read_text()
        self.pki.replace_root()
        for name in "n1", "n2":
            self.issue_with_sotto_uri(name)
        with open(self.pki.settings("n2")["sync.tls.ca"], "a") as bundle:
            bundle.write(old_root)  # n2 would accept n3, but n3 would reject n2
        for name in "n1", "n2":
            self.await_log(name, "tls_files_")
            self.assertNotIn("tls_files_applied", self.cluster.log(name))
            self.assertIn("sotto reload", self.cluster.log(name))
            self.assertNotIn("--renew", self.cluster.log(name))
        self.issue_with_sotto_uri("n3")
        for name in self.cluster.names:
            self.cluster.run(name, "reload")
        self.cluster.wait_for_members()
        self.await_serial("n3", "n1")

    def use_list(self, text):
        """Makes all nodes load this revocation list, and returns its file."""
        file = self.root / "ca.crl"
        file.write_text(text)
        for name in self.cluster.names:
            self.configure(name, {"sync.tls.crl": str(file)})
            self.cluster.run(name, "reload")
        return file

    def await_kept_revocations(self, node, expected):
        wait_for(f"{node} warns of lost revocations: {expected}",
                 lambda: ("CRL_MISSING" in self.warnings(node)) == expected,
                 details=self.cluster.log_tails)

    def revocation_lists(self, node):
        """The issuers of the lists in use."""
        rows = call_api(self.cluster.socket_path(node), "certs")
        return sorted(row["issuer"] for row in rows if row["use"] == "crl")

    def test_a_list_of_another_ca_does_not_end_the_revocations(self):
        self.create(P256)
        self.start()
        self.pki.issue("lost")
        file = self.use_list(self.pki.revocation_list("lost"))
        self.pki.replace_intermediate()
        self.pki.issue("n1")
        file.write_text(self.pki.revocation_list())
        self.await_kept_revocations("n1", True)
        self.await_serial("n1", "n1")
        self.assertEqual(self.revocation_lists("n1"), ["CN=CorpIssuing0", "CN=CorpIssuing3"])
        self.cluster.run("n1", "reload")
        self.assertNotIn("CRL_MISSING", self.warnings("n1"))
        self.assertEqual(self.revocation_lists("n1"), ["CN=CorpIssuing3"])

    def test_only_a_newer_list_of_the_company_ends_a_revocation(self):
        self.create(P256)
        self.start()
        older = self.pki.revocation_list()
        self.pki.issue("held")
        file = self.use_list(self.pki.revocation_list("held"))
        file.write_text(older)
        self.await_kept_revocations("n1", True)
        self.assertEqual(len(self.revocation_lists("n1")), 2)
        self.assertTrue(call_api(self.cluster.socket_path("n1"), "status")["ready"])
        (self.pki.folder / "index").write_text("")  # the CA lifts the hold
        file.write_text(self.pki.revocation_list())
        self.await_kept_revocations("n1", False)
        self.assertEqual(len(self.revocation_lists("n1")), 1)

    def test_the_watch_tells_the_lists_of_two_cas_with_one_name_apart(self):
        def revoke(ca, node):
            for verb in "issue", "revoke":
                self.cluster.local("n1", "certs", verb, node, "--dir", f"{self.root}/{ca}", "--yes")
            return (self.root / ca / "ca.crl").read_text()

        self.cluster.create("n1")
        self.cluster.local("n1", "certs", "ca", "create", "--cluster", "edge", "--dir",
                           f"{self.root}/new")
        with open(self.cluster.home("n1") / "pki/ca.crt", "a") as bundle:
            bundle.write((self.root / "new/ca.crt").read_text())
        self.cluster.start("n1")
        file = self.use_list(revoke("ca", "x"))
        file.write_text(revoke("new", "y"))
        self.await_kept_revocations("n1", True)
        file.write_text(revoke("ca", "z") + revoke("new", "w"))
        self.await_kept_revocations("n1", False)

    def test_files_of_another_ca_replace_an_expiring_certificate(self):
        self.start_with_sotto_uris(1, valid_s=80)
        self.pki.replace_root()
        self.issue_with_sotto_uri("n1")
        self.await_log("n1", "tls_files_applied")

    def test_files_of_another_ca_need_no_reload_with_members(self):
        self.create(P256)
        self.start()
        self.pki.replace_root()
        self.pki.issue("n1")
        self.await_serial("n1", "n1")

    def test_a_revocation_applies_despite_an_unusable_certificate(self):
        self.create(P256, P256)
        revoked = self.root / "ca.crl"
        revoked.write_text(self.pki.revocation_list())
        self.configure("n1", {"sync.tls.crl": str(revoked)})
        self.start()
        self.pki.issue("n1", chain=False)
        self.await_log("n1", "tls_files_refused")
        revoked.write_text(self.pki.revocation_list("n2"))
        self.cluster.wait_for_members("n1")

    def test_a_node_with_a_revoked_certificate_loads_its_renewal(self):
        self.create(P256, P256)
        revoked = self.root / "ca.crl"
        revoked.write_text(self.pki.revocation_list())
        self.configure("n1", {"sync.tls.crl": str(revoked)})
        self.start()
        revoked.write_text(self.pki.revocation_list("n2"))
        self.await_log("n2", "node_evicted")
        for advice in self.records("n2", "node_evicted")[0]["hint"], self.warnings("n2")["EVICTED"]:
            self.assertIn("get a new certificate from its CA", advice)
        self.pki.issue("n2")
        self.await_log("n2", "node_accepted_again")
        self.cluster.wait_for_members()

    def test_a_reload_cannot_make_voters_share_an_identity(self):
        self.create(P256)
        self.start()
        self.configure("n1", {"sync.tls.members": "dns:n1.shop.corp.example", "node.replica": True,
                              "store.url": "postgres://sotto@127.0.0.1/app"})
        self.assertIn("needs a restart", self.cluster.attempt("n1", "reload").stderr)

    def test_a_refused_certificate_gets_all_defects_and_a_pattern(self):
        self.create(P256)
        self.pki.issue("n1", "ec -pkeyopt ec_paramgen_curve:P-521", usage="serverAuth", chain=False)
        self.configure("n1", {"sync.tls.members": ""})
        text = self.cluster.execute(self.cluster.argv("n1")).stderr
        for part in ("unknown CA", "clientAuth", "secp521r1", f'sync.tls.members = "{PATTERN}"'):
            self.assertIn(part, text)
        self.assertNotIn("--renew", text)

    def test_sottod_waits_for_its_files_but_the_checks_do_not(self):
        self.create(P256, P256)
        for name in self.cluster.names:
            shutil.rmtree(self.pki.folder / name)
        for check in (self.cluster.execute([*self.cluster.argv("n1"), "--check"]),
                      self.cluster.attempt("n1", "--config", self.cluster.config("n1"),
                                           "config", "check")):
            self.assertEqual(check.returncode, 78)
            self.assertNotIn("tls_files_awaited", check.stderr)
        for name in self.cluster.names:
            self.cluster.launch(name)
            self.await_log(name, "tls_files_awaited")
        self.assertEqual(self.cluster.stop("n2"), 0)
        self.cluster.send_signal("n1", signal.SIGHUP)
        self.pki.issue("n1")
        self.cluster.wait_for_members("n1")
        self.assertEqual(self.cluster.stop("n1"), 0)

    def test_an_expired_https_certificate_is_a_note_in_every_tool(self):
        self.create(P256)
        self.pki.issue("web", names="IP:127.0.0.1", start_s=-600, valid_s=-60)
        _, cert, key = self.pki.settings("web").values()
        self.configure("n1", {"http.bind": str(free_port()), "http.tls.cert": cert,
                              "http.tls.key": key})
        self.start()
        for words in ("config", "check"), ("status",), ("doctor",):
            text = self.cluster.run("n1", "--config", self.cluster.config("n1"), *words)
            self.assertIn("the HTTPS certificate", text, words)
        self.assertIn("SOTTO OK", self.cluster.run("n1", "check"))
        self.assertEqual(self.warnings("n1"), {})

    def test_a_node_warns_while_a_member_lacks_the_pattern(self):
        self.create(P256, P256)
        for name in self.cluster.names:
            self.add_sotto_ca(name)
            self.use_sotto_certificate(name)
        self.configure("n2", {"sync.tls.members": ""})
        self.start()
        self.configure("n1", {key: value for key, value in self.pki.settings("n1").items()
                              if key != "sync.tls.ca"})
        self.cluster.run("n1", "reload")
        text = wait_for("the warning", lambda: self.warnings("n1").get("CERT_NOT_ACCEPTED"))
        self.assertIn("by n2,", text)
        self.assertIn("a slow clock rejects a new certificate", text)
        self.configure("n2", {"sync.tls.members": PATTERN})
        self.cluster.run("n2", "reload")
        wait_for("the warning ends", lambda: not self.warnings("n1"))

    def test_an_issuer_leaves_a_vouched_member_alone(self):
        self.create(P256, P256)
        self.pki.issue("n2", start_s=-8 * 86_400)  # long due by an issuer's rule
        self.use_sotto_certificate("n1")
        for name in self.cluster.names:
            self.add_sotto_ca(name)
        self.start()
        install = ("issuer", "add", "--ca-dir", f"{self.root}/ca")
        self.cluster.run("n1", "--config", self.cluster.config("n1"), *install)
        for node, words in (("n1", ("issuer", "add", "n2")), ("n1", ("ca", "rotate", "--yes")),
                            ("n2", ("--config", self.cluster.config("n2"), *install))):
            self.assertIn("has a company certificate", self.cluster.attempt(node, *words).stderr)
        self.assertEqual(int(self.certificate("n1", "n2")["serial"], 16), self.pki.serial("n2"))
        self.cluster.run("n1", "evict", "n2", "--yes")
        self.cluster.wait_for_members("n1")

    def test_the_advice_follows_a_change_to_company_certificates(self):
        cluster = self.cluster
        cluster.init("a")
        cluster.join("b", cluster.invite("a", "b"))
        cluster.wait_for_members()

        def install(node):
            self.pki.issue(node)
            for kind in "crt", "key":
                shutil.copy(self.pki.folder / node / f"tls.{kind}",
                            cluster.home(node) / f"pki/node.{kind}")

        for node in "a", "b":
            self.configure(node, {"sync.tls.members": PATTERN})
            with open(cluster.home(node) / "pki/ca.crt", "a") as bundle:
                bundle.write((self.pki.folder / "root.crt").read_text())
            cluster.run(node, "reload")
        install("b")  # its token has revoked all other certificates for this name
        refusal = cluster.attempt("b", "reload").stderr
        self.assertRegex(refusal, r"sync\.tls\.cert: .*rename the host")
        self.assertNotRegex(refusal, "evicted|sotto invite")

        cluster.run("a", "issuer", "remove", "--yes-last-issuer")
        warning = wait_for("NO_ISSUER", lambda: self.warnings("b").get("NO_ISSUER"))
        self.assertIn("Company certificates are not affected", warning)
        self.await_log("b", "tls_files_refused")
        self.assertNotRegex(cluster.run("b", "status"), "issuer add|CA_ROTATION_FAILED")
        self.assertIn("#change-a-running-cluster. Otherwise", cluster.run("b", "status"))
        self.assertNotIn("ca_rotation_failed", cluster.log("b"))

    def test_an_eviction_outlasts_its_ca_and_restarts(self):
        self.create(P256, P256, P256)
        for name in self.cluster.names:
            self.add_sotto_ca(name)
        self.start()
        self.cluster.run("n1", "--config", self.cluster.config("n1"), "evict", "n3", "--ca-dir",
                         f"{self.root}/ca", "--keep-key", "--yes")
        for name in "n2", "n3":
            self.cluster.stop(name)
        # As an earlier release stores it. One start with the CA must be enough.
        file = self.cluster.home("n2") / "state/evicted"
        file.write_text(re.search(r"^n3 .*\n", file.read_text(), re.MULTILINE)[0])
        self.cluster.start("n2")
        wait_for("n2 stores its list", lambda: "kept-evictions:" in file.read_text())
        self.cluster.stop("n2")
        for name in "n1", "n2":
            self.configure(name, self.pki.settings(name))
        self.cluster.run("n1", "reload")
        self.assert_rejects("n1", "n3")
        self.cluster.stop("n1")
        for name in "n1", "n2":
            self.cluster.start(name)
            self.assert_rejects(name, "n3")
        self.cluster.wait_for_members("n1", "n2")
        # The manual's way to end such evictions.
        for name in "n1", "n2":
            self.cluster.stop(name)
            self.cluster.execute(["sed", "-i", "/^kept-evictions:/d",
                                  str(self.cluster.home(name) / "state/evicted")])
        (self.cluster.home("n3") / "state/revoked").unlink()
        for name in self.cluster.names:
            self.cluster.start(name)
        self.cluster.wait_for_members()

    def assert_rejects(self, member, evicted):
        """Starts the evicted node without its memory of the eviction, and stops it again."""
        (self.cluster.home(evicted) / "state/revoked").unlink(missing_ok=True)
        self.cluster.start(evicted)
        wait_for(f"{member} rejects {evicted}",
                 lambda: re.search(f"revoked by [^.]*{member}",
                                   self.warnings(evicted).get("EVICTED", "")),
                 details=self.cluster.log_tails)
        self.cluster.stop(evicted)

    def test_a_compromised_ca_leaves_no_eviction(self):
        self.cluster.init("a")
        self.cluster.join("b", self.cluster.invite("a"))
        self.cluster.join("c", self.cluster.invite("a"))
        self.cluster.wait_for_members()
        self.cluster.run("a", "evict", "c", "--keep-key", "--yes")
        for name in "b", "c":
            self.cluster.stop(name)
        files = [self.cluster.home(name) / "state/evicted" for name in ("a", "b")]
        for file in files:
            self.assertIn("kept-evictions:", file.read_text())
        self.cluster.attempt("a", "ca", "rotate", "--compromised", "--yes")
        self.cluster.local("b", "join", self.cluster.invite("a", "b"), "--new-ca", "--no-start",
                           "--dir", str(self.cluster.home("b")))
        self.cluster.start("b")
        self.cluster.wait_for_members("a", "b")
        for file in files:
            wait_for("the list is gone", lambda: "kept-evictions:" not in file.read_text())

    def test_the_watch_keeps_the_replacement_of_a_compromised_ca(self):
        self.check_watch_after_rotation("--compromised")

    def test_the_watch_keeps_a_planned_rotation_and_its_renewed_pair(self):
        self.check_watch_after_rotation()

    def check_watch_after_rotation(self, *flags):
        self.cluster.init("a")
        self.cluster.run("a", "ca", "rotate", "--yes", *flags)
        self.await_log("a", '"trusted":"1"')  # the rotation's last step reads the files too
        replaced = self.cluster.data("a", "certs")
        ca = next(self.cluster.home("a").rglob("pki/ca.crt"))
        ca.write_text(ca.read_text() + (self.pki.folder / "root.crt").read_text())
        self.await_log("a", "tls_files_applied")
        uses = [row["use"] for row in call_api(self.cluster.socket_path("a"), "certs")]
        self.assertEqual(uses.count("ca"), 2)  # the new one and the company's, not the old one
        self.assertEqual(self.cluster.data("a", "certs")[0]["serial"], replaced[0]["serial"])

    def test_prometheus_scrapes_over_https_and_a_renewal_needs_no_reload(self):
        self.create(P256)
        port, query_port = free_port(), free_port()
        self.pki.issue("web", RSA, names="IP:127.0.0.1")
        ca, cert, key = self.pki.settings("web").values()
        self.configure("n1", {"http.bind": str(port), "http.tls.cert": cert, "http.tls.key": key})
        self.start()
        (self.root / "prometheus.yml").write_text(json.dumps({"scrape_configs": [{
            "job_name": "sotto", "scheme": "https", "scrape_interval": "1s",
            "tls_config": {"ca_file": ca},
            "static_configs": [{"targets": [f"127.0.0.1:{port}"]}]}]}))
        self.cluster.spawn("prometheus", [
            shutil.which("prometheus"), f"--config.file={self.root}/prometheus.yml",
            f"--storage.tsdb.path={self.root}/tsdb",
            f"--web.listen-address=127.0.0.1:{query_port}"])
        self.pki.issue("web", names="IP:127.0.0.1")
        served = lambda: ssl.get_server_certificate(("127.0.0.1", port))  # noqa: E731
        wait_for("the new certificate", lambda: served() in pathlib.Path(cert).read_text())
        valid = served()
        self.pki.issue("web", names="IP:127.0.0.1", start_s=-600, valid_s=-60)
        self.await_log("n1", "CERT_EXPIRED")
        self.assertIn("http.tls.cert", self.records("n1", "http_tls_refused")[0]["hint"])
        pathlib.Path(cert).write_text("damaged")
        self.await_log("n1", "WEB_TLS_INVALID")
        self.assertEqual(served(), valid)
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://127.0.0.1:{query_port}/api/v1/query?query=sotto_node_info"
        wait_for("a scrape", lambda: json.load(direct.open(url))["data"]["result"],
                 retry_on=(OSError,), details=self.cluster.log_tails)
        with self.assertRaises(Exception):
            direct.open(f"http://127.0.0.1:{port}/livez")
