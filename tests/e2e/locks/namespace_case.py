"""The base of the tests that run three voters and a client in network namespaces."""

# mypy: allow-untyped-calls

import os
import pathlib
import subprocess
import sys
import unittest
from collections.abc import Callable

sys.path.append(os.path.join(os.path.dirname(__file__), "../../support"))
import lock_systems as systems  # noqa: E402
from local_cluster import temporary_directory  # noqa: E402
from waiting import LIMIT_S  # noqa: E402


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class NamespaceCase(unittest.TestCase):
    def start_system(self, kind: type[systems.SottoLock]) -> None:
        self.folder = pathlib.Path(self.enterContext(temporary_directory()))
        self.system = kind(self.folder)
        self.addCleanup(self.system.close)
        self.system.paused.update(systems.HOSTS)  # the test starts the contenders
        self.system.start()

    def on(self, host: int, *argv: str, code: int = 0) -> str:
        done = subprocess.run(self.system.network.command(host, argv), capture_output=True,
                              text=True, timeout=LIMIT_S, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def expect(self, condition: Callable[[], object]) -> None:
        if not self.system.wait(condition, LIMIT_S):
            self.fail({log.name: log.read_text() for log in self.folder.glob("contender-*")})
