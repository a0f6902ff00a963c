"""What a node reports about its stored data, in fields that a restart or an upgrade must keep."""

import json
from collections.abc import Iterable
from typing import Any

from local_cluster import Cluster
from waiting import Failure

Rows = list[dict[str, Any]]
Report = dict[str, Rows]

# "COMMAND: PATH" selects a part of the command's data. A node must know these without its peers.
OWN = {
    "status": "cluster node",
    "status: key": "id algorithm generation",
    "members show NODE": "certificate_sha256 tags allow",
    "keys ls": "id state algorithm generation kek created_at activated_at",
    "keys history": "at actor action generation id",
    "keys status: members": "name",
    "ca status": "cas has_key",
    "invite --list": "id state group name hosts uses ephemeral_s created_by created expires",
    "invite --rules": "group allow changed_by changed_at",
    "services local": "service id port weight labels tags status check",
}
# A node answers these once it has reached the others.
SHARED = {
    "members": "name certificate_sha256 tags allow",
    "state ls": "member values",
    "services": "member service id port weight labels tags status",
    "lock voters: voters": "name",
}


def ask(cluster: Cluster, node: str, question: str) -> Rows | None:
    """None means that the release lacks the command, or that only an issuer has it."""
    command, _, path = question.replace("NODE", node).partition(": ")
    done = cluster.attempt(node, "-o", "json", *command.split())
    answer = json.loads(done.stdout or "{}")
    if done.returncode == 2 or answer.get("code") in ("NO_ISSUER", "NOT_PERMITTED"):
        return None
    if "data" not in answer:
        raise Failure(f"sotto {command} fails on {node}: {done.stderr}")
    data = answer["data"][path] if path else answer["data"]
    fields = {**OWN, **SHARED}[question].split()
    return [{name: row[name] for name in fields if name in row}
            for row in (data if isinstance(data, list) else [data])]


def report(cluster: Cluster, node: str) -> Report:
    return {question: rows for question in (*OWN, *SHARED)
            if (rows := ask(cluster, node, question))}


def lost_rows(cluster: Cluster, node: str, recorded: Report, questions: Iterable[str]) -> Report:
    """The recorded rows that the node no longer reports. It may add rows and fields."""
    lost = {}
    for question in recorded.keys() & questions:
        current = ask(cluster, node, question) or []
        if rows := [row for row in recorded[question]
                    if not any(row.items() <= one.items() for one in current)]:
            lost[question], lost[f"{question} (now)"] = rows, current
    return lost
