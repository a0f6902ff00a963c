"""Builds in a copy of the source tree, apart from the developer's own Bazel server and outputs."""

import os
import pathlib
import shlex
import shutil
import subprocess

from source_tree import ROOT
from waiting import Failure


def build_copy(tree: pathlib.Path, targets: list[str], *flags: str) -> pathlib.Path:
    """Returns the copy's bazel-bin. The outputs go into a directory beside `tree`."""
    if (ROOT / ".user.bazelrc").exists():  # it can name a compile cache
        shutil.copy(ROOT / ".user.bazelrc", tree)
    startup = shlex.split(os.environ.get("SOTTO_BAZEL_STARTUP", ""))
    command = ["bazel", *startup, "--batch", f"--output_base={tree}.output", "build",
               "--color=no", "--noshow_progress", "--show_result=0", *flags, *targets]
    if subprocess.run(command, cwd=tree, check=False).returncode != 0:
        raise Failure(f"the build in {tree} failed")
    return tree / "bazel-bin"
