"""One run: the join, an idle period, membership changes and a key rotation, with their checks."""

import json
import time
from collections.abc import Callable
from typing import Any

from comparing.common import Trouble
from scaling import cluster

JOIN_LIMIT_S = 90
Figures = dict[str, float]


def _spent(node: cluster.Cluster, action: Callable[[], object]) -> Figures:
    """How much each counter grows during the action."""
    before = node.counters()
    action()
    return {name: value - before[name] for name, value in node.counters().items()
            if isinstance(value, (int, float))}


def _join(node: cluster.Cluster) -> Figures:
    while not (now := node.counters())["joined_ns"]:
        if time.monotonic_ns() - node.started_ns > JOIN_LIMIT_S * 1e9:
            raise Trouble(f"the node did not learn all members within {JOIN_LIMIT_S} s")
        time.sleep(0.02)
    return {"join_s": (now["joined_ns"] - node.started_ns) / 1e9, "join_cpu_s": now["cpu_s"],
            "join_bytes": now["bytes_to_node"]}


def _change_members(node: cluster.Cluster, seconds: int) -> None:
    for _ in range(seconds):
        node.report(b"u")
        time.sleep(1)


def _rates(name: str, spent: Figures) -> Figures:
    return {f"{name}_{counter}": spent[counter] / spent["s"]
            for counter in ("cpu_s", "bytes_from_node", "bytes_to_node")}


def faults(members: int, states: list[str], new_key: str, report: dict[str, Any]) -> list[str]:
    """Why the run does not count. `states` has the state of each member that the node lists."""
    found = []
    if (alive := states.count("alive")) != members + 1:
        found.append(f"the node lists {alive} of {members + 1} members as alive")
    if report["deaths"]:
        found.append("the node declared a running member dead")
    if (users := report["keys_in_use"].get(new_key, 0)) != members:
        found.append(f"{users} of {members} members use the new key after the rotation")
    return found


def run(programs: cluster.Programs, members: int, seconds: int,
        say: Callable[[str], None]) -> Figures:
    """`seconds` is the length of the idle period. Raises Trouble if a check fails."""
    say(f"{members} members: issuing certificates")
    with cluster.start(programs, members) as node:
        say(f"{members} members: joining")
        figures = _join(node)
        say(f"{members} members: idle")
        time.sleep(seconds / 6)  # the node still gossips about its join
        figures |= _rates("idle", _spent(node, lambda: time.sleep(seconds)))
        figures["idle_rss"] = node.memory_bytes("VmRSS")
        say(f"{members} members: one change a second")
        figures |= _rates("busy", _spent(node, lambda: _change_members(node, seconds // 3 or 1)))
        say(f"{members} members: rotating the key")
        output: list[str] = []
        spent = _spent(node, lambda: output.append(node.sotto("-o", "json", "keys", "rotate")))
        figures |= {f"rotation_{name}": value for name, value in spent.items()}
        figures["peak_rss"] = node.memory_bytes("VmHWM")
        began = time.monotonic()
        listed = node.sotto("-o", "json", "members")
        figures["list_s"] = time.monotonic() - began
        report = node.counters()
    states = [member["state"] for member in json.loads(listed)["data"]]
    if found := faults(members, states, json.loads(output[0])["data"]["to"]["id"], report):
        raise Trouble("; ".join(found))
    return figures | {name: report[name] for name in ("suspicions", "probes", "probes_late")}
