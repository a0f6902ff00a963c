"""Gives the build backend the version of sotto."""

import re
from pathlib import Path


def read_version() -> str:
    """A source package has no C++ headers, so its own metadata supplies the version."""
    here = Path(__file__).parent
    path, pattern = here / "PKG-INFO", r"^Version: (\S+)"
    if not path.exists():
        path = here / "../../gossip/include/sotto/version.h"
        pattern = r'^#define SOTTO_VERSION "(.+)"'
    return str(re.findall(pattern, path.read_text("utf-8"), re.M)[0])
