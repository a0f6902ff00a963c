"""Installs programs and libraries that are newer than Debian's from conda-forge."""

import os
import shutil

from embedding import Failure, run


def install(prefix: str, *packages: str) -> None:
    """Creates an environment with the current versions. An existing one is used as it is."""
    if os.path.isdir(f"{prefix}/bin"):
        return
    if not shutil.which("micromamba"):
        raise Failure(f"this test needs micromamba to install {', '.join(packages)} from "
                      "conda-forge; see https://mamba.readthedocs.io for how to install it")
    run("micromamba", "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels",
        "--channel", "conda-forge", *packages, limit=1800)


def versions(prefix: str, *names: str) -> str:
    """Such as "gxx 16.2.0, openssl 4.0.1"."""
    installed = [name.rsplit("-", 2) for name in sorted(os.listdir(f"{prefix}/conda-meta"))]
    return ", ".join(f"{parts[0]} {parts[1]}" for parts in installed if parts[0] in names)
