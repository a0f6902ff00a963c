"""Installs the Python client with pip, without network access."""

import subprocess
import sys
import tempfile
import unittest
from importlib import metadata
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Pip(unittest.TestCase):
    def test_it_installs_only_the_client_with_the_version_of_sotto(self) -> None:
        target = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index",
                        "--no-build-isolation", "--target", target, ROOT / "cmd/python"],
                       check=True)
        self.assertEqual([path.name for path in Path(target).rglob("*.py")], ["sotto_client.py"])
        subprocess.run([sys.executable, "-S", "-c", "from sotto_client import Client"],
                       cwd=target, check=True)
        installed, = metadata.distributions(path=[target])
        self.assertIn(f'SOTTO_VERSION "{installed.version}"',
                      (ROOT / "gossip/version.h").read_text())


if __name__ == "__main__":
    unittest.main()
