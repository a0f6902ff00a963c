"""What a package of sotto holds: headers, libraries, programs, and the three files that tell build
tools how to use it. All of them come from this one list.
"""

import os
import pathlib
import re
from typing import Iterable, NamedTuple, Tuple

INCLUDE = "gossip/include"
VERSION_HEADER = f"{INCLUDE}/sotto/version.h"

# With these, a Bazel workspace downloads nothing: where they lie in the tree, and in a prefix.
RULES = "tools/bazel"
INSTALLED_RULES = "share/sotto/bazel"


class Library(NamedTuple):
    """A library of ours: one archive, and the targets it is known by."""
    name: str          # lib<name>.a
    target: str        # sotto::<target>
    pc: str            # <pc>.pc
    bazel: str         # what builds the archive
    about: str
    needs: Tuple[str, ...] = ()  # other libraries of this list
    links: Tuple[str, ...] = ()  # the flags of system libraries that only this one needs


LIBRARIES = (
    Library("sotto", "sotto", "sotto", "//tools/package/archives:sotto",
            "Encrypted cluster membership"),
    Library("sotto_testing", "testing", "sotto-testing", "//tools/package/archives:sotto_testing",
            "Simulated sotto clusters for unit tests", needs=("sotto",)),
    Library("sotto_server", "server", "sotto-server", "//tools/package/archives:sotto_server",
            "A sotto member with the admin API", needs=("sotto",),
            links=("-lboost_json",)),
)


class System(NamedTuple):
    """A system library that ours are linked with. Our headers show only abseil's Status."""
    links: str         # a pattern of the link flags by which //tools/deps names it
    pc: Tuple[str, ...]
    package: str       # of CMake's find_dependency; empty: the targets are plain libraries
    targets: Tuple[str, ...]
    shown: bool = False  # in public headers: compiled against, not just linked with


SYSTEM = (
    System(r"-labsl_\w+", ("absl_status", "absl_statusor", "absl_strings", "absl_str_format",
            "absl_cord"),
           "absl CONFIG", ("absl::status", "absl::statusor", "absl::strings",
                           "absl::str_format", "absl::cord"), shown=True),
    System(r"-lprotobuf", ("protobuf",), "Protobuf", ("protobuf::libprotobuf",)),
    System(r"-l(ssl|crypto)", ("libssl", "libcrypto"), "OpenSSL",
           ("OpenSSL::SSL", "OpenSSL::Crypto")),
    # CMake 4.3 renamed the target, and warns about the old name.
    System(r"-lsqlite3", ("sqlite3",), "SQLite3",
           ("$<IF:$<TARGET_EXISTS:SQLite3::SQLite3>,SQLite3::SQLite3,SQLite::SQLite3>",)),
    System(r"-lpthread", (), "Threads", ("Threads::Threads",)),
)

# How the library was compiled against Boost.Asio. An io_context that is handed to a node has to be
# the same class on both sides.
DEFINES = ("BOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING", "BOOST_ASIO_NO_DEPRECATED",
           "BOOST_ASIO_NO_TS_EXECUTORS", "BOOST_ASIO_NO_TYPEID")

# An older GCC would fail only at the link, with undefined symbols of the C++ library.
_CMAKE_COMPILER_CHECK = """\
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  set(sotto_FOUND FALSE)
  string(CONCAT sotto_NOT_FOUND_MESSAGE "sotto needs GCC 16, but ${CMAKE_CXX_COMPILER} has version "
    "${CMAKE_CXX_COMPILER_VERSION}. Select another compiler with -DCMAKE_CXX_COMPILER.")
  return()
endif()"""


class ContentsError(Exception):
    """The tree cannot be packed as it is."""


def version(root: str) -> Tuple[int, ...]:
    """(major, minor, patch) of VERSION_HEADER, whose spellings must agree."""
    with open(os.path.join(root, VERSION_HEADER), encoding="utf-8") as file:
        text = file.read()
    numbers = tuple(int(re.search(rf"#define SOTTO_VERSION_{part} (\d+)$", text, re.M).group(1))
                    for part in ("MAJOR", "MINOR", "PATCH"))
    dotted = ".".join(map(str, numbers))
    if f'#define SOTTO_VERSION "{dotted}"' not in text:
        raise ContentsError(f"{VERSION_HEADER}: SOTTO_VERSION is not {dotted}")
    return numbers


def header_files(root: str) -> dict[str, str]:
    """{path in the prefix: text} of the public headers."""
    return {f"include/sotto/{path.name}": path.read_text("utf-8")
            for path in sorted(pathlib.Path(root, INCLUDE, "sotto").glob("*.h"))}


def check_links(flags: Iterable[str]) -> None:
    """Every system library that the build links with stands in SYSTEM."""
    for flag in flags:
        known = flag.startswith(("-Wl,", "-L")) or any(re.fullmatch(s.links, flag) for s in SYSTEM)
        if not known:
            raise ContentsError(f"{flag} is linked with and not in SYSTEM of "
                                "tools/package/contents.py")


def pkg_config(library, numbers):
    """<pc>.pc. The library is an archive, so whoever links it links what it needs: plain
    Requires."""
    requires = [f"{need} = {_dotted(numbers)}" for need in library.needs]
    if not library.needs:
        requires += [name for system in SYSTEM for name in system.pc]
    return f"""\
prefix=${{pcfiledir}}/../..
includedir=${{prefix}}/include
libdir=${{prefix}}/lib

Name: {library.pc}
Description: {library.about} (link with GCC 16's libstdc++)
Version: {_dotted(numbers)}
Requires: {', '.join(requires)}
Cflags: -I${{includedir}} {' '.join('-D' + define for define in DEFINES)} -pthread
Libs: -L${{libdir}} {' '.join(('-l' + library.name, *library.links))} -pthread
"""


def cmake_config(libraries):
    """sottoConfig.cmake."""
    lines = ["# find_package(sotto CONFIG): " +
             ", ".join(f"sotto::{library.target}" for library in libraries) + ".",
             _CMAKE_COMPILER_CHECK, "include(CMakeFindDependencyMacro)"]
    lines += [f"find_dependency({system.package})" for system in SYSTEM if system.package]
    lines += ['get_filename_component(_sotto_prefix "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)']
    for library in libraries:
        if library.needs:
            links = [f"sotto::{need}" for need in library.needs] + list(library.links)
        else:
            links = [target if system.shown else f"$<LINK_ONLY:{target}>"
                     for system in SYSTEM for target in system.targets]
        lines.append(f"""
if(NOT TARGET sotto::{library.target})
  add_library(sotto::{library.target} STATIC IMPORTED)
  set_target_properties(sotto::{library.target} PROPERTIES
    IMPORTED_LOCATION "${{_sotto_prefix}}/lib/lib{library.name}.a"
    INTERFACE_INCLUDE_DIRECTORIES "${{_sotto_prefix}}/include"
    INTERFACE_COMPILE_DEFINITIONS "{';'.join(DEFINES)}"
    INTERFACE_COMPILE_FEATURES cxx_std_20
    INTERFACE_LINK_LIBRARIES "{';'.join(links)}")
endif()""")
    lines.append("unset(_sotto_prefix)")
    return "\n".join(lines) + "\n"


def cmake_version(numbers):
    """sottoConfigVersion.cmake: any later version with the same major number is compatible."""
    return f"""\
set(PACKAGE_VERSION "{_dotted(numbers)}")
if(PACKAGE_FIND_VERSION STREQUAL "" OR
   ("${{PACKAGE_FIND_VERSION_MAJOR}}" STREQUAL "{numbers[0]}" AND
    NOT PACKAGE_FIND_VERSION VERSION_GREATER PACKAGE_VERSION))
  set(PACKAGE_VERSION_COMPATIBLE TRUE)
  if(PACKAGE_FIND_VERSION VERSION_EQUAL PACKAGE_VERSION)
    set(PACKAGE_VERSION_EXACT TRUE)
  endif()
endif()
"""


def bazel_build(libraries, flags):
    """The BUILD file for new_local_repository on the prefix.

    Without the prefix's include/ in the search path: where that is /usr/include, <cstdlib> would
    find no <stdlib.h> after it."""
    text = ["# For a WORKSPACE: new_local_repository(name = \"sotto\", path = <prefix>,",
            "# build_file = \"<prefix>/share/sotto/sotto.BUILD.bazel\")",
            'package(default_visibility = ["//visibility:public"])']
    for library in libraries:
        deps = "".join(f', ":{need}"' for need in library.needs)
        links = "".join(f'        "{flag}",\n'
                        for flag in (library.links if library.needs else flags))
        linkopts = f"    linkopts = [\n{links}    ],\n" if links else ""
        text.append(f"""
cc_import(
    name = "{library.name}_archive",
    static_library = "lib/lib{library.name}.a",
    visibility = ["//visibility:private"],
)

cc_library(
    name = "{library.target}",
    hdrs = glob(["include/sotto/*.h"]),
    defines = [{', '.join(f'"{define}"' for define in DEFINES)}],
    strip_include_prefix = "include",
{linkopts}    deps = [":{library.name}_archive"{deps}],
)""")
    return "\n".join(text) + "\n"


def package_files(libraries: Tuple[Library, ...], numbers: Tuple[int, ...],
                  flags: Iterable[str]) -> dict[str, str]:
    """{path in the prefix: text} of the files for build tools."""
    files = {f"lib/pkgconfig/{library.pc}.pc": pkg_config(library, numbers)
             for library in libraries}
    files["lib/cmake/sotto/sottoConfig.cmake"] = cmake_config(libraries)
    files["lib/cmake/sotto/sottoConfigVersion.cmake"] = cmake_version(numbers)
    files["share/sotto/sotto.BUILD.bazel"] = bazel_build(libraries, flags)
    return files


def bazel_rules(root: str) -> dict[str, str]:
    """{path in the prefix: text} of the repositories that Bazel's own rules expect."""
    files = {}
    for folder, _, names in os.walk(os.path.join(root, RULES)):
        for name in names:
            path = os.path.relpath(os.path.join(folder, name), os.path.join(root, RULES))
            with open(os.path.join(folder, name), encoding="utf-8") as file:
                text = file.read().replace(f"//{RULES}:", f"//{INSTALLED_RULES}:")
            files[f"{INSTALLED_RULES}/{path}"] = text
    return dict(sorted(files.items()))


def _dotted(numbers):
    return ".".join(map(str, numbers))
