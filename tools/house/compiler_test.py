"""Tests tools/compiler. In `Search`, the compilers and micromamba are mocks."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[1]
REAL = "bash cat chmod cp dirname ln mkdir mktemp mv realpath rm sed sha256sum tail".split()
CONDA_GCC = "mock-conda-linux-gnu-gcc"

GCC = """\
case $* in
  *-dumpversion) echo {version} ;;
  -print-sysroot) echo {sysroot} ;;
  -print-*) echo "$0" ;;
  *) echo "${{0##*/}}" "$@" ;;
esac
"""
MICROMAMBA = """\
echo "$*" >>"$HOME/installed"
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2" && cp -r "$HOME/conda/bin" "$2"
"""
USES_CXX23 = """\
#include <iostream>
#include <print>
#include <ranges>
#include <vector>
int main() {
  std::cout << std::ranges::to<std::vector>(std::views::iota(0, 4))[3];
  std::print("{}", "");
}
"""


class Search(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory("josé"))).resolve()
        self.bin = self.home / "bin"
        self.mock("bin/id", "echo 1000")
        for name in REAL:
            (self.bin / name).symlink_to(shutil.which(name))
        self.mock_gcc("bin/gcc", "12")
        self.mock_gcc(f"conda/bin/{CONDA_GCC}", "16.2.0", sysroot="/conda/sysroot")

    def mock(self, name, text):
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}")
        path.chmod(0o755)

    def mock_gcc(self, name, version, sysroot=""):
        for path in (name, name.replace("gcc", "g++")):
            self.mock(path, GCC.format(version=version, sysroot=sysroot))

    def call(self, *command, path=None):
        # HOSTTYPE hides a compiler that tools/setup has installed for the whole machine.
        env = {"PATH": str(path or self.bin), "HOME": str(self.home), "HOSTTYPE": "mock",
               "SUDO_UID": "1000"}
        return subprocess.run(command, env=env, text=True, capture_output=True, check=False)

    def build_path(self, path=None):
        done = self.call(TOOLS / "compiler", "--install", path=path)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def test_without_gcc_16_and_micromamba_one_message_says_how_to_get_it(self):
        for command in ([TOOLS / "compiler"], [TOOLS / "setup", "build"]):
            done = self.call(*command)
            self.assertEqual(done.returncode, 1)
            self.assertEqual(done.stderr.count("error "), 1, done.stderr)
            self.assertRegex(done.stderr, r"(?s)SETUP_NO_GCC.*GCC 16.*micromamba")

    def test_a_current_gcc_leaves_path_as_it_is(self):
        self.mock("bin/micromamba", MICROMAMBA)
        for version in ("16.1.0", "17"):
            self.mock_gcc("bin/gcc", version)
            self.assertEqual(self.build_path(), str(self.bin))
        self.assertFalse((self.home / "installed").exists())

    def test_gcc_16_beside_an_older_default(self):
        self.mock_gcc("bin/gcc-16", "16")
        self.assertRegex(self.call("c++", "a b", path=self.build_path()).stdout, "^g..-16 .* a b$")

    def test_a_later_gcc_on_path(self):
        self.mock_gcc("later/gcc", "16")
        path = self.build_path(f"{self.bin}:{self.home}/later")
        self.assertEqual(self.call("gcc", "-dumpversion", path=path).stdout, "16\n")

    def test_bazel_finds_a_gcc_that_only_the_users_path_has(self):
        self.mock_gcc("own/gcc", "16")
        directory = self.build_path(f"{self.bin}:{self.home}/own").split(":")[0]
        self.assertEqual(self.call(TOOLS / "compiler").stdout.strip(), directory)

    def test_micromamba_installs_once_and_only_on_request(self):
        self.mock("bin/micromamba", MICROMAMBA)
        self.assertEqual(self.call(TOOLS / "compiler").returncode, 1)
        path = self.build_path()
        self.assertEqual(self.call("gcc", "a.c", path=path).stdout,
                         f"{CONDA_GCC} -fmacro-prefix-map={self.home}/.cache/sotto/gcc-16/bin=gcc "
                         "--sysroot=/ a.c\n")
        self.assertEqual(self.build_path(), path)
        installed, = (self.home / "installed").read_text().splitlines()
        self.assertIn("--override-channels --channel conda-forge", installed)

    def test_a_failed_installation_is_an_error(self):
        self.mock("bin/micromamba", "echo no network >&2; exit 1")
        done = self.call(TOOLS / "compiler", "--install")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertRegex(done.stderr, "no network\nerror SETUP_NO_GCC")

    def test_a_space_in_the_cache_stops_only_an_installation(self):
        self.mock("bin/micromamba", MICROMAMBA)
        command = [shutil.which("env"), f"XDG_CACHE_HOME={self.home}/a b", TOOLS / "compiler",
                   "--install"]
        self.assertRegex(self.call(*command).stderr, "(?s)SETUP_NO_CACHE.*XDG_CACHE_HOME")
        self.assertFalse((self.home / "installed").exists())
        self.mock_gcc("bin/gcc-16", "16")
        path = self.call(*command).stdout.strip()
        self.assertEqual(self.call("gcc", "-dumpversion", path=path).stdout, "16\n")

    def test_a_killed_installation_is_repeated(self):
        self.mock("bin/micromamba", MICROMAMBA + "kill -KILL $PPID")
        self.assertNotEqual(self.call(TOOLS / "compiler", "--install").returncode, 0)
        self.assertRegex(self.call(TOOLS / "compiler").stderr, "do +run tools/setup build")
        self.mock("bin/micromamba", MICROMAMBA)
        self.build_path()
        self.assertEqual(len((self.home / "installed").read_text().splitlines()), 2)

    def test_its_own_commands_on_path_give_the_same_directory(self):
        self.mock_gcc("bin/gcc-16", "16")
        directory = self.call(TOOLS / "compiler").stdout
        self.assertEqual(self.call(TOOLS / "compiler", path=self.build_path()).stdout, directory)

    def test_another_compiler_gives_another_directory(self):
        self.mock_gcc("bin/gcc-16", "16")
        first = self.call(TOOLS / "compiler").stdout
        self.mock_gcc("bin/gcc", "16")
        self.assertNotEqual(self.call(TOOLS / "compiler").stdout, first)


class RealCompilers(unittest.TestCase):
    def setUp(self):
        self.program = Path(self.enterContext(tempfile.TemporaryDirectory()), "program")
        self.directory = subprocess.check_output([TOOLS / "compiler"], text=True).strip()

    def build_and_run(self, name, *flags):
        subprocess.run(
            [f"{self.directory}/{name}", "-std=c++23", "-xc++", "-", *flags, "-o", self.program],
            input=(TOOLS / "compiler_check.cc").read_text() + USES_CXX23, text=True, check=True)
        self.assertEqual(subprocess.check_output([self.program]), b"3")

    def test_clang_builds_a_cxx23_program(self):
        self.build_and_run("clang++")

    def test_gcc_puts_no_path_of_its_own_into_a_program(self):
        self.build_and_run("g++", "-D_GLIBCXX_ASSERTIONS", "-fno-canonical-system-headers")
        self.assertRegex(self.program.read_bytes(), rb"\0(gcc|/usr)/[^\0]*stl_vector.h")

    def test_a_shared_library_can_load_another_libstdcxx_beside_the_static_one(self):
        self.build_and_run("g++", f"@{self.directory}/static.flags", "-fuse-ld=gold",
                           "-Wl,--no-as-needed", "-lprotobuf")

    def test_a_static_program_needs_no_file_of_the_compiler(self):
        self.build_and_run("g++", f"@{self.directory}/static.flags")
        self.assertNotRegex(subprocess.check_output(["readelf", "-dV", self.program], text=True),
                            r"libstdc\+\+|RPATH|RUNPATH|GCC_1[3-9]")


if __name__ == "__main__":
    unittest.main()
