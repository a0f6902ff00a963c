"""Finds the system's programs that tests run, as find_program.h does."""

import os
import pathlib
import shutil


def find_program(name: str) -> str:
    """Returns the program's path, or `name` if it is not installed."""
    path = os.environ.get("PATH", os.defpath)
    return shutil.which(name, path=f"{path}:/usr/sbin:/sbin:/usr/libexec") or name


def postgres_directory() -> pathlib.Path:
    """The directory of PostgreSQL's programs. Raises FileNotFoundError if there is none."""
    if chosen := os.environ.get("SOTTO_POSTGRES_BIN"):
        return pathlib.Path(chosen)
    if server := shutil.which("postgres"):
        return pathlib.Path(server).resolve().parent
    # Debian installs the server outside PATH, in a directory for each major version.
    if servers := list(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres")):
        return max(servers, key=lambda path: float(path.parts[-3])).parent
    raise FileNotFoundError("postgres is not on PATH; install it, or set SOTTO_POSTGRES_BIN")
