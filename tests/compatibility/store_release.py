#!/usr/bin/python3
"""Makes the files that stored_test.py opens. It needs root.

  tests/compatibility/store_release.py VERSION DIRECTORY

runs the sotto and sottod in DIRECTORY, and writes stored/VERSION.tar.xz.
When a release stores something new, add it here and to stored_report.py.
"""

import json
import os
import re
import shutil
import sys
import tarfile
from typing import Any

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from local_cluster import GOSSIP_PORT, Programs  # noqa: E402
from stored_report import report  # noqa: E402
from stored_site import (  # noqa: E402
    SITE, STORED, SiteCluster, enter_site, read_clock, set_clock, site_database)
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
                cluster.run("a", "lock", "voters", "set", "a")
                record["fencing_tokens"] = self._take_locks(cluster)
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


def _archive_entry(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    entry.mtime = START_UNIX_S
    return None if entry.name.endswith((".log", ".recovery")) else entry


def main(version: str, directory: str) -> None:
    release = Release(version, Programs.at(os.path.abspath(directory)))
    enter_site()
    set_clock(START_UNIX_S)
    record = {"sqlite": release.store_sqlite(), "postgres": release.store_postgres(),
              "stopped_unix_s": read_clock()}
    (SITE / "record.json").write_text(json.dumps(record, indent=1))
    with tarfile.open(STORED / f"{version}.tar.xz", "w:xz") as archive:
        for path in sorted(SITE.iterdir()):
            archive.add(path, path.name, filter=_archive_entry)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
