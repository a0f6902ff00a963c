"""Packaging the same programs twice gives identical bytes. /bin/true replaces the programs."""

import hashlib
import os
import shutil
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from source_tree import ROOT  # noqa: E402
sys.path.insert(0, os.path.join(ROOT, "tools"))
from package import build, deployment, image, machine, staging, tarball  # noqa: E402
from package.prefix import Entry  # noqa: E402


class Reproducible(unittest.TestCase):
    def setUp(self):
        program = build.read("/bin/true")
        for module, name, value in (
                (build, "program_entries", [Entry("bin/sotto", program, 0o755)]),
                (build, "entries_of_library", [Entry("include/sotto/node.h", b"\n")]),
                (build, "link_flags", ["-lm"]),
                (staging, "stage_tree", None),  # compressing the manual would only take time
                (staging, "_stage_portable", None)):
            self.enterContext(mock.patch.object(module, name, return_value=value))

    def package(self, checkout_time, umask):
        """Returns the digest of each file."""
        self.addCleanup(os.umask, os.umask(umask))
        work = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="sotto-twice-")))
        for _, path in (staging.MANUAL, staging.WEB):
            (work / "built" / path).parent.mkdir(parents=True)
            shutil.copy("/bin/true", work / "built" / path)
        template = shutil.copytree(staging.TEMPLATE, work / "template")
        for path in template.iterdir():
            os.utime(path, (checkout_time, checkout_time))
        native = machine.native()
        with mock.patch.object(staging, "TEMPLATE", str(template)):
            staging.stage(f"{work}/sotto", f"{work}/built", "1.0+1", native)
        tarball.write(f"{work}/sotto.tar.gz", native, f"{work}/sotto/staged")
        staging.pack(f"{work}/sotto", native)
        oci = image.Image("1.0")
        oci.add(native.architecture, image.files(native, {"sotto": "/bin/true"}))
        oci.write(f"{work}/image.tar")
        files = {path.name: path.read_bytes() for pattern in ("*.deb", "*.tar*")
                 for path in work.glob(pattern)}
        files.update((entry.path, entry.data) for entry in deployment.files("1.0"))
        return {name: hashlib.sha256(data).hexdigest() for name, data in files.items()}

    # dpkg-buildpackage takes seconds, so the clock differs between the two runs too.
    def test_the_directory_the_clock_and_the_umask_change_no_byte(self):
        first = self.package(checkout_time=1_000_000_000, umask=0o022)
        self.assertEqual(sum(name.endswith(".deb") for name in first), 3)
        self.assertEqual(self.package(checkout_time=1_100_000_000, umask=0o077), first)


if __name__ == "__main__":
    unittest.main()
