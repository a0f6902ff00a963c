"""The third-party code inside the portable programs: its link flags, versions and notices.

Static linking changes only link flags, so the objects of an ordinary build are reused. The linker
searches a directory first that holds nothing but archives. A release links Debian 13's OpenSSL 3.5,
which is binary compatible with code that was compiled against the headers of 3.0.
"""

import glob
import hashlib
import json
import os
import re
import subprocess
import tempfile
import urllib.parse
from typing import Iterable, NamedTuple

from package.machine import (Machine, cache_directory, gcc_version, offered_versions, output,
                             publish, with_debian_13)
from package.prefix import PrefixError

_HERE = os.path.dirname(os.path.abspath(__file__))
_RUNTIME = os.path.join(_HERE, "portable_runtime.cc")
_LICENCE_TEXTS = "/usr/share/common-licenses"


class Component(NamedTuple):
    name: str
    package: str  # of Debian
    archives: tuple[str, ...] = ()  # patterns of lib*.a; none for a header-only library
    licence: str = ""  # quote only this licence from a very long copyright file
    licence_text: str = ""  # a file in _LICENCE_TEXTS that the copyright file fails to name


LIBRARIES = (
    Component("Abseil", "libabsl-dev", ("absl_*",)),
    Component("Boost", "libboost1.81-dev", licence="BSL-1.0"),
    Component("Boost.JSON", "libboost-json1.81-dev", ("boost_json",), licence="BSL-1.0"),
    Component("CLI11", "libcli11-dev"),
    Component("ldns", "libldns-dev", ("ldns",)),
    Component("libxcrypt", "libcrypt-dev", ("crypt",), licence_text="LGPL-2.1"),
    Component("Mustache", "libkainjow-mustache-dev"),
    Component("OpenSSL", "libssl-dev", ("ssl", "crypto")),
    Component("Protocol Buffers", "libprotobuf-dev", ("protobuf",)),
    Component("SQLite", "libsqlite3-dev", ("sqlite3",)),
    Component("toml++", "libtomlplusplus-dev"),
)
_ONLY_IN_IMAGE = (Component("glibc", "libc6"), Component("libgcc", "libgcc-s1"),
                  Component("libmnl", "libmnl0"))
IN_IMAGE = (*LIBRARIES, *_ONLY_IN_IMAGE)
# Debian 13's libcrypto.a refers to these. Debian 12's does not.
_OPENSSL_NEEDS = (Component("zlib", "zlib1g-dev", ("z",)),
                  Component("Zstandard", "libzstd-dev", ("zstd",)))

# Of the database clients, only headers are used. libc-bin has the image's locale.
SYSROOT_PACKAGES = (*(library.package for library in LIBRARIES), "libpq-dev", "libmariadb-dev",
                    "libmnl0", "libc6", "libc6-dev", "linux-libc-dev", "libc-bin", "libgcc-s1")

# This library comes with the compiler, so it is no Debian package.
_LIBSTDCXX_NOTICE = """\
Copyright (C) Free Software Foundation, Inc.
The licence is the GNU General Public License, version 3 (/usr/share/common-licenses/GPL-3), with
the GCC Runtime Library Exception 3.1 (https://www.gnu.org/licenses/gcc-exception-3.1.html).
The source is part of GCC, at https://gcc.gnu.org/.
"""


def for_release(machine: Machine) -> Machine:
    """Downloads Debian 13's OpenSSL. Without this step, programs get Debian 12's."""
    return with_debian_13(machine, ["libssl-dev", *(one.package for one in _OPENSSL_NEEDS)])


def _with_dependencies(machine: Machine, components: Iterable[Component]) -> list[Component]:
    return [*components, *(_OPENSSL_NEEDS if machine.overlay else ())]


def _debian_release(machine: Machine, component: Component) -> str:
    return "13" if machine.is_from_debian_13(component.package) else "12"


def _archives(machine: Machine) -> list[str]:
    found = [os.path.realpath(output(machine.compiler, "-print-file-name=libstdc++.a"))]
    for library in _with_dependencies(machine, LIBRARIES):
        root = machine.overlay if machine.is_from_debian_13(library.package) else machine.root
        directory = glob.escape(f"{root}/usr/lib/{machine.triplet}")
        for pattern in library.archives:
            if not (paths := glob.glob(f"{directory}/lib{pattern}.a")):
                raise PrefixError("PACKAGE_NO_ARCHIVE", f"lib{pattern}.a is not in {directory}",
                                  f"apt install {library.package}")
            found += sorted(paths)
    return found


def link_options(machine: Machine) -> list[str]:
    """Compiler options that follow a program's own objects and libraries."""
    archives = _archives(machine)
    # Bazel does not track these files. The digest in the path makes it link again after an update.
    digest = hashlib.sha256()
    for path in (*archives, _RUNTIME, __file__):
        with open(path, "rb") as file:
            digest.update(hashlib.file_digest(file, "sha256").digest())
    versions = "".join(f"{one.name} {machine.version_of(one.package)}\n"
                       for one in _with_dependencies(machine, LIBRARIES))
    versions += f"libstdc++ {gcc_version()}\n"
    digest.update((machine.root + machine.overlay + versions).encode())
    directory = f"{cache_directory()}/link-{machine.architecture}-{digest.hexdigest()[:12]}"
    if not os.path.isdir(directory):
        partial = tempfile.mkdtemp(dir=cache_directory())
        for path in archives:
            os.symlink(path, f"{partial}/{os.path.basename(path)}")
        output(machine.compiler, "-std=c++23", "-O2", "-fPIC", "-fvisibility=hidden", "-c",
               f"-DSOTTO_BUNDLED={json.dumps(versions)}", _RUNTIME, "-o", f"{partial}/runtime.o")
        with open(f"{partial}/exports", "w", encoding="ascii") as script:
            script.write("{ local: *; };\n")
        # Archives use each other, so the linker gets all of them once more, as a group.
        with open(f"{partial}/archives", "w", encoding="utf-8") as script:
            script.write("GROUP(" + " ".join(f'"{path}"' for path in archives) + ")\n")
        publish(partial, directory)
    return [f"-L{directory}", f"{directory}/runtime.o", f"{directory}/archives", "-lm",
            f"-Wl,--version-script={directory}/exports", "-Wl,--gc-sections",
            *machine.static_flags]


def bazel_flags(machine: Machine) -> list[str]:
    # Debian's .pc files come first, so that a library in another prefix cannot replace an archive.
    debian = f"/usr/lib/{output('gcc', '-print-multiarch')}/pkgconfig:/usr/share/pkgconfig"
    return [*machine.bazel_flags(), f"--repo_env=PKG_CONFIG_PATH={debian}",
            *(f"--linkopt={option}" for option in link_options(machine))]


def _copyright(machine: Machine, component: Component) -> str:
    root = machine.overlay if machine.is_from_debian_13(component.package) else ""
    with open(f"{root}/usr/share/doc/{component.package}/copyright", encoding="utf-8") as file:
        text = file.read()
    if component.licence_text:
        text += f"\nSee {_LICENCE_TEXTS}/{component.licence_text} below.\n"
    if not component.licence:
        return text
    paragraph, = (part for part in text.split("\n\n")
                  if part.startswith(f"License: {component.licence}\n"))
    return paragraph


def _title(machine: Machine, component: Component) -> str:
    return (f"{component.name} (Debian {_debian_release(machine, component)} package "
            f"{component.package} {machine.version_of(component.package)})")


def check_current(machines: Iterable[Machine]) -> None:
    """Raises PrefixError if Debian has a newer version of a bundled library."""
    # Sysroots and overlays are downloaded for each release, so only installed packages can be old.
    used = {one.package: machine.version_of(one.package) for machine in machines
            for one in IN_IMAGE if not machine.root and not machine.is_from_debian_13(one.package)}
    if not used:
        return
    outdated = {name: version for name, version in sorted(offered_versions(used).items())
                if subprocess.run(["dpkg", "--compare-versions", used[name], "lt", version],
                                  check=False).returncode == 0}
    if outdated:
        raise PrefixError(
            "PACKAGE_OUTDATED", "Debian has newer versions of bundled libraries: " + ", ".join(
                f"{name} {version} (installed: {used[name]})"
                for name, version in outdated.items()),
            f"apt update && apt install {' '.join(outdated)}; or pass --allow-outdated")


def _source_properties(name: str, version: str) -> list[dict[str, str]]:
    """Trivy ignores the purl's source package, and reads these instead."""
    epoch, _, version = re.sub(r"\+b\d+$", "", version).rpartition(":")
    upstream, _, revision = version.rpartition("-") if "-" in version else (version, "", "")
    values = {"SrcName": name, "SrcEpoch": epoch, "SrcVersion": upstream, "SrcRelease": revision}
    return [{"name": f"aquasecurity:trivy:{key}", "value": value}
            for key, value in values.items() if value]


def sboms(machine: Machine, release: str) -> dict[str, bytes]:
    """CycloneDX documents by file extension. Trivy takes only one distribution from a document."""
    documents = {"cdx.json": sbom(machine, release)}
    if machine.overlay:
        documents["debian13.cdx.json"] = sbom(machine, release, "13")
    return documents


def _compiler(machine: Machine) -> dict[str, str]:
    """The compiler of sotto's own code. Debian has compiled the bundled archives."""
    description = output(machine.compiler, "--version").splitlines()[0]
    return {"type": "application", "name": "clang" if machine.root else "gcc",
            "version": re.findall(r"\d+\.\d+\.\d+", description)[0], "description": description}


def sbom(machine: Machine, release: str, debian: str = "12") -> bytes:
    """Scanners find Debian's advisories by the source package."""
    components: list[dict[str, object]] = [
        {"type": "operating-system", "name": "debian", "version": debian}]
    for one in _with_dependencies(machine, IN_IMAGE):
        if _debian_release(machine, one) != debian:
            continue
        package = one.package
        version = machine.version_of(package)
        source = machine.source_of(one.package)
        query = urllib.parse.urlencode(
            {"arch": machine.architecture, "distro": f"debian-{debian}", "upstream": source})
        components.append({
            "type": "library", "name": package, "version": version,
            "description": f"{one.name} (only in the image)" if one in _ONLY_IN_IMAGE else one.name,
            "properties": _source_properties(source, version),
            "purl": f"pkg:deb/debian/{urllib.parse.quote(package)}@{urllib.parse.quote(version)}"
                    f"?{query}"})
    if debian == "12":
        version = gcc_version()
        components.append({"type": "library", "name": "libstdc++", "version": version,
                           "description": "libstdc++", "purl": f"pkg:generic/gcc@{version}",
                           "cpe": f"cpe:2.3:a:gnu:gcc:{version}:*:*:*:*:*:*:*"})
    return json.dumps({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"component": {"type": "application", "name": "sotto", "version": release},
                     "tools": {"components": [_compiler(machine)]}},
        "components": components}, indent=2).encode() + b"\n"


def notices(machine: Machine, components: Iterable[Component]) -> bytes:
    """Each component's version and copyright file, then the licences that these refer to."""
    sections = {_title(machine, one): _copyright(machine, one)
                for one in _with_dependencies(machine, components)}
    sections[f"libstdc++ (GCC {gcc_version()})"] = _LIBSTDCXX_NOTICE
    mentioned = re.findall(rf"{_LICENCE_TEXTS}/([\w.-]*\w)", "\n".join(sections.values()))
    for path in sorted({os.path.realpath(f"{_LICENCE_TEXTS}/{name}") for name in mentioned}):
        if os.path.isfile(path):
            with open(path, encoding="utf-8") as file:
                sections[path] = file.read()
    head = ("sotto contains the following software, unmodified.\n"
            "The source of each Debian package is at https://snapshot.debian.org/.\n"
            "To link sotto with another version, install it and run tools/package/deb in\n"
            "sotto's source.\n")
    rule = "=" * 79
    return (head + "".join(f"\n{rule}\n{title}\n{rule}\n{text.strip()}\n"
                           for title, text in sections.items())).encode()
