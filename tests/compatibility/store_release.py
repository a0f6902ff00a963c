#!/usr/bin/python3
"""Makes the files that stored_test.py opens. It needs root.

  tests/compatibility/store_release.py VERSION DIRECTORY

runs the sotto and sottod in DIRECTORY, and writes stored/VERSION.tar.xz.
When a release stores something new, add it here and to stored_report.py.
"""

import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import sqlite3
import sys
import tarfile
from typing import Any

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import GOSSIP_PORT, Programs  # noqa: E402
from stored_report import report  # noqa: E402
from stored_site import (  # noqa: E402
    CHECK_PORT, SITE, STORED, SiteCluster, checked_service, enter_site, read_clock, set_clock,
    site_database)
from waiting import Failure, wait_for  # noqa: E402

# 2024-01-01. The certificates have already expired, so the test cannot pass with the real clock.
START_UNIX_S = 1_704_067_200


class Release:
    def __init__(self, version: str, programs: Programs) -> None:
        self._version, self._programs = version, programs

    def since(self, version: str) -> bool:
        return list(map(int, self._version.split("."))) >= list(map(int, version.split(".")))

    def store_sqlite(self) -> dict[str, Any]:
        """The nodes are a and b, the limited host w, and the evicted host e."""
        record: dict[str, Any] = {}
        with SiteCluster("sqlite", self._programs) as cluster:
            if self.since("0.1.1"):
                self._form_with_tokens(cluster)
                record["token"] = cluster.invite("a", "--valid", "7d")
                record["evicted"] = "e"
            else:  # its rotation needs a shared database
                self._form_manually(cluster, f"sqlite:{cluster.folder}/shared.db")
            cluster.run("a", "keys", "rotate", "--yes")
            if self.since("0.2.0"):
                self._add_application_data(cluster)
                cluster.run("a", "lock", "voters", "set", "b" if self.since("0.10.0") else "a")
                record["fencing_tokens"] = self._take_locks(cluster)
            if self.since("0.10.0"):
                cluster.run("a", "lock", "voters", "set", "a")  # the list names the held lock
                cluster.run("a", "lock", "daily", "--every", "24h", "--", "true")
                cluster.invite("a", "w", "--valid", "7d")  # it has the certificate of w
                record["limited_token"] = cluster.invite("a", "r", "--host-group", "web",
                                                         "--valid", "7d")
            record["nodes"] = self._report(cluster)
            if self.since("0.2.0"):
                record["backup"] = "a"
                cluster.local("a", "backup", f"{SITE}/a.backup", "--dir", str(cluster.home("a")))
            self._stop(cluster)
        return record

    def store_postgres(self) -> dict[str, Any]:
        """The nodes are a and b. A KEK encrypts their keys."""
        record: dict[str, Any] = {}
        with site_database() as server, SiteCluster("postgres", self._programs) as cluster:
            settings = '[locks]\ngranted_by = "database"\n' if self.since("0.8.0") else ""
            self._form_manually(cluster, server.url(server.directory, "app"), settings)
            self._encrypt_keys(cluster)
            cluster.run("a", "keys", "rotate", "--now", "--yes")
            cluster.run("b", "keys", "rotate", "--yes")
            if settings:
                record["fencing_tokens"] = self._take_locks(cluster)
            record["nodes"] = self._report(cluster)
            self._stop(cluster)
            (SITE / "postgres.sql").write_text(server.dump())
        return record

    def store_split(self) -> dict[str, Any]:
        """The issuer a revokes a token while b is down, and b then admits the host l with it."""
        with SiteCluster("split", self._programs) as cluster, checked_service(cluster.host("b")):
            cluster.init("a")
            for node in "b", "c":
                cluster.join(node, cluster.invite("a"))
            cluster.wait_for_members()
            cluster.run("a", "issuer", "add", "b", "--yes")
            token = cluster.data("a", "invite", "--group", "web", "--valid", "30d")
            cluster.run("b", "services", "add", "api", str(CHECK_PORT), "--http", "/healthz")
            served = cluster.home("a") / "state/last-served"
            wait_for("a stores the check of b", lambda: b"/healthz" in served.read_bytes(),
                     retry_on=(FileNotFoundError,), details=cluster.log_tails)
            for node in "b", "c":
                cluster.kill(node)
            cluster.wait_for_members("a")
            cluster.attempt("a", "invite", "--revoke", token["id"])  # b cannot confirm it
            cluster.stop_for_restart("a")
            for node in "b", "c":  # an issuer that has reached no member refuses the token
                cluster.start(node)
            cluster.wait_for_members("b", "c")
            cluster.join("l", token["token"], start=False)
            queued = self._crash_with_queue(cluster)
        for node in "c", "l":
            shutil.rmtree(cluster.home(node))
        return {"nodes": ["a", "b"], "check": "/healthz", "late_host": "l", "queued": queued}

    def store_take_over(self, folder: str, is_compromised: bool) -> dict[str, Any]:
        """The host b, which has a new CA and has never run, takes over an application's database.

        The row that the former cluster shared with the application keeps its key.
        """
        with SiteCluster(folder, self._programs) as cluster:
            path = SITE / folder / "app.db"
            path.parent.mkdir(0o700)
            path.touch(0o600)
            key = base64.b64encode(os.urandom(32)).decode()
            _run_sql(path, "CREATE TABLE Systems (Name TEXT PRIMARY KEY, Value TEXT);"
                     "INSERT INTO Systems VALUES ('Version', '9'), "
                     f"('ClusterEncryptionKey', '{key}')")
            cluster.init("a", "--store", f"sqlite:{path}")
            cluster.stop("a")
            # A take-over refuses a cluster whose members were seen in the last 3 minutes.
            _run_sql(path, "UPDATE ClusterMembers SET LastSeenAt = LastSeenAt - 600000")
            cluster.create("b", "--store", f"sqlite:{path}", with_key=False)
            take_over = ("--config", cluster.config("b"), "store", "take-over", "--yes")
            cluster.local("b", *take_over)
            if is_compromised:
                cluster.local("b", *take_over, "--compromised")
        for name in "a", "ca":
            shutil.rmtree(SITE / folder / name)
        return {"nodes": ["b"]}

    def _crash_with_queue(self, cluster: SiteCluster) -> list[str]:
        """The node b crashes during the first of three handler runs."""
        hold = SITE.parent / "hold"  # not in the archive
        hold.touch()
        script = (f'echo "$(cat)" >>{cluster.folder}/deploys.log; '
                  f"while [ -e {hold} ]; do sleep 0.1; done")
        _append(cluster.config("b"), '[[handler]]\non = ["user_event:deploy"]\ntimeout = "5m"\n'
                f"run = ['/bin/sh', '-c', '{script}']\n")
        cluster.run("b", "reload")
        payloads = ["deploy-1", "deploy-2", "deploy-3"]
        for payload in payloads:
            cluster.run("b", "event", "deploy", payload)
        state = cluster.home("b") / "state"

        def has_stored() -> bool:
            """The record follows the payloads. Both files end with base64 and a checksum."""
            record, queue = state / "handled-events", state / "handled-events.queue"
            return (queue.exists() and record.stat().st_mtime_ns >= queue.stat().st_mtime_ns and
                    payloads[-1].encode() in base64.b64decode(queue.read_text().splitlines()[-2]))

        wait_for("b stores the queue", has_stored, details=cluster.log_tails)
        cluster.kill("b")
        hold.unlink()
        return payloads[1:]

    def _form_with_tokens(self, cluster: SiteCluster) -> None:
        cluster.init("a")
        cluster.join("b", cluster.invite("a"))
        cluster.wait_for_members()
        if self.since("0.2.0"):
            cluster.run("a", "issuer", "add", "b", "--yes")
            cluster.run("a", "ca", "rotate", "--yes", "--recovery", "next.recovery")
            cluster.invite("a", "--group", "batch", "--valid", "30d", "--ephemeral", "10m")
        if self.since("0.4.0"):
            cluster.join("w", cluster.invite("a", "--group", "web", "--valid", "30d",
                                             "--allow", "service:web"))
        cluster.join("e", cluster.invite("a"))
        cluster.wait_for_members()
        cluster.kill("e")  # it never learns of its eviction
        cluster.names.remove("e")
        cluster.wait_for_members()
        cluster.run("a", "evict", "e", "--yes")

    def _form_manually(self, cluster: SiteCluster, store: str, settings: str = "") -> None:
        for node, seed in ("a", "b"), ("b", "a"):
            cluster.create(node, "--store", store, "--join",
                           f"{cluster.host(seed).address}:{GOSSIP_PORT}", with_key=node == "a")
            _append(cluster.config(node), settings)
            cluster.start(node)
        cluster.wait_for_members()

    def _encrypt_keys(self, cluster: SiteCluster) -> None:
        cluster.local("a", "kek", "generate", "--to", "kek")
        for node in cluster.names:
            cluster.stop(node)
            _append(cluster.config(node), f'[encryption]\nkek = "file:{cluster.folder}/kek"\n'
                    "accept_plain_update = true\n")
            cluster.start(node)
            cluster.wait_for_members()
        cluster.run("a", "--config", cluster.config("a"), "kek", "rekey", "--accept-plain", "--yes")

    def _add_application_data(self, cluster: SiteCluster) -> None:
        tags = ("--tag", "blue", "--tag", "rule=Host(`a`)") if self.since("0.3.0") else ()
        for node in cluster.names:
            cluster.run(node, "state", "set", "color", f"green on {node}")
            cluster.run(node, "services", "add", "web", "8080", "--label", "zone=a", *tags)
            if self.since("0.4.0"):
                cluster.run(node, "tags", "set", f"rack={node}1", "--persist")
        cluster.run("a", "services", "add", "db", "5432", "--weight", "3")
        cluster.run("a", "services", "drain", "db")

    def _take_locks(self, cluster: SiteCluster) -> dict[str, int]:
        """One lock is released. The node b still holds the other when it crashes."""
        released = cluster.take_lock("b", "released")
        cluster.spawn("job", cluster.cli("b", "lock", "held", "--ttl", "5s", "--", "sh", "-c",
                                         "printenv SOTTO_LOCK_TOKEN; exec sleep 900"))
        held = wait_for("the job runs", lambda: re.findall(r"(?m)^\d+$", cluster.log("job")))
        return {"released": released, "held": int(held[0])}

    def _report(self, cluster: SiteCluster) -> dict[str, Any]:
        for node in cluster.names:
            cluster.run(node, "wait", "--views-agree", "--key-agreed", "--timeout", "60s")
        return {node: wait_for(f"the report of {node}", lambda: report(cluster, node),
                               retry_on=(Failure,)) for node in cluster.names}

    def _stop(self, cluster: SiteCluster) -> None:
        """One node crashes, so its files are not from a clean exit."""
        cluster.kill("b")
        cluster.terminate()
        shutil.rmtree(f"{cluster.folder}/ca", ignore_errors=True)


def _append(path: str, text: str) -> None:
    with open(path, "a", encoding="utf-8") as file:
        file.write(f"\n{text}")


def _run_sql(path: pathlib.Path, script: str) -> None:
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.executescript(script)


def _archive_entry(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    entry.mtime = START_UNIX_S
    return None if entry.name.endswith((".log", ".recovery")) else entry


def main(version: str, directory: str) -> None:
    release = Release(version, Programs.at(os.path.abspath(directory)))
    enter_site()
    set_clock(START_UNIX_S)
    record: dict[str, Any] = {"sqlite": release.store_sqlite(),
                              "postgres": release.store_postgres()}
    if release.since("0.10.0"):
        record["split"] = release.store_split()
        record["taken-over"] = release.store_take_over("taken-over", is_compromised=False)
        record["compromised"] = release.store_take_over("compromised", is_compromised=True)
    record["stopped_unix_s"] = read_clock()
    (SITE / "record.json").write_text(json.dumps(record, indent=1))
    with tarfile.open(STORED / f"{version}.tar.xz", "w:xz") as archive:
        for path in sorted(SITE.iterdir()):
            archive.add(path, path.name, filter=_archive_entry)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
