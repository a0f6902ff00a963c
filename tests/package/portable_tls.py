#!/usr/bin/env python3
"""Checks the TLS key exchange of released programs, with each other and with the previous release.
It uses an ordinary path, and paths that silently drop large packets. Needs root.

SOTTO_PREVIOUS names a directory with the previous release's programs. Without it, they are built.
"""

import argparse
import importlib
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from fresh_debian import expect
from local_cluster import Programs
from previous_programs import previous_programs
from source_tree import ROOT

sys.path.append(f"{ROOT}/tests/e2e/network")
# This test has no type annotations, so mypy must not follow the import.
small_path = importlib.import_module("small_path_test")

# The direction of the limit (empty for both), and the largest packet.
_PATHS = {"an ordinary path": ("", 65535),
          "a path of 1,380 bytes": ("", 1380),
          "a return path of 1,280 bytes": (small_path.TO_DIALER, 1280)}


def _groups(pair: tuple[Programs, Programs], path: str) -> set[str]:
    """The second node joins the first. Returns the groups of their pings."""
    with small_path.two_hosts(small_path.IPV4) as cluster:
        small_path.drop_large_packets(*_PATHS[path])
        for node, programs in enumerate(pair):
            cluster.host(node).programs = programs
        cluster.form(with_tokens=True)
        return {cluster.data(node, "ping", cluster.name(1 - node), "--timeout", "20s")["tls_group"]
                for node in (0, 1)}


def check_groups(directory: str) -> None:
    new, old = Programs.at(directory), previous_programs()
    names = {new: "the release", old: "the previous release"}
    # Each pair moves its thread into a new network namespace.
    with ThreadPoolExecutor(3) as threads:
        # The previous release has the groups of the OpenSSL that it was built with.
        older = threads.submit(_groups, (old, old), "an ordinary path")
        runs = {(pair, path): threads.submit(_groups, pair, path)
                for path in _PATHS for pair in ((new, new), (old, new), (new, old))}
    for ((issuer, joiner), path), run in runs.items():
        wanted = {"X25519MLKEM768"} if issuer == joiner else older.result()
        text = f"{names[joiner]} joined {names[issuer]} on {path}: {run.result()}"
        expect(f"{text}, but should use {wanted}", run.result() == wanted)
        print(text, flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", metavar="DIR", help="the directory of sotto and sottod")
    check_groups(os.path.abspath(parser.parse_args().programs))
