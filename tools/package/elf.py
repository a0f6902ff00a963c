"""Reads what a program needs from the host, and checks that it is portable and hardened."""

import re

from package.machine import output
from package.prefix import PrefixError

GLIBC = (2, 34)
# The newest symbol versions of RHEL 9, by their prefix.
_VERSIONS_MAX = {"GLIBC": GLIBC, "GCC": (11, 0)}
_HOST_LIBRARIES = re.compile(r"(libc|libm|libresolv|libgcc_s|ld-linux-[\w-]+)\.so\.\d")
# readelf's name of each architecture, and the largest page size of its kernels.
_ARCHITECTURES = {"amd64": ("X86-64", 4096), "arm64": ("AArch64", 65536)}
_FORTIFY = "-D_FORTIFY_SOURCE=2"
# Each required flag, and a pattern of the flags that change the same setting.
_HARDENING = {"-fstack-protector-strong": "-f(?:no-)?stack-protector",
              "-fstack-clash-protection": "-f(?:no-)?stack-clash-protection",
              _FORTIFY: "-[DU]_FORTIFY_SOURCE"}


def _read(path: str, *options: str) -> str:
    return output("readelf", "--wide", *options, path)


def needed(path: str) -> list[str]:
    """The names of the shared libraries that the file loads directly."""
    return re.findall(r"\(NEEDED\).*\[(.+)\]", _read(path, "--dynamic"))


def interpreter(path: str) -> str:
    """The path of the program's dynamic loader."""
    return "".join(re.findall(r"interpreter: (.+)\]", _read(path, "--program-headers")))


def _symbol_problems(path: str) -> list[str]:
    found = []
    for row in (line.split() for line in _read(path, "--dyn-syms").splitlines()):
        if len(row) < 8 or not row[0][:-1].isdigit() or row[4] == "LOCAL":
            continue
        # An arm64 symbol can have a column "[VARIANT_PCS]".
        section, symbol = [word for word in row[6:] if not word.startswith("[")][:2]
        name, _, version = symbol.partition("@")
        if not version:
            # A database client's own OpenSSL would bind to an exported symbol.
            if section != "UND":
                found.append(f"it exports {name}")
            continue
        parts = re.fullmatch(r"@?([A-Z]+)_([\d.]+)", version)
        if not parts or tuple(map(int, parts[2].split("."))) > _VERSIONS_MAX.get(parts[1], ()):
            found.append(f"it needs {symbol}")
    return found


def problems(path: str, architecture: str) -> list[str]:
    """Why the program would not run on every supported host."""
    name, page_size = _ARCHITECTURES[architecture]
    headers = _read(path, "--file-header", "--program-headers", "--dynamic")
    found = [f"it needs {library}" for library in needed(path)
             if not _HOST_LIBRARIES.fullmatch(library)]
    if not re.search(rf"Machine:.*{name}", headers):
        found.append(f"it is not built for {architecture}")
    if any(int(alignment, 16) < page_size
           for alignment in re.findall(r"^ *LOAD .* (0x\w+)$", headers, re.M)):
        found.append(f"its segments are not aligned to pages of {page_size} bytes")
    if re.search(r"\((RPATH|RUNPATH)\)", headers):
        found.append("it has a library search path")
    return found + _symbol_problems(path)


def check_portable(path: str, architecture: str) -> None:
    if found := problems(path, architecture):
        raise PrefixError("PACKAGE_NOT_PORTABLE", f"{path}: {'; '.join(found[:10])}",
                          "add a new library to tools/package/bundled.py, or replace a new glibc "
                          "function in tools/package/portable_runtime.cc")


def _is_in_effect(flag: str, unit: str) -> bool:
    """Whether the unit's recorded flags have this one, and no later one that overrides it."""
    joined = re.sub(r" (-[DU]) ", r" \1", unit)  # clang separates a macro from its option
    return re.findall(rf"(?<= ){_HARDENING[flag]}\S*", joined)[-1:] == [flag]


def hardening_problems(programs: list[str], archive: str) -> list[str]:
    """The hardening flags that sotto's own code lacks. The files must not be stripped yet."""
    found, is_clang = [], False
    for program in programs:
        # The compiler records its flags in each unit's debug information.
        # Only sotto uses -std=c++23.
        units = re.findall(r"DW_AT_producer(.* -std=c\+\+23 .*)",
                           _read(program, "--debug-dump=info", "--dwarf-depth=1"))
        is_clang = any("clang version" in unit for unit in units)
        found += [f"{program} lacks {flag}" for flag in _HARDENING
                  if is_clang or flag != _FORTIFY
                  if not units or not all(_is_in_effect(flag, unit) for unit in units)]
    # GCC records no definitions. From level 2 on, it turns the fprintf in SOTTO_CHECK into
    # __fprintf_chk. The programs import that at any level, for their bundled libraries. The archive
    # holds the same objects without those.
    if not is_clang and not re.search(r"\bUND __fprintf_chk$", _read(archive, "--syms"), re.M):
        found.append(f"{archive} lacks {_FORTIFY}")
    return found


def check_hardened(programs: list[str], archive: str) -> None:
    if found := hardening_problems(programs, archive):
        raise PrefixError("PACKAGE_FAILED", "; ".join(found),
                          "build with the flags of build:opt in .bazelrc, and check whether "
                          ".user.bazelrc overrides them")
