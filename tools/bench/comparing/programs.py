"""Finds or builds the programs that the benchmarks measure: sotto's, and Debian 13's peers."""

# mypy: allow-untyped-calls

import hashlib
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import NamedTuple

from comparing import common
from source_tree import ROOT as ROOT

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache",
                     "sotto", "bench")
sys.path.append(str(ROOT / "tools"))
from package import build, bundled, machine, prefix  # noqa: E402

_MEMBERLIST_SOURCE = ROOT / "tools/bench/memberlist"
# Each script runs in Debian 13, and leaves /out/program and /out/version.
_SERF_SCRIPT = """
apt-get download serf
dpkg-deb --extract serf_*.deb serf
mv serf/usr/bin/serf /out/program
echo "serf $(dpkg-deb --field serf_*.deb Version)" > /out/version
rm -r serf serf_*.deb
"""
_NATS_SCRIPT = """
apt-get download nats-server
dpkg-deb --extract nats-server_*.deb nats
mv nats/usr/sbin/nats-server /out/program
echo "nats-server $(dpkg-deb --field nats-server_*.deb Version)" > /out/version
rm -r nats nats-server_*.deb
"""
_MEMBERLIST_SCRIPT = """
library=golang-github-hashicorp-memberlist-dev
DEBIAN_FRONTEND=noninteractive apt-get -qq install golang-go $library
CGO_ENABLED=0 GO111MODULE=off GOPATH=/usr/share/gocode go build -o /out/program /src/SOURCE
echo "memberlist $(dpkg-query -W -f='${Version}' $library) with $(go env GOVERSION)" > /out/version
"""


class Program(NamedTuple):
    name: str  # "sotto", "serf", "memberlist", or a variant such as "sotto-tolerant"
    path: str
    version: str


def _find(directory: str, name: str) -> str:
    for parent in ("", name, f"cmd/{name}", "tools/bench"):
        if os.path.isfile(path := os.path.join(directory, parent, name)):
            return os.path.abspath(path)
    raise common.Trouble(f"{directory} has no program {name}. Add it, or leave out --programs.")


def _build(targets: list[str], link_flags: list[str]) -> str:
    """Leaves out the commit stamp, so that saved results stay valid until the code changes."""
    flags = ["--config=opt", "--force_pic", *link_flags]
    print(f"building {' '.join(targets)}", file=sys.stderr, flush=True)
    common.run(build.bazel("build", *flags, "--noshow_progress", *targets), 7200, cwd=ROOT)
    return common.run(build.bazel("info", *flags, "bazel-bin"), 300, cwd=ROOT).strip()


def daemon(directory: str | None) -> tuple[str, str]:
    """The paths of sottod and sotto: from `directory`, or else built as in a release."""
    if directory is None:
        try:
            flags = (bundled.bazel_flags(bundled.for_release(machine.native()))
                     if machine.is_debian_12() else [])
        except prefix.PrefixError as error:
            raise common.Trouble(f"cannot link sottod statically: {error}") from None
        directory = _build(["//cmd/sottod", "//cmd/sotto"], flags)
    return _find(directory, "sottod"), _find(directory, "sotto")


def benchmark(name: str, directory: str | None) -> str:
    """The path of //tools/bench:NAME: from `directory`, or else from an optimised build."""
    return _find(directory or _build([f"//tools/bench:{name}"], []), name)


def sotto(path: str) -> Program:
    """Describes sottod or a benchmark program. A prebuilt one must be from this checkout."""
    version = f"`{os.path.basename(path)}` at commit {common.revision():.7}"
    if subprocess.run(["git", "diff", "--quiet", "HEAD", "--", ":!docs", ":!*.md"], cwd=ROOT,
                      capture_output=True, check=False).returncode == 1:
        version += " with uncommitted changes"
    if os.path.basename(path) == "sottod":
        libraries = subprocess.run(["ldd", path], capture_output=True, check=False).stdout
        version += f", linked {'dynamically' if b'libcrypto' in libraries else 'statically'}"
    return Program("sotto", path, version)


def _peer(name: str, script: str, source: bytes, say: Callable[[str], None]) -> Program:
    directory = CACHE / f"{name}-{hashlib.sha256(script.encode() + source).hexdigest()[:12]}"
    if not directory.is_dir():
        common.install(["debootstrap"], say)
        say(f"fetching {name} from Debian 13 into {directory}")
        CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as work:
            os.mkdir(out := f"{work}/out")
            common.run([f"{ROOT}/tests/package/debian_root.py", "--keep", "peers", "--online",
                        "--mount", f"{out}:/out", "--mount", f"{_MEMBERLIST_SOURCE}:/src",
                        "trixie", f"set -e; cd /tmp; apt-get -qq update{script}"], 2400)
            os.rename(out, directory)
    version = (directory / "version").read_text(encoding="utf-8").strip()
    return Program(name, str(directory / "program"), f"{version} from Debian 13")


def serf(say: Callable[[str], None]) -> Program:
    return _peer("serf", _SERF_SCRIPT, b"", say)


def nats(say: Callable[[str], None]) -> Program:
    return _peer("nats", _NATS_SCRIPT, b"", say)


def memberlist(say: Callable[[str], None], source: str = "main.go") -> Program:
    """A program in tools/bench/memberlist, built with Debian's memberlist."""
    return _peer("memberlist", _MEMBERLIST_SCRIPT.replace("SOURCE", source),
                 (_MEMBERLIST_SOURCE / source).read_bytes(), say)
