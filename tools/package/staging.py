"""Stages the files of the Debian packages and builds them with debhelper, for tools/package/deb.

debhelper's working directory contains `debian/`, copied from tools/package/debian, and
`staged/PACKAGE/`, which has the files of each package in their installed layout.
"""

import glob
import os
import shutil
import subprocess
import time
from email.utils import formatdate

from package import build, bundled, contents, elf, prefix, python_wheel, stamp
from package.machine import Machine, is_debian_12, output

TEMPLATE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "debian")
MANUAL = ("//cmd/manual", "cmd/manual/manual")
WEB = ("//cmd/web:sotto-web", "cmd/web/sotto-web")
TARGETS = (*build.LIBRARY_TARGETS, *(target for _, target, _ in build.PROGRAMS), MANUAL[0], WEB[0])
NOTICES = "THIRD-PARTY-NOTICES"

# The C++ libraries, whose binary interface changes with each upstream version.
_EXACT_VERSIONS = ("libabsl-dev", "libprotobuf-dev")

# (glob pattern in the source tree, destination directory)
TREE = (("*.md", "usr/share/doc/sotto"),
        ("docs/*.md", "usr/share/doc/sotto/docs"),
        ("docs/*.json", "usr/share/doc/sotto/docs"),
        ("docs/reference/*.md", "usr/share/doc/sotto/docs/reference"),
        ("docs/internals/*.md", "usr/share/doc/sotto/docs/internals"),
        ("docs/internals/decisions/*.md", "usr/share/doc/sotto/docs/internals/decisions"),
        ("docs/examples/vip/*", "usr/share/doc/sotto/examples/vip"),
        ("docs/examples/haproxy/*", "usr/share/doc/sotto/examples/haproxy"),
        ("docs/examples/render/*", "usr/share/sotto/render"),
        ("cmd/sottod/monitoring/*", "usr/share/sotto/monitoring"),
        ("cmd/python/sotto_client.py", "usr/lib/python3/dist-packages"))

COMPLETIONS = {"bash": "usr/share/bash-completion/completions/sotto",
               "zsh": "usr/share/zsh/vendor-completions/_sotto",
               "fish": "usr/share/fish/vendor_completions.d/sotto.fish"}


def _told(*command: str, cwd: str | None = None) -> str:
    return subprocess.run(command, cwd=cwd, check=True, text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE).stdout.strip()


def version(root: str) -> str:
    """Returns a version like "0.1.0+git284.20260114093000.1f0c5a2".

    The version increases with each commit. A modified tree has the current time in place of the
    commit's, so that apt installs each new build.
    """
    release = ".".join(map(str, contents.version(root)))
    try:
        if _told("git", "rev-parse", "--is-shallow-repository", cwd=root) == "true":
            raise prefix.PrefixError("PACKAGE_SHALLOW_CLONE", "the version needs the commit "
                                     "count, but this clone is shallow",
                                     "git fetch --unshallow, or give --version")
        count = _told("git", "rev-list", "--count", "HEAD", cwd=root)
        commit = _told("git", "rev-parse", "HEAD", cwd=root)[:7]
        changed = _told("git", "status", "--porcelain", cwd=root)
    except (OSError, subprocess.CalledProcessError) as error:
        raise prefix.PrefixError("PACKAGE_NO_COMMIT", f"git could not identify the commit: {error}",
                                 f"give --version, {release}+1 for instance") from error
    uses_clock = changed and not os.environ.get("SOURCE_DATE_EPOCH")
    seconds = time.time() if uses_clock else stamp.source_time(root)
    built = time.strftime("%Y%m%d%H%M%S", time.gmtime(seconds))
    return f"{release}+git{count}.{built}.{commit}{'.changed' if changed else ''}"


def _maintainer(root: str) -> str:
    """Returns the builder's identity as Debian's tools find it, or else the commit's author."""
    if "DEBFULLNAME" in os.environ and "DEBEMAIL" in os.environ:
        return f"{os.environ['DEBFULLNAME']} <{os.environ['DEBEMAIL']}>"
    try:
        return _told("git", "log", "-1", "--format=%an <%ae>", cwd=root)
    except (OSError, subprocess.CalledProcessError):
        return "the authors of sotto <sotto@localhost.localdomain>"


def _development_packages(flags: list[str]) -> list[str]:
    """Returns the packages with the libraries that a program needs to link our archives."""
    files = [_told("/usr/bin/g++", f"-print-file-name=lib{flag[2:]}.so") for flag in flags
             if flag.startswith("-l") and flag != "-lpthread"]
    owners = _told("dpkg-query", "--search", *(os.path.normpath(path) for path in files))
    return sorted({line.split(":")[0] for line in owners.splitlines()})


def _dependency(package: str) -> str:
    """Pins versions, so that apt refuses libsotto-dev where its archives would not link."""
    if package not in _EXACT_VERSIONS:
        return package
    upstream = _told("dpkg-query", "--show", "--showformat=${source:Upstream-Version}\n", package)
    return "{0} (>= {1}), {0} (<< {1}+)".format(package, upstream.split()[0])


def _write(path: str, data: bytes, mode: int = 0o644) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)
    os.chmod(path, mode)


def stage_tree(place: str) -> None:
    """Copies the files that need no build. The examples go where the manual's links point."""
    for pattern, folder in TREE:
        for path in glob.glob(os.path.join(build.ROOT, pattern)):
            if os.path.isfile(path):
                _write(f"{place}/{folder}/{os.path.basename(path)}", build.read(path))
    for directory, _, names in os.walk(os.path.join(build.ROOT, "docs/examples")):
        for name in names:
            path = os.path.relpath(f"{directory}/{name}", build.ROOT)
            if path != "docs/examples/BUILD.bazel" and not path.endswith(".pyc"):
                _write(f"{place}/usr/share/doc/sotto/{path}", build.read(f"{directory}/{name}"))


def _stage_tool(place: str, built: str, machine: Machine) -> None:
    for entry in (*build.program_entries(built), python_wheel.entry(build.ROOT)):
        _write(f"{place}/usr/{entry.path}", entry.data, entry.mode)
    stage_tree(place)
    for shell, path in COMPLETIONS.items():
        script = output(*machine.emulator, f"{place}/usr/bin/sotto", "completion", shell)
        _write(f"{place}/{path}", script.encode())
    manual = place + "/manual"
    os.mkdir(manual)
    output(*machine.emulator, os.path.join(built, MANUAL[1]), manual)
    for name in os.listdir(manual):
        folder = f"man/man{name[-1]}" if name[-1].isdigit() else "doc/sotto/examples"
        _write(f"{place}/usr/share/{folder}/{name}", build.read(f"{manual}/{name}"))
    shutil.rmtree(manual)


def _stage_web(place: str, built: str) -> None:
    _write(f"{place}/usr/bin/sotto-web", build.read(f"{built}/{WEB[1]}"), 0o755)
    _write(f"{place}/usr/share/doc/sotto-web/examples/web.toml",
           build.read(f"{build.ROOT}/cmd/web/web.toml"))
    _write(f"{place}/usr/share/man/man8/sotto-web.8",
           build.read(f"{build.ROOT}/cmd/web/sotto-web.8"))
    # This drop-in makes the node's unit open the read-only socket.
    _write(f"{place}/usr/lib/systemd/system/sottod.service.d/sotto-web.conf",
           build.read(f"{build.ROOT}/cmd/web/sottod-view.conf"))


def _write_debian(folder: str, number: str, maintainer: str, libraries: list[str]) -> None:
    # dpkg lowers later times to the changelog's, but would keep the earlier times of a checkout.
    shutil.copytree(TEMPLATE, folder, copy_function=shutil.copy)
    os.chmod(f"{folder}/rules", 0o755)
    shutil.copy(os.path.join(build.ROOT, "cmd/sottod/sottod.service"),
                f"{folder}/sotto.sottod.service")
    shutil.copy(os.path.join(build.ROOT, "cmd/sotto/render/sotto-render@.service"),
                f"{folder}/sotto@.sotto-render.service")
    shutil.copy(os.path.join(build.ROOT, "cmd/sotto/vip/sotto-vip@.service"),
                f"{folder}/sotto@.sotto-vip.service")
    shutil.copy(os.path.join(build.ROOT, "cmd/web/sotto-web.service"), folder)
    control = build.read(f"{folder}/control").decode()
    control = control.replace("@MAINTAINER@", maintainer)
    control = control.replace("@LIBRARIES@", ", ".join(map(_dependency, libraries)))
    # Boost's development packages conflict with other versions, so they stay optional.
    optional = [flag for library in contents.LIBRARIES for flag in library.links]
    control = control.replace("@OPTIONAL@", ", ".join(_development_packages(optional)))
    if is_debian_12():  # _stage_portable has checked that these suffice
        glibc = ".".join(map(str, elf.GLIBC))
        control = control.replace("${shlibs:Depends}", f"libc6 (>= {glibc}), libgcc-s1")
    _write(f"{folder}/control", control.encode())
    _write(f"{folder}/changelog", f"""\
sotto ({number}) stable; urgency=medium

  * See CHANGELOG.md in this directory.

 -- {maintainer}  {formatdate(stamp.source_time(build.ROOT))}
""".encode())


def _stage_portable(staged: str, machine: Machine) -> None:
    """Checks the statically linked programs, and adds the notices that they require."""
    for program in glob.glob(f"{glob.escape(staged)}/*/usr/bin/*"):
        elf.check_portable(program, machine.architecture)
    _write(f"{staged}/sotto/usr/share/doc/sotto/{NOTICES}",
           bundled.notices(machine, bundled.LIBRARIES))


def build_all(config: str, machine: Machine) -> str:
    """Builds what the packages hold, and returns Bazel's output directory."""
    if is_debian_12():
        flags = bundled.bazel_flags(machine)
    else:
        flags = [*machine.bazel_flags(), *(f"--linkopt={flag}" for flag in machine.static_flags)]
    # Unoptimised packages fold identical code too.
    return build.build(config, TARGETS, ["--define=sotto_icf=1", *flags])


def stage(folder: str, built: str, number: str, machine: Machine) -> None:
    """Fills `folder` from what Bazel has put into `built`."""
    _stage_tool(f"{folder}/staged/sotto", built, machine)
    _stage_web(f"{folder}/staged/sotto-web", built)
    if is_debian_12():
        _stage_portable(f"{folder}/staged", machine)
    for entry in build.entries_of_library(built):
        _write(f"{folder}/staged/libsotto-dev/usr/{entry.path}", entry.data, entry.mode)
    _write_debian(f"{folder}/debian", number, _maintainer(build.ROOT),
                  _development_packages(build.link_flags(built)))


def pack(folder: str, machine: Machine) -> None:
    """Builds the packages in the parent directory of `folder`."""
    cross = [f"--host-arch={machine.architecture}", "--no-check-builddeps"] if machine.root else []
    done = subprocess.run(["dpkg-buildpackage", "--build=binary", "--no-sign", "--no-pre-clean",
                           *cross],
                          cwd=folder, check=False, text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode != 0:
        lines = "\n".join(done.stdout.splitlines()[-30:])
        raise prefix.PrefixError("PACKAGE_FAILED", f"dpkg-buildpackage says:\n{lines}",
                                 "see above; nothing was packed")
