"""Runs the benchmarks that have many nodes in one process, each in its own network namespace."""

import json
import os
import subprocess
import threading
import time
from typing import Any

from comparing.common import Trouble, run
from comparing.plan import Plan
from comparing.programs import Program
from comparing.results import Run, over

JOIN_LIMIT_S = 120
_SETUP_S = 4  # the most that creating the nodes takes, before the clock starts
_FINISH_LIMIT_S = 600
# Both programs report a step that reached its limit as -1.
_STEP_LIMITS_S = {"broadcast_p99_s": 10, "broadcast_all_median_s": 10,
                  "crash_all_dead_median_s": 60, "return_all_s": 300}
_FIELDS = ("join_converge_s", "join_cpu_s", "rss_bytes_per_node", "steady_cpu_ms_per_node_s",
           "steady_bytes_per_node_s", "steady_packets_per_node_s", "crash_first_dead_median_s",
           "false_dead_events", *_STEP_LIMITS_S)


def _parse(program: str, text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        raise Trouble(f"{program} printed no JSON:\n{text[:500]}") from None


def run_until_steady(command: list[str], limit_s: float) -> str | None:
    """The program's output. None if it had not announced its steady period within the limit.

    The limit is enforced from outside, because an overloaded program cannot keep its own.
    """
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True) as process:
        assert process.stderr
        timer = threading.Timer(limit_s, process.kill)
        timer.start()
        try:
            said = ""
            while (line := process.stderr.readline()) not in ("", "steady\n"):
                said += line
            timer.cancel()
            output, errors = process.communicate(timeout=_FINISH_LIMIT_S)
        except subprocess.TimeoutExpired:
            raise Trouble(f"{' '.join(command)} did not finish in {_FINISH_LIMIT_S} s") from None
        finally:
            timer.cancel()
            process.kill()
    if process.returncode != 0:
        if not line and time.monotonic() - began >= limit_s:
            return None
        raise Trouble(f"{' '.join(command)}\n  exit {process.returncode}: {said}{errors}")
    return output


def figures(output: dict[str, Any], fields: tuple[str, ...]) -> Run:
    return {field: over(_STEP_LIMITS_S[field]) if field in _STEP_LIMITS_S and output[field] < 0
            else output[field] for field in fields
            if field != "return_all_s" or output["peer"] == "sotto"}  # memberlist has no restart


def measure_nodes(program: Program, plan: Plan) -> Run:
    threads = len(os.sched_getaffinity(0))
    command = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh",
               "env", f"GOMAXPROCS={threads}", program.path, "--phases", f"--nodes={plan.nodes}",
               f"--rest={plan.node_rest_s}s", f"--steady={plan.node_idle_s}s", "--kill=1"]
    if program.name == "sotto":
        command += ["--no-shared-cache", "--json", f"--threads={threads}"]
    text = run_until_steady(command, _SETUP_S + JOIN_LIMIT_S + plan.node_rest_s)
    if text is None:
        return {"join_converge_s": over(JOIN_LIMIT_S)}
    return figures(_parse(program.path, text), _FIELDS)


def measure_frames(program: Program) -> Run:
    found: Run = {}
    for row in _parse(program.path, run([program.path, "--json"], 300)):
        if row["key_bits"] == 256:
            name = f"{row['session']} {row['size']:.0f}"
            found[name] = row["seal_ns"] + row["open_ns"]
            found[f"{name} openssl"] = row["openssl_seal_ns"] + row["openssl_open_ns"]
            found[f"{name} allocations"] = row["allocations"]
    return found
