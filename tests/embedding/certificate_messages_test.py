"""What sotto says about unusable company certificates. Each test then follows the advice."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import unittest

from company_pki import PATTERN, CompanyPki
from local_cluster import Cluster, free_port, loopback_addresses, temporary_directory


class CertificateMessagesTest(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(temporary_directory()))
        self.cluster = self.enterContext(Cluster(str(self.root), profile="local"))
        self.cluster.place_all(loopback_addresses(1))
        self.sotto = self.cluster.cli("n1")[0]
        self.pki = CompanyPki(str(self.root))
        self.pki.issue("n1")
        self.settings = {"node.cluster": "shop", "node.name": "n1", "store.create": "true",
                         "node.state_dir": f"{self.root}/state", "sync.tls.members": PATTERN,
                         "admin.socket": f"{self.root}/state/admin.sock",
                         "gossip.bind": f"127.0.0.1:{free_port()}", **self.pki.settings("n1")}

    def run_sotto(self, *words):
        variables = {"SOTTO_" + key.upper().replace(".", "__"): str(value)
                     for key, value in self.settings.items()}
        return self.cluster.execute([self.sotto, *words], {**variables, "LC_ALL": "C.UTF-8"})

    def findings(self, level="error"):
        rows = json.loads(self.run_sotto("-o", "json", "config", "check").stdout)["data"]
        return "\n".join(f"{row['message']} | {row['fix']}"
                         for row in rows if row["level"] == level)

    def shell(self, command):
        subprocess.run(command, shell=True, cwd=self.pki.folder, check=True, umask=0o077,
                       capture_output=True)

    @unittest.skipIf(os.path.exists("/etc/sotto/sottod.toml"), "needs a host without sotto")
    def test_a_pod_is_told_of_node_replica(self):
        del self.settings["gossip.bind"]
        self.assertRegex(self.findings(), "sottod.toml does not exist.*SOTTO_NODE__REPLICA=true")
        del self.settings["node.cluster"]
        self.assertRegex(self.findings(), "gossip.bind is required.*SOTTO_NODE__REPLICA=true")
        self.assertNotRegex(self.findings(), "node.cluster is required.*REPLICA")
        del self.settings["sync.tls.members"]
        self.assertNotIn("REPLICA", self.findings())

    @unittest.skipUnless(os.geteuid() == 0, "an emptyDir belongs to root")
    def test_an_empty_dir_needs_to_be_in_memory(self):
        volume = self.root / "volume"
        volume.mkdir()
        self.settings["sync.tls.key"] = shutil.copy(self.settings["sync.tls.key"], volume)
        volume.chmod(0o775)
        self.assertNotIn("emptyDir", self.findings())
        self.assertIn("| chmod go-w", self.findings())
        volume.chmod(0o2777)
        self.assertRegex(self.findings(), r"medium: Memory.* \| None$")
        volume.chmod(0o3777)
        self.assertEqual(self.findings(), "")

    def test_a_node_with_its_own_name_learns_why_the_pattern_does_not_fit(self):
        own = "n1.shop.corp.example"
        for members, node, names, cause in (
                ("", own, own, 'without a dot. Set node.name = "n1"'),
                ("", "N1", own, 'lower-case names without a dot. Set node.name = "n1"'),
                ("", "n1", own.upper(), f"capitals, so get a certificate for {own}"),
                ("", "n1", f"{own},DNS:lb.shop.corp.example", "also matches lb.shop.corp.example"),
                (PATTERN, "n1", "n1.SHOP.corp.example,DNS:n1.a.longer.domain.example", "capitals")):
            self.pki.issue("n1", names=f"DNS:{names}")
            self.settings.update({"sync.tls.members": members, "node.name": node})
            text = self.findings()
            self.assertIn(cause, text)
            self.assertIn(f'sync.tls.members = "{PATTERN}"', text)
            self.assertNotIn("node.replica", text)
        self.pki.issue("n1", names="DNS:n1,DNS:shop.prod.svc")
        self.assertIn("needs a domain", self.findings())
        self.pki.issue("n1", names="DNS:shop.prod.svc")
        self.assertIn('"dns:shop.prod.svc" and node.replica', self.findings())

    def test_a_container_file_is_named_with_the_command_that_converts_it(self):
        self.shell("cat n1/tls.crt root.crt >all && "
                   "openssl pkcs12 -export -in all -inkey n1/tls.key -passout pass:a -out pfx && "
                   "openssl crl2pkcs7 -nocrl -certfile all -out pem && "
                   "openssl pkcs7 -in pem -outform DER -out der && "
                   "sed s/PKCS7/CERTIFICATE/ pem >win")
        for setting, name, kind, flags in (
                ("cert", "pfx", 12, ""), ("key", "pfx", 12, ""),
                ("ca", "pfx", 12, "-nokeys -cacerts"), ("cert", "pfx", 12, "-nokeys"),
                ("cert", "der", 7, "-inform DER"), ("cert", "pem", 7, ""), ("cert", "win", 7, "")):
            self.settings.update(self.pki.settings("n1"))
            self.settings[f"sync.tls.{setting}"] = self.pki.folder / name
            text = self.findings()
            self.assertRegex(text, rf"^sync.tls.{setting}: .*PKCS #{kind} .*{flags}.* \| None$")
            command = re.search("`(openssl.*?)`", text)[1].replace("FILE", name)
            self.shell(f"{command} {flags}" + " -passin pass:a" * (kind == 12))
            self.settings[f"sync.tls.{setting}"] = self.pki.folder / "NEW"
            self.assertEqual(self.findings(), "", name)

    def test_a_missing_intermediate_is_named(self):
        self.pki.issue("n1", chain=False)
        self.assertRegex(self.findings(), "CN=CorpIssuing0 is an intermediate.*sync.tls.cert must")
        self.shell("cat int.crt >>n1/tls.crt")
        self.assertEqual(self.findings(), "")

    def test_the_advice_never_trusts_another_ca(self):
        self.settings["sync.tls.ca"] = self.pki.folder / "other.crt"
        for name, advice in ("Other", "from this cluster's CA"), ("CorpRoot", "Get a certificate"):
            self.shell(f"openssl req -x509 -key n1/tls.key -subj /CN={name} -out other.crt")
            fix = self.findings().split(" | ")[1]
            self.assertIn(advice, fix)
            self.assertNotIn("sync.tls.ca", fix)

    def test_a_large_bundle_is_only_a_warning(self):
        self.assertEqual(self.findings("warning"), "")
        self.shell("for i in $(seq 24); do openssl req -x509 -key root.key -subj /CN=$i -days 900; "
                   "done >>n1/ca.crt")
        self.assertIn("25 CAs, like a bundle of public roots", self.findings("warning"))
        self.assertEqual(self.run_sotto("config", "check").returncode, 0)

    def test_an_https_error_names_its_setting(self):
        _, cert, key = self.pki.settings("n1").values()
        self.cluster.environment["WEB_KEY"] = pathlib.Path(key).read_text()
        self.shell("openssl pkey -in n1/tls.key -aes128 -passout pass:a -out locked.key")
        for setting, value in (("key", "env:WEB_KEY"), ("key", self.pki.folder / "locked.key"),
                               ("cert", "env:WEB_KEY"), ("cert", key)):
            self.settings.update({"http.bind": free_port(), "http.tls.cert": cert,
                                  "http.tls.key": key, f"http.tls.{setting}": value})
            self.assertRegex(self.findings(), f"^http.tls.{setting}: ")

    def test_only_people_get_a_decoded_name_and_a_time_of_day(self):
        self.shell("openssl req -x509 -utf8 -key root.key -subj '/CN=Müller\u202e' -days 1 "
                   "-out n1/ca.crt")
        show, table = ("certs", "show", self.settings["sync.tls.ca"]), ("certs", "ls")
        for words in show, table, ("config", "check"):
            self.assertIn(r"CN=Müller\u202e", self.run_sotto(*words).stdout)
        self.assertRegex(self.run_sotto(*table).stdout, r"ller.* \d\d:\d\d UTC")
        for words in show, table:
            for form in "json", "tsv":
                self.assertIn(r"CN=M\\C3\\BCller\\E2\\80\\AE",
                              self.run_sotto("-o", form, *words).stdout)
