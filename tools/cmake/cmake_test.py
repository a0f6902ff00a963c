"""Checks that the CMake build agrees with the Bazel build. It configures, and compiles no library.

tests/examples/from_git.py, own_libraries.py and current_libraries.py run the whole build.
"""

import functools
import glob
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tools"))
from house import core_sources  # noqa: E402
from package import contents  # noqa: E402

WORK = tempfile.TemporaryDirectory(prefix="sotto-cmake-")
unittest.addModuleCleanup(WORK.cleanup)

# Finds sotto again, and exports a library that links it.
PROJECT = f"""\
cmake_minimum_required(VERSION 4.4)
project(embedder CXX)
add_subdirectory("{ROOT}" sotto)
find_package(sotto 0.1 CONFIG REQUIRED)
add_library(own INTERFACE)
target_link_libraries(own INTERFACE sotto::sotto sotto::testing absl::status)
install(TARGETS own EXPORT own)
install(EXPORT own DESTINATION lib/cmake/own)
"""

# Defines its own libraries. Each has an include directory with the name of its target.
PARENT_TARGETS = ("Boost::algorithm", "Boost::asio", "Boost::beast", "Boost::json",
                  "OpenSSL::Crypto", "OpenSSL::SSL", "PostgreSQL::PostgreSQL", "SQLite::SQLite3",
                  "tomlplusplus::tomlplusplus")
PARENT = f"""\
cmake_minimum_required(VERSION 4.4)
project(parent CXX)
foreach(target {" ".join(PARENT_TARGETS)})
  string(MAKE_C_IDENTIFIER ${{target}} name)
  add_library(${{name}} INTERFACE)
  add_library(${{target}} ALIAS ${{name}})
  target_include_directories(${{name}} INTERFACE /own/${{target}})
endforeach()
set(SOTTO_PARENT_TARGETS ON)
set(SOTTO_PROGRAMS ON)
add_subdirectory("{ROOT}" sotto)
"""


def read(path: str) -> str:
    with open(path, encoding="utf-8") as file:
        return file.read()


def configure(source: str, name: str, *options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["cmake", "-S", source, "-B", f"{WORK.name}/{name}", *options],
                          check=False, text=True, capture_output=True)


@functools.cache
def top_level() -> str:
    """The build directory of sotto as the top-level project."""
    done = configure(ROOT, "top", "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON", "-Werror=author")
    assert done.returncode == 0, done.stderr
    return f"{WORK.name}/top"


def units_of(*targets: str) -> list[dict[str, str]]:
    units = json.loads(read(f"{top_level()}/compile_commands.json"))
    return [unit for unit in units
            if any(f"CMakeFiles/{target}.dir/" in unit["command"] for target in targets)]


def cmake_sources(*targets: str) -> set[str]:
    paths = []
    for unit in units_of(*targets):
        is_unity = "/Unity/" in unit["file"]
        paths += re.findall(r'#include "(.*)"', read(unit["file"])) if is_unity else [unit["file"]]
    return {os.path.relpath(path, ROOT) for path in paths if not path.startswith(WORK.name)}


def bazel_sources(*targets: str) -> set[str]:
    return {path for target in targets for path in core_sources.core_closure(ROOT, target)[0]
            if path.endswith(".cc")}


def version_of(program: str) -> tuple[int, ...]:
    text = subprocess.check_output([program, "--version"], text=True)
    return tuple(map(int, re.findall(r"(\d+)\.(\d+)\.\d+", text)[0]))


@unittest.skipIf(version_of("cmake") < (4, 4),
                 "needs CMake 4.4, which Debian lacks; see docs/building.md")
class CMake(unittest.TestCase):
    def test_the_libraries_have_the_sources_of_the_bazel_build(self) -> None:
        self.assertIn("gossip/agent/agent.cc", cmake_sources("sotto_library"))
        self.assertEqual(cmake_sources("sotto_library"), bazel_sources("//tools/package:library"))
        self.assertEqual(cmake_sources("sotto_library", "sotto_testing"),
                         bazel_sources("//tools/package:testing"))
        self.assertEqual(cmake_sources("sotto_library", "sotto_server"),
                         bazel_sources("//tools/package:server"))

    def test_the_programs_have_the_sources_of_the_bazel_build(self) -> None:
        self.assertEqual(
            cmake_sources("sotto_library", "sotto_server", "sotto_commands", "sottod", "sotto",
                          "sotto-web"),
            bazel_sources("//cmd/sottod", "//cmd/sotto", "//cmd/web:sotto-web"))

    def test_the_public_headers_are_those_of_tools_install(self) -> None:
        self.assertIn(f'TYPE DIRECTORY FILES "{ROOT}/{contents.INCLUDE}/sotto")',
                      read(f"{top_level()}/cmake_install.cmake"))

    def test_asio_is_configured_as_in_the_bazel_build(self) -> None:
        command = units_of("sotto_library")[0]["command"]
        self.assertEqual(re.findall(r"-D(BOOST_ASIO_\w+)", command), list(contents.DEFINES))

    def test_an_enclosing_project_looks_only_for_the_dependencies_of_the_library(self) -> None:
        os.mkdir(f"{WORK.name}/project")
        with open(f"{WORK.name}/project/CMakeLists.txt", "w", encoding="utf-8") as file:
            file.write(PROJECT)
        done = configure(f"{WORK.name}/project", "enclosed")
        self.assertEqual(done.returncode, 0, done.stderr)
        programs_only = "SOTTO_(CLI11|TOML|LDNS|MUSTACHE|CRYPT)|boost_json"
        self.assertRegex(read(f"{top_level()}/CMakeCache.txt"), programs_only)
        self.assertNotRegex(read(f"{WORK.name}/enclosed/CMakeCache.txt"), programs_only)

    def test_the_server_needs_none_of_the_programs_other_dependencies(self) -> None:
        done = configure(ROOT, "server", "-DSOTTO_SERVER=ON", "-DSOTTO_PROGRAMS=OFF")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotRegex(read(f"{WORK.name}/server/CMakeCache.txt"), "SOTTO_(CLI11|LDNS)")
        exported, = glob.glob(f"{WORK.name}/server/CMakeFiles/Export/*/sottoTargets.cmake")
        self.assertRegex(read(exported), r"(?s)add_library\(sotto::server .*/libboost_json")
        self.assertNotIn("Boost::", read(exported))

    def test_the_parent_projects_libraries_need_not_be_installed(self) -> None:
        os.mkdir(f"{WORK.name}/parent")
        with open(f"{WORK.name}/parent/CMakeLists.txt", "w", encoding="utf-8") as file:
            file.write(PARENT)
        done = configure(f"{WORK.name}/parent", "own", "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON",
                         *(f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON"
                           for name in ("Boost", "OpenSSL", "SQLite3")))
        self.assertEqual(done.returncode, 0, done.stderr)
        commands = read(f"{WORK.name}/own/compile_commands.json")
        self.assertEqual(set(re.findall(r"/own/(\w+::\w+)", commands)), set(PARENT_TARGETS))

        # The compiler would take a missing part of Boost from the system.
        with open(f"{WORK.name}/parent/CMakeLists.txt", "w", encoding="utf-8") as file:
            file.write(PARENT.replace("Boost::beast", ""))
        self.assertIn("sotto needs Boost::beast", configure(f"{WORK.name}/parent", "own").stderr)

    def test_an_older_compiler_is_refused_with_advice(self) -> None:
        done = configure(ROOT, "older", "-DCMAKE_CXX_COMPILER=/usr/bin/g++")  # Debian's
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("sotto needs GCC 16 or clang 22", " ".join(done.stderr.split()))

    def test_clang_with_an_older_library_is_refused_with_advice(self) -> None:
        libgcc = subprocess.check_output(["/usr/bin/gcc", "-print-libgcc-file-name"], text=True)
        done = configure(ROOT, "older-library", "-DCMAKE_CXX_COMPILER=clang++",
                         f"-DCMAKE_CXX_FLAGS=--gcc-install-dir={os.path.dirname(libgcc)}")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("sotto needs the libstdc++ of GCC 16", " ".join(done.stderr.split()))

    def test_one_error_lists_all_missing_dependencies(self) -> None:
        done = configure(ROOT, "missing", "-DCMAKE_DISABLE_FIND_PACKAGE_absl=ON",
                         "-DCMAKE_DISABLE_FIND_PACKAGE_SQLite3=ON")
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual(re.findall(r"^ +(.*) \(Debian: ", done.stderr, re.M), ["Abseil", "SQLite"])


if __name__ == "__main__":
    unittest.main()
