"""The release's link flags, the versions of its libraries, and its image."""

import json
import os
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from package import bundled, elf, image, machine  # noqa: E402
from package.prefix import Entry, PrefixError  # noqa: E402

SOURCE = """
#include <openssl/sha.h>
#include <sqlite3.h>
int main(void) { return SHA256((const unsigned char*)"", 0, 0) == 0 || sqlite3_sleep(0); }
"""
PRINT_CIPHERS = """
#include <openssl/ssl.h>
int main(void) {
  EVP_CIPHER_fetch(0, "AES-256-GCM", 0);  // as in sotto, this precedes libssl's initialisation
  SSL_CTX* context = SSL_CTX_new(TLS_method());
  SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20");
  const SSL* ssl = SSL_new(context);
  for (int i = 0; SSL_get_cipher_list(ssl, i); ++i) puts(SSL_get_cipher_list(ssl, i));
}
"""


def sbom_components(target, suffix="cdx.json"):
    return json.loads(bundled.sboms(target, "1.0")[suffix])["components"]


class Sbom(unittest.TestCase):
    # The package names of Boost differ between Debian releases.
    @mock.patch.object(bundled, "IN_IMAGE", bundled.LIBRARIES[3:])
    def test_trivy_finds_the_distribution_and_the_source_version(self):
        with mock.patch.object(machine.Machine, "version_of", return_value="1:3.0.2-1~deb12u2+b1"):
            system, *libraries = sbom_components(machine.native())
        self.assertEqual(system, {"type": "operating-system", "name": "debian", "version": "12"})
        openssl, = (one for one in libraries if one["name"] == "libssl-dev")
        self.assertEqual(
            {one["name"].removeprefix("aquasecurity:trivy:"): one["value"]
             for one in openssl["properties"]},
            {"SrcName": "openssl", "SrcEpoch": "1", "SrcVersion": "3.0.2",
             "SrcRelease": "1~deb12u2"})

    @mock.patch.object(bundled, "IN_IMAGE", ())
    def test_it_names_the_compiler(self):
        compiler, = json.loads(bundled.sbom(machine.native(), "1.0"))["metadata"]["tools"][
            "components"]
        self.assertEqual(compiler["name"], "gcc")
        self.assertRegex(compiler["version"], r"^\d+\.\d+\.\d+$")
        self.assertIn(compiler["version"], compiler["description"])

    @mock.patch.object(bundled, "IN_IMAGE", ())
    def test_it_has_the_compilers_library(self):
        _, library = sbom_components(machine.native())
        self.assertEqual(library["name"], "libstdc++")
        self.assertGreaterEqual(int(library["version"].split(".")[0]), 16)


class Image(unittest.TestCase):
    def test_the_image_has_linked_and_loaded_libraries(self):
        entries = image.files(machine.native(), {"true": "/bin/true"})
        self.assertLessEqual({"libc.so.6", "libmnl.so.0"},
                             {os.path.basename(entry.path) for entry in entries})

    def test_docker_finds_each_architecture(self):
        oci = image.Image("1.0")
        for architecture in ("arm64", "amd64"):
            oci.add(architecture, [Entry("name", architecture.encode())])
        with tempfile.NamedTemporaryFile() as file:
            oci.write(file.name)
            with tarfile.open(file.name) as archive:
                found = {}
                for entry in json.load(archive.extractfile("manifest.json")):
                    config = json.load(archive.extractfile(entry["Config"]))
                    with tarfile.open(fileobj=archive.extractfile(*entry["Layers"])) as layer:
                        self.assertEqual(layer.extractfile("name").read().decode(),
                                         config["architecture"])
                    found[config["architecture"]] = entry["RepoTags"]
        self.assertEqual(found, {"amd64": ["sotto:1.0"], "arm64": ["sotto:1.0-arm64"]})


@unittest.skipUnless(machine.is_debian_12(), "a release needs Debian 12")
class Versions(unittest.TestCase):
    def test_only_a_newer_package_stops_the_release(self):
        native = machine.native()
        installed = native.version_of("libssl-dev")
        with mock.patch.object(bundled, "offered_versions") as offered:
            for version in (installed, installed + "~older"):
                offered.return_value = {"libssl-dev": version}
                bundled.check_current([native])
            offered.return_value = {"libssl-dev": installed + "+newer"}
            with self.assertRaisesRegex(PrefixError, r"libssl-dev \S+newer"):
                bundled.check_current([native])
        self.assertEqual(set(*offered.call_args.args), {one.package for one in bundled.IN_IMAGE})

    def test_the_sbom_has_every_library_with_its_source_package(self):
        components = sbom_components(machine.native())
        urls = {one["name"]: one["purl"] for one in components if one["type"] == "library"}
        self.assertEqual(set(urls), {"libstdc++", *(one.package for one in bundled.IN_IMAGE)})
        self.assertRegex(urls["libssl-dev"], r"^pkg:deb/debian/libssl-dev@3.*&upstream=openssl$")


@unittest.skipUnless(machine.is_debian_12(), "a release needs Debian 12")
class Overlay(unittest.TestCase):
    """Packages with empty archives replace those of Debian 13, so nothing is downloaded."""
    PACKAGES = {"libssl-dev": ("ssl", "crypto"), "zlib1g-dev": ("z",), "libzstd-dev": ("zstd",)}

    def setUp(self):
        work = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=work))
        self.target = machine.native()._replace(overlay=f"{work}/overlay")
        for name, archives in self.PACKAGES.items():
            files = {f"usr/lib/{self.target.triplet}/lib{one}.a": "" for one in archives}
            files[f"usr/share/doc/{name}/copyright"] = f"licence of {name}"
            files["DEBIAN/control"] = f"Package: {name}\nSource: src-{name}\nVersion: 99-1\n"
            for path, text in files.items():
                Path(work, name, path).parent.mkdir(parents=True, exist_ok=True)
                Path(work, name, path).write_text(text, encoding="ascii")
            machine.output("dpkg-deb", "--nocheck", "-Znone", "--build", name, cwd=work)
        machine.unpack([f"{work}/{name}.deb" for name in self.PACKAGES], self.target.overlay)

    def test_the_linker_takes_its_archives(self):
        directory = Path(bundled.link_options(self.target)[0].removeprefix("-L"))
        self.assertEqual({path.name for path in directory.glob("*.a")
                          if path.readlink().is_relative_to(self.target.overlay)},
                         {"libssl.a", "libcrypto.a", "libz.a", "libzstd.a"})

    def test_its_packages_have_their_own_sbom_and_notices(self):
        system, *libraries = sbom_components(self.target, "debian13.cdx.json")
        self.assertEqual(system["version"], "13")
        others = {one["name"] for one in sbom_components(self.target)}
        self.assertIn("libsqlite3-dev", others)
        notices = bundled.notices(self.target, bundled.LIBRARIES).decode()
        for name, library in zip(self.PACKAGES, libraries, strict=True):
            self.assertRegex(library["purl"], f"/{name}@99-1.*debian-13&upstream=src-{name}$")
            self.assertNotIn(name, others)
            self.assertRegex(notices, rf"Debian 13 package {name} 99-1\)\n=+\nlicence of {name}")


@unittest.skipUnless(machine.is_debian_12(), "a release needs Debian 12")
class Linking(unittest.TestCase):
    def test_the_program_is_portable(self):
        with tempfile.TemporaryDirectory() as work:
            with open(f"{work}/main.c", "w", encoding="ascii") as file:
                file.write(SOURCE)
            with mock.patch.dict(os.environ, XDG_CACHE_HOME=work):
                options = bundled.link_options(machine.native())
            machine.output("gcc", "-ffunction-sections", "main.c", "-Wl,--fatal-warnings",
                           *options, cwd=work)
            machine.output(f"{work}/a.out")
            self.assertEqual(elf.problems(f"{work}/a.out", machine.native().architecture), [])

    def test_the_bundled_openssl_offers_the_same_ciphers_as_the_shared_one(self):
        offered = []
        with tempfile.TemporaryDirectory() as work:
            with open(f"{work}/main.c", "w", encoding="ascii") as file:
                file.write(PRINT_CIPHERS)
            for options in (["-lssl", "-lcrypto"], bundled.link_options(machine.native())):
                machine.output("gcc", "main.c", *options, cwd=work)
                offered.append(machine.output(f"{work}/a.out").split())
        self.assertIn("TLS_CHACHA20_POLY1305_SHA256", offered[0])
        self.assertEqual(offered[1], offered[0])


if __name__ == "__main__":
    unittest.main()
