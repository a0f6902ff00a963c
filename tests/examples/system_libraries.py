#!/usr/bin/env python3
"""Tests how Bazel finds the system's libraries, in a small workspace with sotto's rules.
A step of tools/check --all.

  tests/examples/system_libraries.py    uses the `bazel` on PATH
"""

import os
import pathlib
import re
import shutil
import tempfile
import unittest

from embedding import ROOT, Bazel, Failure, run, write

BUILD = """\
load("@rules_cc//cc:defs.bzl", "cc_binary")

cc_binary(name = "app", srcs = ["app.cc"], deps = ["//tools/deps:ldns"])
"""


class SystemLibraries(unittest.TestCase):
    def setUp(self) -> None:
        self.work = self.enterContext(tempfile.TemporaryDirectory(prefix="sotto-system."))
        self.tree = f"{self.work}/tree"
        for directory in ("tools/bazel", "tools/deps"):
            shutil.copytree(f"{ROOT}/{directory}", f"{self.tree}/{directory}")
        for name in ("MODULE.bazel", "WORKSPACE", ".bazeliskrc"):
            shutil.copy(f"{ROOT}/{name}", self.tree)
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
        include = pathlib.Path(self.work, "include")
        include.mkdir()

        def install(*names: str) -> None:
            for name in names:
                (include / name).symlink_to(f"/usr/include/{name}")

        install(*set(os.listdir("/usr/include")) - {"gtest", "kainjow", "ldns"})
        write(f"{self.work}/gcc", f'#!/bin/sh\nexec gcc -nostdinc -isystem {include} "$@"\n')
        os.chmod(f"{self.work}/gcc", 0o755)
        self.bazel.set(f"build --repo_env=CC={self.work}/gcc\n")
        self.assertEqual(self.missing_for("absl"),
                         {"libgtest-dev", "libkainjow-mustache-dev", "libldns-dev"})
        install("kainjow", "ldns")
        self.assertEqual(self.missing_for("absl"), set())
        self.assertEqual(self.missing_for("gtest"), {"libgtest-dev"})
        install("gtest")
        self.assertEqual(self.missing_for("gtest"), set())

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


if __name__ == "__main__":
    unittest.main()
