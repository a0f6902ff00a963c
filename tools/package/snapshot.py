"""Builds the programs and libraries as tools/package/deb does, and copies them to a directory.

  python3 tools/package/snapshot.py DIR

With SOTTO_BUILT=DIR, tools/install and tools/package/deb use these copies and do not run Bazel.
tools/check uses this to test the programs while Bazel runs the other tests, and to package them.
"""

import os
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from package import build, contents, machine, staging  # noqa: E402

BENCH = {f"//tools/bench:{name}": f"tools/bench/{name}" for name in ("cluster", "crowd")}


def main(directory: str) -> None:
    built = staging.build_all("fastbuild", machine.native(), *BENCH)
    files = [path for _, _, path in build.PROGRAMS]
    files += [staging.MANUAL[1], staging.WEB[1], *BENCH.values()]
    files += [build.archive("", library) + suffix
              for library in contents.LIBRARIES for suffix in (".a", ".links")]
    for path in files:
        os.makedirs(os.path.dirname(os.path.join(directory, path)), exist_ok=True)
        shutil.copy(os.path.join(built, path), os.path.join(directory, path))


if __name__ == "__main__":
    main(sys.argv[1])
