#!/usr/bin/env python3
"""Runs a command in a minimal Debian of a given release, with private mounts, processes and
network. Needs root and debootstrap.

  tests/package/debian_root.py [--keep NAME] [--mount HOST:INSIDE]... [--online] RELEASE SCRIPT

debootstrap runs once per release, from the mirror that this machine's apt uses. Its result is
cached in ~/.cache/sotto/debian, and each root is a copy of it. Delete that directory to start over.
"""

import argparse
import fcntl
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from types import TracebackType

from debian_host import Debian, Failure, bootstrap, mirror, proxy, run

CACHE = os.path.join(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"),
                     "sotto", "debian")


def cached_base(release: str) -> str:
    """The directory of an unmodified installation. Callers must not write to it."""
    base = os.path.join(CACHE, release)
    os.makedirs(CACHE, exist_ok=True)
    with open(f"{base}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.isdir(base):
            # An interrupted debootstrap can leave mounts behind, so its directory is not reused.
            partial = tempfile.mkdtemp(prefix=f"{release}.partial-", dir=CACHE)
            os.chmod(partial, 0o755)
            bootstrap(release, partial)
            # Debian's installer adds this archive too. Debian 12 has clang 22 only there.
            with open(f"{partial}/etc/apt/sources.list", "a", encoding="utf-8") as sources:
                sources.write(f"deb {mirror('Debian-Security')} {release}-security main\n")
            os.rename(partial, base)
    return base


class DebianRoot(Debian):
    """`with DebianRoot("trixie") as host: host.run("…")`

    keep: a name under which the root stays in the cache, with its packages and build outputs.
      Without it the root is deleted at the end.
    mounts: maps directories of this machine to absolute paths inside the root.
    """

    def __init__(self, release: str, *, keep: str = "",
                 mounts: dict[str, str] | None = None) -> None:
        base = cached_base(release)
        self._keep = keep
        self._proxy = proxy()
        self.root = f"{base}-{keep}"
        if not keep or not os.path.isdir(self.root):
            copy = tempfile.mkdtemp(prefix=f"{release}.copy-", dir=CACHE)
            run("cp", "-a", f"{base}/.", copy)
            if keep:
                os.rename(copy, self.root)
            else:
                self.root = copy
        for name in ("resolv.conf", "hosts"):
            shutil.copyfile(f"/etc/{name}", f"{self.root}/etc/{name}")
        self._inside = self._enter(self._mount_script(mounts or {}))

    @staticmethod
    def _mount_script(mounts: dict[str, str]) -> str:
        """Uses pivot_root, because the kernel refuses user namespaces inside a chroot."""
        steps = ['mount --bind "$1" "$1"', 'cd "$1"', "mount -t proc proc proc"]
        for source, target in {"/dev": "/dev", "/sys": "/sys", **mounts}.items():
            inside = shlex.quote(f".{target}")
            steps += [f"mkdir -p {inside}", f"mount --rbind {shlex.quote(source)} {inside}"]
        return " && ".join([*steps, "pivot_root . mnt", "umount --lazy /mnt"])

    def _launcher(self) -> list[str]:
        proxies = [f"{name}={value}" for name, value in self._proxy.items()]
        return ["/usr/bin/env", "-i", "HOME=/root", "USER=root", *proxies]

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:
        self._inside.kill()
        self._inside.wait()
        if not self._keep:
            shutil.rmtree(self.root)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", default="", metavar="NAME",
                        help="keep the root under this name, and reuse it if it exists")
    parser.add_argument("--mount", action="append", default=[], metavar="HOST:INSIDE",
                        help="make a directory of this machine available inside")
    parser.add_argument("--online", action="store_true", help="use this machine's network, for apt")
    parser.add_argument("release", help="such as trixie")
    parser.add_argument("script", help="a shell command")
    args = parser.parse_args()
    if os.geteuid() != 0:
        print("debian_root: debootstrap needs root", file=sys.stderr)
        return 2
    try:
        mounts = dict(mount.split(":", 1) for mount in args.mount)
        with DebianRoot(args.release, keep=args.keep, mounts=mounts) as host:
            command = host.command(args.script, online=args.online)
            return subprocess.run(command, check=False).returncode
    except (Failure, OSError, ValueError, subprocess.TimeoutExpired) as error:
        print(f"debian_root: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
