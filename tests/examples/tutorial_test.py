"""Follows the tutorial from the build files to the clean stop, with the programs of this build.

Scripts replace Bazel and tools/compiler. `from_git.py tutorial` uses the real ones.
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
        (home / "clone/tools").mkdir()
        (home / "clone/tools/compiler").write_text("#!/bin/sh\necho /compilers\n")
        (home / "clone/tools/compiler").chmod(0o755)

        tutorial.follow(f"{home}/clone", str(home), f"{home}:/usr/bin:/bin")

        self.assertRegex((home / "workspace/WORKSPACE").read_text(),
                         rf'remote = "file://{home}/clone", commit = "[0-9a-f]{{40}}"')
        settings = (home / "workspace/.bazelrc").read_text()
        self.assertIn(from_the_page("", "--host_cxxopt"), settings)
        self.assertIn("--linkopt=@/compilers/static.flags", settings)
