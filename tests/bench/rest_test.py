#!/usr/bin/python3
"""Measures the cost of an idle cluster in counts that do not depend on machine speed or load.

  tests/bench/rest_test.py       needs bazel-bin/tools/bench/cluster, strace and valgrind

Each limit is at least one seventh above the count that was measured when the limit was set. Those
counts came from an unoptimised build.
"""

import itertools
import json
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import BIN  # noqa: E402

CLUSTER = os.environ.get("SOTTO_CLUSTER", f"{BIN.parent}/tools/bench/cluster")
MEASURED_S = 10
WINDOW_S = 5
SETTLE_S = 2
WINDOWS_MAX = 40
IDLE_WINDOWS = 3

CALLS_PER_DATAGRAM = 3.9
ALLOCATIONS_PER_DATAGRAM = 31
BYTES_PER_NODE_S = 145
INSTRUCTIONS_PER_NODE_S = 300_000  # GCC 12 without optimisation gives 235,000 to 265,000


class Bench:
    """An idle cluster that runs for the duration of the `with` block."""

    def __init__(self, nodes, *prefix, spare_s=5, flags=()):
        self.nodes = nodes
        command = [*prefix, CLUSTER, "--nodes", str(nodes), "--rest", "5s", "--kill", "0",
                   "--steady", f"{MEASURED_S + spare_s}s", "--phases", "--json", *flags]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, text=True,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def __enter__(self):
        for line in self.process.stderr:
            if line == "steady\n":
                return self
        raise AssertionError(f"{CLUSTER} has ended: {self.process.wait()}")

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
        self.process.communicate()

    def result(self):
        return json.loads(self.process.communicate(timeout=300)[0])


def callgrind(bench, command):
    subprocess.run(["callgrind_control", command, str(bench.process.pid)], check=True,
                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def instructions_per_second(bench, dump):
    """Measures one window, or returns None after a stall. `dump` is callgrind's next file."""
    time.sleep(SETTLE_S)  # the previous command has stalled the process
    callgrind(bench, "--zero")
    began = time.monotonic()
    time.sleep(WINDOW_S)
    callgrind(bench, "--dump")
    lasted = time.monotonic() - began
    with open(dump, encoding="utf-8") as file:
        profile = file.read()
    if re.search(r"^c?fn=\(\d+\) (SSL_|sotto::Prober::On(Pause|ProbeTimeout)\()", profile, re.M):
        return None
    return int(re.search(r"^totals: (\d+)", profile, re.M).group(1)) / lasted


class Rest(unittest.TestCase):
    def at_most(self, count, limit, what):
        print(f"{what}: {count:.4g}, at most {limit}")
        self.assertGreater(count, 0, what)
        self.assertLessEqual(count, limit, what)

    def test_allocations_and_bytes(self):
        with Bench(100) as bench:
            result = bench.result()
        self.at_most(result["steady_allocations_per_frame"], ALLOCATIONS_PER_DATAGRAM,
                     "allocations for a datagram")
        self.at_most(result["steady_sent_bytes_per_node_s"], BYTES_PER_NODE_S,
                     "bytes that a node sends in a second")
        self.assertEqual(result["false_dead_events"], 0)

    def test_system_calls(self):
        if subprocess.run(["strace", "-o", "/dev/null", "true"], stderr=subprocess.DEVNULL,
                          check=False).returncode != 0:
            self.skipTest("this machine lets nobody trace system calls")
        with Bench(100) as bench, tempfile.NamedTemporaryFile("r") as table:
            trace = subprocess.Popen(["strace", "-f", "-c", "-o", table.name, "-p",
                                      str(bench.process.pid)], stderr=subprocess.DEVNULL)
            time.sleep(MEASURED_S)
            trace.send_signal(signal.SIGINT)
            trace.wait(30)
            counts = {name: int(calls) for calls, name in re.findall(
                r"^ *[\d.]+ +[\d.]+ +\d+ +(\d+) +(?:\d+ +)?(\w+)$", table.read(), re.MULTILINE)}
        counts.pop("total")
        self.at_most(sum(counts.values()) / counts["sendto"], CALLS_PER_DATAGRAM,
                     "system calls for a datagram")

    def test_instructions(self):
        # Under valgrind on a busy machine, probes time out and are repeated over TLS. One handshake
        # costs as much as 2.5 s of the whole idle cluster. So only windows without a stall count.
        with tempfile.TemporaryDirectory() as folder:
            valgrind = ("valgrind", "--tool=callgrind", "--instr-atstart=no",
                        f"--callgrind-out-file={folder}/out")
            with Bench(20, *valgrind, spare_s=600, flags=["--agree-keys"]) as bench:
                callgrind(bench, "--instr=on")
                windows = (instructions_per_second(bench, f"{folder}/out.{number}")
                           for number in range(1, WINDOWS_MAX + 1))
                rates = list(itertools.islice(filter(None, windows), IDLE_WINDOWS))
        self.assertTrue(rates, f"the process stalled in each of {WINDOWS_MAX} windows")
        self.at_most(statistics.median(rates) / bench.nodes, INSTRUCTIONS_PER_NODE_S,
                     "instructions of a node in a second")


if __name__ == "__main__":
    unittest.main()
