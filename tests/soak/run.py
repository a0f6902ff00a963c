#!/usr/bin/python3
"""Runs five daemons on loopback under steady work, and rotates the cluster key every minute.

The exit code is 1 if a call fails, or if the memory, descriptors, threads or files of a daemon grow
in the second half of the run. A failed run keeps its directory.
"""

import argparse
import os
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

sys.path += [os.path.join(os.path.dirname(__file__), path)
             for path in ("../support", "../../cmd/python")]
import growth  # noqa: E402
from local_cluster import BUILT, Cluster, Programs, loopback_addresses  # noqa: E402
from sotto_client import SottoError  # noqa: E402
from waiting import Failure  # noqa: E402
from workload import Workload  # noqa: E402

NODES = 5
ROUND_S = 1
SAMPLES_PER_MINUTE = 12
ROUNDS_PER_SAMPLE = 5


def soak(cluster: Cluster, minutes: int) -> None:
    """The amount of work is fixed, so a slow machine takes longer."""
    workload, due = Workload(cluster), time.monotonic()
    samples: dict[str, list[growth.Usage]] = {name: [] for name in cluster.names}
    for minute in range(1, minutes + 1):
        with ThreadPoolExecutor(1) as pool:
            rotation = pool.submit(cluster.run, minute % NODES, "keys", "rotate")
            for _ in range(SAMPLES_PER_MINUTE):
                for _ in range(ROUNDS_PER_SAMPLE):
                    workload.run_round()
                    due = max(due + ROUND_S, now := time.monotonic())
                    time.sleep(due - now)
                for name, series in samples.items():
                    cluster.check_running(name)
                    series.append(growth.sample(cluster.pid(name), cluster.home(name)))
            rotation.result()
        workload.check_streams()
        latest = (growth.baseline(series[-SAMPLES_PER_MINUTE:]) for series in samples.values())
        columns = zip(growth.Usage._fields, *latest)
        print(f"minute {minute}:", "; ".join(" ".join(map(str, column)) for column in columns),
              flush=True)
    cluster.wait_for_members()
    if grown := [f"{name}: {text}" for name in samples for text in growth.findings(samples[name])]:
        raise Failure("\n".join(grown))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", metavar="DIR",
                        help="take sottod and sotto from DIR (default: those in bazel-bin)")
    parser.add_argument("--minutes", type=int, default=60, metavar="N",
                        help="the duration (default: 60). A shorter run can fail because bounded "
                        "buffers are still filling")
    options = parser.parse_args()
    if options.minutes < 1:
        parser.error("--minutes must be at least 1")
    programs = Programs.at(os.path.abspath(options.programs)) if options.programs else BUILT
    for path in programs:
        if not os.path.isfile(path):
            parser.error(f"there is no program {path}. Build it, or use --programs.")
    folder = tempfile.mkdtemp(prefix="sotto-soak-")
    print(f"The daemons run in {folder}.", flush=True)
    try:
        with Cluster(folder, programs) as cluster:
            cluster.place_all(loopback_addresses(NODES))
            for name in cluster.names:
                cluster.host(name).settings["rotation.retire_after"] = "90s"
            cluster.form(with_tokens=True)
            cluster.run(0, "lock", "voters", "set", *cluster.names[:3])
            soak(cluster, options.minutes)
    except (Failure, SottoError) as error:
        print(f"FAILED: {error}\nThe logs and the state are in {folder}.", file=sys.stderr)
        return 1
    shutil.rmtree(folder)
    print("PASSED: no resource grew by more than its tolerance.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
