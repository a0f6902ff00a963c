"""The git commit that goes into the programs, and the time that goes into the packages.

Only builds for users pass the commit's Bazel flags. Test builds do not, so a new commit invalidates
no cached test.
"""

import os
import re
import subprocess

from package.prefix import PrefixError


def _git(root: str, *words: str) -> str:
    return subprocess.run(["git", *words], cwd=root, check=True, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True).stdout.strip()


def commit(root: str) -> str:
    """"1f0c5a2", with ".changed" for a modified tree. Empty if `root` is no git checkout."""
    # A copy inside another project's checkout must not report that project's commit.
    if not os.path.exists(os.path.join(root, ".git")):
        return ""
    try:
        changed = ".changed" if _git(root, "status", "--porcelain") else ""
        return _git(root, "rev-parse", "HEAD")[:7] + changed
    except (OSError, subprocess.CalledProcessError):
        return ""


def source_time(root: str) -> int:
    """The Unix time of every packaged file: SOURCE_DATE_EPOCH, or else the commit's time."""
    if given := os.environ.get("SOURCE_DATE_EPOCH"):
        if not re.fullmatch("[0-9]{1,10}", given):
            raise PrefixError("PACKAGE_FAILED", f"SOURCE_DATE_EPOCH is {given!r}, which is not a "
                              "Unix time in seconds", "correct the variable, or unset it")
        return int(given)
    if commit(root):
        return int(_git(root, "log", "-1", "--no-show-signature", "--format=%ct"))
    # `git archive` gives each file the commit's time.
    return int(os.path.getmtime(os.path.join(root, "gossip/include/sotto/version.h")))


def bazel_flags(root: str) -> list[str]:
    found = commit(root)
    source = "gossip/server/program/version.cc"
    return [f'--per_file_copt=^{source}@-DSOTTO_COMMIT="{found}"'] if found else []
