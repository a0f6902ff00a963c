"""The previous release, with which this tree must form a cluster.

SOTTO_PREVIOUS names a directory with that release's sotto and sottod. Without it, they are built
from the commit in previous_release.toml, which takes minutes.
"""

import atexit
import functools
import os
import pathlib
import shutil
import subprocess
import tempfile
import tomllib

from bazel_copy import build_copy
from local_cluster import Programs, temporary_directory
from source_tree import ROOT
from waiting import Failure

SETTINGS = ROOT / "tests/compatibility/previous_release.toml"


def previous_commit() -> str:
    return str(tomllib.loads(SETTINGS.read_text())["commit"])


def extract(commit: str, tree: pathlib.Path) -> None:
    """Replaces `tree` with the files of the commit."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE,
                             check=False)
    if archive.returncode != 0:
        raise Failure(f"git cannot read commit {commit}. Use a clone with the full history.")
    if tree.exists():
        shutil.rmtree(tree)
    tree.mkdir(parents=True)
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)


@functools.cache
def previous_programs() -> Programs:
    """Programs that this function builds are deleted when the process exits."""
    if directory := os.environ.get("SOTTO_PREVIOUS"):
        return Programs.at(os.path.abspath(directory))
    directory = tempfile.mkdtemp(prefix="sotto-released-")
    atexit.register(shutil.rmtree, directory)
    with temporary_directory() as work:
        tree = pathlib.Path(work, "tree")
        extract(previous_commit(), tree)
        built = build_copy(tree, [f"//cmd/{name}" for name in Programs._fields])
        for name in Programs._fields:
            shutil.copy(built / "cmd" / name / name, directory)
    return Programs.at(directory)
