"""The base of the tests that run three voters and a client in network namespaces."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools/bench"))
from locking import systems  # noqa: E402
sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import LIMIT_S, program  # noqa: E402


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class NamespaceTest(unittest.TestCase):
    def start_system(self, kind):
        systems.Sotto.programs = (program("sottod"), program("sotto"))
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="sotto-")))
        self.system = kind(self.folder)
        self.addCleanup(self.system.close)
        self.system.paused.update(systems.HOSTS)  # the test starts the contenders
        self.system.start()

    def on(self, host, *argv, code=0):
        done = subprocess.run(self.system.network.command(host, argv), capture_output=True,
                              text=True, timeout=LIMIT_S, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def expect(self, condition):
        if not self.system.wait(condition, LIMIT_S):
            self.fail({log.name: log.read_text() for log in self.folder.glob("contender-*")})
