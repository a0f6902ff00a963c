"""Tests when and how tools/demo and tools/check use the container. The engines are mocks."""

import csv
import os
import pty
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = ("tools/check", "tools/check_parts.sh", "tools/container", "tools/demo", "tools/setup",
          ".devcontainer/Dockerfile")
REAL = "bash cat dirname grep mkdir mktemp realpath rm sed sha256sum sleep sort timeout".split()

# Writes the arguments of each subcommand to a file, such as podman.run.
ENGINE = """\
name=${0##*/}
printf '%s\\n' "$@" >"$HOME/$name.$1"
[ "$name $1" != "$FAILS" ] || { echo "mock failure" >&2; exit 125; }
[ "$1" != "$HANGS" ] || { echo started; exec sleep 600; }
case $1 in
  --version) echo "${PRODUCT:-${name^}} version 1" ;;
  info) echo "$INFO" ;;
  image) grep -qxF "$3" "$HOME/images" ;;
  build) printf '%s\\n' "$@" >>"$HOME/images" ;;
  run) [ "${!#}" = true ] || { echo "7 passed, 0 failed, 0 skipped"; exit "${CODE:-0}"; } ;;
esac
"""
FAILED = r"\n0 passed, \d failed, 0 skipped\n\Z"


class Container(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.tree, self.bin = self.home / 'a "b",c', self.home / "bin"
        for path in COPIED:
            (self.tree / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / path, self.tree / path)
        (self.tree / "tools/compiler").write_text('#!/bin/sh\necho "$PATH"\n')
        (self.tree / "tools/compiler").chmod(0o755)
        self.bin.mkdir()
        for name in REAL:
            (self.bin / name).symlink_to(shutil.which(name))
        self.mock(podman=ENGINE, docker=ENGINE, id="echo 1234")
        self.env = {"PATH": str(self.bin), "HOME": str(self.home), "TMPDIR": str(self.home),
                    "SOTTO_DEBIAN_VERSION": "none"}

    def mock(self, **scripts):
        for name, text in scripts.items():
            path = self.bin / name.replace("_", "-")
            path.write_text(f"#!/usr/bin/env bash\n{text}\n")
            path.chmod(0o755)

    def call(self, *command, **env):
        done = subprocess.run(command, cwd=self.tree, env=self.env | env, text=True, timeout=60,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT)
        self.output = done.stdout
        return done.returncode

    def arguments(self, name):
        path = self.home / name
        return path.read_text().splitlines() if path.exists() else []

    def test_both_commands_pass_their_arguments_and_the_exit_code(self):
        for command in (["tools/demo", "--sottod", "a b"], ["tools/check", "--keep-going"]):
            self.assertEqual(self.call(*command, CODE="3"), 3)
            self.assertEqual(self.arguments("podman.run")[-len(command):], command)
            self.assertRegex(self.output, r"(?s)  bazel\n.*container \(Debian 12\) with podman")
            self.assertTrue(self.output.endswith("\n7 passed, 0 failed, 0 skipped\n"))
        self.assertEqual(self.arguments("images").count("build"), 1)
        self.assertFalse(list(self.home.glob("sotto-check.*")))

    def test_the_image_has_the_packages_of_every_part(self):
        self.call("tools/check", "default", "extended", "lint")
        self.assertIn("--build-arg=PACKAGE_SET=ci", self.arguments("podman.build"))

    def test_only_a_change_of_packages_rebuilds_the_image(self):
        setup = self.tree / "tools/setup"
        for old, new, builds in (("", "", 1), ("# Installs", "# Gets", 1), ("=1.81", "=1.82", 2)):
            setup.write_text(setup.read_text().replace(old, new))
            self.call("tools/demo")
            self.assertEqual(self.arguments("images").count("build"), builds)

    def test_debian_never_asks_an_engine(self):
        self.mock(dpkg_query="", apt_get="")
        for version in ("12.5", "13.0"):
            self.assertEqual(self.call("tools/demo", SOTTO_DEBIAN_VERSION=version), 1)
            self.assertRegex(self.output, r"\Aerror SETUP_NEEDS_ROOT.*\n.*\n\Z")
        self.assertFalse(list(self.home.glob("podman.*")))

    def test_ubuntu_prefers_the_container_to_apt(self):
        self.mock(dpkg_query="", apt_get="")
        self.assertEqual(self.call("tools/demo", SOTTO_DEBIAN_VERSION="trixie/sid"), 0)
        self.assertIn("tools/demo", self.arguments("podman.run"))

    def test_a_chosen_engine_that_cannot_help_ends_with_advice(self):
        for engine, words in (("none", "Bazelisk"), ("other", "not an installed program")):
            self.assertEqual(self.call("tools/demo", SOTTO_CONTAINER_ENGINE=engine), 1)
            self.assertIn(words, self.output)

    def test_the_build_decides_whether_it_can_run_natively(self):
        self.mock(bazel='echo "bazel $*"; echo "  $LACKS"; [ -z "$LACKS" ]')
        self.call("tools/check")
        self.assertIn("bazel test", self.output)
        self.call("tools/check", LACKS="ldns", SOTTO_CONTAINER_ENGINE="none")
        self.assertIn("bazel test", self.output)
        self.assertFalse(self.arguments("podman.run"))
        self.assertEqual(self.call("tools/check", LACKS="ldns"), 0)
        self.assertRegex(self.output, "ldns\nRunning in the development container")
        self.call("tools/demo", LACKS="ldns (Debian 12: libldns-dev)")
        self.assertIn("needs:\n  ldns (Debian 12: libldns-dev)\nRunning", self.output)

    def test_without_a_working_engine_the_other_ways_are_printed(self):
        (self.bin / "podman").unlink()
        for command in ("tools/demo", "tools/check"):
            self.assertEqual(self.call(command, FAILS="docker ps"), 1)
            for words in ("does not work: mock failure", "Bazelisk", "cmake -B build"):
                self.assertIn(words, self.output)
        self.assertRegex(self.output, FAILED)

    def test_docker_replaces_a_broken_podman(self):
        self.assertEqual(self.call("tools/demo", FAILS="podman info"), 0)
        self.assertIn("tools/demo", self.arguments("docker.run"))

    def test_the_totals_follow_a_failure_of_the_engine(self):
        for step in ("build", "run"):
            self.assertEqual(self.call("tools/check", FAILS=f"podman {step}"), 1)
            self.assertRegex(self.output, FAILED)

    def test_sigterm_reaches_the_engine(self):
        for step in ("build", "run"):
            with subprocess.Popen(["tools/demo"], cwd=self.tree, env=self.env | {"HANGS": step},
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as demo:
                self.assertIn(b"started\n", demo.stdout)
                demo.terminate()
                demo.communicate(timeout=60)  # returns once no child holds the pipe
            self.assertNotEqual(demo.returncode, 0)

    def test_each_engine_runs_as_the_user(self):
        for product, info, wanted in (
                ("podman", "", ["1234:1234"]),
                ("podman", "name=rootless", ["--userns=keep-id", "1234:1234"]),
                ("Docker", "[name=seccomp]", ["--userns=host", "1234:1234"]),
                ("Docker", "[name=seccomp name=rootless]", ["0:0"])):
            self.call("tools/demo", SOTTO_CONTAINER_ENGINE="docker", PRODUCT=product, INFO=info)
            self.assertEqual([word for word in self.arguments("docker.run")
                              if word.startswith("--userns") or word[0].isdigit()], wanted)

    def test_root_runs_as_the_owner_of_the_checkout(self):
        self.mock(id="echo 0", stat="echo 55 66", chown="")
        self.call("tools/demo")
        self.assertIn("55:66", self.arguments("podman.run"))

    def test_the_checkout_and_a_cache_are_mounted(self):
        for parent, cache in (("", ".cache/sotto/container-1234"),
                              ("/dev/null", f"sotto-container-{os.geteuid()}/1234")):
            self.call("tools/demo", XDG_CACHE_HOME=parent)
            words = self.arguments("podman.run")
            sources = [row[1] for row in csv.reader(words) if row[0] == "type=bind"]
            self.assertEqual(sources[1:], [f"source={self.tree}", f"source={self.home}/{cache}"])
        self.assertRegex(words[words.index("--workdir") + 1], "/a__b__c$")
        self.assertIn("label=disable", words)

    def test_only_a_terminal_gets_a_terminal(self):
        ends = [self.enterContext(open(end, "rb")) for end in pty.openpty()]
        for output in (ends[1], subprocess.DEVNULL):
            subprocess.run(["tools/demo"], cwd=self.tree, env=self.env, check=True, timeout=60,
                           stdin=ends[1], stdout=output, stderr=output)
            self.assertEqual("--tty" in self.arguments("podman.run"), output is ends[1])


if __name__ == "__main__":
    unittest.main()
