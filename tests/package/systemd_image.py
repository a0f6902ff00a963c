"""The root file system from which the hosts of systemd_hosts.py boot: a minimal Debian 12."""

import os
import shutil

from debian_host import mirror, proxy, run

_INSTALLED = ("systemd", "systemd-sysv", "dbus", "iproute2")
_DONE = "var/lib/sotto-image-done"


def create(root: str) -> None:
    """Runs debootstrap, unless an earlier run has completed the image in `root`."""
    if os.path.exists(f"{root}/{_DONE}"):
        return
    # In a mount namespace, so that an interrupted run leaves nothing mounted below `root`.
    run("unshare", "--mount", "debootstrap", "--variant=minbase",
        f"--include={','.join(_INSTALLED)}", "bookworm", root, mirror(), env=proxy(), limit=3600)
    run("chroot", root, "apt-get", "clean")
    run("chroot", root, "apt-get", "-qq", "update", env=proxy())
    run("systemctl", "--root", root, "enable", "systemd-networkd", "systemd-networkd-wait-online")
    run("systemctl", "--root", root, "mask", "console-getty.service", "apt-daily.timer",
        "apt-daily-upgrade.timer")
    for path, text in (("etc/apt/apt.conf.d/plain", 'APT::Install-Recommends "false";\n'),
                       (_DONE, "")):
        with open(f"{root}/{path}", "w", encoding="ascii") as file:
            file.write(text)


def download(root: str, dependencies: list[str]) -> None:
    """Fills apt's cache, because the hosts have no route to a mirror. Installs nothing.

    Each element of `dependencies` has the syntax of a Depends field.
    """
    shutil.copyfile("/etc/resolv.conf", f"{root}/etc/resolv.conf")
    try:
        run("chroot", root, "apt-get", "-qq", "-y", "--download-only", "satisfy", *dependencies,
            env=proxy(), limit=1800)
    finally:
        os.truncate(f"{root}/etc/resolv.conf", 0)
