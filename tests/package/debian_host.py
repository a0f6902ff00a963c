"""A Debian 12 installation in a directory, for package tests. debootstrap creates it from this
machine's apt mirror. It has its own processes, mounts and loopback interface.

Needs root. On exit, all its processes are killed and the directory is removed.
"""

import hashlib
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from types import TracebackType
from typing import Self

# The modules that import this one also find tests/support through this line.
sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from waiting import Failure as Failure  # noqa: E402

# Paths that are not part of an installation: the lists, caches and logs of apt, dpkg and man, and
# directories that are mounted or recreated at each start.
_PASSING = ("dev", "proc", "run", "sys", "var/cache", "var/lib/apt", "var/lib/dpkg", "var/log")
# Backup files that useradd and userdel create.
_COPIES = ("etc/group-", "etc/gshadow-", "etc/passwd-", "etc/shadow-")


def run(*command: str, limit: float = 300, env: dict[str, str] | None = None) -> str:
    """Runs the command and returns its output, including stderr."""
    done = subprocess.run(command, check=False, text=True, stdin=subprocess.DEVNULL, timeout=limit,
                          env={**os.environ, **(env or {})}, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    if done.returncode != 0:
        raise Failure(f"{shlex.join(command)} ended with {done.returncode}:\n{done.stdout[-4000:]}")
    return done.stdout


def mirror(label: str = "Debian") -> str:
    """Returns the Debian mirror of this machine's apt. A mirror holds every current release."""
    told = run("apt-get", "indextargets", "--format", "$(LABEL) $(CODENAME) $(REPO_URI)",
               "Created-By: Packages")
    for line in told.splitlines():
        if re.match(f"{label} (bookworm|trixie)(-security)? ", line):
            return line.split()[2]
    return f"http://deb.debian.org/{label.lower()}/"


def proxy() -> dict[str, str]:
    told = run("apt-config", "shell", "proxy", "Acquire::http::Proxy")
    return {"http_proxy": shlex.split(told)[0].split("=", 1)[1]} if told else {}


def bootstrap(release: str, root: str, *packages: str) -> None:
    """Installs a minimal Debian into the directory `root`."""
    include = [f"--include={','.join(packages)}"] if packages else []
    run("debootstrap", "--variant=minbase", *include, release, root, mirror(), env=proxy(),
        limit=1200)
    for path, text in (("etc/dpkg/dpkg.cfg.d/quick", "force-unsafe-io\n"),
                       ("etc/apt/apt.conf.d/plain", 'APT::Install-Recommends "false";\n')):
        with open(os.path.join(root, path), "w", encoding="utf-8") as file:
            file.write(text)


class Debian:
    """`with Debian("man-db") as host: host.run("…")`"""

    def __init__(self, *packages: str) -> None:
        self.root = tempfile.mkdtemp(prefix="sotto-debian-", dir="/var/tmp")
        os.chmod(self.root, 0o755)
        self._proxy = proxy()
        try:
            bootstrap("bookworm", self.root, *packages)
            self._inside = self._enter()
        except BaseException:
            shutil.rmtree(self.root)
            raise

    def _enter(self, mounts: str = 'mount -t proc proc "$1/proc"') -> subprocess.Popen[str]:
        """Starts a process that holds the namespaces. All other processes in them exit with it."""
        # As PID 1, the shell also reaps orphaned processes.
        script = f"ip link set lo up && {mounts} && echo ready && {{ sleep infinity & wait; }}"
        inside = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL",  # also if this process is killed
             "unshare", "--mount", "--pid", "--net", "--fork", "--kill-child",
             "sh", "-c", script, "sh", self.root],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        assert inside.stdout is not None
        if inside.stdout.readline() != "ready\n":
            inside.kill()
            raise Failure("no namespaces for the new system")
        with open(f"/proc/{inside.pid}/task/{inside.pid}/children", encoding="ascii") as file:
            self._holder = file.read().split()[0]
        return inside

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:
        self._inside.kill()
        self._inside.wait()
        shutil.rmtree(self.root)

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        with open(os.path.join(self.root, path), "w", encoding="utf-8") as file:
            file.write(text)
        os.chmod(file.name, mode)

    def read(self, path: str) -> str:
        with open(os.path.join(self.root, path), encoding="utf-8") as file:
            return file.read()

    def command(self, script: str, *, online: bool = False) -> list[str]:
        """Returns a command that runs `script` inside as root. `online` uses the host network."""
        network = [] if online else ["--net"]
        return ["nsenter", f"--target={self._holder}", "--mount", "--pid", *network,
                *self._launcher(), "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8",
                "sh", "-c", script]

    def _launcher(self) -> list[str]:
        """Starts a program in the installation. Environment variables may follow."""
        return ["chroot", self.root, "/usr/bin/env", "-i"]

    def run(self, script: str, limit: float = 120) -> str:
        return run(*self.command(script), limit=limit)

    def apt(self, words: str) -> str:
        prefix = "".join(f"{name}={shlex.quote(value)} " for name, value in self._proxy.items())
        return run(*self.command(f"{prefix}DEBIAN_FRONTEND=noninteractive apt-get -qq -y {words}",
                                 online=True), limit=900)

    def files(self) -> dict[str, str]:
        """Returns every path of the installation. Files in /etc map to their digest."""
        found = {}
        for folder, folders, names in os.walk(self.root):
            here = os.path.relpath(folder, self.root)
            folders[:] = [name for name in folders
                          if os.path.normpath(os.path.join(here, name)) not in _PASSING]
            for name in [*folders, *names]:
                path = os.path.normpath(os.path.join(here, name))
                if path in _COPIES:
                    continue
                found["/" + path] = self._digest(path) if path.startswith("etc/") else ""
        return found

    def _digest(self, path: str) -> str:
        place = os.path.join(self.root, path)
        if os.path.islink(place) or not os.path.isfile(place):
            return ""
        with open(place, "rb") as file:
            return hashlib.sha256(file.read()).hexdigest()
