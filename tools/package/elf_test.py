"""The checks of portability and hardening find each fault that is planted in a small program."""

import os
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from package import elf, machine  # noqa: E402

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
NATIVE = machine.native().architecture


def problems(source: str, *options: str, architecture: str = NATIVE) -> list[str]:
    with tempfile.TemporaryDirectory() as work:
        with open(f"{work}/main.c", "w", encoding="ascii") as file:
            file.write(source)
        machine.output("gcc", "main.c", *options, *machine.native().static_flags, cwd=work)
        return elf.problems(f"{work}/a.out", architecture)


class Portability(unittest.TestCase):
    EMPTY = "int main(void) { return 0; }"

    def test_a_plain_program_passes(self) -> None:
        self.assertEqual(problems(self.EMPTY), [])

    def test_a_newer_glibc_function(self) -> None:
        self.assertEqual(problems("#include <stdlib.h>\nint main(void) { return arc4random(); }"),
                         ["it needs arc4random@GLIBC_2.36"])

    def test_another_shared_library(self) -> None:
        self.assertEqual(problems(self.EMPTY, "-Wl,--no-as-needed", "-lcrypto"),
                         ["it needs libcrypto.so.3"])

    def test_an_exported_symbol(self) -> None:
        self.assertIn("it exports SSL_new",
                      problems("void SSL_new(void) {}" + self.EMPTY, "-rdynamic"))

    def test_a_search_path(self) -> None:
        self.assertEqual(problems(self.EMPTY, "-Wl,-rpath,/opt"), ["it has a library search path"])

    def test_another_architecture(self) -> None:
        other = "arm64" if NATIVE == "amd64" else "amd64"
        self.assertIn(f"it is not built for {other}", problems(self.EMPTY, architecture=other))

    def test_small_pages_on_arm64(self) -> None:
        self.assertIn("its segments are not aligned to pages of 65536 bytes",
                      problems(self.EMPTY, "-Wl,-z,max-page-size=4096", architecture="arm64"))


class Hardening(unittest.TestCase):
    COMPILER = ["g++"]

    def lacks(self, *overrides: str) -> list[str]:
        """Builds a program with the compiler flags of .bazelrc, followed by `overrides`."""
        with open(f"{ROOT}/.bazelrc", encoding="utf-8") as file:
            flags = [word.removeprefix("--copt=") for words in map(str.split, file)
                     if words[:1] in (["build"], ["build:opt"])
                     for word in words if word.startswith("--copt=")]
        with tempfile.TemporaryDirectory() as work:
            with open(f"{work}/main.cc", "w", encoding="ascii") as file:
                file.write('#include "gossip/base/check.h"\n'
                           "int main(int count, char**) { SOTTO_CHECK(count > 0); }\n")
            machine.output(*self.COMPILER, "-std=c++23", f"-I{ROOT}", *flags, *overrides, "-c",
                           "main.cc", cwd=work)
            machine.output("g++", "main.o", cwd=work)
            machine.output("ar", "rc", "lib.a", "main.o", cwd=work)
            found = elf.hardening_problems([f"{work}/a.out"], f"{work}/lib.a")
        return [problem.split()[-1] for problem in found]

    def test_the_flags_of_the_release_pass(self) -> None:
        self.assertEqual(self.lacks(), [])

    def test_fortify_level_1(self) -> None:
        self.assertEqual(self.lacks("-U_FORTIFY_SOURCE", "-D_FORTIFY_SOURCE=1"),
                         ["-D_FORTIFY_SOURCE=2"])

    def test_no_stack_clash_protection(self) -> None:
        self.assertEqual(self.lacks("-fno-stack-clash-protection"), ["-fstack-clash-protection"])

    def test_a_weaker_stack_protector(self) -> None:
        self.assertEqual(self.lacks("-fstack-protector"), ["-fstack-protector-strong"])

    def test_a_program_without_debug_information_does_not_pass(self) -> None:
        self.assertEqual(self.lacks("-g0")[:2],
                         ["-fstack-protector-strong", "-fstack-clash-protection"])


class HardeningWithClang(Hardening):
    COMPILER = ["clang++", "-grecord-command-line"]


if __name__ == "__main__":
    unittest.main()
