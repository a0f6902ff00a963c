#!/usr/bin/env python3
"""Builds programs that embed sotto as strangers would, and runs them. A step of .ci/run.

It unpacks the Debian packages and builds the manual's examples with pkg-config. There are four
variants: g++ and clang++, with and without RTTI. The program that shares its io_context with sotto
is built in all four, and each other program in one.
From a prefix of tools/install: CMake and Bazel build the watcher. Each joins a daemon of that
installation. pkg-config also builds the programs of the released manuals, and CMake builds those
that need the server.

  tests/examples/out_of_tree.py [--keep] [--config C]

Without --config, GCC builds the library without optimisation. Some faults show only with
--config opt.
"""

import argparse
import concurrent.futures
import functools
import glob
import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from typing import Callable, NamedTuple

import frozen_builds
from embedding import (EXAMPLES, ROOT, Bazel, Cluster, Failure, Member, expect_tests_pass,
                       from_the_page, join_and_leave, run, write)
from manual_code import Program
from source_tree import clang

HERE = os.path.dirname(os.path.abspath(__file__))

CMAKE_START = """\
cmake_minimum_required(VERSION 3.16)
project(embedder CXX)
find_package(sotto 0.1 CONFIG REQUIRED)
find_package(GTest REQUIRED)
"""
CMAKE = CMAKE_START + """\
add_executable(watcher watcher.cc)
target_link_libraries(watcher sotto::sotto)
add_executable(catalog_test catalog_test.cc catalog.cc)
target_link_libraries(catalog_test sotto::testing GTest::gtest_main)
"""

BUILD = """\
cc_binary(
    name = "watcher",
    srcs = ["watcher.cc"],
    deps = ["@sotto"],
)
"""

# Files of a program's own that sotto has or had under the same names, and its use of them.
PROTOS = ("wire", "gossip/wire", "gossip/wire/wire")
PROTO = """\
syntax = "proto3";
package own.{package};
message Ping {{ fixed64 nonce = 1; }}
"""
USES_PROTOS = """\
#include <google/protobuf/descriptor.h>

#include "gossip/wire.pb.h"
#include "gossip/wire/wire.pb.h"
#include "wire.pb.h"

template <typename Message>
bool IsOwn(const char* file) {
  Message sent, got;
  sent.set_nonce(7);
  return got.ParseFromString(sent.SerializeAsString()) && got.nonce() == 7 &&
         Message::descriptor()->file()->name() == file;
}

bool OwnProtobufWorks() {
  return IsOwn<own::wire::Ping>("wire.proto") &&
         IsOwn<own::gossip_wire::Ping>("gossip/wire.proto") &&
         IsOwn<own::gossip_wire_wire::Ping>("gossip/wire/wire.proto");
}
"""


class Variant(NamedTuple):
    name: str
    compiler: str
    flags: tuple[str, ...] = ()


GOLD = "-fuse-ld=gold"  # several times faster than the default linker, which one variant tests
CLANG = clang()
VARIANTS = (Variant("gcc", "g++"), Variant("gcc-plain", "g++", ("-fno-rtti", GOLD)),
            Variant("clang", CLANG, (GOLD,)),
            Variant("clang-plain", CLANG, ("-fno-rtti", GOLD)))
SHIPPED_BYTES_MAX = 8_000_000  # of the package sotto
PROGRAMS = ("main", "agent", "watcher", "registry", "catalog_test")
CATALOG = ("daemon/catalog.h", "daemon/catalog.cc", "daemon/catalog_test.cc", "daemon/database.h")
# Only the embedder shares Asio objects with the library, so it needs every variant.
BUILDS = (*(("embedder", variant) for variant in VARIANTS),
          *zip(PROGRAMS, itertools.cycle(VARIANTS)))


class Programs:
    """The programs of BUILDS, from one installation."""

    def __init__(self, prefix: str, folder: str) -> None:
        self.prefix, self.folder = prefix, folder
        self.own: list[str] = []
        os.mkdir(folder)
        for name in ("agent.cc", "watcher.cc", "registry.cc", *CATALOG):
            shutil.copy(os.path.join(EXAMPLES, name), folder)
        shutil.copy(os.path.join(HERE, "embedder.cc"), folder)
        write(f"{folder}/main.cc", from_the_page("cpp", "// greeter "))

    def flags(self, package: str, what: str) -> list[str]:
        places = [os.path.dirname(path) for path in
                  glob.glob(f"{self.prefix}/**/pkgconfig/sotto.pc", recursive=True)]
        return run("pkg-config", f"--{what}", package,
                   env={"PKG_CONFIG_PATH": ":".join(places)}).split()

    def make_protobuf(self) -> None:
        for path in PROTOS:
            write(f"{self.folder}/{path}.proto", PROTO.format(package=path.replace("/", "_")))
        write(f"{self.folder}/uses_protos.cc", USES_PROTOS)
        run("protoc", "--cpp_out=.", *(f"{path}.proto" for path in PROTOS), cwd=self.folder)
        sources = ["uses_protos.cc", *(f"{path}.pb.cc" for path in PROTOS)]
        self.own = [source.replace("/", "_") + ".o" for source in sources]
        for source, made in zip(sources, self.own):
            run("g++", "-std=c++20", "-I.", "-c", source, "-o", made, cwd=self.folder)

    def build(self, variant: Variant, program: str) -> None:
        package = "sotto-testing" if program == "catalog_test" else "sotto"
        objects = {"embedder": self.own, "catalog_test": ["catalog.cc"]}.get(program, [])
        libraries = ["-lgtest_main", "-lgtest"] if program == "catalog_test" else []
        # Whether both sides take an io_context for the same class shows where its code is inlined.
        optimise = ["-O2"] if program == "embedder" else []
        run(variant.compiler, "-std=c++20", *optimise, *variant.flags,
            *self.flags(package, "cflags"), f"{program}.cc", *objects,
            "-o", f"{program}.{variant.name}", *libraries, *self.flags(package, "libs"),
            cwd=self.folder)

    def build_frozen(self, program: Program) -> None:
        packages = ",".join("sotto" if name == "sotto" else f"sotto-{name}"
                            for name in program.libraries)
        libraries = ["-lgtest_main", "-lgtest"] if program.is_unit_test else []
        # docs/building.md asks for -Wno-cpp if a source includes Abseil itself.
        uses_abseil = any('#include "absl/' in program.files[name] for name in program.sources)
        warnings = ["-Wall", "-Wextra", "-Werror", *(["-Wno-cpp"] if uses_abseil else [])]
        run(CLANG, "-std=c++20", *warnings, GOLD, "-I.",
            *self.flags(packages, "cflags"), *program.sources,
            "-o", program.name, *libraries, *self.flags(packages, "libs"),
            cwd=f"{self.folder}/released")

    def build_all(self) -> None:
        self.make_protobuf()
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            builds = [pool.submit(self.build, variant, program) for program, variant in BUILDS]
            builds += [pool.submit(self.build_frozen, program)
                       for program in frozen_builds.write_programs(f"{self.folder}/released")]
            for done in builds:
                done.result()

    def path(self, program: str, preferred: Variant) -> str:
        variant = preferred if (program, preferred) in BUILDS else dict(BUILDS)[program]
        return f"{self.folder}/{program}.{variant.name}"


def run_variant(programs: Programs, cluster: Cluster, variant: Variant) -> None:
    """All of its programs are members at one time, and speak with each other."""
    _, contact = cluster.members()["daemon"]
    start = functools.partial(Member, cluster)

    def name(program: str) -> str:
        return f"{program}.{variant.name}"

    def place(program: str) -> str:
        return programs.path(program, variant)

    with start(name("main"), place("main"), contact) as first, \
         start(name("second"), place("main"), contact) as second, \
         start(name("registry"), place("registry"), contact) as registry, \
         start(name("embedder"), place("embedder"), contact) as embedder, \
         start(name("peer"), place("embedder"), contact) as peer:
        first.expect(f"{second.name} joined")
        first.say(second.name)
        first.expect(f"{second.name}: told")
        second.expect(f"{first.name} says hello")
        registry.say(f"offer {variant.name} 10.0.0.2:80")
        registry.expect("done")
        registry.say(f"list {variant.name}")
        registry.expect(f"{variant.name} has 1 {registry.name}=10.0.0.2:80")
        embedder.expect(f"{peer.name} joined", f"{peer.name} is there")
        embedder.say(peer.name)
        embedder.expect(f"{peer.name} answers")
        for member in (first, second, registry, embedder, peer):
            member.finish()
    join_and_leave(cluster, name("watcher"), place("watcher"))


def check_server(programs: Programs) -> None:
    """Builds the README's daemon by pkg-config, and runs it."""
    program = f"{programs.folder}/server"
    with open(f"{ROOT}/README.md", encoding="utf-8") as readme:
        write(f"{program}.cc", re.findall(r"```cpp\n(#include.*?)```", readme.read(), re.S)[0])
    run("g++", "-std=c++20", GOLD, *programs.flags("sotto-server", "cflags"),
        f"{program}.cc", "-o", program, *programs.flags("sotto-server", "libs"))
    run_server(programs.prefix, program)


def run_server(prefix: str, program: str) -> None:
    """Lets the installed CLI operate a README's daemon."""
    sotto, node = f"{prefix}/bin/sotto", f"{program}.node"
    run(sotto, "init", "embedded", "--dir", node, "--bind", "127.99.0.1:7950", "--no-start")
    config = f"{node}/sottod.toml"
    with subprocess.Popen([program, config]) as server:
        try:
            run(sotto, "wait", "--ready", env={"SOTTO_CONFIG": config})
            run(sotto, "leave", "--yes", env={"SOTTO_CONFIG": config})
            if server.wait(60) != 0:
                raise Failure(f"the example server ended with {server.returncode}")
        finally:
            server.kill()


def check_names(library: str) -> None:
    symbols = run("nm", "--demangle", "--defined-only", "--extern-only", library)
    # A second definition of a name outside of our namespace would be an error, or worse.
    strong = re.findall(r"^[0-9a-f]+ [A-TX-Z] (?!.*\bsotto::)(.+)$", symbols, re.M)
    if strong:
        raise Failure(f"{library} defines names that are not ours: {strong[:5]}")


def unpack_packages(work: str, config: str) -> str:
    """Debian's packages in a folder of their own; where their /usr is."""
    packages = os.environ.get("SOTTO_DEBS")  # tools/check builds them once
    if not packages:
        packages = f"{work}/debs"
        run(os.path.join(ROOT, "tools/package/deb"), "--out", packages, "--config", config,
            limit=1200)
    for name in ("sotto", "libsotto-dev"):
        package, = glob.glob(f"{packages}/{name}_*.deb")
        size = os.path.getsize(package)
        if name == "sotto" and config == "opt" and size >= SHIPPED_BYTES_MAX:
            raise Failure(f"{package} has {size} bytes; at most {SHIPPED_BYTES_MAX}")
        run("dpkg-deb", "--extract", package, f"{work}/unpacked")
    return f"{work}/unpacked/usr"


def run_cmake(prefix: str, folder: str, *options: str) -> None:
    run("cmake", "-Werror=author", "-S", folder, "-B", f"{folder}/build",
        f"-DCMAKE_PREFIX_PATH={prefix}", *options)
    run("cmake", "--build", f"{folder}/build", "--parallel", "2")


def build_with_cmake(prefix: str, folder: str, *options: str) -> str:
    for name in ("watcher.cc", *CATALOG):
        shutil.copy(os.path.join(EXAMPLES, name), folder)
    write(f"{folder}/CMakeLists.txt", CMAKE)
    run_cmake(prefix, folder, *options)
    expect_tests_pass(f"{folder}/build/catalog_test")
    return f"{folder}/build/watcher"


def check_frozen_servers(prefix: str, folder: str) -> None:
    """from_git.py builds the other frozen programs with CMake."""
    programs = [program for program in frozen_builds.write_programs(folder)
                if "server" in program.libraries]
    write(f"{folder}/CMakeLists.txt", CMAKE_START + frozen_builds.cmake_targets(programs))
    run_cmake(prefix, folder)
    run_server(prefix, f"{folder}/build/{frozen_builds.README_DAEMON}")


def build_with_bazel(prefix: str, folder: str) -> str:
    shutil.copy(os.path.join(EXAMPLES, "watcher.cc"), folder)
    write(f"{folder}/WORKSPACE", from_the_page("python", "new_local_repository(", prefix=prefix))
    write(f"{folder}/BUILD.bazel", BUILD)
    # The prefix may be /usr: in front of the compiler's own folders, its include/ breaks <cstdlib>.
    other = f"{prefix}/include/stdlib.h"
    write(other, "#error the whole include/ of the prefix is searched\n")
    with Bazel(folder) as bazel:
        bazel.set("build --cxxopt=-std=c++20\n")
        shutil.copy(bazel.build("watcher"), f"{folder}/built")
    os.unlink(other)
    return f"{folder}/built"


WAYS: dict[str, Callable[[str, str], str]] = {"cmake": build_with_cmake, "bazel": build_with_bazel}


class Clock:
    """Says how long each part took."""

    def __init__(self) -> None:
        self.began = time.monotonic()

    def tell(self, what: str) -> None:
        now = time.monotonic()
        print(f"{what}; {now - self.began:.0f} s", flush=True)
        self.began = now


def check_packages(work: str, config: str) -> None:
    clock = Clock()
    prefix = unpack_packages(work, config)
    library, = glob.glob(f"{prefix}/**/libsotto.a", recursive=True)
    check_names(library)
    clock.tell("packages: built and unpacked")
    programs = Programs(prefix, f"{work}/programs")
    programs.build_all()
    clock.tell(f"{len(BUILDS)} programs and the frozen ones: built")
    expect_tests_pass(programs.path("catalog_test", VARIANTS[0]))
    cluster = Cluster(prefix, f"{work}/packages-cluster")
    try:
        cluster.add("daemon")
        with concurrent.futures.ThreadPoolExecutor(len(VARIANTS)) as pool:
            for done in [pool.submit(run_variant, programs, cluster, variant)
                         for variant in VARIANTS]:
                done.result()
    finally:
        cluster.terminate()
    clock.tell("they joined, spoke and left")
    check_server(programs)
    clock.tell("the server: built, started, left")


def check_prefix(work: str, config: str) -> None:
    # Installed for one place and used in another: nothing in a package may hold on to the first.
    clock = Clock()
    place = "/opt/sotto"
    install = [os.path.join(ROOT, "tools/install"), "--prefix", place, "--destdir", f"{work}/stage"]
    print(run(*install, "--config", config, limit=1200), end="", flush=True)
    prefix = f"{work}/moved"
    os.rename(f"{work}/stage{place}", prefix)
    cluster = Cluster(prefix, f"{work}/cluster")
    try:
        cluster.add("daemon")
        for name, build in WAYS.items():
            os.mkdir(f"{work}/{name}")
            join_and_leave(cluster, name, build(prefix, f"{work}/{name}"))
            clock.tell(f"{name}: built, joined, left")
    finally:
        cluster.terminate()
    check_frozen_servers(prefix, f"{work}/frozen")
    clock.tell("the frozen servers: built with CMake, started, left")
    print(run(os.path.join(ROOT, "tools/install"), "--prefix", prefix, "--uninstall"), end="")
    if os.listdir(prefix):
        raise Failure(f"uninstalling left {os.listdir(prefix)}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", action="store_true", help="leave the folder with all of it")
    parser.add_argument("--config", default="fastbuild", help="of tools/package/deb")
    args = parser.parse_args()
    work = tempfile.mkdtemp(prefix="sotto-oot.", dir="/tmp")
    try:
        check_packages(work, args.config)
        check_prefix(work, args.config)
    except (AssertionError, subprocess.TimeoutExpired, OSError, LookupError, ValueError) as error:
        print(f"out of tree: {type(error).__name__}: {error}", file=sys.stderr)
        return 1
    finally:
        if not args.keep:
            shutil.rmtree(work, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
