"""Makes the release tarball from the files that staging.py has laid out for Debian's packages.

The tarball's directories are those of /usr/local. share/sotto/install copies its files there.
"""

import glob
import gzip
import os
import re

from package import archive, build, image, staging, stamp
from package.machine import Machine
from package.prefix import Entry

_HERE = os.path.dirname(os.path.abspath(__file__))
# Debian's directories that have another name below /usr/local, or no meaning there.
_MOVED = {"lib/python3/dist-packages": "share/sotto/python",
          "share/zsh/vendor-completions": "share/zsh/site-functions",
          "lib/systemd/system/sottod.service.d": "share/doc/sotto-web/examples"}


def _below_usr_local(path: str) -> bytes:
    """Reads a unit or its settings, and changes the package's paths to the tarball's."""
    return re.sub(rb"/usr/(bin|share)/", rb"/usr/local/\1/", build.read(path))


def _staged(machine: Machine, usr: str) -> list[Entry]:
    entries = []
    for directory, _, names in os.walk(usr):
        place = os.path.relpath(directory, usr)
        for name in names:
            source, path = f"{directory}/{name}", f"{_MOVED.get(place, place)}/{name}"
            if place == "bin":
                entries.append(Entry(path, image.stripped(machine, source), 0o755))
            elif name.endswith(".env"):
                entries.append(Entry(path, _below_usr_local(source)))
            else:
                entries.append(Entry(path, build.read(source)))
    return entries


def _unit(path: str) -> bytes:
    return _below_usr_local(f"{build.ROOT}/{path}")


def _service_files() -> list[Entry]:
    # Only Debian has start-stop-daemon.
    logrotate = re.sub(rb"(?s)sottod=.*--exec \S+",
                       b"systemctl kill --kill-who=main --signal=HUP sottod.service || true",
                       build.read(f"{staging.TEMPLATE}/sotto.logrotate"))
    units = ["cmd/sottod/sottod.service", *glob.glob("cmd/sotto/*/*.service", root_dir=build.ROOT)]
    return [*(Entry(f"lib/systemd/system/{os.path.basename(path)}", _unit(path)) for path in units),
            Entry("lib/sysusers.d/sotto.conf", build.read(f"{staging.TEMPLATE}/sotto.sysusers")),
            Entry("share/sotto/logrotate", logrotate),
            Entry("share/doc/sotto-web/examples/sotto-web.service",
                  _unit("cmd/web/sotto-web.service"))]


def write(path: str, machine: Machine, staged: str) -> None:
    """`path` ends in .tar.gz, and the rest of its name is the tarball's top directory."""
    entries = [*_staged(machine, f"{staged}/sotto/usr"),
               *_staged(machine, f"{staged}/sotto-web/usr"), *_service_files(),
               Entry("share/doc/sotto/LICENSE", build.read(f"{build.ROOT}/LICENSE")),
               Entry("share/sotto/Containerfile", build.read(f"{_HERE}/Containerfile")),
               Entry("share/sotto/install", build.read(f"{_HERE}/tarball_install"), 0o755)]
    listing = "".join(f"{entry.mode:o} {entry.path}\n" for entry in sorted(entries))
    entries.append(Entry("share/sotto/files", listing.encode()))
    top = os.path.basename(path).removesuffix(".tar.gz")
    data = archive.tar((entry._replace(path=f"{top}/{entry.path}") for entry in entries),
                       stamp.source_time(build.ROOT))
    with open(path, "wb") as file:
        file.write(gzip.compress(data, 6, mtime=0))
