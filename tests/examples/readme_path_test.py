"""Follows the README from the build files to the clean stop, with the programs of this build.

A script stands in for Bazel. `from_git.py readme` follows the same blocks with the real Bazel.
"""

import pathlib
import subprocess
import unittest

import readme_path
from embedding import from_the_page
from local_cluster import temporary_directory
from source_tree import BIN

BAZEL = f"""#!/bin/sh -e
[ "$*" = "build :app @sotto//cmd/sotto" ]
mkdir -p bazel-bin/external/sotto/cmd/sotto
ln -s '{BIN}/sotto/sotto' bazel-bin/external/sotto/cmd/sotto/
ln -s '{BIN.parent}/tests/examples/app' bazel-bin/
"""


class ReadmePathTest(unittest.TestCase):
    def test_the_blocks_run_as_printed(self):
        home = pathlib.Path(self.enterContext(temporary_directory()))
        (home / "bazel").write_text(BAZEL)
        (home / "bazel").chmod(0o755)
        subprocess.run("git init -q clone && git -C clone -c user.name=test -c user.email=test@test"
                       " commit -q --allow-empty -m empty", shell=True, cwd=home, check=True)

        readme_path.follow(f"{home}/clone", str(home), f"{home}:/usr/bin:/bin")

        self.assertRegex((home / "shop/WORKSPACE").read_text(),
                         rf'remote = "file://{home}/clone", commit = "[0-9a-f]{{40}}"')
        self.assertIn(from_the_page("", "--host_cxxopt"), (home / "shop/.bazelrc").read_text())
