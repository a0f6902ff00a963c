#!/usr/bin/env python3
"""Builds docs/examples/daemon with a team's own libraries, as docs/library-build.md says.
A step of tools/check --all. Needs micromamba.

  tests/examples/own_libraries.py [--work DIR] [bazel | cmake]

The libraries are conda-forge's, and the build must use no system copy of them. The example's test
then runs. The daemon joins a sottod of the previous release, and the CLI rotates the key through
it. SOTTO_PREVIOUS names a directory with that release's programs. Without it, they are built.
"""

import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import conda
import offline_modules
import registry_modules
import team_code
from embedding import (ROOT, Bazel, Failure, copy_example_daemon, expect_tests_pass, from_the_page,
                       make_repository, run, write)
from local_cluster import Cluster, Programs, temporary_directory
from previous_programs import previous_programs
from waiting import wait_for

PACKAGES = ("libabseil", "libboost-devel", "libprotobuf", "libsqlite", "openssl")
CMAKE_PACKAGES = ("absl", "Boost", "OpenSSL", "Protobuf", "SQLite3")
SYSTEM_HEADER = r"(?<!\S)/usr/\S*/(?:absl/|boost/|google/protobuf/|openssl/|sqlite3\.h)\S*"
LIBRARY = r"(?:absl_\w+|boost_\w+|crypto|protobuf|sqlite3|ssl)\b"


def write_project(folder: str, **places: str) -> None:
    copy_example_daemon(folder, **places)
    for path, text in team_code.FILES.items():
        write(f"{folder}/{path}", text)


def bazel_workspace(work: str) -> Bazel:
    folder = f"{work}/bazel"
    for path in (folder, f"{work}/sotto", f"{work}/registry"):
        shutil.rmtree(path, ignore_errors=True)
    url, commit = make_repository(f"{work}/sotto")
    write_project(folder, url=url, commit=commit)
    module, build = pathlib.Path(folder, "MODULE.bazel"), pathlib.Path(folder, "BUILD.bazel")
    module.write_text(module.read_text() + from_the_page("python", '"abseil-cpp"'))
    build.write_text(build.read_text().replace('"@sotto//:server"', '":team", "@sotto//:server"')
                     + team_code.BAZEL)
    write(f"{folder}/third_party/BUILD.bazel", from_the_page("python", "sotto_abseil("))

    bazel = offline_modules.bazel_7(folder)
    bazel.set(registry_modules.write_modules(f"{work}/registry", f"{work}/libraries").overrides())
    bazel.set(from_the_page("", "--host_cxxopt") + from_the_page("", "tools/deps:absl"))
    # pkg-config finds no system library. A cached object would come without its list of headers.
    bazel.set("build --repo_env=PKG_CONFIG_LIBDIR=/nonexistent --disk_cache=\n")
    return bazel


def build_with_bazel(work: str) -> str:
    """Returns the output directory."""
    with bazel_workspace(work) as bazel:
        commands = bazel("aquery", "--noinclude_artifacts", "deps(:all + @sotto//cmd/sotto)")
        if found := re.findall(rf"\s-l{LIBRARY}|/usr/bin/protoc", commands):
            raise Failure(f"the build commands use the system's {sorted(set(found))}")
        return os.path.dirname(bazel.build("all"))


def configure_cmake(work: str) -> str:
    folder, build = f"{work}/cmake", f"{work}/cmake.build"
    write_project(folder)
    write(f"{folder}/CMakeLists.txt",
          "cmake_minimum_required(VERSION 4.4)\nproject(team CXX)\nset(CMAKE_CXX_STANDARD 20)\n"
          + from_the_page("cmake", "BOOST_ASIO") + team_code.CMAKE_LIBRARIES
          + from_the_page("cmake", "SOTTO_PARENT_TARGETS")
          + f'set(SOTTO_SERVER ON)\nadd_subdirectory("{ROOT}" sotto)\n' + team_code.CMAKE_TARGETS)
    # Ninja would delete the lists of headers.
    run("cmake", "-S", folder, "-B", build, "-G", "Unix Makefiles", f"-DCONDA={work}/libraries",
        "-DSOTTO_CONFIG=fastbuild",
        *(f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON" for name in CMAKE_PACKAGES))
    return build


def build_with_cmake(work: str) -> str:
    """Returns the output directory."""
    build = configure_cmake(work)
    run("cmake", "--build", build, "--parallel", str(os.cpu_count()), limit=3600)
    return build


def expect_no_system_copy(built: str, prefix: str) -> None:
    """Reads the compiler's list of headers for each object, and asks the dynamic linker."""
    lists = {path: path.read_text() for path in pathlib.Path(built).rglob("*.d")}
    if not any("gossip/server/server_core.h" in text and "/usr/include/" in text
               for text in lists.values()):
        raise Failure(f"{built} has no complete list of the server's headers")
    for path, text in lists.items():
        if header := re.search(SYSTEM_HEADER, text):
            raise Failure(f"{path} lists {header[0]}")
    for program in ("catalogd", "catalog_test"):
        loaded = re.findall(rf"lib{LIBRARY}\S* => (\S+)", run("ldd", f"{built}/{program}"))
        if not loaded or not all(path.startswith(prefix) for path in loaded):
            raise Failure(f"{program} loads {loaded}")


def join_and_rotate(catalogd: str, released: Programs) -> None:
    with temporary_directory() as folder, Cluster(folder, released) as cluster:
        def key_of(node: str) -> object:
            return cluster.data(node, "status")["key"]["id"]

        cluster.init("released")
        cluster.join("catalog", cluster.invite("released"), start=False)
        os.mkdir(f"{folder}/data")
        cluster.spawn("catalog", [catalogd, cluster.config("catalog"), f"{folder}/data"])
        cluster.wait_for_members()
        if team_code.WORKS not in cluster.log("catalog"):
            raise Failure(f"the team's code did not work:\n{cluster.log_tails()}")
        old_key = key_of("released")
        cluster.run("catalog", "keys", "rotate", "--yes")
        wait_for("both nodes use the new key",
                 lambda: old_key != key_of("released") == key_of("catalog"))
        ask = ("query", "--node", "catalog", "catalog")
        cluster.run("released", *ask, "colour=green")
        if "green" not in (answer := cluster.run("released", *ask, "colour")):
            raise Failure(f"after the rotation, the catalog answers:\n{answer}")
        if code := cluster.stop("catalog"):
            raise Failure(f"catalogd exited with {code}:\n{cluster.log_tails()}")


WAYS = {"bazel": build_with_bazel, "cmake": build_with_cmake}


def check(work: str, ways: list[str]) -> None:
    conda.install(f"{work}/libraries", *PACKAGES, "openssl=3")
    print(conda.versions(f"{work}/libraries", *PACKAGES), flush=True)
    released = previous_programs()
    for way in ways:
        built = WAYS[way](work)
        expect_no_system_copy(built, f"{work}/libraries")
        expect_tests_pass(f"{built}/catalog_test")
        join_and_rotate(f"{built}/catalogd", released)
        print(f"{way}: passed", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", metavar="DIR", help="keep the packages and the builds here")
    parser.add_argument("way", nargs="?", choices=list(WAYS), help="default: both")
    args = parser.parse_args()
    try:
        with tempfile.TemporaryDirectory(prefix="sotto-own.", dir="/var/tmp") as temporary:
            check(os.path.abspath(args.work or temporary), [args.way] if args.way else list(WAYS))
    except (AssertionError, subprocess.SubprocessError, OSError, LookupError, ValueError) as error:
        print(f"own libraries: {type(error).__name__}: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
