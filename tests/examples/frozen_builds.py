"""Adds the programs of the released manuals to a test's project, for each build tool.

One more program has headers of its own at paths that sotto also uses.
"""

import os
import pathlib
import sys

sys.path.append(os.path.join(os.path.dirname(__file__), "../support"))
from manual_code import Program, frozen_programs  # noqa: E402

README_DAEMON = "v0_9_0_readme_1"
OWN_HEADERS = ("cmd/server/server.h", "crypto/keyring.h", "gossip/server/server.h",
               "store/files/file_rules.h")


def own_headers_program(has_server: bool) -> Program:
    """It compiles only if both the program and sotto get their own headers."""
    ours = ["node", "store", "agent", "testing", *(["server"] if has_server else [])]
    files = {path: f"inline constexpr int kOwn{number} = 0;\n"
             for number, path in enumerate(OWN_HEADERS)}
    total = " + ".join(f"kOwn{number}" for number in range(len(OWN_HEADERS)))
    files["own_headers.cc"] = "".join([*(f"#include <sotto/{name}.h>\n" for name in ours),
                                       *(f'#include "{path}"\n' for path in OWN_HEADERS),
                                       f"int main() {{ return {total}; }}\n"])
    return Program("own_headers", files)


def write_programs(folder: str, has_server: bool = True) -> list[Program]:
    """The paths of the returned programs are relative to `folder`, the project's root."""
    programs = [program.below(f"frozen/{program.name}") for program in frozen_programs()
                if has_server or "server" not in program.libraries]
    programs.append(own_headers_program(has_server))
    for program in programs:
        program.write(pathlib.Path(folder))
    return programs


def bazel_targets(programs: list[Program]) -> str:
    text = ""
    for program in programs:
        deps = [f"@sotto//:{library}" for library in program.libraries]
        deps += ["@sotto//tools/deps:gtest_main"] if program.is_unit_test else []
        text += (f"cc_binary(name = {program.name!r}, srcs = {list(program.files)}, deps = {deps},"
                 f" testonly = {'testing' in program.libraries})\n")
    return text


def cmake_targets(programs: list[Program]) -> str:
    """The project must have found GTest."""
    text = ""
    for program in programs:
        links = [f"sotto::{library}" for library in program.libraries]
        links += ["GTest::gtest_main"] if program.is_unit_test else []
        text += (f"add_executable({program.name} {' '.join(program.sources)})\n"
                 f"target_include_directories({program.name} PRIVATE .)\n"
                 f"target_link_libraries({program.name} {' '.join(links)})\n")
    return text
