#!/usr/bin/env python3
"""Tests sotto with BoringSSL in place of OpenSSL. It needs root.

  tests/compatibility/boringssl.py [DIRECTORY]

DIRECTORY has a current BoringSSL: include/openssl/, lib/libssl.a and lib/libcrypto.a. The script
runs the tests of crypto/, and then mixed clusters (tls_libraries_test.py).

Without DIRECTORY, it runs only the tests of crypto/, with Debian 13's android-libboringssl.
That copy is old, so a pass does not replace the run with a current one.
"""

import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(f"{ROOT}/tests/package")
from debian_root import DebianRoot  # noqa: E402

BAZEL = ["bazel", *shlex.split(os.environ.get("SOTTO_BAZEL_STARTUP", ""))]
# frame_alloc_test counts allocations through a hook that only OpenSSL has.
TESTS = ["//tests/crypto:all", "//tests/store:sql/exported_tls_test",
         "-//tests/crypto:frame_alloc_test"]
PROGRAMS = ["//cmd/sotto", "//cmd/sottod"]

TOO_NEW_FOR_DEBIAN = [
    # It accepts one intermediate fewer.
    "CertificateTest.ChainsOfAFewAreTakenDeepOnesAreNot",
    "ChainTableTest.Depth",
    "TlsContextTest.DeepChains",
    # It accepts these chains, as OpenSSL does.
    "ChainTableTest.RefusalsOfNewerBoringSsl",
    # It cannot prefer AES-256, and lacks X25519MLKEM768.
    "TlsContextTest.EitherPeerMayLackPostQuantumKeyExchange",
    "TlsContextTest.TwoNodesOfOneCluster",
]

BUILD = """cc_library(
    name = "tls",
    srcs = {libraries},
    hdrs = glob(["include/openssl/*.h"]),
    defines = {defines},
    includes = ["include"],
    linkopts = ["-lpthread"],
    visibility = ["//visibility:public"],
)
"""


def write_package(package: pathlib.Path, headers: pathlib.Path, libraries: list[pathlib.Path],
                  defines: list[str]) -> None:
    shutil.copytree(headers, package / "include/openssl")
    for library in libraries:
        shutil.copy(library, package)
    (package / "BUILD.bazel").write_text(
        BUILD.format(libraries=[library.name for library in libraries], defines=defines))


def write_debian_package(package: pathlib.Path, usr: pathlib.Path) -> None:
    libraries = sorted(usr.glob("lib/*/android/lib*.so.0"), reverse=True)
    write_package(package, usr / "include/android/openssl", libraries, ["OPENSSL_INIT_NO_ATEXIT=0"])
    with open(package / "include/openssl/ssl.h", "a", encoding="utf-8") as header:
        header.write((ROOT / "tests/compatibility/old_boringssl.h").read_text())


def bazel(command: str, *arguments: str) -> None:
    subprocess.run([*BAZEL, command, "--config=log", *arguments], cwd=ROOT, check=True)


def check(work: pathlib.Path, copy: pathlib.Path | None) -> None:
    flags = [f"--package_path=%workspace%:{work}", "--//tools/deps:openssl=//boringssl_copy:tls"]
    if copy is None:
        with DebianRoot("trixie") as debian:
            debian.apt("update")
            debian.apt("install android-libboringssl-dev")
            write_debian_package(work / "boringssl_copy", pathlib.Path(debian.root, "usr"))
        bazel("test", *flags, f"--test_filter=-{':'.join(TOO_NEW_FOR_DEBIAN)}", "--", *TESTS)
        return
    write_package(work / "boringssl_copy", copy / "include/openssl",
                  [copy / "lib/libssl.a", copy / "lib/libcrypto.a"], [])
    bazel("test", *flags, "--", *TESTS)
    bazel("build", *flags, *PROGRAMS)
    for name in "sotto", "sottod":
        shutil.copy(ROOT / "bazel-bin/cmd" / name / name, work)
    bazel("test", "--config=manual", f"--test_env=SOTTO_WITH_BORINGSSL={work}",
          "//tests/compatibility:tls_libraries_test")


def main() -> int:
    if len(sys.argv) > 2 or sys.argv[1:] in (["-h"], ["--help"]):
        print(__doc__)
        return 2
    with tempfile.TemporaryDirectory(prefix="sotto-boringssl-") as work:
        try:
            check(pathlib.Path(work), pathlib.Path(sys.argv[1]) if sys.argv[1:] else None)
        except (OSError, subprocess.CalledProcessError) as error:
            print(f"boringssl: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
