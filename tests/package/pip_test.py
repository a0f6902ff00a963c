"""Installs the Python client with pip, without network access."""

import os
import subprocess
import sys
import tempfile
import unittest
from importlib import metadata
from pathlib import Path

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import ROOT  # noqa: E402
sys.path.insert(0, str(ROOT / "tools"))
from package import python_wheel  # noqa: E402


class Pip(unittest.TestCase):
    def test_the_source_tree_installs(self) -> None:
        self.check_install("--no-build-isolation", ROOT / "cmd/python")

    def test_a_source_package_installs(self) -> None:
        directory = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run([sys.executable, "-m", "hatchling", "build", "--target", "sdist",
                        "--directory", directory], cwd=ROOT / "cmd/python", check=True)
        self.check_install("--no-build-isolation", "--no-cache-dir", *Path(directory).iterdir())

    def test_the_wheel_of_the_release_installs(self) -> None:
        entry = python_wheel.entry(str(ROOT))
        wheel = Path(self.enterContext(tempfile.TemporaryDirectory()), Path(entry.path).name)
        wheel.write_bytes(entry.data)
        self.check_install(wheel)

    def check_install(self, *arguments: str | Path) -> None:
        """pip must install only the client, with the version of sotto."""
        target = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index",
                        "--target", target, *arguments], check=True)
        self.assertEqual([path.name for path in Path(target).rglob("*.py")], ["sotto_client.py"])
        subprocess.run([sys.executable, "-S", "-c", "from sotto_client import Client"],
                       cwd=target, check=True)
        installed, = metadata.distributions(path=[target])
        self.assertIn(f'SOTTO_VERSION "{installed.version}"',
                      (ROOT / "gossip/include/sotto/version.h").read_text())


if __name__ == "__main__":
    unittest.main()
