"""Stand-ins for the registry modules that docs/library-build.md names. They wrap a conda prefix.

They copy what matters to sotto from the real modules: the target names, an Abseil that is found
only through quoted includes, an Asio and a Beast that are compiled separately, and Asio's flag for
its TLS library.
"""

import glob
import os
from typing import Optional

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
ASIO = """\
load(":flag.bzl", "string_flag")

string_flag(name = "ssl", build_setting_default = "no_ssl")

[config_setting(name = name, flag_values = {":ssl": name}) for name in ["boringssl", "openssl"]]

cc_library(
    name = "boost.asio",
    srcs = select({":boringssl": ["tls.cc"], ":openssl": ["tls.cc"], DEFAULT: ["plain.cc"]}),
    defines = ["BOOST_ASIO_SEPARATE_COMPILATION"],
    deps = ["@boost"] + select({
        ":boringssl": ["@boringssl//:ssl"],
        ":openssl": ["@openssl//:ssl"],
        DEFAULT: [],
    }),
)
""".replace("DEFAULT", '"//conditions:default"')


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
        plain = "#include <boost/asio/impl/src.hpp>\n"
        write(f"{self.folder}/boost.asio/plain.cc", plain)
        write(f"{self.folder}/boost.asio/tls.cc",
              plain + "#include <boost/asio/ssl/impl/src.hpp>\n")
        self.add("boost.asio", ASIO, "boost", "boringssl", "openssl")
        write(f"{self.folder}/boost.beast/src.cc", "#include <boost/beast/src.hpp>\n")
        self.add("boost.beast", library("boost.beast", srcs=["src.cc"], deps=["@boost.asio"],
                                        defines=["BOOST_BEAST_SEPARATE_COMPILATION"]), "boost.asio")
        linkopts = self.linkopts("boost_json", "boost_container")
        self.add("boost.json", library("boost.json", deps=["@boost"], linkopts=linkopts), "boost")
        self.add("boost.algorithm", library("boost.algorithm", deps=["@boost"]), "boost")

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

    def add_boringssl(self, directory: Optional[str]) -> None:
        """`directory` has include/ and lib/. Without it, the module has no target."""
        self.add("boringssl", "")
        if directory:
            for name in ("include", "lib"):
                os.symlink(f"{directory}/{name}", f"{self.folder}/boringssl/{name}")
            archives = [path for name in ("ssl", "crypto")
                        for path in glob.glob(f"lib/lib{name}.*", root_dir=directory)]
            self.add("boringssl", library("ssl", srcs=archives, includes=["include"]))

    def add_those_of_sotto_registry(self) -> None:
        """The other modules that tools/registry names, and GoogleTest."""
        self.add_c_library("cli11", "cli11", "CLI")
        # sotto_registry uses only these files, and no target.
        self.link("include/libpq-fe.h", "postgres/src/interfaces/libpq/libpq-fe.h")
        self.link("include/postgres_ext.h", "postgres/src/include/postgres_ext.h")
        self.add("postgres", "")
        self.link("include/toml++", "tomlplusplus/include/toml++")
        self.add("tomlplusplus", "")
        self.add_c_library("googletest", "gtest_main", "gtest", "gtest_main", "gtest")

    def overrides(self) -> str:
        """The lines for a .bazelrc."""
        return "".join(f"common --override_module={name}={self.folder}/{name}\n"
                       for name in sorted(os.listdir(self.folder)))


def write_modules(folder: str, prefix: str, boringssl: Optional[str] = None) -> Modules:
    """Writes the modules that the server needs into `folder`."""
    modules = Modules(folder, prefix)
    modules.add_abseil()
    modules.add_boost()
    modules.add_boringssl(boringssl)
    modules.add_protobuf()
    modules.add_c_library("openssl", "ssl", "openssl", "ssl", "crypto")
    modules.add_c_library("sqlite3", "sqlite3", "sqlite3.h", "sqlite3")
    return modules
