"""Builds and lists package contents with Bazel, for tools/install and tools/package/deb."""

import os
import shlex
import shutil
import subprocess
import sys
from typing import Iterable

from package import contents, prefix, stamp

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

# (installed path, Bazel target, path in Bazel's output)
PROGRAMS = (("bin/sottod", "//cmd/sottod", "cmd/sottod/sottod"),
            ("bin/sotto", "//cmd/sotto", "cmd/sotto/sotto"))
LIBRARY_TARGETS = tuple(library.bazel for library in contents.LIBRARIES)


def bazel(verb: str, *rest: str) -> list[str]:
    # Packaging needs Debian's version, also from Bazelisk. Debian's launcher rejects the variable.
    if (found := shutil.which("bazel")) and os.path.realpath(found) != "/usr/bin/bazel":
        os.environ.setdefault("USE_BAZEL_VERSION", "4.2.3")
    startup = shlex.split(os.environ.get("SOTTO_BAZEL_STARTUP", ""))
    if not startup and not os.access(os.environ.get("HOME", "/nonexistent"), os.W_OK):
        folder = os.environ.get("TMPDIR", "/tmp")
        startup = [f"--output_user_root={folder}/sotto-bazel-{os.getuid()}"]
    return ["bazel", *startup, verb, *rest]


def build(config: str, targets: Iterable[str], more_flags: Iterable[str] = ()) -> str:
    """Builds the targets and returns the output directory."""
    # Without --force_pic, an optimised build compiles the programs and the archive separately.
    flags = ["--config=gcc"] if config == "fastbuild" else [f"--config={config}", "--force_pic"]
    flags += [*stamp.bazel_flags(ROOT), *more_flags]
    quiet = ["--noshow_loading_progress", "--ui_event_filters=-info,-debug", "--show_result=0"]
    if not sys.stderr.isatty():
        quiet += ["--color=no", "--curses=no", "--show_progress_rate_limit=60"]
    done = subprocess.run(bazel("build", *flags, *quiet, *targets), cwd=ROOT, check=False,
                          stdin=subprocess.DEVNULL)
    if done.returncode != 0:
        raise prefix.PrefixError("INSTALL_BUILD_FAILED", f"bazel exited with {done.returncode}",
                                 "see its messages above; nothing was installed")
    told = subprocess.run(bazel("info", *flags, "bazel-bin"), cwd=ROOT, check=True, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL)
    return told.stdout.strip()


def read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def link_flags(bin_folder: str) -> list[str]:
    """Returns the flags that all of our archives need, without duplicates."""
    found: list[str] = []
    for library in contents.LIBRARIES:
        links = read(archive(bin_folder, library) + ".links").decode().split()
        links = [flag for flag in links if flag not in library.links]
        contents.check_links(links)
        found += [flag for flag in links if flag not in found]
    return found


def archive(bin_folder: str, library: contents.Library) -> str:
    """Returns the path of the built archive, without its extension."""
    return os.path.join(bin_folder, library.bazel[2:].replace(":", "/lib"))


def entries_of_library(bin_folder: str) -> list[prefix.Entry]:
    """Returns the headers, archives and build tool files, in the order they are reported."""
    found = {place: prefix.Entry(place, text.encode())
             for place, text in contents.header_files(ROOT).items()}
    for library in contents.LIBRARIES:
        place = f"lib/lib{library.name}.a"
        found[place] = prefix.Entry(place, read(archive(bin_folder, library) + ".a"))
    files = contents.package_files(contents.LIBRARIES, contents.version(ROOT),
                                   link_flags(bin_folder))
    files.update(contents.bazel_rules(ROOT))
    for place, text in files.items():
        found[place] = prefix.Entry(place, text.encode())
    return list(found.values())


def monitoring_entries() -> list[prefix.Entry]:
    """Returns the alert rules and the dashboard, which an embedded node needs too."""
    folder = os.path.join(ROOT, "cmd/sottod/monitoring")
    return [prefix.Entry(f"share/sotto/monitoring/{name}", read(os.path.join(folder, name)))
            for name in sorted(os.listdir(folder))]


def program_entries(bin_folder: str) -> list[prefix.Entry]:
    return [prefix.Entry(place, read(os.path.join(bin_folder, built)), 0o755)
            for place, _, built in PROGRAMS]
