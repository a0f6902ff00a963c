#!/usr/bin/env python3
"""Builds docs/examples/daemon in a Bazel monorepo with BoringSSL, as docs/library-build.md says.
A step of `tools/check boringssl`. Needs micromamba and user namespaces.

  tests/examples/monorepo.py [--work DIR] BORINGSSL

The compiler, its sysroot and the libraries are conda-forge's, and local modules replace the
registry. Bazel sees an empty /usr/include, has no python3, and cannot create a user namespace.
The example's tests then partition three daemons and rotate their key.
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
from embedding import Bazel, Failure, make_repository, monorepo_lines, write
from own_libraries import write_project

LIBRARIES = ("cli11", "gtest", "libabseil", "libboost-devel", "libpq", "libprotobuf", "libsqlite",
             "tomlplusplus")
# The programs run on this host, whose glibc must not be older than the sysroot's.
COMPILER = ("gxx", "sysroot_linux-64=2.34")

BARE_HOST = ("unshare", "--map-root-user", "--mount", "sh", "-c",
             "mount -t tmpfs none /usr/include && echo 0 >/proc/sys/user/max_user_namespaces && "
             'exec "$@"', "sh")

BORINGSSL_CODE = """\
#include <openssl/bytestring.h>  // OpenSSL has no such header

#include <cstdlib>

static const bool checked = [] {
  const uint8_t bytes[] = {1, 2};
  CBS reader;
  CBS_init(&reader, bytes, sizeof bytes);
  uint16_t number = 0;
  if (CBS_get_u16(&reader, &number) != 1 || number != 258) std::abort();
  return true;
}();
"""
BORINGSSL_TARGET = """
cc_library(name = "bytes", srcs = ["bytes.cc"], deps = ["@boringssl//:ssl"], alwayslink = True)
"""
TEAM_MODULES = ("boost.asio", "boringssl", "googletest", "protobuf", "rules_cc")


def write_workspace(work: str) -> str:
    folder = f"{work}/bazel"
    for path in (folder, f"{work}/sotto", f"{work}/registry"):
        shutil.rmtree(path, ignore_errors=True)
    url, commit = make_repository(f"{work}/sotto")
    write_project(folder)
    module, _ = monorepo_lines(url=url, commit=commit)
    write(f"{folder}/MODULE.bazel",
          "".join(f'bazel_dep(name = "{name}")\n' for name in TEAM_MODULES) + module)
    write(f"{folder}/bytes.cc", BORINGSSL_CODE)
    build = pathlib.Path(folder, "BUILD.bazel")
    build.write_text(
        build.read_text().replace('"@sotto//:server"', '":bytes", ":team", "@sotto//:server"')
        .replace("@sotto//tools/deps:gtest_main", "@googletest//:gtest_main")
        + team_code.BAZEL + BORINGSSL_TARGET)
    return folder


def bare_bazel(work: str, boringssl: str) -> Bazel:
    """The manual's lines are the only settings that concern sotto."""
    bazel = offline_modules.bazel_7(write_workspace(work))
    bazel("shutdown")
    _, bazelrc = monorepo_lines()
    bazel.set(bazelrc)

    modules = registry_modules.write_modules(f"{work}/registry", f"{work}/libraries", boringssl)
    modules.add_those_of_sotto_registry()
    # Bazel takes this copy in place of the download, if the checksums match.
    os.makedirs(f"{work}/downloads", exist_ok=True)
    shutil.copy("/usr/include/kainjow/mustache.hpp", f"{work}/downloads")
    bazel.set(modules.overrides() + f"common --distdir={work}/downloads\n")

    write(f"{work}/bin/python3", f"#!/bin/sh\ntouch {work}/python-ran\nexit 1\n")
    os.chmod(f"{work}/bin/python3", 0o755)
    pathlib.Path(work, "python-ran").unlink(missing_ok=True)
    bazel.command = (*BARE_HOST, "env", f"PATH={work}/bin:{work}/compiler/bin:/usr/bin:/bin",
                     f"CC={work}/compiler/bin/gcc", *bazel.command)
    bazel.set("build --disk_cache=\n")  # a cached object would not be compiled here
    return bazel


def expect_nothing_of_the_host(bazel: Bazel) -> None:
    commands = bazel("aquery", "--noinclude_artifacts", "deps(:all)")
    if found := re.findall(r"\S*sotto_system\S*|-L/\S+", commands):
        raise Failure(f"the build commands have {sorted(set(found))}")
    linked = set(re.findall(r"\s-l(?!external_|lib)([a-z]\w*)", commands))
    if extra := linked - {"m", "pthread", "resolv", "stdc"}:
        raise Failure(f"the build links the host's {sorted(extra)}")


def expect_no_asio_definition_outside_sotto(bazel: Bazel) -> None:
    """Without its one definition, sotto crashes on an io_context with several threads."""
    for targets, expected in ((":all", set()),
                              ("@sotto//gossip:node", {"DISABLE_AWAITABLE_FRAME_RECYCLING"})):
        commands = bazel("aquery", "--noinclude_artifacts", targets)
        found = set(re.findall(r"-DBOOST_ASIO_(\w+)", commands)) - {"SEPARATE_COMPILATION"}
        if found != expected:
            raise Failure(f"{targets} has the Asio definitions {sorted(found)}")


def expect_the_tls_library_of_asio(bazel: Bazel) -> None:
    for choice, expected, compiles_tls in (("no_ssl", "boringssl", True),
                                           ("boringssl", "boringssl", False),
                                           ("openssl", "openssl", False)):
        flag = f"--@boost.asio//:ssl={choice}"
        targets = bazel("cquery", flag, "deps(@sotto//:server + @sotto//cmd/sotto)")
        found = set(re.findall(r"^@+(\w+ssl)\W*//:ssl ", targets, re.M))
        if found != {expected} or ("asio_tls.cc" in targets) != compiles_tls:
            raise Failure(f"with {flag}, sotto depends on:\n{targets}")


def output_of(*command: str) -> str:
    """For a command that fails."""
    return subprocess.run(command, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=120).stdout


def expect_postgresql_but_no_mysql(cli: str) -> None:
    """The socket does not exist, so a driver that is there cannot connect."""
    with tempfile.TemporaryDirectory(prefix="sotto-") as empty:
        for url, expected in ((f"postgresql://app@/app?host={empty}", "DB_REFUSED"),
                              (f"mysql://app@/app?socket={empty}/socket",
                               "--@sotto//tools/deps:libmariadb=")):
            output = output_of(cli, "init", "test", "--dir", f"{empty}/node", "--no-start",
                               "--store", url)
            if expected not in output:
                raise Failure(f"for {url}, the CLI does not print {expected}:\n{output}")


def expect_tokens_but_no_passwords(cli: str) -> None:
    for option, expected in (("--token", "sha256:"), ("--generate", "--@sotto//tools/deps:crypt=")):
        if expected not in (output := output_of(cli, "mkpasswd", option, "alice")):
            raise Failure(f"mkpasswd {option} does not print {expected}:\n{output}")


def check(work: str, boringssl: str) -> None:
    conda.install(f"{work}/compiler", *COMPILER)
    conda.install(f"{work}/libraries", *LIBRARIES, "libboost-devel=1.90", "openssl=3")
    print(conda.versions(f"{work}/compiler", "gxx"),
          conda.versions(f"{work}/libraries", *LIBRARIES), flush=True)
    with bare_bazel(work, boringssl) as bazel:
        expect_the_tls_library_of_asio(bazel)
        expect_nothing_of_the_host(bazel)
        expect_no_asio_definition_outside_sotto(bazel)
        bazel("test", "--test_output=errors", "--nocache_test_results", ":catalog_test",
              ":rotation_relay_test")
        built = bazel("info", "bazel-bin").split()[-1]
    if os.path.exists(f"{work}/python-ran"):
        raise Failure("the build or the tests ran python3")
    if team_code.WORKS not in (output := output_of(f"{built}/catalogd")):
        raise Failure(f"the team's code did not work:\n{output}")
    [cli] = pathlib.Path(built).glob("external/*/cmd/sotto/sotto")
    expect_postgresql_but_no_mysql(str(cli))
    expect_tokens_but_no_passwords(str(cli))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", metavar="DIR", help="keep the packages and the build here")
    parser.add_argument("boringssl", metavar="BORINGSSL",
                        help="a directory with include/, lib/libssl.a and lib/libcrypto.a")
    args = parser.parse_args()
    try:
        with tempfile.TemporaryDirectory(prefix="sotto-monorepo.", dir="/var/tmp") as temporary:
            work = os.path.abspath(args.work or temporary)
            check(work, os.path.abspath(args.boringssl))
    except (AssertionError, subprocess.SubprocessError, OSError, LookupError, ValueError) as error:
        print(f"monorepo: {type(error).__name__}: {error}", file=sys.stderr)
        return 1
    print("monorepo: passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
