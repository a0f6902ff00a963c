"""Tests of tools/setup, with sudo, apt-get and dpkg-query of their own: nothing is installed."""

import os
import pathlib
import pty
import re
import shutil
import subprocess
import tempfile
import unittest

SETUP = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "setup")

# What the script takes from the machine; all else, sudo above all, is a fake or is not there.
REAL = ("bash", "cat", "chmod", "dirname", "env", "gcc", "grep", "ln", "mkdir", "mktemp", "mv",
        "realpath", "rm", "sed", "sha256sum", "tail")

FAKES = {
    "id": 'if [ -n "${FAKE_ROOT:-}" ]; then echo 0; else echo 1000; fi\n',
    "dpkg-query": """\
for word; do
  case "$word" in -*) continue ;; esac
  grep -qxF "$word" "$FAKE/absent" || echo "installed $word"
done
""",
    "apt-get": """\
[ -n "${FAKE_ROOT:-}" ] || { echo "are you root?" >&2; exit 100; }
echo "$*" >>"$FAKE/installed"
case " $* " in *" install "*) [ -e "$FAKE/broken" ] || : >"$FAKE/absent" ;; esac
""",
    # -n refuses, as for a user with a password; -v asks for it on the terminal.
    "sudo": """\
echo "$*" >>"$FAKE/asked"
case "$1" in
  -n) exit 1 ;;
  -v) read -r password </dev/tty; [ "$password" = right ]; exit ;;
esac
FAKE_ROOT=1 exec "$@"
""",
}


class Setup(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = tempfile.mkdtemp(prefix="sotto-setup-")
        self.addCleanup(shutil.rmtree, self.folder)
        for name in REAL:
            program = shutil.which(name)
            assert program, name
            os.symlink(program, os.path.join(self.folder, name))
        for name, text in FAKES.items():
            self.write(name, "#!/bin/bash\n" + text)
            os.chmod(os.path.join(self.folder, name), 0o755)
        self.write("absent", "libpq-dev\nlibabsl-dev\n")
        self.env = {"PATH": self.folder, "FAKE": self.folder, "TMPDIR": self.folder,
                    "HOME": self.folder}

    def write(self, name: str, text: str) -> None:
        with open(os.path.join(self.folder, name), "w", encoding="utf-8") as file:
            file.write(text)

    def read(self, name: str) -> str:
        path = os.path.join(self.folder, name)
        if not os.path.exists(path):
            return ""
        with open(path, encoding="utf-8") as file:
            return file.read()

    def run_setup(self, *arguments: str, **env: str) -> tuple[int, str]:
        """Without a terminal."""
        done = subprocess.run([SETUP, *arguments], env={**self.env, **env}, text=True, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, start_new_session=True, timeout=60)
        return done.returncode, done.stdout

    def run_on_terminal(self, typed: str) -> tuple[int, str]:
        """With the input closed, as tools/check calls it, and a user who types on the terminal."""
        child, terminal = pty.fork()
        if child == 0:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.execve(SETUP, [SETUP, "build"], self.env)
        os.write(terminal, typed.encode())
        told = b""
        while True:
            try:
                piece = os.read(terminal, 4096)
            except OSError:  # how Linux tells the end of a terminal
                break
            if not piece:
                break
            told += piece
        os.close(terminal)
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), told.decode()

    def test_each_set_holds_the_one_before_and_the_demo_needs_no_server(self) -> None:
        sets = [set(self.run_setup(name, "--list")[1].split()) for name in
                ("build", "check", "all")]
        self.assertTrue(sets[0] < sets[1] < sets[2])
        self.assertIn("libpq-dev", sets[0])
        self.assertFalse(sets[0] & {"postgresql", "mariadb-server", "tcpdump", "clang-22"})
        self.assertEqual(set(self.run_setup("--list")[1].split()), sets[2])

    def test_help_describes_the_sets_and_installs_nothing(self) -> None:
        code, output = self.run_setup("ci", "--help", FAKE_ROOT="1")
        self.assertEqual((code, self.read("installed")), (0, ""))
        self.assertIn("Each SET includes", output)

    def test_the_default_suite_needs_no_server_or_browser(self) -> None:
        self.assertFalse(set(self.run_setup("check", "--list")[1].split())
                         & {"postgresql", "mariadb-server", "prometheus", "chromium", "systemd"})

    def test_only_ci_installs_linters_and_packaging_tools(self) -> None:
        check, package, ci, release, everything = (
            set(self.run_setup(name, "--list")[1].split())
            for name in ("check", "package", "ci", "release", "all"))
        self.assertLess(check | package, ci)
        self.assertLess(ci | release, everything)
        self.assertLessEqual({"flake8", "mypy", "lintian", "debhelper"}, ci - check)

    def test_the_ci_set_has_the_clang_that_the_examples_use(self) -> None:
        version, = re.findall(r"llvm-(\d+)", pathlib.Path(SETUP).with_name("compiler").read_text())
        self.assertIn(f"clang-{version}", self.run_setup("ci", "--list")[1].split())

    def test_what_is_missing_is_told_of_the_set_alone(self) -> None:
        self.assertEqual(self.run_setup("build", "--missing"), (1, "libabsl-dev\nlibpq-dev\n"))
        self.write("absent", "tcpdump\n")
        self.assertEqual(self.run_setup("build", "--missing"), (0, ""))
        self.assertEqual(self.run_setup("ci", "--missing"), (1, "tcpdump\n"))

    def test_nothing_is_asked_for_when_all_is_there(self) -> None:
        self.write("absent", "tcpdump\n")
        self.assertEqual(self.run_setup("build"), (0, ""))
        self.assertEqual(self.read("asked") + self.read("installed"), "")

    def test_root_installs_what_is_missing_and_no_more(self) -> None:
        code, told = self.run_setup("build", FAKE_ROOT="1")
        self.assertEqual(code, 0, told)
        self.assertRegex(self.read("installed"), r" update\n.* install .* libabsl-dev libpq-dev\n")
        self.assertEqual(self.read("asked"), "")

    def test_the_demo_adds_only_clang_and_lld_to_the_build(self) -> None:
        build, demo, check = (set(self.run_setup(name, "--list")[1].split())
                              for name in ("build", "demo", "check"))
        self.assertRegex(" ".join(sorted(demo - build)), r"^clang-(\d+) lld-\1$")
        self.assertLess(demo, check)
        self.write("absent", "clang-22\n")
        self.assertEqual(self.run_setup("demo", FAKE_ROOT="1")[0], 0)
        self.assertRegex(self.read("installed"), r"install .* clang-\d+\n")

    def test_a_missing_clang_causes_no_question_and_no_error(self) -> None:
        self.write("absent", "clang-22\n")
        for name in ("demo", "check"):
            code, told = self.run_setup(name)
            self.assertEqual(code, 0)
            self.assertIn("apt-get install clang-", told)
            self.assertEqual(self.run_setup(name, "--missing"), (0, ""))
        self.assertEqual(set(self.read("asked").splitlines()), {"-n true"})
        self.assertEqual(self.run_setup("demo", FAKE_ROOT="1", CC="g++-13"), (0, ""))
        self.write("apt-get", "#!/bin/bash\nexit 100\n")
        self.assertEqual(self.run_setup("demo", FAKE_ROOT="1")[0], 0)
        self.assertEqual(self.run_setup("ci", FAKE_ROOT="1")[0], 1)

    def test_what_apt_leaves_out_is_an_error(self) -> None:
        self.write("broken", "")
        code, told = self.run_setup("build", FAKE_ROOT="1")
        self.assertEqual(code, 1)
        self.assertIn("SETUP_INCOMPLETE: still missing: libabsl-dev libpq-dev", told)

    def test_another_distribution_is_told_which_libraries_to_install(self) -> None:
        os.unlink(os.path.join(self.folder, "dpkg-query"))
        code, told = self.run_setup("build")
        self.assertEqual(code, 1)
        for words in ("SETUP_NOT_DEBIAN", "Abseil", "Boost 1.81", "OpenSSL 3", "cmake -B build",
                      "Podman or Docker", "Bazelisk"):
            self.assertIn(words, told)
        self.assertEqual(self.read("asked") + self.read("installed"), "")

    def test_sudo_asks_for_the_password_on_a_terminal(self) -> None:
        code, told = self.run_on_terminal("right\n")
        self.assertEqual(code, 0, told)
        self.assertRegex(self.read("installed"), r"install .* libabsl-dev libpq-dev\n")

    def test_a_wrong_password_ends_in_the_line_to_paste(self) -> None:
        code, told = self.run_on_terminal("wrong\n")
        self.assertEqual(code, 1, told)
        self.assertIn("sudo apt-get install -y libabsl-dev libpq-dev", told)
        self.assertEqual(self.read("installed"), "")

    def test_without_a_terminal_nobody_is_asked(self) -> None:
        code, told = self.run_setup("build")
        self.assertEqual(code, 1)
        self.assertIn("sudo apt-get install -y libabsl-dev libpq-dev", told)
        self.assertEqual(self.read("asked"), "-n true\n")

    def test_without_sudo_the_line_to_paste_does_without(self) -> None:
        os.unlink(os.path.join(self.folder, "sudo"))
        code, told = self.run_setup("build")
        self.assertEqual(code, 1)
        self.assertIn("su -c 'apt-get update && apt-get install -y libabsl-dev libpq-dev'", told)


if __name__ == "__main__":
    unittest.main()
