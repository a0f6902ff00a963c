"""A release directory, checked against its checksums and unpacked for the steps of portable.py."""

import glob
import json
import os
import tarfile
from typing import Any

from debian_host import run
from fresh_debian import expect

IMAGE_BYTES_MAX = 25_000_000


class Release:
    """For each architecture A, `work` gets A/ with the tarball and A-image/ with the image's files.
    """

    def __init__(self, directory: str, architectures: list[str], work: str) -> None:
        self.directory, self.architectures, self.work = directory, architectures, work
        listed = run("env", "-C", directory, "sha256sum", "--check", "SHA256SUMS").splitlines()
        expect("every file has a checksum", len(listed) == len(os.listdir(directory)) - 1)
        self.image = self.file("sotto-*-image.tar")
        self.image_configs: dict[str, Any] = {}
        for architecture in architectures:
            os.mkdir(f"{work}/{architecture}")
            run("tar", "-C", f"{work}/{architecture}", "--strip-components=1", "-xf",
                self.file(f"sotto-*-linux-{architecture}.tar.gz"))
        self._unpack_images()

    def file(self, pattern: str) -> str:
        found = glob.glob(f"{glob.escape(self.directory)}/{pattern}")
        expect(f"the release has one file {pattern}, not {found}", len(found) == 1)
        return found[0]

    def _unpack_images(self) -> None:
        layout = f"{self.work}/layout"
        with tarfile.open(self.image) as archive:
            archive.extractall(layout)

        def blob(descriptor: Any) -> str:
            return f"{layout}/blobs/{descriptor['digest'].replace(':', '/')}"

        def load(path: str) -> Any:
            with open(path, encoding="utf-8") as file:
                return json.load(file)

        index, = load(f"{layout}/index.json")["manifests"]
        for descriptor in load(blob(index))["manifests"]:
            architecture, manifest = descriptor["platform"]["architecture"], load(blob(descriptor))
            layer, = manifest["layers"]
            expect(f"the image is small, not {layer['size']} bytes",
                   layer["size"] < IMAGE_BYTES_MAX)
            os.mkdir(f"{self.work}/{architecture}-image")
            run("tar", "-C", f"{self.work}/{architecture}-image", "-xf", blob(layer))
            self.image_configs[architecture] = load(blob(manifest["config"]))["config"]
        expect(f"the image is for {self.architectures}, not {list(self.image_configs)}",
               set(self.architectures) <= set(self.image_configs))
