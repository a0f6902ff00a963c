"""Builds the OCI image: the programs and the shared libraries that they load. It has no shell.

tools/package/release calls this module. As a script, it packs programs of this machine, for tests:

  python3 tools/package/image.py OUT.tar TAG SOTTO SOTTOD [SOTTO-WEB]
"""

import gzip
import hashlib
import json
import os
import sys
import tempfile
import time
from typing import Iterable, Mapping

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from package import archive, build, elf, stamp  # noqa: E402
from package.machine import Machine, native, output  # noqa: E402
from package.prefix import Entry, PrefixError  # noqa: E402

USER = 65532
STATE = "/var/lib/sotto"
# Containerfile has the same settings.
CONFIG: dict[str, object] = {
    "Entrypoint": ["/usr/bin/sotto", "run"],
    "User": f"{USER}:{USER}",
    "Env": ["PATH=/usr/bin", f"SOTTO_CONFIG={STATE}/node/sottod.toml",
            "SOTTO_DROP_INS=/etc/sotto/conf.d"],
    "ExposedPorts": {"7950/tcp": {}, "7950/udp": {}, "7951/tcp": {}},
}
_ETC = {"passwd": f"root:x:0:0::/:/nonexistent\nsotto:x:{USER}:{USER}::{STATE}:/nonexistent\n",
        # A pod's fsGroup gives this id to every container, so it serves as admin.app_group.
        "group": f"root:x:0:\nsotto:x:{USER}:\nsotto-app:x:{USER}:\n",
        "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n"}
# Tables need it for the widths of characters.
_LOCALE = "usr/lib/locale/C.utf8/LC_CTYPE"
# `sotto vip` loads it at run time, so no program lists it as needed.
_LIBMNL = "libmnl.so.0"
_MEDIA_TYPE = "application/vnd.oci.image."


def stripped(machine: Machine, program: str) -> bytes:
    with tempfile.TemporaryDirectory() as work:
        output(machine.tool("strip"), "-o", f"{work}/program", program)
        return build.read(f"{work}/program")


def _find_library(machine: Machine, name: str) -> str:
    for directory in ("lib", "usr/lib"):
        path = f"{machine.root}/{directory}/{machine.triplet}/{name}"
        if os.path.exists(path):
            return path
    raise PrefixError("PACKAGE_NO_LIBRARY", f"{name} is not installed for {machine.architecture}",
                      "install the package that has it")


def files(machine: Machine, programs: Mapping[str, str]) -> list[Entry]:
    """The root file system. `programs` maps each name in /usr/bin to the built program."""
    entries = [Entry(f"etc/{name}", text.encode()) for name, text in _ETC.items()]
    entries.append(Entry(_LOCALE, build.read(f"{machine.root}/{_LOCALE}")))
    entries += [Entry(f"usr/bin/{name}", stripped(machine, path), 0o755)
                for name, path in programs.items()]
    pending = list(programs.values())
    loader = elf.interpreter(pending[0])
    loader_name = os.path.basename(loader)
    entries.append(Entry(loader[1:], build.read(_find_library(machine, loader_name)), 0o755))
    seen = {loader_name}
    while pending:
        for name in {_LIBMNL, *elf.needed(pending.pop())} - seen:
            seen.add(name)
            pending.append(_find_library(machine, name))
            entries.append(Entry(f"lib/{machine.triplet}/{name}", build.read(pending[-1]), 0o755))
    return entries


class Image:
    """An OCI layout with one image for each architecture that is added."""

    def __init__(self, tag: str) -> None:
        self._tag, self._time = tag, stamp.source_time(build.ROOT)
        self._blobs: list[Entry] = []
        self._manifests: list[dict[str, object]] = []
        self._docker_entries: dict[str, dict[str, object]] = {}  # by architecture

    def _add_blob(self, kind: str, data: bytes) -> dict[str, object]:
        digest = hashlib.sha256(data).hexdigest()
        self._blobs.append(Entry(f"blobs/sha256/{digest}", data))
        return {"mediaType": _MEDIA_TYPE + kind, "digest": f"sha256:{digest}", "size": len(data)}

    @staticmethod
    def _document(kind: str, **fields: object) -> bytes:
        return json.dumps({"schemaVersion": 2, "mediaType": _MEDIA_TYPE + kind, **fields}).encode()

    def add(self, architecture: str, entries: Iterable[Entry]) -> int:
        """Returns the compressed size of this architecture's image."""
        layer = archive.tar(entries, self._time, {STATE[1:]: USER})
        compressed = gzip.compress(layer, 6, mtime=0)
        platform = {"architecture": architecture, "os": "linux"}
        labels = {"org.opencontainers.image.title": "sotto",
                  "org.opencontainers.image.version": self._tag}
        settings: dict[str, object] = {**CONFIG, "Labels": labels}
        config = {"architecture": architecture, "os": "linux", "config": settings,
                  "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self._time)),
                  "rootfs": {"type": "layers",
                             "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
        config_blob = self._add_blob("config.v1+json", json.dumps(config).encode())
        config_path = self._blobs[-1].path
        layer_blob = self._add_blob("layer.v1.tar+gzip", compressed)
        self._docker_entries[architecture] = {"Config": config_path,
                                              "Layers": [self._blobs[-1].path]}
        manifest = self._document("manifest.v1+json", config=config_blob, layers=[layer_blob])
        self._manifests.append({**self._add_blob("manifest.v1+json", manifest),
                                "platform": platform})
        return len(compressed)

    def _docker_manifest(self) -> bytes:
        """Docker's classic store has no multi-platform images, so sotto:TAG is the amd64 one."""
        default = min(self._docker_entries, key=lambda architecture: architecture != "amd64")
        return json.dumps([
            {**entry, "RepoTags": [f"sotto:{self._tag}" + ("" if name == default else f"-{name}")]}
            for name, entry in sorted(self._docker_entries.items())]).encode()

    def write(self, path: str) -> None:
        """Writes an OCI archive that is also a Docker archive. The image is named sotto:TAG."""
        top = self._add_blob("index.v1+json",
                             self._document("index.v1+json", manifests=self._manifests))
        top["annotations"] = {"org.opencontainers.image.ref.name": f"sotto:{self._tag}",
                              "io.containerd.image.name": f"docker.io/library/sotto:{self._tag}"}
        layout = [Entry("oci-layout", b'{"imageLayoutVersion": "1.0.0"}'),
                  Entry("manifest.json", self._docker_manifest()),
                  Entry("index.json", self._document("index.v1+json", manifests=[top]))]
        with open(path, "wb") as file:
            file.write(archive.tar([*layout, *self._blobs], self._time))


def main(arguments: list[str]) -> int:
    if len(arguments) not in (4, 5):
        print(__doc__, file=sys.stderr)
        return 2
    out, tag, *paths = arguments
    image, machine = Image(tag), native()
    image.add(machine.architecture,
              files(machine, dict(zip(("sotto", "sottod", "sotto-web"), paths))))
    image.write(out)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
