#!/usr/bin/env python3
"""Checks the TLS key exchange of released programs, with each other and with 0.4.0. It uses an
ordinary path, and paths that silently drop large packets. Needs root.

SOTTO_RELEASED_0_4 names a directory with the programs of 0.4.0. Without it, they are built.
"""

import argparse
import importlib
import os
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

from fresh_debian import expect
from local_cluster import Programs
from source_tree import ROOT

sys.path.append(f"{ROOT}/tests/e2e")
# These tests have no type annotations, so mypy must not follow the imports.
released = importlib.import_module("released_test")
small_path = importlib.import_module("small_path_test")

# The direction of the limit (empty for both), and the largest packet.
_PATHS = {"an ordinary path": ("", 65535),
          "a path of 1,380 bytes": ("", 1380),
          "a return path of 1,280 bytes": (small_path.TO_DIALER, 1280)}


def _check_pair(pair: tuple[Programs, Programs], new: Programs, path: str) -> None:
    """The second node joins the first."""
    group = "X25519MLKEM768" if pair == (new, new) else "X25519"
    with small_path.two_hosts(small_path.IPV4) as cluster:
        small_path.drop_large_packets(*_PATHS[path])
        for node, programs in enumerate(pair):
            cluster.host(node).programs = programs
        cluster.form(with_tokens=True)
        for node, programs in enumerate(pair):
            if programs == new:
                ping = cluster.data(node, "ping", cluster.name(1 - node), "--timeout", "20s")
                expect(f"the nodes use {group} on {path}: {ping}", ping.get("tls_group") == group)
    issuer, joiner = ("the release" if programs == new else "0.4.0" for programs in pair)
    print(f"{joiner} joined {issuer} on {path}: {group}", flush=True)


def check_groups(directory: str) -> None:
    try:
        new, old = Programs.at(directory), released.released_programs(*released.RELEASE_0_4)
        # Each pair moves its thread into a new network namespace.
        with ThreadPoolExecutor(3) as threads:
            runs = [threads.submit(_check_pair, pair, new, path)
                    for path in _PATHS for pair in ((new, new), (old, new))]
            # 0.4.0 cannot join any release over a small path.
            runs.append(threads.submit(_check_pair, (new, old), new, "an ordinary path"))
        for run in runs:
            run.result()
    finally:
        unittest.case.doModuleCleanups()  # deletes the programs of 0.4.0, if they were built


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", metavar="DIR", help="the directory of sotto and sottod")
    check_groups(os.path.abspath(parser.parse_args().programs))
