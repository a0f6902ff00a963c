"""When sotto-web refuses logins over plain HTTP, and what it logs then."""

import pathlib
import subprocess
import unittest

from local_cluster import Processes, enter_private_network, skip_without_root, temporary_directory
from source_tree import program
from waiting import wait_for

REFUSAL = "over plain HTTP"


class PlainHttp(unittest.TestCase):
    def setUp(self):
        skip_without_root()
        enter_private_network()
        self.folder = self.enterContext(temporary_directory())
        self.processes = self.enterContext(Processes(self.folder))

    def configure(self, address, settings=""):
        pathlib.Path(self.folder, "web.toml").write_text(
            f'[web]\nbind = "{address}:7980"\nnodes = ["{self.folder}/none.sock"]\n'
            f'cookie_secret = "{self.folder}/secret"\n{settings}\n'
            f'[tokens]\ngrafana = "sha256:{"0" * 64}"\n')

    def spawn(self, *configuration, **environment):
        self.configure(*configuration)
        return self.processes.spawn(
            "web", [program("sotto-web"), "--config", f"{self.folder}/web.toml"], environment)

    def start(self, *configuration, **environment):
        self.spawn(*configuration, **environment)
        wait_for("the start", lambda: "is listening" in self.processes.log("web"),
                 details=lambda: self.processes.log("web"))

    def stop_and_count_refusals(self):
        self.assertEqual(self.processes.stop("web"), 0)
        return self.processes.log("web").count(REFUSAL)

    def test_another_address_than_loopback_is_refused(self):
        self.assertEqual(self.spawn("0.0.0.0").wait(30), 78)
        self.assertIn(REFUSAL, self.processes.log("web"))

    def test_the_setting_or_its_variable_allows_it(self):
        self.start("0.0.0.0", "plain_http = true")
        self.assertEqual(self.stop_and_count_refusals(), 0)
        pathlib.Path(self.folder, "web.log").unlink()
        self.start("0.0.0.0", SOTTO_WEB_PLAIN_HTTP="true")
        self.assertEqual(self.stop_and_count_refusals(), 0)

    def test_loopback_is_silent(self):
        self.start("127.0.0.1")
        self.assertEqual(self.stop_and_count_refusals(), 0)

    def test_a_proxy_is_silent(self):
        self.start("0.0.0.0", "behind_proxy = true")
        self.assertEqual(self.stop_and_count_refusals(), 0)

    def test_tls_is_silent(self):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=a",
                        "-keyout", "web.key", "-out", "web.crt"],
                       cwd=self.folder, capture_output=True, check=True)
        self.start("0.0.0.0", 'certificate = "web.crt"\nkey = "web.key"')
        self.assertEqual(self.stop_and_count_refusals(), 0)

    def test_a_reload_without_the_proxy_is_refused_for_the_address_in_use(self):
        self.start("0.0.0.0", "behind_proxy = true")
        self.configure("127.0.0.1")
        command = [program("sotto-web"), f"--reload={self.processes.pid('web')}"]
        self.assertEqual(subprocess.run(command, check=False).returncode, 78)
        self.assertEqual(self.stop_and_count_refusals(), 1)
