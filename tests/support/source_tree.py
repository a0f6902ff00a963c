"""Where the Python tests find the sources and the built programs.

SOTTO_BIN names a directory with the layout of bazel-bin/cmd.
"""

import os
import pathlib
import subprocess

# Symbolic links are not resolved, because they lead out of Bazel's runfiles tree.
ROOT = pathlib.Path(os.path.abspath(__file__)).parents[2]
BIN = pathlib.Path(os.path.abspath(os.environ.get("SOTTO_BIN") or ROOT / "bazel-bin/cmd"))


def program(name: str) -> str:
    """The path of sotto, sottod or sotto-web."""
    return f"{BIN}/{name.removeprefix('sotto-')}/{name}"


def clang() -> str:
    """The clang++ that tools/setup installs, set up for GCC's C++ library."""
    return subprocess.check_output([ROOT / "tools/compiler"], text=True).strip() + "/clang++"
