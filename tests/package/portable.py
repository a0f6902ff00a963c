#!/usr/bin/env python3
"""Tests a release on other platforms than the one that built it: Debian 13, glibc 2.34, arm64 under
qemu-user, and podman. Needs root, micromamba, an amd64 machine and the packages of tools/setup.

  tools/package/release --out DIR && tests/package/portable.py DIR
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import portable_hosts
import portable_image
import portable_nodes
import portable_readme
import portable_tls
import portable_vip
from debian_host import Failure
from debian_host import run
from fresh_debian import expect
from portable_release import Release


def check_paths(release: Release) -> None:
    """The units and their settings name only files that the tarball installs."""
    top = Path(release.work, "amd64")
    settings = list(top.glob("share/sotto/render/*.env"))
    expect("the tarball has the settings of the render unit", len(settings) == 2)
    for file in [*top.glob("lib/systemd/system/*.service"), *settings]:
        text = file.read_text(encoding="utf-8")
        paths = re.findall(r"/usr/(?:local/)?(?:bin|share)/sotto[\w./-]*(?![\w./%-])", text)
        expect(f"{file.name} names the tarball's files: {paths}",
               bool(paths) and all((top / os.path.relpath(path, "/usr/local")).exists()
                                   for path in paths))


def check_contents(release: Release) -> None:
    for pattern in ("sotto-*-chart.tgz", "compose.yaml", "sidecar.yaml"):
        release.file(pattern)
    sbom = json.loads(Path(release.file("sotto-*-linux-amd64.debian13.cdx.json")).read_bytes())
    openssl, = (one["version"] for one in sbom["components"] if one["name"] == "libssl-dev")
    expect(f"the release has OpenSSL 3.5, not {openssl}", openssl.startswith("3.5."))
    expect("sotto version shows the OpenSSL of the SBOM",
           f"bundled OpenSSL {openssl}" in run(f"{release.work}/amd64/bin/sotto", "version"))


STEPS = {"paths": check_paths,
         "contents": check_contents,
         "cluster": portable_nodes.check_cluster,
         "tls": lambda release: portable_tls.check_groups(f"{release.work}/amd64/bin"),
         "databases": portable_nodes.check_databases,
         "readme": portable_readme.check_database_and_rotation,
         "hosts": portable_hosts.check_hosts,
         "vip": portable_vip.check_vip,
         "image": portable_image.check_image,
         "containerfile": portable_image.check_containerfile}


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("release", metavar="DIR", help="the output of tools/package/release")
    parser.add_argument("--only", action="append", choices=STEPS,
                        help="run only this step; the exit status is then 3 at best")
    parser.add_argument("--no-arm64", action="store_true",
                        help="accept a release for amd64 alone; the exit status is then 3 at best")
    return parser.parse_args()


def run_steps(args: argparse.Namespace, work: str) -> bool:
    """Returns whether all steps passed. A failed step does not stop the others."""
    architectures = ["amd64"] if args.no_arm64 else ["amd64", "arm64"]
    release = Release(os.path.abspath(args.release), architectures, work)
    has_passed = True
    for name in args.only or STEPS:
        began = time.monotonic()
        try:
            STEPS[name](release)
            print(f"ok {name} ({time.monotonic() - began:.0f} s)", flush=True)
        except (Failure, subprocess.TimeoutExpired) as failure:
            print(f"FAILED {name}: {failure}", flush=True)
            has_passed = False
    return has_passed


def main() -> int:
    args = arguments()
    if os.geteuid() != 0:
        print("portable: debootstrap and podman need root", file=sys.stderr)
        return 2
    os.umask(0o022)
    try:
        with tempfile.TemporaryDirectory(prefix="sotto-portable-", dir="/var/tmp") as work:
            os.chmod(work, 0o755)
            if not run_steps(args, work):
                return 1
    except (Failure, OSError, subprocess.TimeoutExpired) as error:
        print(f"portable: {error}", file=sys.stderr)
        return 1
    return 3 if args.only or args.no_arm64 else 0


if __name__ == "__main__":
    sys.exit(main())
