"""Searches the system for sotto's dependencies, through pkg-config, the compiler and PATH."""

# The environment variables that can change the result.
SEARCH_VARIABLES = ["CC", "PATH", "PKG_CONFIG_LIBDIR", "PKG_CONFIG_PATH"]

IS_EMBEDDED = Label("//tools/bazel:search.bzl").workspace_root

LLVM = "/usr/lib/llvm-22/bin"

def _dependency(name, package, module = None, headers = [], library = None, only_tests = False):
    """Describes a library or a program.

    Args:
      name: its name in the message.
      package: the Debian package.
      module: its name for pkg-config. It is also found without a .pc file, on the default paths.
      headers: one of these must exist.
      library: a library file to look for, if distributions package it apart from the headers.
      only_tests: the programs build without it.
    """
    return struct(
        name = name,
        package = package,
        module = module,
        headers = headers,
        library = library,
        only_tests = only_tests,
    )

# The keys are the names of the targets in tools/deps.
_LIBRARIES = {
    "absl": _dependency("Abseil", "libabsl-dev", "absl_base", ["absl/status/statusor.h"]),
    # Boost 1.81 added this header.
    "boost": _dependency("Boost 1.81 or later", "libboost1.81-dev", headers = ["boost/url.hpp"]),
    "json": _dependency(
        "Boost.JSON",
        "libboost-json1.81-dev",
        headers = ["boost/json.hpp"],
        library = "boost_json",
    ),
    "cli11": _dependency("CLI11", "libcli11-dev", "CLI11", ["CLI/CLI.hpp"]),
    "mustache": _dependency(
        "kainjow Mustache",
        "libkainjow-mustache-dev",
        headers = ["kainjow/mustache.hpp"],
    ),
    "ldns": _dependency("ldns", "libldns-dev", "ldns", ["ldns/ldns.h"]),
    "libpq": _dependency("libpq", "libpq-dev", "libpq", ["postgresql/libpq-fe.h", "libpq-fe.h"]),
    "crypt": _dependency("libxcrypt", "libcrypt-dev", "libxcrypt", ["crypt.h"]),
    "libmariadb": _dependency(
        "MariaDB client",
        "libmariadb-dev",
        "libmariadb",
        ["mariadb/mysql.h", "mysql.h"],
    ),
    "openssl": _dependency("OpenSSL 3 or later", "libssl-dev", "libssl", ["openssl/core_names.h"]),
    "protobuf": _dependency(
        "protobuf",
        "libprotobuf-dev",
        "protobuf",
        ["google/protobuf/message.h"],
    ),
    "sqlite": _dependency("SQLite", "libsqlite3-dev", "sqlite3", ["sqlite3.h"]),
    "tomlplusplus": _dependency("toml++", "libtomlplusplus-dev", "tomlplusplus", ["toml++/toml.h"]),
    "gtest": _dependency("GoogleTest", "libgtest-dev", "gtest", ["gtest/gtest.h"], None, True),
    "gmock": _dependency("GoogleMock", "libgmock-dev", "gmock", ["gmock/gmock.h"], None, True),
}

def pkg_config(context, *arguments):
    """The words that pkg-config prints. There are none if it fails or is not installed."""
    program = context.which("pkg-config")
    if not program:
        return []
    result = context.execute([program] + list(arguments))
    if result.return_code != 0:
        return []

    # A backslash precedes each space inside a path.
    words = result.stdout.strip().replace("\\ ", "\n").split(" ")
    return [word.replace("\n", " ") for word in words if word]

def find_protoc(context):
    """The path of protoc, or None. Its version must match the library, so PATH comes second."""
    for prefix in pkg_config(context, "--variable=exec_prefix", "protobuf"):
        if context.path(prefix + "/bin/protoc").exists:
            return prefix + "/bin/protoc"
    return context.which("protoc")

def find_commands(context):
    """The directory of tools/compiler's commands, or None. An embedder has its own toolchain."""
    if IS_EMBEDDED:
        return None
    result = context.execute([context.path(Label("//tools:compiler"))])
    return result.stdout.strip() if result.return_code == 0 else None

def _own_command(context, name):
    """The command of tools/compiler, if sotto selects the toolchain and CC is not set."""

    # Current versions ignore --crosstool_top. Debian's Bazel 4 reports no version, and Bzlmod gives
    # each repository a prefix.
    is_bazel_4 = native.bazel_version[:2] in ["", "4."] and context.name.startswith("sotto_")
    commands = find_commands(context) if is_bazel_4 and not context.os.environ.get("CC") else None
    return commands + "/" + name if commands else None

def find_compiler(context):
    """The compiler of each build that does not select clang."""
    return _own_command(context, "gcc") or context.os.environ.get("CC", "").strip() or "gcc"

def find_clang(context):
    """The clang that tools/setup installs, set up for GCC's C++ library, or None."""
    return _own_command(context, "clang") if context.path(LLVM + "/clang").exists else None

def is_current(context, compiler):
    """Whether the compiler runs, and tools/compiler_check.cc accepts it."""
    check = context.path(Label("//tools:compiler_check.cc"))
    return context.execute([compiler, "-E", check, "-o", "/dev/null"]).return_code == 0

def find_python(context):
    """Returns an interpreter or None, and whether it has the module that the tests need."""

    # The distribution installs modules for its own Python, which pyenv or conda can hide on PATH.
    directories = ["/usr/bin"] + context.os.environ.get("PATH", "").split(":")
    programs = [directory + "/python3" for directory in directories if directory.startswith("/")]
    programs = [program for program in programs if context.path(program).exists]
    probe = "import importlib.util, sys; sys.exit(not importlib.util.find_spec('xmlrunner'))"
    for program in programs:
        if context.execute([program, "-c", probe]).return_code == 0:
            return program, True
    return programs[0] if programs else None, False

def _visible_libraries(context, compiler, include_dirs):
    """The names of the libraries whose header the compiler finds, or None if it cannot run."""
    context.file("probe.cc", "".join([
        '#if __has_include(<%s>)\n"%s"\n#endif\n' % (header, library.name)
        for library in _LIBRARIES.values()
        for header in library.headers
    ]))
    result = context.execute([compiler, "-E", "-P", "probe.cc"] + ["-I" + d for d in include_dirs])
    return result.stdout.split('"') if result.return_code == 0 else None

def _has_library_file(context, compiler, name, library_dirs):
    for file in ["lib%s.so" % name, "lib%s.a" % name]:
        if any([context.path(directory + "/" + file).exists for directory in library_dirs]):
            return True
        if context.execute([compiler, "-print-file-name=" + file]).stdout.startswith("/"):
            return True
    return False

def _is_default_library_dir(directory):
    parent, _, name = directory.rpartition("/")
    return directory in ["/usr/lib", "/usr/lib64"] or (parent == "/usr/lib" and "-linux-" in name)

def _extra_directories(context, library, visible):
    """The include and library directories that the library's .pc file adds to the compiler's own.

    Naming a default directory would put it before a sysroot, and before the release's archives.
    """
    include_dirs, library_dirs = [], []
    query = ["--cflags-only-I", "--libs-only-L", library.module]
    for flag in pkg_config(context, *query) if library.module else []:
        if not context.path(flag[2:]).exists:
            continue
        directory = str(context.path(flag[2:]).realpath)
        if flag.startswith("-L") and not _is_default_library_dir(directory):
            library_dirs.append(directory)
        elif flag.startswith("-I") and directory != "/usr/include":
            if not (library.name in visible and directory.startswith("/usr/include/")):
                include_dirs.append(directory)

    # pkg-config also names the headers of dependencies, such as OpenSSL for libpq, which a flag may
    # have replaced. Only protobuf's headers need those.
    if library.module != "protobuf":
        include_dirs = [path for path in include_dirs if _has_header(context, library, [path])]
    return struct(include_dirs = include_dirs, library_dirs = library_dirs)

def _merge(several):
    return struct(
        include_dirs = list({path: True for one in several for path in one.include_dirs}),
        library_dirs = list({path: True for one in several for path in one.library_dirs}),
    )

def _has_header(context, library, include_dirs):
    return any([
        context.path(directory + "/" + header).exists
        for directory in include_dirs
        for header in library.headers
    ])

def find_directories(context):
    """Maps the key of each library to a struct of its include_dirs and library_dirs.

    A library also gets the directories of another one, if those contain its header. That finds
    Boost, which has no .pc file. It also keeps two sources from seeing different copies.
    """
    visible = _visible_libraries(context, find_compiler(context), []) or []
    own = {key: _extra_directories(context, one, visible) for key, one in _LIBRARIES.items()}
    return {
        key: _merge([
            directories
            for owner, directories in own.items()
            if owner == key or _has_header(context, library, directories.include_dirs)
        ])
        for key, library in _LIBRARIES.items()
    }

def find_missing(context):
    """The dependencies that the system lacks."""
    compiler = find_compiler(context)
    extra = _merge(find_directories(context).values())
    visible = _visible_libraries(context, compiler, extra.include_dirs)
    python, has_xmlrunner = find_python(context)

    missing = [dependency for found, dependency in [
        (is_current(context, compiler), _dependency("GCC 16, not " + compiler, "tools/setup")),
        (context.which("pkg-config"), _dependency("pkg-config", "pkgconf")),
        (find_protoc(context), _dependency("protoc", "protobuf-compiler")),
        (python, _dependency("Python 3", "python3", only_tests = True)),
        (has_xmlrunner, _dependency("Python's xmlrunner", "python3-xmlrunner", only_tests = True)),
    ] if not found]
    for one in _LIBRARIES.values():
        if visible == None:
            found = not one.module or pkg_config(context, "--modversion", one.module)
        else:
            found = one.name in visible and (
                not one.library or
                _has_library_file(context, compiler, one.library, extra.library_dirs)
            )
        if not found:
            missing.append(one)
    return missing
