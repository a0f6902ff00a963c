"""Stand-ins for the registry modules that docs/library-build.md names. They wrap a conda prefix.

They copy what matters to sotto from the real modules: the target names, an Abseil that is found
only through quoted includes, and an Asio and a Beast that are compiled separately.
"""

import glob
import os

from embedding import write

BUILD_START = """\
load("@rules_cc//cc:defs.bzl", "cc_library")

package(default_visibility = ["//visibility:public"])
"""
ABSEIL_TARGETS = {"algorithm": ["container"], "base": ["core_headers"], "cleanup": ["cleanup"],
                  "log": ["globals"], "status": ["status", "statusor"],
                  "strings": ["cord", "str_format", "strings"], "time": ["time"]}
STRING_FLAG = """\
string_flag = rule(implementation = lambda _: [], build_setting = config.string(flag = True))
"""


def library(name: str, **attributes: list[str]) -> str:
    """A cc_library with all headers of its package."""
    headers = 'glob(["**/*.h", "**/*.inc", "**/*pp"], allow_empty = True)'
    others = ", ".join(f"{key} = {value!r}" for key, value in attributes.items())
    return f"cc_library(name = {name!r}, textual_hdrs = {headers}, {others})\n"


class Modules:
    def __init__(self, folder: str, prefix: str) -> None:
        self.folder, self.prefix = folder, prefix

    def linkopts(self, *names: str) -> list[str]:
        """The libraries have full paths. They need the prefix's newer libstdc++."""
        return [f"-Wl,-rpath,{self.prefix}/lib",
                *(path for name in (*names, "stdc++")
                  for path in sorted(glob.glob(f"{self.prefix}/lib/lib{name}.so")))]

    def link(self, source: str, path: str) -> None:
        os.makedirs(os.path.dirname(f"{self.folder}/{path}"), exist_ok=True)
        os.symlink(f"{self.prefix}/{source}", f"{self.folder}/{path}")

    def add(self, name: str, build: str, *modules: str) -> None:
        write(f"{self.folder}/{name}/BUILD.bazel", BUILD_START + build)
        write(f"{self.folder}/{name}/MODULE.bazel", f"module(name = {name!r})\n" + "".join(
            f"bazel_dep(name = {module!r})\n" for module in ("rules_cc", *modules)))

    def add_abseil(self) -> None:
        for path in glob.glob("absl/*/*", root_dir=f"{self.prefix}/include"):
            self.link(f"include/{path}", f"abseil-cpp/{path}")
        for package, names in ABSEIL_TARGETS.items():
            aliases = [f'alias(name = {name!r}, actual = "//:abseil-cpp")\n' for name in names]
            write(f"{self.folder}/abseil-cpp/absl/{package}/BUILD.bazel",
                  BUILD_START + library("headers") + "".join(aliases))
        headers = [f"//absl/{package}:headers" for package in ABSEIL_TARGETS]
        self.add("abseil-cpp",
                 library("abseil-cpp", deps=headers, linkopts=self.linkopts("absl_*")))

    def add_boost(self) -> None:
        self.link("include/boost", "boost/include/boost")
        self.add("boost", library("boost", includes=["include"]))
        write(f"{self.folder}/boost.asio/flag.bzl", STRING_FLAG)
        write(f"{self.folder}/boost.asio/src.cc",
              "#include <boost/asio/impl/src.hpp>\n#include <boost/asio/ssl/impl/src.hpp>\n")
        self.add("boost.asio",
                 'load(":flag.bzl", "string_flag")\n'
                 'string_flag(name = "ssl", build_setting_default = "no_ssl")\n' +
                 library("boost.asio", srcs=["src.cc"], defines=["BOOST_ASIO_SEPARATE_COMPILATION"],
                         deps=["@boost", "@openssl//:ssl"]), "boost", "openssl")
        write(f"{self.folder}/boost.beast/src.cc", "#include <boost/beast/src.hpp>\n")
        self.add("boost.beast", library("boost.beast", srcs=["src.cc"], deps=["@boost.asio"],
                                        defines=["BOOST_BEAST_SEPARATE_COMPILATION"]), "boost.asio")
        linkopts = self.linkopts("boost_json", "boost_container")
        self.add("boost.json", library("boost.json", deps=["@boost"], linkopts=linkopts), "boost")
        self.add("boost.locale", library("boost.locale", deps=["@boost"]), "boost")

    def add_protobuf(self) -> None:
        self.link("bin/protoc", "protobuf/protoc")
        for name in ("google", "utf8_range.h", "utf8_validity.h"):
            self.link(f"include/{name}", f"protobuf/src/{name}")
        self.add("protobuf", 'exports_files(["protoc"])\n' +
                 library("protobuf", includes=["src"], defines=["PROTOBUF_USE_DLLS"],
                         deps=["@abseil-cpp"], linkopts=self.linkopts("protobuf")), "abseil-cpp")

    def add_c_library(self, name: str, target: str, headers: str, *libraries: str) -> None:
        self.link(f"include/{headers}", f"{name}/include/{headers}")
        self.add(name, library(target, includes=["include"], linkopts=self.linkopts(*libraries)))


def settings(folder: str, prefix: str) -> str:
    """Writes the modules into `folder`, and returns the lines for a .bazelrc."""
    modules = Modules(folder, prefix)
    modules.add_abseil()
    modules.add_boost()
    modules.add_protobuf()
    modules.add_c_library("openssl", "ssl", "openssl", "ssl", "crypto")
    modules.add_c_library("sqlite3", "sqlite3", "sqlite3.h", "sqlite3")
    return "".join(f"common --override_module={name}={folder}/{name}\n"
                   for name in sorted(os.listdir(folder)))
