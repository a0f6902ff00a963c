"""Tests of tools/lint. Checking sources in batches must neither hide nor add findings."""

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

TOOLS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
ROOT = pathlib.Path(TOOLS).parent
sys.path.insert(0, TOOLS)
from house import lint_batches, lint_cache, source_files  # noqa: E402


def lint_files(cache: str, *words: pathlib.Path | str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([f"{TOOLS}/lint", *words], check=False, text=True,
                          stdout=subprocess.PIPE, env={**os.environ, "XDG_CACHE_HOME": cache})


def lint(**sources: str) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        paths = [pathlib.Path(folder, f"{name}.cc") for name in sources]
        for path in paths:
            path.write_text(sources[path.stem], encoding="utf-8")
        return lint_files(folder, "--only=clang-tidy", *paths)


class Together(unittest.TestCase):
    def test_a_finding_is_reported_with_its_own_file_and_line(self) -> None:
        done = lint(good="int One() { return 1; }\n", bad="bool Same(int a) { return a == a; }\n")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"bad\.cc:1:.*misc-redundant-expression")
        self.assertNotRegex(done.stdout, r"good\.cc:\d")

    def test_an_unexpected_name_clash_splits_the_batch(self) -> None:
        done = lint(first="enum A { kOne };\n", second="enum B { kOne };\n")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn("splitting the batch", done.stdout)

    def test_each_finding_of_a_batch_is_reported_without_a_second_run(self) -> None:
        done = lint(a="bool A(int a) { return a == a; }\n", b="int B();\n", c="int C();\n",
                    d="int D();\n", e="bool E(int a) { return a == a; }\n")
        self.assertEqual(re.findall(r"(\w)\.cc:1:.*misc-redundant", done.stdout), ["a", "e"])
        self.assertNotIn("splitting", done.stdout)

    def test_directories_and_shared_names_separate_batches(self) -> None:
        texts = {"a/1.cc": "constexpr int kMax = 1;\n", "a/2.cc": "constexpr int kMax{2};\n",
                 "a/3.cc": "struct Row {\n", "b/4.cc": ""}
        self.assertEqual(lint_batches.batches(texts),
                         [["a/1.cc", "a/3.cc"], ["a/2.cc"], ["b/4.cc"]])

    def test_two_tests_may_define_the_same_name(self) -> None:
        text = "namespace {\nusing TEST = int;\nTEST One() { return 1; }\n}  // namespace\n"
        done = lint(a_test=text, b_test=text)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertNotIn("splitting", done.stdout)


class PythonOnly(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.source = pathlib.Path(self.folder, "a.cc")
        self.source.write_text("this is not C++\n", encoding="utf-8")

    def test_it_runs_flake8_and_mypy_but_not_clang_tidy(self) -> None:
        script = pathlib.Path(self.folder, "a.py")
        script.write_text('import os\nONE: int = "one"\n', encoding="utf-8")
        done = lint_files(self.folder, "--python-only", self.source, script)
        self.assertEqual(done.returncode, 1)
        for finding in ("F401", "[assignment]", "0 passed, 2 failed, 0 skipped"):
            self.assertIn(finding, done.stdout)


class Summary(unittest.TestCase):
    def lint_without_programs(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([sys.executable, "lint", *words], cwd=TOOLS, check=False, text=True,
                              capture_output=True, env={**os.environ, "PATH": "/nonexistent"})

    def test_missing_clang_tools_fail_where_setup_can_install_them(self) -> None:
        with tempfile.NamedTemporaryFile(suffix=".cc") as source:
            done = self.lint_without_programs(source.name)
        self.assertIn("clang-tidy-22 is not installed", done.stdout)
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]),
                         (1, "1 passed, 2 failed, 0 skipped"))

    def test_a_run_with_only_skipped_checks_fails(self) -> None:
        done = self.lint_without_programs("--only=actionlint")
        self.assertEqual(done.returncode, 1)
        self.assertIn("0 passed, 0 failed, 1 skipped", done.stdout)

    def test_a_missing_python_linter_fails(self) -> None:
        done = self.lint_without_programs("house/source_files.py")
        self.assertEqual(done.returncode, 1)
        self.assertIn("mypy: failed (mypy was not found", done.stdout)

    def test_an_unknown_file_or_check_is_a_usage_error(self) -> None:
        for word in ("absent.cc", "--only=absent"):
            self.assertEqual(self.lint_without_programs(word).returncode, 2, word)


class SourceArchive(unittest.TestCase):
    """Runs the checks in a small source tree without a history and without a build."""

    def setUp(self) -> None:
        self.temporary = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.temporary / "tree"
        tools = [f"tools/{name}" for name in ("lint", "tidy", "tidy_codes.py", "purity")]
        tools += (f"tools/house/{path.name}" for path in ROOT.glob("tools/house/*.py"))
        for path in (*tools, "tools/compiler", "tools/format", ".clang-format", ".clang-tidy",
                     ".gitignore", "compile_flags.txt", "docs/reference/cli.md"):
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / path, self.root / path)
        self.write("tools/house/lint_exempt.txt", "\n".join(["old.py", *tools]))
        self.write("old.py", "import os\n")
        self.write("gossip/protocol/BUILD.bazel",
                   'cc_library(name = "protocol", srcs = glob(["*.cc"]))\n')

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text, encoding="utf-8")

    def expect(self, command: str, code: int, pattern: str = "^") -> None:
        done = subprocess.run(command.split(), cwd=self.root, check=False, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={**os.environ, "XDG_CACHE_HOME": str(self.temporary)})
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertRegex(done.stdout, pattern)

    def test_a_planted_error_fails_unless_the_file_is_exempt(self) -> None:
        self.write("new.py", "ONE = 1\n")
        self.expect("tools/lint --only=flake8", 0, "1 passed, 0 failed")
        self.write("new.py", "import os\n")
        self.expect("tools/lint --only=flake8", 1, "new.py:1:1: F401")

    @unittest.skipUnless(shutil.which("git"), "needs git")
    def test_a_planted_error_fails_in_a_shallow_clone(self) -> None:
        self.write("new.py", "import os\n")
        commit = "-c user.name=a -c user.email=a@example.org commit --allow-empty -m a"
        for words in ("init", "add .", commit, commit, "clone --no-local --depth=1 . ../clone"):
            self.expect(f"git {words}", 0)
        self.expect("../clone/tools/lint --only=flake8", 1, "new.py:1:1: F401")

    def test_clang_tidy_generates_the_protobuf_headers(self) -> None:
        self.write("cmd/a.proto", 'syntax = "proto3";\nenum Color { RED = 0; }\n')
        self.write("bazel-bin/cmd/a.pb.h", "#error out of date\n")
        self.write("cmd/a.cc", '#include "cmd/a.pb.h"\nbool Same(Color a) { return a == a; }\n')
        self.expect("tools/lint --only=clang-tidy", 1, "a.cc:2:.*misc-redundant-expression")

    def test_format_finds_the_sources(self) -> None:
        self.expect("tools/format --check", 1, "FORMAT_NO_FILES")
        self.write("a.cc", "int  a;\n")
        for command in ("tools/format --check", "tools/lint --only=format"):
            self.expect(command, 1, "a.cc: not formatted")

    def test_format_leaves_an_exempt_file_alone(self) -> None:
        self.write("tools/house/lint_exempt.txt", "old.cc\n")
        self.write("new.cc", "int a;\n")
        self.write("old.cc", "int  a;\n")
        for command in ("tools/format", "tools/format ./old.cc", "tools/format --check",
                        "tools/lint --only=format"):
            self.expect(command, 0)
        self.assertEqual((self.root / "old.cc").read_text(), "int  a;\n")

    def test_clang_tidy_reads_the_library_of_cxx23(self) -> None:
        self.write("cmd/a.cc", "#include <ranges>\n#include <vector>\n"
                   "auto Two() { return std::ranges::to<std::vector>(std::views::iota(0, 2)); }\n")
        self.expect("tools/lint --only=clang-tidy", 0)

    def test_the_coding_rules_also_apply_to_exempt_files(self) -> None:
        self.write("old.py", "import\tos\n")
        for command in ("tools/tidy", "tools/lint old.py"):
            self.expect(command, 1, "old.py:1: a tab")

    def test_an_interrupt_prints_no_traceback(self) -> None:
        self.write("tools/tidy", "import os, signal\nos.kill(os.getppid(), signal.SIGINT)\n")
        self.expect("env --default-signal=INT tools/lint --only=coding-rules", -signal.SIGINT,
                    r"\Atools/lint: interrupted\n\Z")

    def test_a_clock_in_the_core_fails(self) -> None:
        self.write("gossip/protocol/a.cc", "#include <ctime>\n")
        self.expect("tools/lint --only=core-purity", 1, "a.cc: names a clock")

    def test_an_exempt_entry_must_name_a_file(self) -> None:
        self.expect("tools/lint --only=exempt-list", 0)
        (self.root / "old.py").unlink()
        self.expect("tools/lint --only=exempt-list", 1, "txt:1: old.py does not exist")

    def test_a_check_that_finds_no_input_fails(self) -> None:
        self.expect("tools/lint --only=exempt-list,flake8", 1, "found no files")
        self.expect("tools/purity", 1, "found no files")
        self.write("gossip/include/sotto/error_codes.h", "")
        self.expect("python3 tools/tidy_codes.py", 1, "drop_reason.cc")
        self.write("crypto/frame/drop_reason.cc", "")
        self.expect("python3 tools/tidy_codes.py", 1, "has no ToString")

    def test_build_outputs_are_not_listed(self) -> None:
        before = set(source_files.list_files(str(self.root)))
        for path in ("bazel-out/a.cc", "build/a.cc", "cmd/__pycache__/a", "cmd/build/a.cc"):
            self.write(path, "")
        self.assertEqual(set(source_files.list_files(str(self.root))) - before, {"cmd/build/a.cc"})


class Configuration(unittest.TestCase):
    def find(self, pattern: str, path: str) -> str:
        matches = re.findall(pattern, (ROOT / path).read_text("utf-8"))
        self.assertTrue(matches, f"{path} does not match {pattern}")
        return " ".join(matches)

    def test_the_compile_flags_have_the_defines_of_the_build(self) -> None:
        defines = self.find(r"(?:defines =|else) \[([^]]*)", "tools/deps/BUILD.bazel")
        cxx_defines = self.find(r"build --cxxopt=-D(\S+)", ".bazelrc").split()
        # SOTTO_NO_* omits a driver, which the default build never does.
        self.assertCountEqual(self.find(r"-D(.*)", "compile_flags.txt").split(),
                              re.findall(r'"(?!SOTTO_NO_)(\w\S*)"', defines) + cxx_defines)

    def test_the_workflow_runs_every_part(self) -> None:
        scheduled = self.find(r"part: \[([^]]*)", ".github/workflows/ci.yml").replace(",", "")
        on_push = self.find(r"exec tools/check ([\w ]+)", ".ci/run")
        on_push += " " + self.find(r"run: tools/check (\w+)", ".github/workflows/ci.yml")
        parts = self.find(r"all_parts\+?=\((.*)\)", "tools/check_parts.sh")
        self.assertCountEqual(f"{scheduled} {on_push}".split(), parts.split())


class Cache(unittest.TestCase):
    def test_only_compilers_and_headers_invalidate_it(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())

        def digest(package: str, version: int) -> bytes:
            status = pathlib.Path(folder, f"{package}-{version}")
            status.write_text(f"Package: acl\n\nPackage: {package}\nVersion: {version}\n\n")
            return lint_cache.toolchain_digest(str(status))

        self.assertEqual(digest("nginx", 1), digest("nginx", 2))
        for package in ("clang-tidy-22", "libllvm22", "protobuf-compiler", "libabsl-dev"):
            self.assertNotEqual(digest(package, 1), digest(package, 2), package)

    def test_a_source_is_checked_again_when_its_header_changes(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            source, header = pathlib.Path(folder, "a.cc"), pathlib.Path(folder, "a.h")
            source.write_text('#include "a.h"\nint Two() { return kOne + 1; }\n', encoding="utf-8")
            header.write_text("constexpr int kOne = 1;\n", encoding="utf-8")
            self.assertEqual(lint_files(folder, "--only=clang-tidy", source).returncode, 0)
            self.assertEqual(len(os.listdir(f"{folder}/sotto/passed")), 1)
            header.write_text("", encoding="utf-8")
            for _ in range(2):  # a failure is never remembered
                self.assertEqual(lint_files(folder, "--only=clang-tidy", source).returncode, 1)


if __name__ == "__main__":
    unittest.main()
