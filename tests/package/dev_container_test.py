"""Tests tools/container with real Podman, on a base image from debootstrap. Needs root and
micromamba.

The checkout has the real scripts and one small test. SOTTO_PODMAN_DIRECTORY keeps the images.
"""

import os
import pty
import pwd
import select
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path

from debian_host import proxy, run
from debian_root import cached_base
from source_tree import ROOT
from waiting import wait_for

OWNER = pwd.getpwnam("nobody")
BASE = "localhost/sotto-base:12"
MICROMAMBA = "localhost/sotto-micromamba"
COPIED = """.bazelignore .bazelrc .devcontainer WORKSPACE tests/support/command_test.bzl tools/bazel
    tools/check tools/check_parts.sh tools/compiler tools/container tools/setup
    tools/house/count_tests.py"""
BUILD = """\
load(":command_test.bzl", "command_test")
command_test(name = "debian_test", command = "grep ^12 /etc/debian_version")
"""
SERVER = """\
import http.server as h
server = h.HTTPServer(("127.0.0.1", 0), h.SimpleHTTPRequestHandler)
print(server.server_port, flush=True)
server.handle_request()
"""
SLEEPER = """\
import os, signal, time
signal.signal(signal.SIGINT, signal.SIG_DFL)
signal.signal(signal.SIGUSR1, lambda *_: os.write(1, b"heard"))
os.write(1, b"up\\n")
time.sleep(600)
"""


def setUpModule():
    global WORK, TREE
    WORK = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
    main, TREE = WORK / "main clone", WORK / 'work tree, "é":1'
    main.mkdir()
    run("env", "-C", str(ROOT), "cp", "-r", "--parents", *COPIED.split(), str(main))
    (main / "tests/support/BUILD.bazel").write_text(BUILD)
    (main / "tools/bazel/BUILD.bazel").write_text("")
    git = ("git", "-C", str(main), "-c", "user.name=test", "-c", "user.email=test@example.org")
    for words in (["init"], ["add", "."], ["commit", "-m", "First"],
                  ["worktree", "add", "--detach", TREE]):
        run(*git, *map(str, words))
    (WORK / "bin").mkdir()
    shutil.copy("/bin/false", WORK / "bin/bazel")
    shutil.copy("/bin/false", WORK / "bin/dpkg-query")
    run("chown", "-R", f"{OWNER.pw_uid}:{OWNER.pw_gid}", str(WORK))
    WORK.chmod(0o755)
    (WORK / "micromamba/bin").mkdir(parents=True)
    shutil.copy(shutil.which("micromamba"), WORK / "micromamba/bin")
    for image, files in ((BASE, cached_base("bookworm")), (MICROMAMBA, f"{WORK}/micromamba")):
        # micromamba must trust the CAs of this machine, in case a proxy needs them.
        run(*as_user("root", "sh", "-c", 'podman image exists $0 || tar -C "$1" -c .'
                     " -C / ./usr/local/share/ca-certificates | podman import - $0", image, files))
    run(*as_user("root", "tools/container", "true"), limit=1800, env=proxy())


def as_user(user, *command):
    """The command line that runs a command in the checkout, on a system that cannot build it."""
    return ["unshare", "--mount", f"{ROOT}/tests/package/private_podman.sh",
            os.environ.get("SOTTO_PODMAN_DIRECTORY", str(WORK)), user, "env", "-C", str(TREE),
            f"PATH={WORK}/bin:/usr/sbin:/usr/bin", f"SUDO_UID={OWNER.pw_uid}",
            "SOTTO_DEBIAN_VERSION=none", "SOTTO_CONTAINER_ENGINE=podman",
            f"SOTTO_CONTAINER_BASE={BASE}", f"SOTTO_CONTAINER_MICROMAMBA={MICROMAMBA}", *command]


class Rootful(unittest.TestCase):
    user = "root"

    def start(self, *command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE):
        process = self.enterContext(subprocess.Popen(
            as_user(self.user, "tools/container", *command), stdin=stdin, stdout=stdout, text=True))
        self.addCleanup(process.terminate)
        return process

    def test_the_check_keeps_its_cache_and_leaves_only_files_of_the_owner(self):
        for executed in (1, 0):
            output = run(*as_user(self.user, "tools/check"), limit=900)
            self.assertIn("Running in the development container", output)
            self.assertIn(f"Executed {executed} out of 1 test", output)
            self.assertTrue(output.endswith("\n1 passed, 0 failed, 0 skipped\n"), output)
        self.assertTrue((TREE / "bazel-testlogs/tests/support/debian_test/test.log").exists())
        self.assertEqual(run("find", str(TREE), "!", "-user", OWNER.pw_name), "")

    def test_git_works_in_a_worktree(self):
        git = self.start("git", "log", "--format=%s")
        self.assertEqual(git.communicate(timeout=300)[0], "First\n")

    def test_signals_go_in_and_the_exit_code_comes_out(self):
        for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
            script = f"trap '' USR1; trap 'exit 7' {number}; python3 -c \"$0\""
            shell = self.start("bash", "-c", script, SLEEPER)
            self.assertEqual(shell.stdout.readline(), "up\n")
            # Podman begins to forward signals only after the start. Until then it ignores SIGUSR1.
            wait_for("a signal arrives", lambda: shell.send_signal(signal.SIGUSR1)
                     or select.select([shell.stdout], [], [], 0.1)[0])
            shell.send_signal(number)
            self.assertEqual(shell.wait(60), 7)

    def test_the_command_reads_the_terminal(self):
        keys, terminal = (self.enterContext(open(end, "r+b", 0)) for end in pty.openpty())
        shell = self.start("bash", "-c", "[ -t 1 ] && echo up && read -n 1 key && exit $key",
                           stdin=terminal, stdout=terminal)
        terminal.close()
        self.assertIn(b"up", keys.readline())
        keys.write(b"5")
        self.assertEqual(shell.wait(60), 5)

    def test_the_host_reaches_a_web_server_on_loopback(self):
        server = self.start("python3", "-c", SERVER)
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with browser.open(f"http://127.0.0.1:{int(server.stdout.readline())}/", timeout=60) as page:
            self.assertIn(b"WORKSPACE", page.read())
        self.assertEqual(server.wait(60), 0)


class Rootless(Rootful):
    user = OWNER.pw_name

    @classmethod
    def setUpClass(cls):
        """Copies root's images, which is quicker than a second build."""
        # Stops the process that holds Podman's user namespace.
        cls.addClassCleanup(run, *as_user(cls.user, "podman", "system", "migrate"))
        images = ("podman", "images", "--format", "{{.Repository}}:{{.Tag}}", "sotto-dev")
        of_root, own = (set(subprocess.check_output(as_user(user, *images), text=True).split())
                        for user in ("root", cls.user))
        for image in of_root - own:
            run(*as_user("root", "podman", "save", "--output", f"{WORK}/image", image))
            run(*as_user(cls.user, "podman", "load", "--input", f"{WORK}/image"))
            (WORK / "image").unlink()


if __name__ == "__main__":
    unittest.main()
