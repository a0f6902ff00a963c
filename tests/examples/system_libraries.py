#!/usr/bin/env python3
"""Tests how Bazel finds the system's libraries, in a small workspace with sotto's rules, and how
an embedder replaces them. A step of tools/check --all.

  tests/examples/system_libraries.py    uses the `bazel` on PATH
"""

import os
import pathlib
import re
import shutil
import tempfile
import unittest

from embedding import ROOT, Bazel, Failure, from_the_page, run, write

BUILD = """\
load("@rules_cc//cc:defs.bzl", "cc_binary")

cc_binary(name = "app", srcs = ["app.cc"], deps = ["//tools/deps:ldns"])
"""

LIBRARY_FLAGS = ("absl", "boost", "cli11", "crypt", "json", "ldns", "libmariadb", "libpq",
                 "mustache", "openssl", "protobuf", "sqlite", "tomlplusplus")
EMBEDDER_WORKSPACE = f"""\
local_repository(name = "sotto", path = "{ROOT}")
load("@sotto//tools/bazel:repositories.bzl", "sotto_repositories")
sotto_repositories()
"""
EMBEDDER_BUILD = f"""\
package(default_visibility = ["//visibility:public"])

cc_test(name = "app", srcs = ["app.cc"], deps = ["@sotto//:server", "@sotto//:testing"])

[cc_library(name = name, defines = ["OWN_" + name]) for name in {LIBRARY_FLAGS}]

cc_binary(name = "drivers", srcs = ["app.cc"], deps = ["@sotto//store/sql"])

cc_binary(name = "own_protoc", srcs = ["app.cc"])

cc_library(name = "system_crypt", linkopts = ["-lcrypt"])

cc_library(name = "own", srcs = ["own.cc"], deps = ["@sotto//gossip/base", ":system_crypt"])

cc_test(name = "small_test", srcs = ["app.cc"], deps = [":own", "@sotto//gossip/base"])
"""
OPENS_BOTH_DRIVERS = """\
#include <iostream>
#include "store/sql/mysql_sql.h"
#include "store/sql/postgres_sql.h"
int main() {
  std::cout << sotto::MakeMysqlDriver({}, {}).status().message()
            << sotto::MakePostgresDriver({}, {}).status().message();
}
"""


class SystemLibraries(unittest.TestCase):
    def setUp(self) -> None:
        self.work = self.enterContext(tempfile.TemporaryDirectory(prefix="sotto-system."))
        self.tree = f"{self.work}/tree"
        for directory in ("tools/bazel", "tools/deps"):
            shutil.copytree(f"{ROOT}/{directory}", f"{self.tree}/{directory}")
        for name in ("MODULE.bazel", "WORKSPACE", ".bazeliskrc", "tools/BUILD.bazel",
                     "tools/compiler", "tools/compiler_check.cc"):
            shutil.copy(f"{ROOT}/{name}", f"{self.tree}/{name}")
        write(f"{self.tree}/BUILD.bazel", BUILD)
        self.bazel = self.enterContext(Bazel(self.tree))

    def missing_for(self, library: str) -> set[str]:
        """The packages that the error names."""
        try:
            self.bazel("build", "--nobuild", f"//tools/deps:{library}")
        except Failure as error:
            self.assertIn("these dependencies were not found", str(error))
            return set(re.findall(r"\(Debian 12: (\S+)\)", str(error)))
        return set()

    def test_one_error_lists_all_missing_libraries_until_they_are_installed(self) -> None:
        include = pathlib.Path(self.work, "sysroot/usr/include")
        include.mkdir(parents=True)
        include.with_name("lib").symlink_to("/usr/lib")

        def install(*names: str) -> None:
            for name in names:
                (include / name).symlink_to(f"/usr/include/{name}")

        install(*set(os.listdir("/usr/include")) - {"gtest", "kainjow", "ldns"})
        write(f"{self.work}/gcc", f'#!/bin/sh\nexec gcc --sysroot={self.work}/sysroot "$@"\n')
        os.chmod(f"{self.work}/gcc", 0o755)
        self.bazel.set(f"build --repo_env=CC={self.work}/gcc\n")
        self.assertEqual(self.missing_for("absl"),
                         {"libgtest-dev", "libkainjow-mustache-dev", "libldns-dev"})
        install("kainjow", "ldns")
        self.assertEqual(self.missing_for("absl"), set())
        self.assertEqual(self.missing_for("gtest"), {"libgtest-dev"})
        install("gtest")
        self.assertEqual(self.missing_for("gtest"), set())

    def test_an_old_compiler_is_refused(self) -> None:
        self.bazel.set("build --repo_env=CC=/usr/bin/gcc\n")  # Debian's
        self.assertEqual(self.missing_for("absl"), {"tools/setup"})

    def test_pkg_config_selects_a_library_in_another_prefix(self) -> None:
        prefix = f"{self.work}/prefix"
        write(f"{prefix}/include/ldns/ldns.h", 'extern "C" const char* Origin();\n')
        write(f"{prefix}/lib/ldns.c", 'const char* Origin() { return "the prefix"; }\n')
        run("gcc", "-shared", "-fPIC", "ldns.c", "-o", "libldns.so", cwd=f"{prefix}/lib")
        write(f"{prefix}/ldns.pc", "Name: ldns\nDescription: a stand-in\nVersion: 1\n"
              f"Cflags: -I{prefix}/include\nLibs: -L{prefix}/lib -lldns\n")
        write(f"{self.tree}/app.cc",
              "#include <ldns/ldns.h>\n#include <stdio.h>\nint main() { puts(Origin()); }\n")
        # A default directory in the link command would hide the archives of the release.
        self.assertNotIn("-L/", self.bazel("aquery", ":app"))
        self.bazel.set(f"build --repo_env=CC=gcc --repo_env=PKG_CONFIG_PATH={prefix}\n")
        self.assertEqual(run(self.bazel.build("app")), "the prefix\n")


class Embedder(unittest.TestCase):
    """Needs Debian's Bazel. own_libraries.py runs a whole build with a later one."""

    def setUp(self) -> None:
        work = self.enterContext(tempfile.TemporaryDirectory(prefix="sotto-replaced."))
        write(f"{work}/app/WORKSPACE", EMBEDDER_WORKSPACE)
        write(f"{work}/app/BUILD.bazel", EMBEDDER_BUILD)
        self.bazel = self.enterContext(Bazel(f"{work}/app"))
        self.bazel.set(from_the_page("", "--host_cxxopt"))

    def test_an_old_compiler_is_refused(self) -> None:
        self.bazel.set("build --repo_env=CC=/usr/bin/gcc\n")  # Debian's
        with self.assertRaisesRegex(Failure, "sotto needs GCC 16 or clang 22"):
            self.bazel("build", "@sotto//gossip/base")

    def test_each_flag_replaces_a_library_that_need_not_be_installed(self) -> None:
        self.bazel.set("build --repo_env=PKG_CONFIG_LIBDIR=/nonexistent\n")
        with self.assertRaisesRegex(Failure, "sotto needs Abseil"):
            self.bazel("build", "--nobuild", ":app")
        for name in LIBRARY_FLAGS:
            self.bazel.set(f"build --@sotto//tools/deps:{name}=//:{name}\n")
        self.bazel.set("build --@sotto//tools/deps:protoc=//:own_protoc\n")
        commands = self.bazel("aquery", "--noinclude_artifacts",
                              "deps(:app + @sotto//cmd/sotto + @sotto//cmd/sottod)")
        self.assertEqual(set(re.findall(r"-DOWN_(\w+)", commands)), set(LIBRARY_FLAGS))
        self.assertEqual(set(re.findall(r"(\w*protoc) -I", commands)), {"own_protoc"})
        self.assertEqual(set(re.findall(r"\s-l(?!external_)(\w+)", commands)),
                         {"m", "pthread", "resolv", "stdc"})
        self.assertNotIn("python", commands)

    def test_a_library_gets_only_the_directories_that_concern_it(self) -> None:
        prefix = f"{self.bazel.folder}.prefix"
        write(f"{prefix}/lib/libssl.pc", "Name: ssl\nDescription: a stand-in\nVersion: 3\n"
              f"Cflags: -I{prefix}/include\nLibs: -L{prefix}/lib -lssl\n")
        write(f"{prefix}/include/openssl/core_names.h", "")
        write(f"{prefix}/include/boost/url.hpp", "")  # Boost has no .pc file
        self.bazel.set(f"build --repo_env=PKG_CONFIG_PATH={prefix}/lib\n")
        for replaced, is_used in ((["openssl"], True), (["boost"], True),
                                  (["boost", "openssl"], False)):
            flags = [f"--@sotto//tools/deps:{name}=//:{name}" for name in replaced]
            commands = self.bazel("aquery", "--noinclude_artifacts", *flags, ":app")
            self.assertEqual(f"-L{prefix}/lib" in commands, is_used, replaced)
            self.assertEqual("sotto_system" in commands, is_used, replaced)

    def test_a_flag_omits_a_database_driver(self) -> None:
        write(f"{self.bazel.folder}/app.cc", OPENS_BOTH_DRIVERS)
        for name in ("libmariadb", "libpq"):
            self.bazel.set(f"build --@sotto//tools/deps:{name}=@sotto//tools/deps:no_{name}\n")
        errors = run(self.bazel.build("drivers"))
        self.assertEqual(re.findall(r"--@sotto//tools/deps:(\w+)", errors), ["libmariadb", "libpq"])

    def test_a_cc_test_loads_the_system_libraries_of_sotto_and_of_its_own_code(self) -> None:
        write(f"{self.bazel.folder}/own.cc", '#include <crypt.h>\n'
              'int Own() { return crypt("a", "bc") == nullptr; }\n')
        write(f"{self.bazel.folder}/app.cc", '#include "gossip/base/escape.h"\n'
              'int Own();\nint main() { puts(sotto::ValidUtf8("ran").c_str()); return Own(); }\n')
        self.assertEqual(run(self.bazel.build("small_test")), "ran\n")


if __name__ == "__main__":
    unittest.main()
