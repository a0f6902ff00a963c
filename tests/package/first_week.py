#!/usr/bin/env python3
"""An operator's first week on three Debian hosts with systemd as PID 1: install, init, join,
reload, handlers, reboot, power loss, an address change, an upgrade, leave, reset and purge.

Needs root, debootstrap and systemd-nspawn. Without options, it builds the packages of this tree and
of the previous release, which takes minutes.
"""

import argparse
import glob
import os
import shutil
import subprocess
import sys
import tempfile
import time
from typing import Callable, Sequence

import systemd_image
from debian_host import Failure, run
from fresh_debian import ROOT, pack, pack_older
from previous_programs import previous_commit
from systemd_hosts import Host, booted_hosts
from week_steps import EXAMPLE_PACKAGES, STEPS, Week

Steps = Sequence[Callable[[Week], None]]


def arguments(description: str, steps: Steps) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--packages", metavar="DIR", help="the output of tools/package/deb")
    parser.add_argument("--old-package", metavar="FILE",
                        help="the package sotto to upgrade from (default: the previous release)")
    parser.add_argument("--config", default="fastbuild", help="passed to tools/package/deb")
    parser.add_argument("--image", metavar="DIR",
                        help="keep the Debian image in this directory, and reuse it")
    parser.add_argument("--skip", action="append", default=[], metavar="STEP",
                        choices=[step.__name__ for step in steps],
                        help="omit a step while debugging; the exit status is then 3 at best")
    parser.set_defaults(steps=steps)
    return parser.parse_args()


def collect_packages(args: argparse.Namespace, work: str) -> str:
    """A directory with old.deb, sotto.deb and sotto-web.deb."""
    share = f"{work}/share"
    os.mkdir(share)
    shutil.copyfile(args.old_package or pack_older(work, args.config, previous_commit()),
                    f"{share}/old.deb")
    folder = args.packages or os.path.dirname(pack(ROOT, f"{work}/newer", args.config))
    for name in ("sotto", "sotto-web"):
        found = glob.glob(f"{glob.escape(folder)}/{name}_*.deb")
        if len(found) != 1:
            raise Failure(f"{folder} must contain one package {name}, but has {len(found)}")
        shutil.copyfile(found[0], f"{share}/{name}.deb")
    return share


def dependencies(share: str) -> list[str]:
    fields = [run("dpkg-deb", "--field", path, "Depends") for path in glob.glob(f"{share}/*.deb")]
    names = {entry.strip() for field in fields for entry in field.split(",")}
    return sorted(name for name in names if not name.startswith("sotto"))


def print_journals(hosts: list[Host]) -> None:
    for host in hosts:
        try:
            text = host.run("journalctl --no-pager -n 40 -u sottod -u sotto-web -u haproxy")
        except Failure as failure:
            text = str(failure)
        print(f"--- journal of {host.name}\n{text}", file=sys.stderr)


def run_week(args: argparse.Namespace, work: str) -> None:
    share = collect_packages(args, work)
    image = os.path.abspath(args.image or f"{work}/image")
    systemd_image.create(image)
    systemd_image.download(image, [*dependencies(share), *EXAMPLE_PACKAGES])
    with booted_hosts(3, image, work, share) as hosts:
        week = Week(*hosts)
        for step in args.steps:
            if step.__name__ in args.skip:
                print(f"SKIPPED {step.__name__}", flush=True)
                continue
            began = time.monotonic()
            try:
                step(week)
            except Failure as failure:
                print_journals(hosts)
                raise Failure(f"step {step.__name__}: {failure}") from failure
            print(f"ok {step.__name__} ({time.monotonic() - began:.0f} s)", flush=True)


def main(description: str, steps: Steps) -> int:
    """Runs `steps` on new hosts. They find the previous release's package in /share/old.deb."""
    args = arguments(description, steps)
    if os.geteuid() != 0:
        print("error: debootstrap and systemd-nspawn need root", file=sys.stderr)
        return 2
    os.umask(0o022)
    try:
        with tempfile.TemporaryDirectory(prefix="sotto-week-", dir="/var/tmp") as work:
            os.chmod(work, 0o755)
            run_week(args, work)
    except (Failure, OSError, subprocess.TimeoutExpired) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 3 if args.skip else 0


if __name__ == "__main__":
    sys.exit(main(__doc__, STEPS))
