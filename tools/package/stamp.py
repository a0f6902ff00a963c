"""The Bazel flags that put the git commit into the programs.

Only builds for users pass them. Test builds do not, so a new commit invalidates no cached test.
"""

import os
import subprocess


def commit(root: str) -> str:
    """"1f0c5a2", with ".changed" for a modified tree. Empty if `root` is no git checkout."""
    def git(*words: str) -> str:
        return subprocess.run(["git", *words], cwd=root, check=True, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True).stdout.strip()

    # A copy inside another project's checkout must not report that project's commit.
    if not os.path.exists(os.path.join(root, ".git")):
        return ""
    try:
        return git("rev-parse", "HEAD")[:7] + (".changed" if git("status", "--porcelain") else "")
    except (OSError, subprocess.CalledProcessError):
        return ""


def bazel_flags(root: str) -> list[str]:
    found = commit(root)
    return [f'--per_file_copt=^cmd/version.cc@-DSOTTO_COMMIT="{found}"'] if found else []
