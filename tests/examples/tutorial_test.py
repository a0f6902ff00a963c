"""Follows the tutorial from the build files to the clean stop, with the programs of this build.

A script replaces Bazel. `from_git.py tutorial` follows the same blocks with the real Bazel.
"""

import pathlib
import subprocess
import unittest

import tutorial
from embedding import from_the_page
from local_cluster import temporary_directory
from source_tree import BIN, ROOT

# The CLI's directory has the name that Bazel 8 gives to a module.
BAZEL = f"""#!/bin/sh -e
case "$*" in
  "build //shop:app @sotto//cmd/sotto")
    mkdir -p bazel-bin/shop bazel-bin/external/sotto+/cmd/sotto
    ln -s '{BIN}/sotto/sotto' bazel-bin/external/sotto+/cmd/sotto/
    ln -s '{BIN.parent}/tests/examples/app' bazel-bin/shop/ ;;
  "test //shop:partition_test "*)
    arguments=$(sed -n "s/^ *daemon_args = '\\(.*\\)',$/\\1/p" shop/BUILD.bazel)
    sh '{ROOT}/docs/examples/partition/with-cluster' --relay \\
      --daemon "bazel-bin/shop/app $arguments" sh shop/partition_test.sh </dev/null ;;
  *) exit 2 ;;
esac
"""


class TutorialTest(unittest.TestCase):
    def test_the_blocks_run_as_printed(self):
        home = pathlib.Path(self.enterContext(temporary_directory()))
        (home / "bazel").write_text(BAZEL)
        (home / "bazel").chmod(0o755)
        subprocess.run("git init -q clone && git -C clone -c user.name=test -c user.email=test@test"
                       " commit -q --allow-empty -m empty", shell=True, cwd=home, check=True)

        tutorial.follow(f"{home}/clone", str(home), f"{home}:/usr/bin:/bin")

        self.assertRegex((home / "workspace/WORKSPACE").read_text(),
                         rf'remote = "file://{home}/clone", commit = "[0-9a-f]{{40}}"')
        self.assertIn(from_the_page("", "--host_cxxopt"), (home / "workspace/.bazelrc").read_text())
