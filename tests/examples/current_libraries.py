#!/usr/bin/env python3
"""Builds sotto with CMake and conda-forge's current compilers and libraries.
A step of `tools/check toolchains`. Needs micromamba.

  tests/examples/current_libraries.py [--work DIR] [--jobs N] [gcc | clang | libcxx]

gcc: builds and installs everything, unoptimised. It then runs `sotto init`, `sotto demo`, and
examples that use the installation through find_package.
clang: checks the syntax of every source of the library and the programs.
For both, warnings are errors.
libcxx: compiles those sources and the README's daemon with clang, libc++, -fno-rtti and
-fno-exceptions. It does not link them, because conda-forge's libraries need libstdc++.
"""

import argparse
import concurrent.futures
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from typing import Sequence

import conda
from doc_commands import code_blocks  # conda has put tests/support on the path
from embedding import ROOT, Cluster, Failure, join_and_leave, run, write
from out_of_tree import build_with_cmake

PACKAGES = ("gxx", "clangxx", "libboost-devel", "libabseil", "libprotobuf", "openssl", "libsqlite",
            "cli11", "tomlplusplus", "libxcrypt", "libcxx-devel")
# conda-forge lacks these, or builds them only for OpenSSL 3.
DEBIAN_HEADERS = ("kainjow", "ldns", "mariadb", "postgresql")
MONOREPO_FLAGS = ("-stdlib=libc++", "-fno-rtti", "-fno-exceptions")


def warning_flags() -> list[str]:
    """Those of the Bazel build."""
    with open(f"{ROOT}/tools/copts.bzl", encoding="utf-8") as file:
        first_list = file.read().split("]")[0]
    return [*re.findall(r'"(-W[^"]+)"', first_list), "-Wno-subobject-linkage",
            "-Wno-overlength-strings"]


def configure(work: str, check: str, compiler: str, flags: Sequence[str]) -> str:
    """Returns the build directory."""
    # With all of /usr/include in the search path, Debian's C library would hide conda-forge's.
    os.makedirs(f"{work}/debian/include", exist_ok=True)
    for name in DEBIAN_HEADERS:
        if not os.path.exists(f"{work}/debian/include/{name}"):
            os.symlink(f"/usr/include/{name}", f"{work}/debian/include/{name}")
    build = f"{work}/build-{check}"
    # With Debian's library directory in the run path, its libstdc++ would hide conda-forge's.
    ldns = shutil.copy(run("g++", "-print-file-name=libldns.so").strip(), f"{work}/debian")
    run("cmake", "-S", ROOT, "-B", build, f"-DCMAKE_CXX_COMPILER={work}/conda/bin/{compiler}",
        f"-DCMAKE_PREFIX_PATH={work}/conda;{work}/debian", f"-DSOTTO_LDNS_LIBRARY={ldns}",
        f"-DCMAKE_CXX_FLAGS={' '.join(flags)}", "-DSOTTO_CONFIG=fastbuild",
        "-DCMAKE_EXE_LINKER_FLAGS=-Wl,--allow-shlib-undefined",  # Debian's ldns needs its OpenSSL
        "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON")
    return build


def check_gcc(work: str, jobs: int) -> None:
    build, prefix = configure(work, "gcc", "g++", warning_flags()), f"{work}/prefix"
    run("cmake", "--build", build, "--parallel", str(jobs), "--", "--keep-going", limit=5400)
    run("cmake", "--install", build, "--prefix", prefix)
    run(f"{prefix}/bin/sotto-web", "--version")
    with tempfile.TemporaryDirectory(prefix="sotto-current.", dir="/tmp") as folder:
        watcher = build_with_cmake(f"{prefix};{work}/conda", folder,
                                   f"-DCMAKE_CXX_COMPILER={work}/conda/bin/g++")
        run(f"{prefix}/bin/sotto", "init", "edge", "--dir", f"{folder}/node", "--no-start")
        run(f"{prefix}/bin/sotto", "demo", "--once")
        cluster = Cluster(prefix, f"{folder}/cluster")
        try:
            cluster.add("daemon")
            join_and_leave(cluster, "watcher", watcher)
        finally:
            cluster.terminate()


def compiles(unit: dict[str, str], mode: Sequence[str]) -> bool:
    """`unit` is an entry of compile_commands.json. The compiler prints the errors."""
    words = shlex.split(unit["command"])
    done = subprocess.run([*words[:words.index("-o")], *mode,
                           "-Wno-unused-command-line-argument", unit["file"]], check=False,
                          cwd=unit["directory"])
    return done.returncode == 0


def compile_units(build: str, jobs: int, *mode: str) -> None:
    run("cmake", "--build", build, "--target", "sotto_messages", "sotto_page")
    with open(f"{build}/compile_commands.json", encoding="utf-8") as file:
        units = json.load(file)
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        failed = list(pool.map(lambda unit: compiles(unit, mode), units)).count(False)
    if failed:
        raise Failure(f"clang rejects {failed} of {len(units)} units; its errors are above")


def check_clang(work: str, jobs: int) -> None:
    compile_units(configure(work, "clang", "clang++", warning_flags()), jobs, "-fsyntax-only")


def check_libcxx(work: str, jobs: int) -> None:
    build = configure(work, "libcxx", "clang++", MONOREPO_FLAGS)
    clang = (f"{work}/conda/bin/clang++", "-std=c++20", *MONOREPO_FLAGS, f"-I{ROOT}/gossip/include",
             "-isystem", f"{work}/conda/include")
    daemon, = code_blocks("README.md", "cpp")
    write(f"{build}/app.cc", daemon)
    run(*clang, "-c", f"{build}/app.cc", "-o", f"{build}/app.o")
    run(*clang, f"-iquote{ROOT}", f"{ROOT}/tests/examples/sink_mark_check.cc",
        f"-Wl,-rpath,{work}/conda/lib", "-o", f"{build}/sink_mark_check")
    run(f"{build}/sink_mark_check")
    compile_units(build, jobs, "-c", "-o", os.devnull)


CHECKS = {"gcc": check_gcc, "clang": check_clang, "libcxx": check_libcxx}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", metavar="DIR", help="keep the packages and the build here")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="N")
    parser.add_argument("compiler", nargs="?", choices=list(CHECKS), help="default: all")
    args = parser.parse_args()
    try:
        with tempfile.TemporaryDirectory(prefix="sotto-current.", dir="/var/tmp") as temporary:
            work = os.path.abspath(args.work or temporary)
            conda.install(f"{work}/conda", *PACKAGES, "openssl>=4", "gtest")
            print(conda.versions(f"{work}/conda", *PACKAGES), flush=True)
            for name in [args.compiler] if args.compiler else CHECKS:
                CHECKS[name](work, args.jobs)
                print(f"{name}: passed", flush=True)
    except (AssertionError, subprocess.TimeoutExpired, OSError, LookupError, ValueError) as error:
        print(f"current libraries: {type(error).__name__}: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
