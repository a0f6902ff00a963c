#!/usr/bin/env python3
"""Builds docs/examples with sotto from a git URL, as docs/library-build.md says, and runs the
watcher and the example daemon's test. The URL is a local repository with the tree as it is now.
It also builds the programs of the released manuals; with CMake, those that need no server.
A step of tools/check --all.

  tests/examples/from_git.py [--keep] [WAY...]    each way takes several minutes

  tutorial  docs/tutorial.md as printed, from the build files to three replicas on PostgreSQL
  bazel     Debian's Bazel and git_repository
  bzlmod    conda-forge's Bazel 7 and git_override; needs micromamba
  cmake     FetchContent in a Debian 13 that has only the library's dependencies, with conda-forge's
            CMake and GCC; needs root and micromamba
"""

import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

import conda
import frozen_builds
import offline_modules
import tutorial
from embedding import (EXAMPLES, NO_DOWNLOADS, ROOT, Bazel, Cluster, copy_example_daemon,
                       expect_tests_pass, from_the_page, join_and_leave, make_repository, run,
                       write)

PROGRAMS = ("agent", "registry", "watcher")

BUILD = f"""
[cc_binary(name = name, srcs = [name + ".cc"], deps = ["@sotto"]) for name in {list(PROGRAMS)}]
"""

# The project's own flags are strict on purpose, and its headers have paths that sotto also uses.
# Neither may break sotto's sources.
CMAKE_START = """\
cmake_minimum_required(VERSION 4.4)
project(embedder CXX)
set(CMAKE_CXX_STANDARD 17)
add_compile_options(-Wall -Werror -Wno-cpp -fno-rtti)
include_directories(.)
add_executable(app watcher.cc)
"""
CMAKE_END = """\
foreach(name agent registry)
  add_executable(${name} ${name}.cc)
  target_link_libraries(${name} sotto::sotto)
endforeach()
find_package(GTest REQUIRED)
add_executable(catalog_test catalog.cc catalog_test.cc)
target_link_libraries(catalog_test sotto::testing GTest::gtest_main)
"""


def build_examples(bazel: Bazel) -> str:
    """Returns the watcher."""
    bazel.set(from_the_page("", "--host_cxxopt"))
    with open(f"{bazel.folder}/BUILD.bazel", "a", encoding="utf-8") as file:
        file.write(BUILD + frozen_builds.bazel_targets(frozen_builds.write_programs(bazel.folder)))
    built = os.path.dirname(bazel.build("all"))
    expect_tests_pass(f"{built}/catalog_test")
    shutil.copy(f"{built}/watcher", f"{bazel.folder}/built")
    return f"{bazel.folder}/built"


def build_with_bazel(folder: str, url: str, commit: str) -> str:
    write(f"{folder}/WORKSPACE", from_the_page("python", "git_repository(", url=url, commit=commit))
    with Bazel(folder) as bazel:
        return build_examples(bazel)


def build_with_bzlmod(folder: str, url: str, commit: str) -> str:
    write(f"{folder}/MODULE.bazel", 'bazel_dep(name = "rules_cc")\n'
          + from_the_page("python", '"sotto")\ngit_override(', url=url, commit=commit))
    with offline_modules.bazel_7(folder) as bazel:
        return build_examples(bazel)


def build_with_cmake(folder: str, url: str, commit: str) -> str:
    """Returns a script that runs the watcher in Debian 13, on this machine's loopback."""
    frozen = frozen_builds.write_programs(folder, has_server=False)
    write(f"{folder}/CMakeLists.txt",
          CMAKE_START + from_the_page("cmake", "FetchContent", url=url, commit=commit) + CMAKE_END
          + frozen_builds.cmake_targets(frozen))
    work = os.path.dirname(folder)
    debian = [f"{ROOT}/tests/package/debian_root.py", "--keep", "embedder", "--mount",
              f"{work}:{work}", "trixie"]
    install = from_the_page("sh", "apt-get install").strip()
    run(*debian, "--online", f"apt-get update && {install} -y libgtest-dev", limit=1800)
    jobs = int(os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL") or os.cpu_count() or 1)
    tools = f"{work}/tools"
    conda.install(tools, "cmake", "gxx_impl_linux-64")
    select_compiler = from_the_page("sh", "export CXX").strip()
    # This step has no network.
    run(*debian, f"! command -v bazel && ! command -v java && cd {folder} &&"
        f" export PATH=$PATH:{tools}/bin && {select_compiler} &&"
        " cmake -B build -DSOTTO_CONFIG=fastbuild &&"
        f" cmake --build build --parallel {jobs}", limit=3600)
    expect_tests_pass(*debian, f"{folder}/build/catalog_test")
    write(f"{folder}/built",
          f'#!/bin/sh\nexec {shlex.join(debian)} --online "{folder}/build/app $*"\n')
    os.chmod(f"{folder}/built", 0o755)
    return f"{folder}/built"


WAYS = {"bazel": build_with_bazel, "bzlmod": build_with_bzlmod, "cmake": build_with_cmake}


def follow_tutorial(clone: str, home: str) -> None:
    began = time.monotonic()
    # Imports this machine's settings, including its caches.
    write(f"{home}/.bazelrc", f"startup --output_base={home}.base"
          f" {os.environ.get('SOTTO_BAZEL_STARTUP', '')}\n"
          f"try-import {ROOT}/.user.bazelrc\n{NO_DOWNLOADS}")
    try:
        # Debian's gcc comes first, so the tutorial itself must select GCC 16.
        tutorial.follow(clone, home, f"/usr/bin:{os.environ['PATH']}", build_limit_s=3600)
    finally:
        if os.path.isdir(f"{home}.base"):
            run("bazel", "shutdown", cwd=f"{home}/workspace", env={"HOME": home})
            run("chmod", "-R", "u+w", f"{home}.base")  # Bazel's directories are read-only
    print(f"tutorial: built, deployed, rotated, stopped; {time.monotonic() - began:.0f} s",
          flush=True)


def check(work: str, ways: list[str]) -> None:
    url, commit = make_repository(f"{work}/sotto")
    if "tutorial" in ways:
        follow_tutorial(f"{work}/sotto", f"{work}/tutorial")
    if others := [way for way in ways if way != "tutorial"]:
        check_examples(work, others, url, commit)


def check_examples(work: str, ways: list[str], url: str, commit: str) -> None:
    prefix = f"{work}/prefix"
    run(os.path.join(ROOT, "tools/install"), "--prefix", prefix, "--config", "fastbuild",
        limit=1200)
    cluster = Cluster(prefix, f"{work}/cluster")
    try:
        cluster.add("daemon")
        for way in ways:
            began = time.monotonic()
            copy_example_daemon(f"{work}/{way}")
            for name in PROGRAMS:
                shutil.copy(f"{EXAMPLES}/{name}.cc", f"{work}/{way}")
            join_and_leave(cluster, way, WAYS[way](f"{work}/{way}", url, commit))
            print(f"{way}: built from {url}, joined, left; {time.monotonic() - began:.0f} s",
                  flush=True)
    finally:
        cluster.terminate()


def main(arguments: list[str]) -> int:
    ways = [argument for argument in arguments if argument != "--keep"]
    if not set(ways) <= {"tutorial", *WAYS}:
        print(__doc__, file=sys.stderr)
        return 2
    work = tempfile.mkdtemp(prefix="sotto-git.", dir="/tmp")
    try:
        check(work, ways or ["tutorial", *WAYS])
    except (AssertionError, subprocess.TimeoutExpired, OSError, LookupError, ValueError) as error:
        print(f"from git: {type(error).__name__}: {error}", file=sys.stderr)
        return 1
    finally:
        if "--keep" not in arguments:
            shutil.rmtree(work, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
