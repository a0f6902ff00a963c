"""Debian hosts that boot with systemd as PID 1 under systemd-nspawn, connected by a bridge.

Needs root, but no systemd on this machine. The hosts can reach only each other.
"""

import contextlib
import os
import subprocess
from typing import Callable, Iterator

from debian_host import Failure, run
from waiting import wait_for as wait_with_options

LIMIT_S = 240
GATEWAY = "10.77.0.1"
SWITCH = f"sotto-{os.getpid()}-switch"  # the network namespace of the bridge and the gateway

# Runs in a mount namespace of its own. nspawn gets cgroup v2 and an empty /run/systemd, whatever
# this machine uses. It filters out mlock without CAP_IPC_LOCK, and networkd needs CAP_NET_ADMIN.
_BOOT = """\
set -e
echo $$ >"$1/cgroup.procs"
mount -t tmpfs none /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mkdir -p /run/systemd
mount -t tmpfs none /run/systemd
SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --quiet --boot --register=no --keep-unit \
  --console=read-only --directory "$2" --machine "$3" --network-namespace-path "/run/netns/$4" \
  --capability=CAP_NET_ADMIN,CAP_IPC_LOCK --resolv-conf=off --timezone=off --link-journal=no \
  --bind-ro "$5:/share"
"""
_ENTER = """\
set -e
mkdir -p "$1/payload/login.scope"
echo $$ >"$1/payload/login.scope/cgroup.procs"
exec nsenter --target "$2" --all --root --wd env -i --chdir=/root HOME=/root LANG=C.UTF-8 \
  DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -ec "$3"
"""
_REBOOT_STATUS = 133


def wait_for(what: str, condition: Callable[[], object]) -> None:
    """A Failure of `condition` counts as "not yet"."""
    wait_with_options(what, condition, LIMIT_S, 0.5, retry_on=(Failure,))


class Host:
    """The host gw-N, at first with the address 10.77.0.1N. It sees `share` as /share."""

    def __init__(self, number: int, image: str, folder: str, share: str) -> None:
        self.name, self.address = f"gw-{number}", f"10.77.0.1{number}"
        self.root = f"{folder}/{self.name}"
        self.namespace = f"sotto-{os.getpid()}-{self.name}"
        mounts = run("findmnt", "--noheadings", "--types=cgroup2", "--output=TARGET")
        self._cgroup = f"{mounts.split()[0]}/{self.namespace}"
        self._image, self._share = image, share
        self._nspawn: subprocess.Popen[bytes] | None = None

    def create_disk(self) -> None:
        run("cp", "--archive", "--reflink=auto", self._image, self.root, limit=1200)
        self.write("/etc/hostname", f"{self.name}\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n")
        self.write("/etc/machine-id", f"{os.urandom(16).hex()}\n")
        self.write("/etc/dpkg/dpkg.cfg.d/quick", "force-unsafe-io\n")
        self.configure_address(self.address)

    def configure_address(self, address: str) -> None:
        """Takes effect at the next boot, or with `networkctl reload`."""
        self.address = address
        self.write("/etc/systemd/network/eth0.network",
                   f"[Match]\nName=eth0\n[Network]\nAddress={address}/24\nGateway={GATEWAY}\n"
                   "LinkLocalAddressing=no\n")

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        """Keeps the owner and mode of an existing file. /run is not visible this way."""
        os.makedirs(os.path.dirname(self.root + path), exist_ok=True)
        with open(self.root + path, "w", encoding="utf-8",
                  opener=lambda name, flags: os.open(name, flags, mode)) as file:
            file.write(text)

    def read(self, path: str) -> str:
        with open(self.root + path, encoding="utf-8") as file:
            return file.read()

    def run(self, script: str) -> str:
        """Runs a shell script as root, and returns its output. Raises Failure if it fails."""
        status, output = self.attempt(script)
        if status != 0:
            raise Failure(f"{self.name}# {script}\nexited with {status}:\n{output[-4000:]}")
        return output

    def attempt(self, script: str) -> tuple[int, str]:
        """The exit status and the output of a shell script."""
        try:
            with open(f"{self._cgroup}/payload/init.scope/cgroup.procs", encoding="ascii") as file:
                leader = file.read().split()[0]
        except (OSError, IndexError) as error:
            raise Failure(f"{self.name} is not running") from error
        done = subprocess.run(["sh", "-c", _ENTER, "sh", self._cgroup, leader, script], check=False,
                              text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=4 * LIMIT_S)
        return done.returncode, done.stdout

    def power_on(self) -> None:
        os.mkdir(self._cgroup)
        with open(f"{self.root}.console", "ab") as console:
            self._nspawn = subprocess.Popen(
                ["unshare", "--mount", "sh", "-c", _BOOT, "sh", self._cgroup, self.root, self.name,
                 self.namespace, self._share],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console, start_new_session=True)

    def wait_until_booted(self) -> None:
        def is_booted() -> bool:
            assert self._nspawn is not None
            if self._nspawn.poll() is not None:
                with open(f"{self.root}.console", encoding="utf-8", errors="replace") as console:
                    raise OSError(f"{self.name} did not boot:\n{console.read()[-2000:]}")
            state = self.attempt("systemctl is-system-running --wait")[1].strip()
            return state in ("running", "degraded")
        wait_for(f"{self.name} boots", is_booted)

    def power_off(self) -> None:
        """A power loss. The link goes down first, so no TCP reset or ICMP error leaves the host."""
        if self._nspawn is None:
            return
        run("ip", "-n", self.namespace, "link", "set", "eth0", "down")
        self._nspawn.kill()
        self._nspawn.wait()
        self._nspawn = None
        with open(f"{self._cgroup}/cgroup.kill", "w", encoding="ascii") as file:
            file.write("1")
        wait_for(f"all processes of {self.name} exit",
                 lambda: "populated 0" in run("cat", f"{self._cgroup}/cgroup.events"))
        run("ip", "-n", self.namespace, "address", "flush", "dev", "eth0")
        run("find", self._cgroup, "-depth", "-type", "d", "-delete")

    def replace(self) -> None:
        """Cuts the power, and boots a new disk under the same name and address."""
        self.power_off()
        run("rm", "-rf", "--one-file-system", self.root)
        self.create_disk()
        self.power_on()
        self.wait_until_booted()

    def reboot(self) -> None:
        assert self._nspawn is not None
        self.attempt("systemctl reboot")  # the shutdown may kill the command itself
        if self._nspawn.wait(LIMIT_S) != _REBOOT_STATUS:
            raise Failure(f"{self.name} shut down, but did not ask for a reboot")
        self.power_off()
        self.power_on()
        self.wait_until_booted()


@contextlib.contextmanager
def booted_hosts(count: int, image: str, folder: str, share: str) -> Iterator[list[Host]]:
    """Boots copies of `image` in `folder`. At the end, their processes and network are removed."""
    with contextlib.ExitStack() as cleanup:
        def add_namespace(name: str) -> None:
            run("ip", "netns", "add", name)
            cleanup.callback(run, "ip", "netns", "delete", name)

        add_namespace(SWITCH)
        run("ip", "-n", SWITCH, "link", "add", "br0", "up", "type", "bridge")
        run("ip", "-n", SWITCH, "address", "add", f"{GATEWAY}/24", "dev", "br0")
        hosts = [Host(number, image, folder, share) for number in range(1, count + 1)]
        for host in hosts:
            add_namespace(host.namespace)
            run("ip", "-n", SWITCH, "link", "add", host.name, "type", "veth", "peer", "name",
                "eth0", "netns", host.namespace)
            run("ip", "-n", SWITCH, "link", "set", host.name, "master", "br0", "up")
            host.create_disk()
            cleanup.callback(host.power_off)
            host.power_on()
        for host in hosts:
            host.wait_until_booted()
        yield hosts
