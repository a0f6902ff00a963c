"""The surroundings of the clusters in stored/: fixed paths, fixed ports and a shifted clock.

Configuration files contain paths and addresses. With private namespaces, each release's files are
used unedited, and name nothing of the machine that made them. It needs root.
"""

import contextlib
import ctypes
import http.server
import pathlib
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence

from local_cluster import GOSSIP_PORT, Cluster, Host, Programs, enter_private_network
from lock_databases import PostgresServer
from source_tree import ROOT

STORED = ROOT / "tests/compatibility/stored"
SITE = pathlib.Path("/run/site")
CHECK_PORT = 8081
_CLOCK = SITE.parent / "clock"
_CLONE_NEWNS, _CLONE_NEWUTS = 0x20000, 0x4000000


def enter_site() -> None:
    """Moves this thread, and all that it starts later, into new namespaces with an empty SITE."""
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNS | _CLONE_NEWUTS) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a mount namespace")
    enter_private_network()
    socket.sethostname("example")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "none", SITE.parent], check=True)
    SITE.mkdir()
    SITE.chmod(0o755)
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", f"{_CLOCK}.so",
                    ROOT / "tests/robustness/clock_offset.c"], check=True)


def set_clock(unix_s: int) -> None:
    """Sets the time of the programs that start later."""
    _CLOCK.write_bytes(struct.pack("q", unix_s - int(time.time())))


def read_clock() -> int:
    return int(time.time() + struct.unpack("q", _CLOCK.read_bytes())[0])


class SiteCluster(Cluster):
    """Its files are in SITE/`folder`."""

    def __init__(self, folder: str, programs: Programs, names: Sequence[str] = ()) -> None:
        super().__init__(str(SITE / folder), programs)
        self.environment.update(LD_PRELOAD=f"{_CLOCK}.so", CLOCK_OFFSET_FILE=str(_CLOCK),
                                HOME=self.folder)
        for name in names:
            self.place(name, self.host(name))

    def host(self, node: str | int) -> Host:
        """Each node has a name of one letter, which decides its address."""
        host = super().host(node)
        host.address, host.port = f"127.0.0.{ord(self.name(node))}", GOSSIP_PORT
        return host

    def take_lock(self, node: str, name: str) -> int:
        """Returns the fencing token."""
        return int(self.run(node, "lock", name, "--ttl", "2s", "--wait", "100s", "--",
                            "printenv", "SOTTO_LOCK_TOKEN"))


@contextlib.contextmanager
def checked_service(host: Host) -> Iterator[list[str]]:
    """Passes every HTTP check at CHECK_PORT, and collects the requested paths."""
    paths: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            paths.append(self.path)
            self.send_response_only(200)
            self.end_headers()

    with http.server.ThreadingHTTPServer((host.address, CHECK_PORT), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield paths
        finally:
            server.shutdown()


@contextlib.contextmanager
def site_database() -> Iterator[PostgresServer]:
    """An empty server, which has the shifted clock too."""
    with SiteCluster("../server", Programs("", "")) as processes:
        server = PostgresServer(processes, SITE.parent / "postgresql")
        try:
            yield server
        finally:
            server.crash()
