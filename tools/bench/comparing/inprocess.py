"""Our cluster bench and the memberlist bench, in turn, each alone in a network namespace."""

import json
import os
import shutil

from comparing.common import Trouble, install, run

PACKAGES = ["golang-go", "golang-github-hashicorp-memberlist-dev"]

# (field, unit, factor, what it is)
MEASURES = [
    ("join_converge_s", "s", 1, "Time for all nodes to join at once"),
    ("join_cpu_s", "s", 1, "Total CPU time of the join"),
    ("steady_cpu_ms_per_node_s", "ms/s", 1, "Idle CPU per node"),
    ("steady_bytes_per_node_s", "B/s", 1, "Idle traffic per node, with headers"),
    ("steady_packets_per_node_s", "1/s", 1, "Idle packets per node"),
    ("rss_bytes_per_node", "KB", 1e-3, "Resident memory per node"),
    ("broadcast_p99_s", "s", 1, "Broadcast to 99% of nodes"),
    ("crash_first_dead_median_s", "s", 1, "Crash detected by the first node"),
    ("crash_all_dead_median_s", "s", 1, "Crash detected by all nodes"),
    ("return_all_s", "s", 1, "Time for killed nodes to rejoin"),
    ("false_dead_events", "", 1, "False deaths"),
]


def build_memberlist(folder, source, say):
    """Our harness against Debian's memberlist; the path of the program."""
    install(PACKAGES, say)
    say("building the memberlist bench")
    binary = os.path.join(folder, "memberlist-bench")
    env = dict(os.environ, GO111MODULE="off", GOPATH="/usr/share/gocode", GOFLAGS="",
               GOCACHE=os.path.join(folder, "go-cache"))
    run(["go", "build", "-o", binary, os.path.join(source, "main.go")], 600, env=env)
    return binary


def alone(command):
    """The command in a network namespace of its own: nobody else's packets are counted."""
    if shutil.which("unshare") is None:
        raise Trouble("unshare is not installed (package util-linux)")
    flags = ["--net"] if os.geteuid() == 0 else ["--user", "--map-root-user", "--net"]
    return ["unshare", *flags, "sh", "-c", "ip link set lo up && exec \"$@\"", "sh", *command]


def measure(command, timeout):
    text = run(alone(command), timeout)
    try:
        return json.loads(text)
    except ValueError:
        raise Trouble(f"{command[0]} printed no JSON:\n{text[:500]}") from None


def compare(results, ours, theirs, plan, say):
    """Runs both in turn: sotto, memberlist, sotto, … at each size. Who did not become one cluster
    is not tried with more nodes."""
    failed_at = {}
    runs = [(nodes, turn, plan["kill"]) for nodes in plan["nodes"] for turn in range(plan["runs"])]
    runs += [(nodes, 0, kill) for nodes, kill in plan["large"].items()]
    turns = [(peer, binary, *run) for run in runs
             for peer, binary in (("sotto", ours), ("memberlist", theirs))]
    for done, (peer, binary, nodes, turn, kill) in enumerate(turns, 1):
        if nodes > failed_at.get(peer, nodes):
            continue
        dash = "--" if peer == "sotto" else "-"
        command = [binary, f"{dash}nodes", str(nodes), f"{dash}kill", str(kill),
                   f"{dash}steady", f"{plan['steady_s']}s",
                   f"{dash}rest", f"{plan['rest_s'].get(nodes, 5)}s"]
        if peer == "sotto":
            command.append("--json")
        say(f"in one process, {done} of {len(turns)}: {peer}, {nodes} nodes, run {turn + 1}")
        result = results.get(f"process-{peer}-{nodes}-{turn}",
                             lambda command=command: measure(command, 1200))
        if result.get("join_timeout"):
            failed_at[peer] = nodes
