#!/usr/bin/env python3
"""Tests the packages on a fresh Debian 12: `apt install`, a manually configured cluster of three,
the man pages, completion, an upgrade under load and a rollback, `apt remove` and `purge`, and a
cluster created by `sotto init`.

  tests/package/fresh_debian.py [--config C] [--older COMMIT]     needs root and debootstrap

The older package is built from the previous release's commit, which takes minutes. The test fails
if the clone lacks that commit.

systemd does not run there. The test records the systemctl calls of the package's scripts, and runs
the unit's commands itself. The unit's restrictions are not tested.
"""

import argparse
import contextlib
import glob
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
from typing import Iterator

from debian_host import Debian, Failure, run
from founding import Founding
from previous_programs import extract, previous_commit
from source_tree import ROOT as SOURCE_ROOT
from waiting import LIMIT_S, wait_for

ROOT = str(SOURCE_ROOT)

AUTHORITY = "/etc/sotto/ca"
NODES = {"gw-1": "/etc/sotto", "gw-2": "/etc/sotto/gw-2", "gw-3": "/etc/sotto/gw-3"}

# What a package asks of systemd in an upgrade.
RESTARTS = ("try-restart sotto-render@*.service sotto-vip@*.service", "try-restart")

SEEN = "/run/sotto/seen"
HANDLER = """
[[handler]]
on  = ["member_*"]
run = ["/usr/local/lib/seen"]
"""


def expect(what: str, condition: object) -> None:
    if not condition:
        raise Failure(what)


def pack(tree: str, folder: str, config: str, *version: str, startup: str = "",
         **environment: str) -> str:
    """Builds the packages and returns the path of the sotto package."""
    startup = f"{os.environ.get('SOTTO_BAZEL_STARTUP', '')} {startup}"
    run(f"{tree}/tools/package/deb", "--out", folder, "--config", config, *version, limit=3600,
        env={"SOTTO_BAZEL_STARTUP": startup, **environment})
    found, = glob.glob(f"{folder}/sotto_*.deb")
    return found


@contextlib.contextmanager
def older_tree(work: str, commit: str) -> Iterator[tuple[str, str]]:
    """Yields the commit's tree and the startup option for its Bazel, which stops at the end."""
    tree, base = f"{work}/tree", f"--output_base={work}/base"
    extract(commit, pathlib.Path(tree))
    if os.path.exists(f"{ROOT}/.user.bazelrc"):  # this machine's settings
        shutil.copy(f"{ROOT}/.user.bazelrc", tree)
    try:
        yield tree, base
    finally:
        run("sh", "-c", 'cd "$1" && bazel "$2" shutdown', "sh", tree, base)
        run("chmod", "-R", "u+w", f"{work}/base")


def pack_older(work: str, config: str, commit: str) -> str:
    version = ("--version", f"0.0+{commit}")  # lower than every other
    with older_tree(work, commit) as (tree, base):
        return pack(tree, f"{work}/older", config, *version, startup=base)


def as_sotto(command: str) -> str:
    return f"setpriv --reuid=sotto --regid=sotto --init-groups {command}"


class Systemctl:
    """Wraps the real systemctl, and records the requests that a running systemd would get."""

    SCRIPT = """\
#!/bin/sh
case " $* " in
  *" start "* | *" stop "* | *"restart "*) echo "$*" >>/run/asked ;;
  *" daemon-reload "*) ;;
  *) exec systemctl.real "$@" ;;
esac
"""

    def __init__(self, host: Debian) -> None:
        self.host = host
        host.run("dpkg-divert --quiet --rename --divert /usr/bin/systemctl.real"
                 " --add /usr/bin/systemctl && mkdir -p /run/systemd/system")
        host.write("usr/bin/systemctl", self.SCRIPT, 0o755)

    def end(self) -> None:
        """Makes the host look like a container without systemd."""
        self.host.run("rmdir /run/systemd/system")

    def expect(self, what: str, *requests: str) -> None:
        """Checks the requests since the last call. A verb without a unit is for sottod."""
        asked = self.host.run("touch /run/asked; cat /run/asked; rm /run/asked").splitlines()
        found = [re.sub(r"^(--\S+ )+", "", line).removesuffix(" sottod.service") for line in asked]
        expect(f"{what} asks systemd for {requests}, not {asked}", found == list(requests))


class Unit:
    """Starts and stops nodes as the installed unit specifies, without systemd."""

    def __init__(self, host: Debian) -> None:
        self.host = host
        text = host.read("lib/systemd/system/sottod.service")
        settings = dict(re.findall(r"^(\w+)=(.*)$", text, re.M))
        self.program, self.restart_signal = settings["ExecStart"], settings["RestartKillSignal"]

    def start(self, node: str) -> None:
        """Starts the node as the daemon's user, with its own runtime directory."""
        folder = f"/run/sotto/{node}"
        self.host.run(f"install -d -o sotto -g sotto -m 0750 /run/sotto {folder};"
                      f" {as_sotto(self.program)} --config {NODES[node]}/sottod.toml"
                      f" </dev/null >>{folder}/log 2>&1 & echo $! >{folder}/pid")

    def stop(self, node: str, signal: str = "SIGTERM") -> None:
        pid = self.host.read(f"run/sotto/{node}/pid").strip()
        self.host.run(f"kill -s {signal.removeprefix('SIG')} {pid}")
        wait_for(f"{node} ends on {signal}",
                 lambda: not os.path.exists(f"{self.host.root}/proc/{pid}")
                 and self.host.run(f"test -e /proc/{pid} || echo gone"))

    def restart(self, node: str) -> None:
        self.stop(node, self.restart_signal)
        self.start(node)


class Cluster:
    """Three manually configured nodes on the loopback interface of one host."""

    def __init__(self, host: Debian) -> None:
        self.host, self.unit = host, Unit(host)
        host.write("usr/local/lib/seen",
                   f'#!/bin/sh\necho "$SOTTO_EVENT $SOTTO_MEMBER" >>{SEEN}\n', 0o755)
        self.tool(f"certs ca create --cluster edge --dir {AUTHORITY}")
        self.tool(f"certs issue {' '.join(NODES)} --dir {AUTHORITY}")
        self.tool("keys generate --cluster edge --to /var/lib/sotto/cluster.key")
        for number, (node, folder) in enumerate(NODES.items(), 1):
            host.run(f"install -d -o sotto -g sotto -m 0700 {folder} {folder}/pki")
            for name, source in (("ca.crt", "ca.crt"), ("node.crt", f"{node}.crt"),
                                 ("node.key", f"{node}.key")):
                host.run(f"install -o sotto -g sotto -m 0600 {AUTHORITY}/{source}"
                         f" {folder}/pki/{name}")
            self.tool(f"--config {folder}/sottod.toml config init --create-store --cluster edge"
                      f" --state-dir /var/lib/sotto{folder.removeprefix('/etc/sotto')}"
                      f" --bind 127.0.0.1:795{number} --join 127.0.0.1:7951 --join 127.0.0.1:7952"
                      f" --name {node} --socket /run/sotto/{node}/admin.sock")
            with open(f"{host.root}{folder}/sottod.toml", "a", encoding="utf-8") as file:
                file.write(HANDLER)
            self.tool(f"--config {folder}/sottod.toml keys import"
                      " --from /var/lib/sotto/cluster.key")
            self.unit.start(node)

    def tool(self, words: str) -> str:
        return self.host.run(as_sotto(f"sotto {words}"))

    def wait(self) -> None:
        for node in NODES:
            self.tool(f"--target unix:/run/sotto/{node}/admin.sock wait --members {len(NODES)}"
                      f" --views-agree --key-agreed --timeout {LIMIT_S}s")

    def seen(self) -> list[str]:
        """Returns the events that the handlers of all nodes have received."""
        path = SEEN.removeprefix("/")
        there = os.path.exists(os.path.join(self.host.root, path))
        return self.host.read(path).splitlines() if there else []

    def wait_for_event(self, line: str) -> None:
        wait_for(f"handlers are told {line}", lambda: line in self.seen())


def install(host: Debian, package: str) -> str:
    """Installs the package and returns its output, which names the next commands to run."""
    name = os.path.basename(package)
    with open(package, "rb") as source, open(f"{host.root}/tmp/{name}", "wb") as copy:
        copy.write(source.read())
    told = host.apt(f"install --allow-downgrades /tmp/{name}")
    os.unlink(f"{host.root}/tmp/{name}")
    return told


def check_manual(host: Debian) -> None:
    for page, words in (("5 sottod.toml", "probe_interval"), ("1 sotto", "sotto members"),
                        ("8 sottod", "SIGHUP")):
        expect(f"man {page} tells of {words}", words in host.run(f"man -P cat {page}"))


def check_completion(cluster: Cluster) -> None:
    """Checks that Bash loads the completion script, and that the script finds the members."""
    offered = cluster.host.run("""\
SOTTO_TARGET=unix:/run/sotto/gw-1/admin.sock bash -c '
. /usr/share/bash-completion/bash_completion
_completion_loader sotto
COMP_WORDS=(sotto members show gw) COMP_CWORD=3
"$(complete -p sotto | sed "s/.*-F \\([^ ]*\\) .*/\\1/")"
echo "${COMPREPLY[@]}"'""")
    expect(f"members' names are completed, not {offered!r}", offered.split() == list(NODES))


def check_upgrade(cluster: Cluster, systemctl: Systemctl, package: str) -> None:
    """Upgrades each node under a load of events and pings. No member may leave or die."""
    host = cluster.host
    load = host.command("""\
while [ ! -e /run/sotto/enough ]; do
  for node in gw-1 gw-2 gw-3; do
    sotto --target unix:/run/sotto/$node/admin.sock event tick "$((n = n + 1))"
    sotto --target unix:/run/sotto/$node/admin.sock ping gw-2
  done
done >/run/sotto/load 2>&1; echo "$n"
""")
    before = host.run("dpkg-query -W -f '${Version}' sotto")
    with subprocess.Popen(load, stdout=subprocess.PIPE, text=True) as loading:
        try:
            install(host, package)
            systemctl.expect("an upgrade", *RESTARTS)
            after = host.run("dpkg-query -W -f '${Version}' sotto")
            host.run(f"dpkg --compare-versions '{before}' lt '{after}'")
            for node in NODES:
                cluster.unit.restart(node)
                cluster.wait_for_event(f"member_updated {node}")
                cluster.wait()
        finally:
            host.write("run/sotto/enough", "")
        expect("there was load", int(loading.communicate(timeout=LIMIT_S)[0]) > len(NODES))
    lost = [line for line in cluster.seen() if line.startswith(("member_left", "member_died"))]
    expect(f"a restart is no loss: {lost}", not lost)


def check_way_back(cluster: Cluster, older: str, newer: str) -> None:
    """Checks that each version starts with the data that the other version wrote."""
    own = "etc/systemd/system/sottod.service"
    cluster.host.write(own, cluster.host.read("lib/systemd/system/sottod.service"))
    for package in (older, newer):
        told = install(cluster.host, package)
        for node in NODES:
            cluster.unit.restart(node)
        cluster.wait()
    expect(f"a unit of the host's own is named:\n{told}", f"rm /{own}" in told)
    os.unlink(f"{cluster.host.root}/{own}")


def check_removal(cluster: Cluster, systemctl: Systemctl, package: str) -> None:
    cluster.host.run("systemctl enable sottod")
    systemctl.expect("a rollback and an upgrade", *RESTARTS, *RESTARTS)
    cluster.host.apt("remove sotto")
    systemctl.expect("removing", "stop sotto-render@*.service", "stop sotto-vip@*.service", "stop")
    for node in NODES:
        cluster.unit.stop(node)
    install(cluster.host, package)
    systemctl.expect("installing again", *RESTARTS, "start")  # try-restart has nothing to do
    for node in NODES:
        cluster.unit.start(node)
    cluster.wait()


def check_purge_of_mounts(host: Debian, package: str) -> None:
    """Checks that a purge keeps nested mounts and does not fail on a mount point."""
    install(host, package)
    host.run("mount -t tmpfs none /var/lib/sotto && mkdir /var/lib/sotto/below &&"
             " mount -t tmpfs none /var/lib/sotto/below &&"
             " touch /var/lib/sotto/ours /var/lib/sotto/below/another")
    host.apt("purge sotto")
    left = host.run("find /var/lib/sotto -type f").split()
    expect(f"only what is mounted below is left, not {left}",
           left == ["/var/lib/sotto/below/another"])
    host.run("umount /var/lib/sotto/below /var/lib/sotto")


def check_purge(host: Debian, before: dict[str, str], authority: str) -> None:
    """Checks that a purge keeps only the CA and reports it. Without a CA, nothing is kept."""
    told = host.apt("purge sotto")
    expect(f"purging names {authority}:\n{told}", f"kept {authority}:" in told)
    left = {path for path in host.files() if path not in before}
    strange = {path for path in left
               if not path.startswith(authority) and not authority.startswith(path + "/")}
    expect(f"nothing else is left: {sorted(strange)}", not strange)
    expect("the authority's key is left", f"{authority}/ca.key" in left)
    host.run(f"rm -r {authority}")


def check_page(host: Debian, newer: str) -> None:
    """Checks that the web UI runs as its own user, and that a purge removes that user."""
    install(host, newer)
    page, = glob.glob(f"{os.path.dirname(newer)}/sotto-web_*.deb")
    told = install(host, page)
    expect(f"it says where the page is:\n{told}", "http://127.0.0.1:7980" in told)
    ask = r"""exec 3<>/dev/tcp/127.0.0.1/7980; printf "GET /livez HTTP/1.0\r\n\r\n" >&3; cat <&3"""
    user = "--reuid=sotto-web --regid=sotto-web --init-groups"
    answer = host.run(f"setpriv {user} sotto-web & sleep 2; bash -c '{ask}'; kill $!")
    expect(f"the page is served:\n{answer}", "200 OK" in answer)
    host.apt("purge sotto-web sotto")
    users = host.run("getent passwd; getent group")
    expect(f"its user is gone:\n{users}", "sotto" not in users)


def check_all(older: str, newer: str) -> None:
    with Debian("man-db", "bash-completion", "iproute2") as host:
        print("made a Debian", flush=True)
        host.apt("install systemd")  # every real host has it, so it is never removed
        for package in (older, newer):
            needs = run("dpkg-deb", "--field", package, "Depends").strip()
            host.apt(f"satisfy '{needs}'")
        systemctl = Systemctl(host)
        before = host.files()
        install(host, older)
        systemctl.expect("installing")
        cluster = Cluster(host)
        cluster.wait()
        print("installed, and three nodes are one cluster", flush=True)
        check_manual(host)
        check_completion(cluster)
        check_upgrade(cluster, systemctl, newer)
        print("upgraded under load, without a loss", flush=True)
        check_manual(host)
        check_completion(cluster)
        check_way_back(cluster, older, newer)
        print("went back to the older version, and forth", flush=True)
        check_removal(cluster, systemctl, newer)
        print("removed, and installed again", flush=True)
        for node in NODES:
            cluster.unit.stop(node)
        host.run("rm /usr/local/lib/seen")
        check_purge(host, before, AUTHORITY)
        check_purge_of_mounts(host, newer)
        systemctl.end()
        founding = Founding(host, install(host, newer))
        print("founded a cluster by one line, and joined it by one", flush=True)
        check_purge(host, before, founding.AUTHORITY)
        expect("purging ends sottod", not founding.daemons())
        install(host, newer)
        host.apt("purge sotto")
        after = host.files()
        expect("the system is as it was, but for "
               f"{sorted(path for path in after | before if after.get(path) != before.get(path))}",
               after == before)
        print("purged", flush=True)
        check_page(host, newer)
        print("served the page", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--config", default="fastbuild", help="of tools/package/deb")
    parser.add_argument("--older", default=previous_commit(), metavar="COMMIT",
                        help="what to upgrade from (default %(default)s)")
    args = parser.parse_args()
    if os.geteuid() != 0:
        print("fresh_debian: debootstrap needs root", file=sys.stderr)
        return 2
    began = time.monotonic()
    try:
        with tempfile.TemporaryDirectory(prefix="sotto-packages-", dir="/var/tmp") as work:
            os.chmod(work, 0o755)
            older = pack_older(work, args.config, args.older)
            newer = pack(ROOT, f"{work}/newer", args.config)
            print(f"packed; {time.monotonic() - began:.0f} s", flush=True)
            check_all(older, newer)
    except (Failure, OSError, ValueError, subprocess.TimeoutExpired) as error:
        print(f"fresh_debian: {error}", file=sys.stderr)
        return 1
    print(f"took {time.monotonic() - began:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
