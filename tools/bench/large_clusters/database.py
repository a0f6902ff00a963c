"""Measures the load of a cluster on a shared PostgreSQL server, by the server's own statistics.

It prints the table for the section "Shared database" of docs/internals/benchmarks.md.
"""

import argparse
import base64
import contextlib
import os
import pathlib
import re
import resource
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import local_cluster
import postgres
from comparing import common, programs
from large_clusters import simulated
from large_clusters.cluster import Programs
from waiting import Failure, wait_for

DEFAULT_PARTS = "member:50 member:5000 leader:50 leader:5000 daemons:100"
# The modelled rows are written once, and count as stale after 200 s.
SECONDS_MAX = 150
# A session reports its table statistics up to 10 s late.
REPORT_DELAY_S = 11
NOW_MS = "(extract(epoch FROM now()) * 1000)::bigint"


class Load(NamedTuple):
    transactions: float
    statements: float
    rows_returned: float
    rows_read: float  # table rows and index entries that scans have visited
    rows_written: float
    connections: float


def _totals(server: postgres.Postgres) -> Load:
    return Load(*map(float, server.query("""
        SELECT sum(calls) FILTER (WHERE query ILIKE 'COMMIT%'), sum(calls),
               sum(rows) FILTER (WHERE query ILIKE 'SELECT%')
          FROM pg_stat_statements WHERE userid = 'sotto'::regrole;
        SELECT sum(seq_tup_read) + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes),
               sum(n_tup_ins + n_tup_upd + n_tup_del) FROM pg_stat_user_tables;
        SELECT count(*) FROM pg_stat_activity WHERE usename = 'sotto'""")))


def _load_during(server: postgres.Postgres, work: Callable[[], object], daemons: int,
                 minutes: float = 1) -> Load:
    before = _totals(server)
    work()
    after = _totals(server)
    load = Load(*((new - old) / daemons / minutes for old, new in zip(before, after)))
    return load._replace(connections=after.connections / daemons)


def _idle(server: postgres.Postgres, daemons: int, seconds: int) -> Load:
    server.query("ANALYZE")  # autovacuum would do this within a minute
    time.sleep(min(2 * REPORT_DELAY_S, seconds))
    return _load_during(server, lambda: time.sleep(seconds), daemons, seconds / 60)


@contextlib.contextmanager
def _server(daemons: int) -> Iterator[postgres.Postgres]:
    with postgres.on_loopback("shared_preload_libraries=pg_stat_statements",
                              f"max_connections={2 * daemons + 20}") as server:
        server.query("CREATE EXTENSION pg_stat_statements")
        yield server


def _check_healthy(status: dict[str, Any]) -> None:
    if status["health"] != "healthy":
        raise Failure(f"a daemon is {status['health']}: {status['notes']}")


def modelled(found: Programs, kind: str, members: int, seconds: int) -> dict[str, Load]:
    """One daemon gossips with simulated members. Each of them has its two rows in the database."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(_server(1))
        folder = pathlib.Path(stack.enter_context(local_cluster.temporary_directory()))
        # The lowest name leads.
        name = "leader" if kind == "leader" else f"member-{members // 2:05}-real"
        cluster = simulated.Simulated(found, folder, members - 1, stack, name, server.store_flags())
        cluster.join()
        daemon = cluster.daemons()[0]
        values = ", ".join("('{}', '{}', {})".format(row["name"], *row["addresses"][0].split(":"))
                           for row in daemon.call("members") if row["name"] != name)
        source = f"FROM (VALUES {values}) AS member (name, host, port) ORDER BY md5(name)"
        server.query(f"""
            INSERT INTO ClusterMembers
              SELECT '{simulated.CLUSTER}', name, 1, 1, '', {NOW_MS} {source};
            INSERT INTO ClusterDiscovery
              SELECT left(md5(name), 26), 'sotto', '{simulated.CLUSTER}', host, port, port,
                     {NOW_MS}, {NOW_MS} {source}""")
        cluster.sotto("keys", "status")  # the daemon reads the new rows
        load = _idle(server, 1, seconds)
        _check_healthy(daemon.call("status"))
        if (alive := sum(row["state"] == "alive" for row in daemon.call("members"))) != members:
            raise Failure(f"only {alive} of {members} members are alive")
    return {f"Idle {kind} among {members:,} modelled members, per minute": load}


def _rotate_by_sql(server: postgres.Postgres, cluster: local_cluster.Cluster) -> dict[str, Load]:
    def status(node: local_cluster.Node) -> Any:
        return local_cluster.call_api(cluster.socket_path(node), "status")

    old, value = status(0)["key"]["id"], base64.b64encode(os.urandom(32)).decode()
    dropped = [status(name)["frames"]["dropped"] for name in cluster.names]
    began = time.monotonic()

    def rotate() -> None:
        server.query(f"UPDATE Systems SET Value = '{value}'")
        for name in cluster.names:
            wait_for(f"{name} uses a new key", lambda: bool(status(name)["key"]["id"] != old),
                     120, 0.1)
        time.sleep(REPORT_DELAY_S)

    load = _load_during(server, rotate, len(cluster.names))
    took_s = time.monotonic() - began - REPORT_DELAY_S
    active = server.query("SELECT KeyId, Value FROM ClusterKeys WHERE State = 'ACTIVE'")
    for name, before in zip(cluster.names, dropped):
        _check_healthy(now := status(name))
        if [now["key"]["id"], value] != active:
            raise Failure(f"{name} does not use the key that was written")
        if now["frames"]["dropped"] != before:
            raise Failure(f"{name} dropped frames: {before}, then {now['frames']['dropped']}")
    return {f"Their rotation by `UPDATE` ({took_s:.1f} s) and the next {REPORT_DELAY_S} s": load}


def real(found: Programs, members: int, seconds: int) -> dict[str, Load]:
    """Daemons with the default timers, which find each other through the database."""
    with _server(members) as server, local_cluster.temporary_directory() as folder, \
            local_cluster.Cluster(folder, local_cluster.Programs(*found[:2])) as cluster:
        cluster.place_all(local_cluster.loopback_addresses(members))
        flags = server.store_flags()
        for node in range(members):
            cluster.create(node, *flags, with_key=node == 0)
            cluster.start(node)
        cluster.wait_for_members()
        idle = _idle(server, members, seconds)
        return {f"{members} idle daemons, per minute": idle, **_rotate_by_sql(server, cluster)}


def _part(text: str) -> tuple[str, int]:
    match = re.fullmatch(r"(member|leader|daemons):(\d+)", text)
    if not match or not 2 <= int(match[2]) <= (254 if match[1] == "daemons" else 16_000):
        raise argparse.ArgumentTypeError(
            "expected member:N or leader:N with 2 to 16000 members, or daemons:N with 2 to 254")
    return match[1], int(match[2])


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="tools/bench/database", description=__doc__)
    parser.add_argument("parts", type=_part, nargs="*", metavar="PART",
                        default=[_part(text) for text in DEFAULT_PARTS.split()],
                        help="member:N and leader:N run one daemon among N modelled members. "
                        f"daemons:N runs N daemons through a rotation (default: {DEFAULT_PARTS})")
    parser.add_argument("--seconds", type=int, default=120, metavar="N",
                        help="the length of the idle period (default: 120)")
    parser.add_argument("--programs", metavar="DIR",
                        help="take sottod, sotto and crowd from DIR (default: build them)")
    parser.add_argument("--write", action="store_true", help="update docs/internals/benchmarks.md")
    flags = parser.parse_args(arguments)
    if not 1 <= flags.seconds <= SECONDS_MAX:
        parser.error(f"--seconds must be 1 to {SECONDS_MAX}")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    try:
        found = Programs(*programs.daemon(flags.programs),
                         programs.benchmark("crowd", flags.programs))
        titles = [field.replace("_", " ").capitalize() for field in Load._fields]
        lines = ["Measured on {date} at commit {commit:.7}: {cores} cores of {cpu}. Each idle "
                 "period lasts {seconds} s.".format(**common.machine(), seconds=flags.seconds), "",
                 f"| Per daemon | {' | '.join(titles)} |", f"|---|{'--:|' * len(titles)}"]
        print("\n".join(lines))
        for kind, members in flags.parts:
            loads = (real(found, members, flags.seconds) if kind == "daemons"
                     else modelled(found, kind, members, flags.seconds))
            for title, load in loads.items():
                lines.append(f"| {title} | {' | '.join(f'{value:,.0f}' for value in load)} |")
                print(lines[-1], flush=True)
        if flags.write:
            common.write_section(str(programs.ROOT / "docs/internals/benchmarks.md"),
                                 "<!-- database: begin -->", "<!-- database: end -->", lines)
    except (common.Trouble, Failure, OSError) as trouble:
        print(f"database: {trouble}", file=sys.stderr)
        return 1
    return 0
