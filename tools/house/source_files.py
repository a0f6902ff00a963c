"""Lists the files of the source tree, in a git clone or in an unpacked archive.

  python3 tools/house/source_files.py    print one path per line
"""

import contextlib
import os
import pathlib
import subprocess
from typing import Iterator


def _from_git(root: str) -> list[str]:
    # An archive can lie inside another repository, whose ignore rules must not apply.
    if os.path.exists(os.path.join(root, ".git")):
        with contextlib.suppress(OSError, subprocess.CalledProcessError):
            return subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"],
                                           cwd=root, text=True).split("\0")[:-1]
    return []


def _from_directories(root: str) -> Iterator[str]:
    """Applies the top-level .gitignore, which must have only plain glob patterns."""
    patterns = [".git", *pathlib.Path(root, ".gitignore").read_text("utf-8").splitlines()]

    def is_ignored(path: pathlib.Path) -> bool:
        return any(("/" / path).match(pattern) for pattern in patterns if pattern)

    for directory, subdirectories, names in os.walk(root):
        parent = pathlib.Path(directory).relative_to(root)
        subdirectories[:] = [name for name in subdirectories if not is_ignored(parent / name)]
        yield from (str(parent / name) for name in names if not is_ignored(parent / name))


def list_files(root: str) -> list[str]:
    """The sorted paths, relative to `root`. They include files that are not committed yet."""
    paths = set(_from_git(root) or _from_directories(root))
    return sorted(path for path in paths if os.path.isfile(os.path.join(root, path)))


if __name__ == "__main__":
    print("\n".join(list_files(str(pathlib.Path(__file__).absolute().parents[2]))))
