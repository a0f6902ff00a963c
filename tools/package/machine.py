"""A machine that programs are built for: this one, or another architecture.

Another architecture needs clang, qemu-user and micromamba. Debian's libraries and conda-forge's C++
library for it are unpacked in ~/.cache/sotto/release, so this machine's packages stay as they are.
Packages of Debian 13 are unpacked there too. Deleting that directory is always safe.
"""

import glob
import hashlib
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import urllib.parse
from pathlib import Path
from typing import Iterable, NamedTuple

from package.prefix import PrefixError

PROCESSORS = {"amd64": "x86_64", "arm64": "aarch64"}

# The label of each repository, its suite for Debian 13, and its default address.
_DEBIAN_13_SUITES = (("Debian", "trixie", "http://deb.debian.org/debian"),
                     ("Debian-Security", "trixie-security",
                      "http://deb.debian.org/debian-security"))
_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"

_TOOLS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
_CONDA_PLATFORMS = {"amd64": "linux-64", "arm64": "linux-aarch64"}

# Neither Debian nor conda-forge has a cross compiler of GCC 16, so clang uses that GCC's library.
# -fsigned-char: `char` is unsigned on arm64, and the tests run where it is signed.
# -grecord-command-line: elf.py checks the hardening flags there.
# -Wno-error: warnings differ by architecture. The native build enforces them.
_CROSS_COMPILER = """\
#!/bin/sh
exec /usr/lib/llvm-22/bin/clang --target={triplet} --sysroot={root} \\
  --gcc-install-dir={root}/{gcc} -ffile-prefix-map={root}= -fsigned-char -grecord-command-line \\
  "$@" -fuse-ld=lld -Wno-error -Wno-deprecated-declarations -Wno-unused-command-line-argument
"""


def output(*command: str, cwd: str | None = None) -> str:
    """The standard output of a command. Raises PrefixError if it fails."""
    done = subprocess.run(command, cwd=cwd, check=False, text=True, stdin=subprocess.DEVNULL,
                          capture_output=True, env={**os.environ, "LC_ALL": "C"})
    if done.returncode != 0:
        raise PrefixError("PACKAGE_FAILED", f"{shlex.join(command)} exited with "
                          f"{done.returncode}:\n{done.stderr[-2000:].strip()}",
                          "fix the cause and run the command again")
    return done.stdout.strip()


def cache_directory() -> str:
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    path = os.path.join(cache, "sotto", "release")
    try:
        os.makedirs(path, exist_ok=True)
    except OSError:  # a container without a writable home
        path = os.path.join(tempfile.gettempdir(), f"sotto-release-{os.getuid()}")
        os.makedirs(path, 0o700, exist_ok=True)
        if os.lstat(path).st_uid != os.getuid():
            raise
    return path


def publish(partial: str, path: str) -> None:
    """Moves a finished directory into the cache, unless a concurrent run was faster."""
    os.chmod(partial, 0o755)
    try:
        os.rename(partial, path)
    except OSError:
        if not os.path.isdir(path):
            raise
        shutil.rmtree(partial)


class Machine(NamedTuple):
    architecture: str  # Debian's name
    root: str = ""  # the sysroot; empty for this machine
    overlay: str = ""  # unpacked packages of Debian 13, which take precedence when linking

    @property
    def triplet(self) -> str:
        return f"{PROCESSORS[self.architecture]}-linux-gnu"

    @property
    def compiler(self) -> str:
        return f"{self.root}/clang" if self.root else native_compiler()

    @property
    def static_flags(self) -> list[str]:
        """Link options with which a program needs no file of the native GCC at run time."""
        return [] if self.root else [f"@{os.path.dirname(self.compiler)}/static.flags"]

    @property
    def emulator(self) -> list[str]:
        """Precedes a command that runs one of this machine's programs."""
        return [f"qemu-{PROCESSORS[self.architecture]}", "-L", self.root] if self.root else []

    def tool(self, name: str) -> str:
        """A program of binutils."""
        return f"{self.triplet}-{name}" if self.root else name

    def bazel_flags(self) -> list[str]:
        flags = [f"--repo_env=CC={self.compiler}"]
        if not self.root:
            return flags
        # The output directory is separate, so the objects for this machine stay.
        return [*flags, f"--platform_suffix={self.architecture}", "--symlink_prefix=/"]

    def is_from_debian_13(self, package: str) -> bool:
        return package in _unpacked_packages(self.overlay)

    def _field_of(self, package: str, field: str) -> str:
        """A package that was not unpacked comes from this machine."""
        for directory in (self.overlay, self.root):
            if fields := _unpacked_packages(directory).get(package):
                return fields[field]
        return output("dpkg-query", "--show", f"--showformat=${{{field}}}\n", package).split()[0]

    def version_of(self, package: str) -> str:
        return self._field_of(package, "Version")

    def source_of(self, package: str) -> str:
        return self._field_of(package, "source:Package")


def _unpacked_packages(directory: str) -> dict[str, dict[str, str]]:
    if not directory:
        return {}
    with open(f"{directory}/packages.json", encoding="utf-8") as file:
        return dict(json.load(file))


def native_compiler() -> str:
    return output(f"{_TOOLS}/compiler") + "/gcc"


def gcc_version() -> str:
    """The version of the native compiler, and of the C++ library on each architecture."""
    return output(native_compiler(), "-dumpfullversion")


def native() -> Machine:
    return Machine(output("dpkg", "--print-architecture"))


def is_debian_12() -> bool:
    """Only programs that are built on Debian 12 work with glibc 2.34."""
    try:
        with open("/etc/debian_version", encoding="utf-8") as file:
            return file.read().startswith("12.")
    except FileNotFoundError:
        return False


def _debian_13_sources() -> str:
    """A sources.list that uses this machine's mirrors. A mirror holds every current release."""
    targets = output("apt-get", "indextargets", "--format", "$(LABEL)|$(REPO_URI)",
                     "Created-By: Packages")
    mirrors = dict(line.rsplit("|", 1) for line in targets.splitlines())
    return "".join(f"deb [signed-by={_KEYRING}] {mirrors.get(label, default)} {suite} main\n"
                   for label, suite, default in _DEBIAN_13_SUITES)


def _updated_apt(architecture: str, is_debian_13: bool = False) -> tuple[list[str], str]:
    """An apt-get command with private, current package lists, and its directory."""
    state = f"{cache_directory()}/apt-{architecture}{'-debian13' if is_debian_13 else ''}"
    os.makedirs(f"{state}/lists/partial", exist_ok=True)
    apt = ["apt-get", "-qq"]
    for option in (f"APT::Architecture={architecture}", f"APT::Architectures={architecture}",
                   f"Dir::State={state}", "Dir::State::status=/dev/null", f"Dir::Cache={state}",
                   "Acquire::Retries=3", "Acquire::Languages=none"):
        apt += ["-o", option]
    if is_debian_13:
        with open(f"{state}/sources.list", "w", encoding="utf-8") as file:
            file.write(_debian_13_sources())
        # This machine's pins are meant for its own release.
        for option in (f"Dir::Etc::SourceList={state}/sources.list", "APT::Default-Release=",
                       "Dir::Etc::SourceParts=/dev/null", "Dir::Etc::Preferences=/dev/null",
                       "Dir::Etc::PreferencesParts=/dev/null"):
            apt += ["-o", option]
    output(*apt, "update", "--error-on=any")
    return apt, state


def offered_versions(packages: Iterable[str]) -> dict[str, str]:
    """The version of each package that this machine's apt sources offer now."""
    apt, state = _updated_apt(native().architecture)
    lines = output(*apt, "download", "--print-uris", *packages, cwd=state).splitlines()
    files = (line.split()[1].split("_") for line in lines)  # NAME_VERSION_ARCHITECTURE.deb
    return {name: urllib.parse.unquote(version) for name, version, _ in files}


def cross(architecture: str, packages: Iterable[str]) -> Machine:
    """A machine whose sysroot has the current versions of `packages`, without dependencies."""
    return Machine(architecture, _download(architecture, packages, is_debian_13=False))


def with_debian_13(machine: Machine, packages: Iterable[str]) -> Machine:
    """The same machine with Debian 13's current versions of `packages`, without dependencies."""
    return machine._replace(overlay=_download(machine.architecture, packages, is_debian_13=True))


def _download(architecture: str, packages: Iterable[str], is_debian_13: bool) -> str:
    """Returns a directory in the cache with the unpacked packages."""
    apt, state = _updated_apt(architecture, is_debian_13)
    download = [*apt, "download", *packages]
    # Each line has a URL, a file name, a size and a checksum. A new version gives a new path, and
    # Bazel then builds again.
    files = sorted(line.split(maxsplit=1)[1]
                   for line in output(*download, "--print-uris", cwd=state).splitlines())
    digest = hashlib.sha256(repr((files, _CROSS_COMPILER, gcc_version())).encode()).hexdigest()[:12]
    directory = f"{cache_directory()}/debian{13 if is_debian_13 else 12}-{architecture}-{digest}"
    if not os.path.isdir(directory):
        with tempfile.TemporaryDirectory(dir=cache_directory()) as work:
            output(*download, cwd=work)
            unpack(glob.glob(f"{glob.escape(work)}/*.deb"), f"{work}/tree")
            if not is_debian_13:
                _make_links_relative(f"{work}/tree")
                _add_cross_compiler(f"{work}/tree", Machine(architecture, directory))
            publish(f"{work}/tree", directory)
    return directory


def unpack(files: Iterable[str], directory: str) -> None:
    """Extracts Debian packages, and records their versions and source packages."""
    packages = {}
    for path in files:
        output("dpkg-deb", "--extract", path, directory)
        name, version, source = output(
            "dpkg-deb", "--showformat=${Package} ${Version} ${source:Package}", "--show",
            path).split()
        packages[name] = {"Version": version, "source:Package": source}
    with open(f"{directory}/packages.json", "w", encoding="utf-8") as file:
        json.dump(packages, file)


def _make_links_relative(tree: str) -> None:
    """An absolute link would lead the linker out of the sysroot."""
    for path in Path(tree).rglob("*.so"):
        if path.is_symlink() and (target := path.readlink()).is_absolute():
            path.unlink()
            path.symlink_to(os.path.relpath(f"{tree}{target}", path.parent))


def _add_cross_compiler(tree: str, machine: Machine) -> None:
    """Adds GCC's headers and libraries, and the command `clang` that uses them."""
    if not shutil.which("micromamba"):
        raise PrefixError("PACKAGE_FAILED", f"the C++ library for {machine.architecture} comes "
                          "from conda-forge, but micromamba is not installed",
                          "install micromamba, or select only this machine's --arch")
    platform = _CONDA_PLATFORMS[machine.architecture]
    output("micromamba", "create", "--yes", "--quiet", "--prefix", f"{tree}/conda",
           "--override-channels", "--channel", "conda-forge",
           *(f"{name}-devel_{platform}={gcc_version()}" for name in ("libgcc", "libstdcxx")))
    installation, = Path(tree).glob("conda/lib/gcc/*/*")
    script = Path(tree, "clang")
    script.write_text(_CROSS_COMPILER.format(triplet=machine.triplet,
                                             root=shlex.quote(machine.root),
                                             gcc=installation.relative_to(tree)), "utf-8")
    script.chmod(0o755)
